//! The keeper: a process that holds the standard streams of a task of `weft run`, so that they
//! outlive the daemon and the client's connection.
//!
//! The daemon connects to its socket, and passes on [what the client sends](weft_proto::resumable).
//! The keeper responds with [frames](frame). Removing the socket gives the run up.

mod frame;
mod input;
mod replay;
mod serve;

pub(crate) use serve::run;

use crate::attached::failure;
use crate::{OpenProgram, Program, ProgramEvent, fd_socket};
use async_trait::async_trait;
use bytes::BytesMut;
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use tokio::io::{AsyncReadExt, ReadHalf};
use tokio::process::Command;
use weft_proto::access::CHUNK;
use weft_proto::resumable::CLIENT_LEFT;

/// Name of the subcommand.
pub(crate) const TASK_KEEPER: &str = "task-keeper";
/// Name of the socket, in the task's directory.
const SOCKET: &str = "streams.sock";

/// Says what the descriptors are that a keeper gets.
#[derive(Serialize, Deserialize)]
pub(crate) enum Source {
    /// The pipes for input, output and errors.
    Process,
    /// The connection for the output, and perhaps another for the input.
    Container(Container),
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Container {
    /// The socket of its engine, and the version of the API there.
    pub(crate) engine: PathBuf,
    pub(crate) api: (usize, usize),
    pub(crate) id: String,
}

#[derive(Serialize, Deserialize)]
struct Setup {
    keeper: Keeper,
    source: Source,
    has_input: bool,
}

/// The address of a task's keeper, which may not exist.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Keeper {
    dir: PathBuf,
}

impl Keeper {
    pub(crate) fn in_dir(dir: &Path) -> Self {
        Self { dir: dir.to_owned() }
    }

    pub(crate) fn exists(&self) -> bool {
        self.dir.join(SOCKET).exists()
    }

    /// Lets no client resume. One that is connected still gets the rest of the output.
    pub(crate) fn give_up(&self) {
        // Most tasks have no keeper.
        let _ = fs::remove_file(self.dir.join(SOCKET));
    }

    /// Starts the process.
    pub(crate) fn spawn(&self, source: Source, has_input: bool, fds: &[OwnedFd]) -> io::Result<()> {
        let (socket, theirs) = UnixStream::pair()?;
        let setup = Setup { keeper: self.clone(), source, has_input };
        fd_socket::send(&socket, &setup, &fds.iter().map(AsFd::as_fd).collect::<Vec<_>>())?;
        let listener = self.with_socket(UnixListener::bind)?;
        let mut child = Command::new("/proc/self/exe")
            .arg0("weft")
            .arg(TASK_KEEPER)
            .env_clear()
            .current_dir("/")
            .process_group(0)
            .stdin(OwnedFd::from(theirs))
            .stdout(OwnedFd::from(listener))
            .stderr(Stdio::null())
            .spawn()
            .inspect_err(|_| self.give_up())?;
        tokio::spawn(async move { child.wait().await });
        Ok(())
    }

    /// Takes the streams over from any earlier connection.
    pub(crate) fn connect(&self) -> io::Result<OpenProgram> {
        let stream = asynchronous(self.with_socket(UnixStream::connect)?)?;
        // Unlike that of `into_split`, this writer does not end the input when it is dropped.
        let (frames, input) = tokio::io::split(stream);
        let program = KeptOutput { keeper: self.clone(), frames, received: BytesMut::new() };
        Ok(OpenProgram { input: Some(Box::new(input)), program: Box::new(program), source: None })
    }

    /// The socket's own path may be longer than an address can be.
    fn with_socket<T>(&self, open: impl FnOnce(String) -> io::Result<T>) -> io::Result<T> {
        let dir = File::open(&self.dir)?;
        open(format!("/proc/self/fd/{}/{SOCKET}", dir.as_raw_fd()))
    }
}

fn asynchronous(stream: UnixStream) -> io::Result<tokio::net::UnixStream> {
    stream.set_nonblocking(true)?;
    tokio::net::UnixStream::from_std(stream)
}

struct KeptOutput {
    keeper: Keeper,
    frames: ReadHalf<tokio::net::UnixStream>,
    received: BytesMut,
}

#[async_trait]
impl Program for KeptOutput {
    async fn next(&mut self) -> ProgramEvent {
        loop {
            if let Some(event) = frame::decode(&mut self.received) {
                return event;
            }
            self.received.reserve(CHUNK);
            if !matches!(self.frames.read_buf(&mut self.received).await, Ok(1..)) {
                let why = "the command's streams were closed early, so its output is incomplete";
                return ProgramEvent::Ended(failure(why));
            }
        }
    }

    async fn signal(&mut self, signal: i32) {
        if signal == CLIENT_LEFT {
            self.keeper.give_up();
        }
    }
}
