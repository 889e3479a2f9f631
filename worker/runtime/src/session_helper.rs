//! Starts and monitors the helper processes for exec sessions and file copies.
//!
//! A helper ([`shim`](crate::shim)) enters the task, and either becomes the parent of the command
//! or copies files itself. It is controlled through a socket, and exits when that closes, so
//! nothing keeps running after the client disconnects or this daemon exits.

use crate::access::{Ending, FilesRequest, OpenProgram};
use crate::byte_source::ByteSource;
use crate::cgroup::Cgroups;
use crate::shim::TASK_SESSION;
use crate::task_dir::ProcessRecord;
use crate::{AccessError, Program, ProgramEvent, fd_socket};
use async_trait::async_trait;
use bytes::Bytes;
use rustix::termios::Winsize;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream as StdUnixStream;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::net::unix::pipe;
use tokio::process::{Child, Command};
use tokio::time::timeout;
use weft_proto::TaskId;
use weft_proto::access::{CopySource, ExecSpec, TerminalSize};

/// Timeout for a process to enter its task, which may have to wait for a disk.
const ENTER_TIMEOUT: Duration = Duration::from_secs(30);
/// How long to wait for a session's final terminal output if its background processes keep the
/// terminal open.
const FINAL_OUTPUT_TIMEOUT: Duration = Duration::from_millis(500);

/// The request to a helper process.
#[derive(Debug, serde::Serialize, serde::Deserialize)]
pub(crate) enum HelperRequest {
    /// A command in the task of this directory.
    Exec { dir: PathBuf, order: ExecSpec },
    /// Files in the mount namespace of this process.
    Files {
        process: ProcessRecord,
        /// The task whose cgroup is charged for the writes, if any.
        cgroup: Option<(Cgroups, TaskId)>,
        order: FilesRequest,
    },
}

/// The messages from a helper: first that it has started, then how it exited.
#[derive(Debug, serde::Serialize, serde::Deserialize)]
pub(crate) enum HelperReply {
    /// The command is running, or the copy can start. Carries the terminal, if there is one.
    Begun(Option<CopySource>),
    /// The last message.
    Ended(Ending),
}

/// Starts a helper process for a request. Must be called in a tokio runtime.
pub(crate) async fn start(
    program: &Path,
    request: HelperRequest,
) -> Result<OpenProgram, AccessError> {
    let failed = |error: io::Error| AccessError::new(format!("cannot access the task: {error}"));
    let (socket, theirs) = StdUnixStream::pair().map_err(failed)?;
    let child = Command::new(program)
        .arg0("weft")
        .arg(TASK_SESSION)
        .env_clear()
        .current_dir("/")
        .stdin(OwnedFd::from(theirs))
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .map_err(failed)?;
    let (input, terminal) = match &request {
        HelperRequest::Exec { order: request, .. } => (request.input, request.terminal.is_some()),
        HelperRequest::Files { order: request, .. } => {
            (matches!(request, FilesRequest::Write { .. }), false)
        }
    };
    let started = tokio::task::spawn_blocking(move || begin(socket, &request, terminal))
        .await
        .map_err(io::Error::other)
        .and_then(|started| started)
        .map_err(failed)?
        .map_err(AccessError)?;
    open(child, started, input).map_err(failed)
}

/// A helper that has entered its task, with the daemon's ends of its streams.
struct StartedHelper {
    socket: StdUnixStream,
    source: Option<CopySource>,
    input: OwnedFd,
    output: OwnedFd,
    /// None with a terminal.
    errors: Option<OwnedFd>,
}

/// Sends the request, and blocks until the helper has entered the task.
fn begin(
    socket: StdUnixStream,
    request: &HelperRequest,
    terminal: bool,
) -> io::Result<Result<StartedHelper, Ending>> {
    socket.set_read_timeout(Some(ENTER_TIMEOUT))?;
    socket.set_write_timeout(Some(ENTER_TIMEOUT))?;
    let streams = if terminal {
        fd_socket::send(&socket, request, &[])?;
        None
    } else {
        let ((stdin, input), (output, stdout), (errors, stderr)) =
            (io::pipe()?, io::pipe()?, io::pipe()?);
        let theirs = [stdin.as_fd(), stdout.as_fd(), stderr.as_fd()];
        fd_socket::send(&socket, request, &theirs)?;
        Some((input.into(), output.into(), Some(errors.into())))
    };
    let (reply, fds) = fd_socket::receive(&socket)?;
    let source = match reply {
        HelperReply::Begun(source) => source,
        HelperReply::Ended(ending) => return Ok(Err(ending)),
    };
    let (input, output, errors) = match (streams, fds.into_iter().next()) {
        (Some(streams), _) => streams,
        (None, Some(terminal)) => (terminal.try_clone()?, terminal, None),
        (None, None) => return Err(io::Error::other("the helper did not send a terminal")),
    };
    Ok(Ok(StartedHelper { socket, source, input, output, errors }))
}

