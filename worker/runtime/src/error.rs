//! Defines the errors of a task runtime.

use crate::InvalidLaunch;
use std::io;
use std::path::PathBuf;
use weft_proto::TaskId;

/// Errors of a runtime, one variant per operation. A failed *command* is an observation, not an
/// error.
#[derive(Debug, thiserror::Error)]
pub enum RuntimeError {
    /// The runtime does not have this task.
    #[error("task {0} is not on this node")]
    UnknownTask(TaskId),
    /// The launch configuration is invalid.
    #[error("task {task} has an invalid launch configuration")]
    Launch {
        /// The task.
        task: TaskId,
        /// The reason.
        #[source]
        source: InvalidLaunch,
    },
    /// The task's start would fail on this node.
    #[error("{why}")]
    CannotStart {
        /// The task.
        task: TaskId,
        /// The reason, for users.
        why: String,
    },
    /// The task is already prepared with another configuration.
    #[error("task {0} is already prepared with a different configuration; remove it first")]
    Conflict(TaskId),
    /// The task directories cannot be read at start.
    #[error("the task directories in {} cannot be opened", path.display())]
    Open {
        /// The directory.
        path: PathBuf,
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
    /// A cgroup operation failed.
    #[error("control group operation failed")]
    Cgroup(#[from] crate::cgroup::CgroupError),
    /// The directory or launch record of a task cannot be written.
    #[error("task {task} cannot be prepared in {}", path.display())]
    Prepare {
        /// The task.
        task: TaskId,
        /// Its directory.
        path: PathBuf,
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
    /// The supervisor cannot be executed.
    #[error("the supervisor {} of task {task} cannot be started", program.display())]
    Supervisor {
        /// The task.
        task: TaskId,
        /// The supervisor's program.
        program: PathBuf,
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
    /// The task's process cannot be signalled.
    #[error("signal {signal} cannot be sent to task {task}")]
    Signal {
        /// The task.
        task: TaskId,
        /// The signal's number.
        signal: i32,
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
    /// The task was killed but has not exited: a process is stuck in the kernel.
    #[error(
        "task {task} was killed but has not exited after {waited_s} s; one of its processes is \
         stuck"
    )]
    Unkillable {
        /// The task.
        task: TaskId,
        /// Time waited, in seconds.
        waited_s: u64,
    },
    /// The task's directory cannot be removed.
    #[error("the directory {} of task {task} cannot be removed", path.display())]
    Remove {
        /// The task.
        task: TaskId,
        /// Its directory.
        path: PathBuf,
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
    /// The container engine cannot do what the task needs.
    #[error("{why}")]
    Engine {
        /// The task.
        task: TaskId,
        /// The reason, which is all that users need.
        why: crate::engine::EngineError,
    },
    /// The resolv.conf of a running task cannot be rewritten.
    #[error("/etc/resolv.conf of task {task} cannot be updated")]
    ResolvConf {
        /// The task.
        task: TaskId,
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
    /// The logs of a task cannot be read.
    #[error("the output of task {task} cannot be read")]
    Logs {
        /// The task.
        task: TaskId,
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
}
