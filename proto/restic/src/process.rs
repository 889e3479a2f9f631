//! Runs one call of restic, and explains its failure.

use crate::Repository;
use std::ffi::OsString;
use std::io::{self, Read, Write};
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Bytes that are kept from the end of restic's standard error, and lines that are shown of them.
const TAIL_BYTES: usize = 16 << 10;
const TAIL_LINES: usize = 6;
/// Exit code of a backup without some of its files.
const INCOMPLETE: i32 = 3;
/// Exit code of a wrapper whose program does not exist.
const NOT_FOUND: i32 = 127;

/// Why a call of restic has failed. Its own words follow `restic: `.
#[derive(Debug, thiserror::Error)]
pub enum ResticError {
    /// It is not installed.
    #[error("the program restic is not installed: install it, as with \"apt-get install restic\"")]
    NotInstalled,
    /// The password does not fit.
    #[error("the target has backups that were made with another recovery key")]
    WrongKey,
    /// The repository does not exist, or cannot be reached.
    #[error("cannot open the backups in the target: restic: {0}")]
    NoRepository(String),
    /// The target does not respond.
    #[error("the backup target does not respond within {} s; check that it is up and can be reached from here: restic: {said}", .after.as_secs())]
    Timeout {
        /// The time that it had.
        after: Duration,
        /// What restic has said meanwhile.
        said: String,
    },
    /// Another restic works on the repository, or was killed.
    #[error(
        "the backups are locked, for at most 30 minutes if that restic was killed: restic: {0}"
    )]
    Locked(String),
    /// A backup lacks some files.
    #[error("some files cannot be read: restic: {0}")]
    Incomplete(String),
    /// Any other failure.
    #[error("restic: {0}")]
    Failed(String),
    /// The caller has ended it.
    #[error("it was cancelled")]
    Cancelled,
    /// Its input or output has failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Writes restic's standard input.
type Feed<'a> = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'a>;

/// A call of restic that is being set up.
pub struct Call<'a> {
    repository: &'a Repository,
    args: Vec<OsString>,
    wrapper: Vec<OsString>,
    dir: Option<PathBuf>,
    timeout: Duration,
    feed: Option<Feed<'a>>,
}

impl std::fmt::Debug for Call<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Call").field("args", &self.args).finish_non_exhaustive()
    }
}

impl<'a> Call<'a> {
    pub(crate) fn new(repository: &'a Repository, args: &[&str]) -> Self {
        let (args, wrapper) = (args.iter().map(Into::into).collect(), repository.wrapper.clone());
        Call { repository, args, wrapper, dir: None, timeout: Duration::MAX, feed: None }
    }

    /// Runs it in a directory, through a further wrapper.
    #[must_use]
    pub fn within(mut self, dir: PathBuf, wrapper: &[&str]) -> Self {
        self.wrapper.extend(wrapper.iter().map(Into::into));
        Call { dir: Some(dir), ..self }
    }

    /// Gives it a standard input.
    #[must_use]
    pub fn feed(self, feed: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'a) -> Self {
        Call { feed: Some(Box::new(feed)), ..self }
    }

    pub(crate) fn timeout(self, timeout: Duration) -> Self {
        Call { timeout, ..self }
    }

    /// Runs it, and ignores its output.
    ///
    /// # Errors
    /// It has failed.
    pub fn run(self) -> Result<(), ResticError> {
        self.stream(|output| io::copy(output, &mut io::sink()).map(drop))
    }

    /// Runs it, and returns its output.
    ///
    /// # Errors
    /// It has failed.
    pub fn output(self) -> Result<Vec<u8>, ResticError> {
        let mut bytes = Vec::new();
        self.stream(|output| output.read_to_end(&mut bytes).map(drop))?;
        Ok(bytes)
    }

