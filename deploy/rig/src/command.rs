//! Runs programs to completion, with a timeout.

use std::fs::File;
use std::io;
use std::io::{Read, Seek};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use crate::error::RigError;
use crate::poll;

/// Exit status and output of a program.
#[derive(Debug, Clone)]
pub struct Output {
    /// Exit status.
    pub status: ExitStatus,
    /// Standard output.
    pub stdout: String,
    /// Standard error.
    pub stderr: String,
}

impl Output {
    /// Checks for exit code 0.
    pub fn success(&self) -> bool {
        self.status.success()
    }

    /// Both output streams, for error messages.
    pub fn combined(&self) -> String {
        let output = [self.stderr.trim(), self.stdout.trim()];
        output.iter().filter(|part| !part.is_empty()).copied().collect::<Vec<_>>().join("\n")
    }
}

/// A command line for messages.
pub fn line(command: &Command) -> String {
    std::iter::once(command.get_program())
        .chain(command.get_args())
        .map(|word| word.to_string_lossy().into_owned())
        .collect::<Vec<_>>()
        .join(" ")
}

/// Starts `command` with `spawn`, and kills it if it does not exit within `limit`.
///
/// Output goes to unlinked files, not pipes: a grandchild that keeps a pipe open would block the
/// reader forever.
///
/// # Errors
/// [`RigError::Spawn`] and [`RigError::TooSlow`].
pub(crate) fn run(
    host: &str,
    mut command: Command,
    limit: Duration,
    spawn: impl FnOnce(&mut Command) -> Result<io::Result<Child>, RigError>,
) -> Result<Output, RigError> {
    let line = line(&command);
    let fail = |source| RigError::Spawn { program: line.clone(), host: host.to_owned(), source };
    let mut stdout = Sink::new().map_err(fail)?;
    let mut stderr = Sink::new().map_err(fail)?;
    command.stdin(Stdio::null());
    command.stdout(stdout.writer().map_err(fail)?).stderr(stderr.writer().map_err(fail)?);
    let mut child = spawn(&mut command)?.map_err(fail)?;
    let ended = poll::until_exit(limit, || child.try_wait().transpose());
    let status = match ended {
        Some(status) => status.map_err(fail)?,
        None => {
            child.kill().and_then(|()| child.wait()).map_err(fail)?;
            let output = format!("{} {}", stderr.text(), stdout.text());
            return Err(RigError::TooSlow { command: line, host: host.to_owned(), limit, output });
        }
    };
    Ok(Output { status, stdout: stdout.text(), stderr: stderr.text() })
}

/// An unlinked file that collects output.
struct Sink(File);

impl Sink {
    fn new() -> io::Result<Self> {
        tempfile::tempfile().map(Self)
    }

    fn writer(&self) -> io::Result<Stdio> {
        self.0.try_clone().map(Stdio::from)
    }

    fn text(&mut self) -> String {
        let mut bytes = Vec::new();
        // If reading fails, the error becomes the output, which is only for display.
        match self.0.rewind().and_then(|()| self.0.read_to_end(&mut bytes)) {
            Ok(_) => String::from_utf8_lossy(&bytes).into_owned(),
            Err(error) => format!("(output unreadable: {error})"),
        }
    }
}
