//! Receives the standard streams of a process task that was launched for a client.

use super::Shared;
use crate::access::Ending;
use crate::attached::WaitingClient;
use crate::byte_source::ByteSource;
use crate::keeper::{Keeper, Source};
use crate::session_helper::{non_blocking, window};
use crate::{OpenProgram, Program, ProgramEvent, fd_socket};
use async_trait::async_trait;
use bytes::Bytes;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Stdio;
use tokio::net::unix::pipe;
use weft_proto::TaskId;
use weft_proto::access::TerminalSize;

impl Shared {
    pub(super) fn keeper(&self, task: TaskId) -> Keeper {
        Keeper::in_dir(&self.config.tasks_dir.join(task.as_str()))
    }
}

/// Returns the socket through which the task's init process sends its streams, and passes those on
/// to the client when they arrive.
pub(super) fn await_streams(client: WaitingClient) -> io::Result<Stdio> {
    let (socket, theirs) = UnixStream::pair()?;
    tokio::task::spawn_blocking(move || {
        // If the task fails before it has streams, its exit tells the client why.
        if let Ok(((), fds)) = fd_socket::receive(&socket) {
            let opened = match &client.keeper {
                Some(keeper) => {
                    keeper.spawn(Source::Process, client.streams.input, &fds).map(|()| None)
                }
                None => open(fds, client.streams.input).map(Some),
            };
            client.serve(opened);
        }
    });
    Ok(OwnedFd::from(theirs).into())
}

/// `fds` are a terminal, or the pipes for input, output and errors.
pub(crate) fn open(fds: Vec<OwnedFd>, has_input: bool) -> io::Result<OpenProgram> {
    let mut fds = fds.into_iter();
    let (input, output, errors, terminal) = match (fds.next(), fds.next(), fds.next()) {
        (Some(input), Some(output), errors) => (input, output, errors, None),
        (Some(master), None, _) => (master.try_clone()?, master.try_clone()?, None, Some(master)),
        (None, ..) => return Err(io::ErrorKind::InvalidData.into()),
    };
    // Unchecked, since a terminal is read and written like a pipe.
    let source =
        |fd| pipe::Receiver::from_owned_fd_unchecked(non_blocking(fd)?).map(ByteSource::new);
    let input = pipe::Sender::from_owned_fd_unchecked(non_blocking(input)?)?;
    let (output, errors) = (Some(source(output)?), errors.map(source).transpose()?);
    Ok(OpenProgram {
        input: has_input.then(|| Box::new(input) as _),
        program: Box::new(TaskOutput { output, errors, terminal }),
        source: None,
    })
}

/// `None` after its end, which comes at the latest with that of the task: all processes in a PID
/// namespace die with its init process.
type Stream = Option<ByteSource<pipe::Receiver>>;

struct TaskOutput {
    output: Stream,
    errors: Stream,
    terminal: Option<OwnedFd>,
}

/// Reads the next chunk; `None` at the end. Cancel-safe.
async fn read(stream: &mut Stream) -> Option<Bytes> {
    // Reading a terminal that no process has open fails, which means EOF.
    let data = stream.as_mut()?.read().await.ok().flatten();
    if data.is_none() {
        *stream = None;
    }
    data
}

#[async_trait]
impl Program for TaskOutput {
    async fn next(&mut self) -> ProgramEvent {
        tokio::select! {
            Some(data) = read(&mut self.output) => ProgramEvent::Output(data),
            Some(data) = read(&mut self.errors) => ProgramEvent::Errors(data),
            else => ProgramEvent::Ended(Ending::default()),
        }
    }

    async fn resize(&mut self, size: TerminalSize) {
        if let Some(terminal) = &self.terminal {
            // It may have just exited.
            let _ = rustix::termios::tcsetwinsize(terminal, window(size));
        }
    }
}