    /// Runs it, while `read` takes all of its output.
    ///
    /// # Errors
    /// It has failed, or `read` or its input has.
    pub fn stream(
        mut self,
        read: impl FnOnce(&mut dyn Read) -> io::Result<()> + Send,
    ) -> Result<(), ResticError> {
        let mut child = self.command().spawn().map_err(|error| {
            let is_missing = error.kind() == io::ErrorKind::NotFound && self.wrapper.is_empty();
            if is_missing { ResticError::NotInstalled } else { error.into() }
        })?;
        let input = child.stdin.take().zip(self.feed.take());
        let (output, errors) = (child.stdout.take(), child.stderr.take());
        let (status, fed, read, said) = thread::scope(|scope| {
            let fed = scope.spawn(|| input.map_or(Ok(()), |(mut input, feed)| feed(&mut input)));
            let read = scope.spawn(|| output.map_or(Ok(()), |mut output| read(&mut output)));
            let said = scope.spawn(|| errors.map(tail).unwrap_or_default());
            (self.wait(&mut child), fed.join(), read.join(), said.join().unwrap_or_default())
        });
        let Some(status) = status? else {
            return Err(ResticError::Timeout { after: self.timeout, said });
        };
        let panicked = |_| Err(io::Error::other("internal error"));
        match fed.unwrap_or_else(panicked) {
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe || status.success() => {
                Err(error.into())
            }
            Ok(()) | Err(_) if !status.success() => Err(classify(status, said)),
            Ok(()) | Err(_) => Ok(read.unwrap_or_else(panicked)?),
        }
    }

    /// Secrets go by the environment, which only root can read.
    fn command(&self) -> Command {
        let repository = self.repository;
        let restic = OsString::from("restic");
        let mut words = self.wrapper.iter().chain([&restic]).chain(&self.args);
        let mut command = Command::new(words.next().unwrap_or(&restic));
        command.args(words);
        for other in ["RESTIC_REPOSITORY_FILE", "RESTIC_PASSWORD_FILE", "RESTIC_PASSWORD_COMMAND"] {
            command.env_remove(other);
        }
        command.envs(repository.credentials.iter().map(|(key, value)| (key, value.expose())));
        command.env("RESTIC_REPOSITORY", &repository.location);
        command.env("RESTIC_PASSWORD", repository.password.expose());
        command.env("RESTIC_PROGRESS_FPS", "1").env("TZ", "UTC");
        if let Some(dir) = &repository.work_dir {
            command.env("RESTIC_CACHE_DIR", dir.join("cache")).env("TMPDIR", dir);
        }
        if let Some(dir) = &self.dir {
            command.current_dir(dir);
        }
        let input = if self.feed.is_some() { Stdio::piped() } else { Stdio::null() };
        command.stdin(input).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// Returns `None` after the timeout.
    fn wait(&self, child: &mut Child) -> Result<Option<ExitStatus>, ResticError> {
        let mut waited = Duration::ZERO;
        loop {
            if let Some(status) = child.try_wait()? {
                return Ok(Some(status));
            }
            let is_cancelled = (self.repository.is_cancelled)();
            if is_cancelled || waited > self.timeout {
                child.kill()?;
                child.wait()?;
                return if is_cancelled { Err(ResticError::Cancelled) } else { Ok(None) };
            }
            thread::sleep(POLL_INTERVAL);
            waited += POLL_INTERVAL;
        }
    }
}

/// Reads a stream to its end, and returns its last lines as one.
fn tail(mut stream: impl Read) -> String {
    let (mut kept, mut buffer) = (Vec::new(), [0; 4096]);
    while let Ok(count @ 1..) = stream.read(&mut buffer) {
        kept.extend(&buffer[..count]);
        kept.drain(..kept.len().saturating_sub(TAIL_BYTES));
    }
    let text = String::from_utf8_lossy(&kept);
    // Go's stack traces say nothing to users.
    let is_trace = |line: &&str| line.starts_with(['\t', ' ']) || !line.trim().contains(' ');
    let mut lines: Vec<&str> = text.lines().filter(|line| !is_trace(line)).collect();
    // Its last words repeat what its retries have said.
    if let Some(fatal) = lines.iter().rposition(|line| line.starts_with("Fatal:")) {
        let mut index = 0..;
        lines.retain(|line| index.next() >= Some(fatal) || !line.contains("retrying after"));
    }
    lines.dedup();
    lines[lines.len().saturating_sub(TAIL_LINES)..].join("; ")
}

fn classify(status: ExitStatus, said: String) -> ResticError {
    match status.code() {
        Some(NOT_FOUND) => ResticError::NotInstalled,
        Some(INCOMPLETE) => ResticError::Incomplete(said),
        _ if said.contains("wrong password") => ResticError::WrongKey,
        _ if said.contains("already locked") => ResticError::Locked(said),
        _ if said.contains("unable to open config file") => ResticError::NoRepository(
            said.replace("; Is there a repository at the following location?", ""),
        ),
        None => ResticError::Failed(format!("it was ended by {status}")),
        Some(_) => ResticError::Failed(said),
    }
}
