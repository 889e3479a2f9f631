//! Defines ways into running tasks, beside [`Runtime`]: commands, files, and connections to their ports.

use crate::Runtime;
use async_trait::async_trait;
use bytes::Bytes;
use std::fmt;
use tokio::io::AsyncWrite;
use weft_proto::TaskId;
use weft_proto::access::{CopySource, ExecOrder, TerminalSize};

/// Exit code if a command cannot be executed, the same as of `docker exec`.
pub const NOT_EXECUTABLE: i32 = 126;
/// Exit code if a command does not exist.
pub const NOT_FOUND: i32 = 127;

/// Reaches into the running tasks of a runtime.
#[async_trait]
pub trait TaskAccess: Send + Sync {
    /// Runs a command in a task, with the same isolation as the task's own. It ends when the returned
    /// program is dropped.
    async fn exec(&self, task: TaskId, order: &ExecOrder) -> Result<OpenProgram, AccessError>;

    /// Reads or writes files in a task, by a tar archive. Needs no program in the task.
    async fn files(&self, task: TaskId, order: &FilesOrder) -> Result<OpenProgram, AccessError>;

    /// Returns what the program on a port expects first from whoever connects; mostly nothing.
    fn greeting(&self, _task: TaskId, _port: u16) -> Vec<u8> {
        Vec::new()
    }

    /// Checks whether a process still is the task's. A runtime that hears of the end of a task from others may
    /// hear it late, when another process of the node has the number.
    fn is_of_task(&self, _task: TaskId, _pid: u32) -> bool {
        true
    }
}

/// What is to be read or written in a task.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum FilesOrder {
    /// Write an archive of `path` to the output.
    Read {
        /// File or directory in the task.
        path: String,
        /// Directory that the names in the archive begin with; empty: none.
        prefix: String,
    },
    /// Read an archive from the input, and place it at `path`.
    Write {
        /// Destination in the task.
        path: String,
        /// What the archive contains.
        source: CopySource,
        /// Keep the owners that the archive names.
        owners: bool,
    },
}

/// Something that runs for a person, with its input.
pub struct OpenProgram {
    /// Standard input; closed when it is dropped.
    pub input: Option<Box<dyn AsyncWrite + Send + Unpin>>,
    /// The program itself. Dropping it ends it.
    pub program: Box<dyn Program>,
    /// What is read, if files are.
    pub source: Option<CopySource>,
}

impl fmt::Debug for OpenProgram {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OpenProgram").finish_non_exhaustive()
    }
}

/// A running command, transfer of files, or connection.
#[async_trait]
pub trait Program: Send {
    /// Returns what happens next. Reads no further output before it is called again. Cancel-safe.
    async fn next(&mut self) -> ProgramEvent;

    /// Changes the size of its terminal, if it has one.
    async fn resize(&mut self, _size: TerminalSize) {}

    /// Sends a signal, by its number.
    async fn signal(&mut self, _signal: i32) {}
}

/// What a program does. A chunk has at most [`weft_proto::access::CHUNK`] bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProgramEvent {
    /// It wrote to standard output.
    Output(Bytes),
    /// It wrote to standard error.
    Errors(Bytes),
    /// It sends no more, but may still receive: only connections do that.
    OutputEnd,
    /// It has ended, and all its output was returned.
    Ended(Ending),
}

/// How a program ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Ending {
    /// Exit code.
    pub code: i32,
    /// The reason, if it could not be run.
    pub message: String,
}

/// A way into a task cannot be opened.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", .0.message)]
pub struct AccessError(pub Ending);

impl AccessError {
    /// An error with the code for what cannot be executed.
    pub fn new(message: impl fmt::Display) -> Self {
        Self(Ending { code: NOT_EXECUTABLE, message: message.to_string() })
    }
}

/// Returns the way into a running task.
///
/// # Errors
/// The task's runtime has none.
pub fn access_of(runtime: &dyn Runtime, task: TaskId) -> Result<&dyn TaskAccess, AccessError> {
    let none = || AccessError::new("the runtime of this task cannot be reached into");
    runtime.access(task).ok_or_else(none)
}