fn open(child: Child, started: StartedHelper, input: bool) -> io::Result<OpenProgram> {
    started.socket.set_nonblocking(true)?;
    let terminal = match started.errors {
        Some(_) => None,
        None => Some(started.output.try_clone()?),
    };
    // Unchecked, since a terminal is read and written like a pipe.
    let source =
        |fd| pipe::Receiver::from_owned_fd_unchecked(non_blocking(fd)?).map(ByteSource::new);
    let program = HelperProgram {
        _child: child,
        socket: UnixStream::from_std(started.socket)?,
        reply: Vec::new(),
        ending: None,
        output: Stream::new(source(started.output)?),
        errors: started.errors.map(source).transpose()?.map(Stream::new),
        terminal,
    };
    let input = if input {
        Some(pipe::Sender::from_owned_fd_unchecked(non_blocking(started.input)?)?)
    } else {
        None
    };
    Ok(OpenProgram {
        input: input.map(|input| Box::new(input) as _),
        program: Box::new(program),
        source: started.source,
    })
}

/// Keeps reads and writes from blocking the threads of the daemon.
pub(crate) fn non_blocking(fd: OwnedFd) -> io::Result<OwnedFd> {
    rustix::io::ioctl_fionbio(&fd, true)?;
    Ok(fd)
}

/// Output of a program.
struct Stream {
    /// `None` after its end.
    source: Option<ByteSource<pipe::Receiver>>,
    /// Once the program has exited, the number of bytes that it wrote before that.
    left: u64,
}

impl Stream {
    fn new(source: ByteSource<pipe::Receiver>) -> Self {
        Self { source: Some(source), left: 0 }
    }

    /// Reads the next chunk; never returns after the end. Cancel-safe.
    async fn read(&mut self) -> Bytes {
        if let Some(source) = &mut self.source {
            // Reading a terminal that no process has open fails, which means EOF.
            if let Ok(Some(data)) = source.read().await {
                return data;
            }
        }
        self.source = None;
        std::future::pending().await
    }

    /// Records how much the program wrote before it exited. Its background processes may keep
    /// writing, but are not waited for.
    fn finish(&mut self) {
        if let Some(source) = &self.source {
            self.left = rustix::io::ioctl_fionread(source.stream.as_fd()).unwrap_or(0);
        }
    }

    /// Reads the output that was pending when the program exited.
    async fn read_rest(&mut self, terminal: bool) -> Option<Bytes> {
        let source = self.source.as_mut()?;
        let read = match terminal {
            // A terminal delivers output with a delay, and then reports EOF.
            true => timeout(FINAL_OUTPUT_TIMEOUT, source.read()).await.ok()?,
            false if self.left == 0 => return None,
            false => source.read().await,
        };
        let data = read.ok().flatten();
        let size = data.as_ref().map_or(self.left, |data| data.len() as u64);
        self.left = self.left.saturating_sub(size);
        data
    }
}

struct HelperProgram {
    /// Reaped by tokio when it is dropped.
    _child: Child,
    socket: UnixStream,
    reply: Vec<u8>,
    ending: Option<Ending>,
    output: Stream,
    errors: Option<Stream>,
    terminal: Option<OwnedFd>,
}

impl HelperProgram {
    fn finish(&mut self) {
        let killed = || Ending {
            code: 137,
            message: "it was killed: the task was stopped, or reached its memory limit".to_owned(),
        };
        let ending = match fd_socket::decode(&self.reply) {
            Some(HelperReply::Ended(ending)) => ending,
            Some(HelperReply::Begun(_)) | None => killed(),
        };
        self.ending = Some(ending);
        self.output.finish();
        self.errors.iter_mut().for_each(Stream::finish);
    }
}

async fn read_errors(errors: &mut Option<Stream>) -> Bytes {
    match errors {
        Some(errors) => errors.read().await,
        None => std::future::pending().await,
    }
}

#[async_trait]
impl Program for HelperProgram {
    async fn next(&mut self) -> ProgramEvent {
        while self.ending.is_none() {
            // Every arm is cancel-safe.
            tokio::select! {
                data = self.output.read() => return ProgramEvent::Output(data),
                data = read_errors(&mut self.errors) => return ProgramEvent::Errors(data),
                read = self.socket.read_buf(&mut self.reply) => {
                    if read.is_ok_and(|count| count > 0) {
                        continue;
                    }
                    self.finish();
                }
            }
        }
        if let Some(data) = self.output.read_rest(self.terminal.is_some()).await {
            return ProgramEvent::Output(data);
        }
        if let Some(errors) = &mut self.errors
            && let Some(data) = errors.read_rest(false).await
        {
            return ProgramEvent::Errors(data);
        }
        ProgramEvent::Ended(self.ending.clone().unwrap_or_default())
    }

    async fn resize(&mut self, size: TerminalSize) {
        if let Some(terminal) = &self.terminal {
            // It may have just exited.
            let _ = rustix::termios::tcsetwinsize(terminal, window(size));
        }
    }

    async fn signal(&mut self, signal: i32) {
        if let Ok(signal) = u8::try_from(signal) {
            let _ = self.socket.write_all(&[signal]).await;
        }
    }
}

/// Converts the size of a terminal for the kernel.
pub(crate) fn window(size: TerminalSize) -> Winsize {
    Winsize { ws_row: size.rows, ws_col: size.columns, ws_xpixel: 0, ws_ypixel: 0 }
}
