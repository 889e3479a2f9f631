//! Defines access to running tasks, which complements [`Runtime`]: exec, file copies and port
//! forwarding.

use crate::Runtime;
use async_trait::async_trait;
use bytes::Bytes;
use std::fmt;
use tokio::io::AsyncWrite;
use weft_proto::TaskId;
use weft_proto::access::{CopySource, ExecSpec, TerminalSize};
use weft_proto::spec::secret_variable::SecretVariables;

/// Exit code if a command cannot be executed, as in `docker exec`.
pub const NOT_EXECUTABLE: i32 = 126;
/// Exit code if a command does not exist.
pub const NOT_FOUND: i32 = 127;

/// Provides access to the running tasks of a runtime.
#[async_trait]
pub trait TaskAccess: Send + Sync {
    /// Runs a command in a task, with the same isolation as the task itself. The command is stopped
    /// when the returned program is dropped.
    async fn exec(&self, task: TaskId, order: &ExecSpec) -> Result<OpenProgram, AccessError>;

    /// Becomes the client of a prepared task that waits for one, and returns its standard streams
    /// once it has started. The task is abandoned when the returned program is dropped, unless
    /// its streams are resumable and another call follows in time.
    async fn attach(&self, _task: TaskId) -> Result<OpenProgram, AccessError> {
        Err(AccessError::new("the runtime of this task cannot attach to it"))
    }

    /// Returns the secret variables of a task, to mask their values in what its commands print.
    ///
    /// # Errors
    /// They cannot be read.
    fn secret_variables(&self, _task: TaskId) -> Result<SecretVariables, AccessError> {
        Ok(SecretVariables::default())
    }

    /// Checks whether a task was launched for a client, and has none.
    fn is_abandoned(&self, _task: TaskId) -> bool {
        false
    }

    /// Reads or writes files in a task as a tar archive. Needs no binary inside the task.
    async fn files(&self, task: TaskId, order: &FilesRequest) -> Result<OpenProgram, AccessError>;

    /// Returns the bytes that the program on a port expects at the start of a connection, such as a
    /// PROXY header. Usually empty.
    fn greeting(&self, _task: TaskId, _port: u16) -> Vec<u8> {
        Vec::new()
    }

    /// Checks whether a PID still belongs to the task. A runtime that is notified of exits
    /// indirectly may learn of one only after the PID has been reused.
    fn is_of_task(&self, _task: TaskId, _pid: u32) -> bool {
        true
    }
}

/// A request to copy files from or to a task.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum FilesRequest {
    /// Write an archive of `path` to the output.
    Read {
        /// File or directory in the task.
        path: String,
        /// Directory to prefix the names in the archive with; empty for none.
        prefix: String,
    },
    /// Read an archive from the input, and extract it at `path`.
    Write {
        /// Destination in the task.
        path: String,
        /// What the archive contains.
        source: CopySource,
        /// Preserve the owners recorded in the archive.
        owners: bool,
    },
}

/// A running session and its input.
pub struct OpenProgram {
    /// Standard input; closed when it is dropped.
    pub input: Option<Box<dyn AsyncWrite + Send + Unpin>>,
    /// The program itself. Dropping it stops it.
    pub program: Box<dyn Program>,
    /// The kind of source, if files are being read.
    pub source: Option<CopySource>,
}

impl fmt::Debug for OpenProgram {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OpenProgram").finish_non_exhaustive()
    }
}

/// A running command, file transfer or connection.
#[async_trait]
pub trait Program: Send {
    /// Returns the next event. Reads no further output until it is called again. Cancel-safe.
    async fn next(&mut self) -> ProgramEvent;

    /// Changes the size of its terminal, if it has one.
    async fn resize(&mut self, _size: TerminalSize) {}

    /// Sends a signal, by its number.
    async fn signal(&mut self, _signal: i32) {}
}

/// An event from a program. A chunk has at most [`weft_proto::access::CHUNK`] bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProgramEvent {
    /// It wrote to standard output.
    Output(Bytes),
    /// It wrote to standard error.
    Errors(Bytes),
    /// It closed its output but may still receive input. Only connections do that.
    OutputEnd,
    /// It has exited, and all its output has been returned.
    Ended(Ending),
}

/// How a program exited.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Ending {
    /// Exit code.
    pub code: i32,
    /// The reason, if it could not be run.
    pub message: String,
}

/// A task cannot be accessed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", .0.message)]
pub struct AccessError(pub Ending);

impl AccessError {
    /// Creates an error with the exit code [`NOT_EXECUTABLE`].
    pub fn new(message: impl fmt::Display) -> Self {
        Self(Ending { code: NOT_EXECUTABLE, message: message.to_string() })
    }
}

/// Returns the access interface for a running task.
///
/// # Errors
/// The task's runtime does not support access.
pub fn access_of(runtime: &dyn Runtime, task: TaskId) -> Result<&dyn TaskAccess, AccessError> {
    let none = || AccessError::new("the runtime of this task does not support access to it");
    runtime.access(task).ok_or_else(none)
}
