//! Defines why a task's command could not be executed; shown to the user as the task's error.

use crate::cgroup::CgroupError;
use std::io;
use weft_proto::error_chain::error_chain;

/// Errors of setting up a task, one variant per kind of advice to the user.
#[derive(Debug, thiserror::Error)]
pub(super) enum SetupError {
    #[error("command {command:?} not found in PATH ({path})")]
    NotInPath { command: String, path: String },
    #[error("command {0:?} does not exist")]
    NoSuchFile(String),
    #[error("command {0:?} is not an executable file")]
    NotExecutable(String),
    #[error("command {0:?} exists but its interpreter or dynamic loader does not")]
    NoInterpreter(String),
    #[error("user {0:?} is not in the task's /etc/passwd")]
    NoSuchUser(String),
    #[error("group {0:?} is not in the task's /etc/group")]
    NoSuchGroup(String),
    #[error("the weft binary was removed from this node, so the task cannot get an init process")]
    NoReaper,
    #[error(
        "the task was started by an older release, which does not support terminals: omit --tty, \
         or restart the service"
    )]
    NoTerminal,
    #[error("capability {0:?} is unknown: use a name such as NET_ADMIN, or ALL")]
    NoSuchCapability(String),
    #[error("resource limit {0:?} is unknown: use a name such as nofile or memlock")]
    NoSuchLimit(String),
    #[error(
        "kernel parameter {0} is not one of the task's own: only net.*, kernel.msg*, kernel.sem*, \
         kernel.shm* and fs.mqueue.* are"
    )]
    NoOwnSysctl(String),
    #[error("mount source {0} does not exist on this node: create it there")]
    NoSource(String),
    #[error("mount source {0} is hidden from tasks")]
    HiddenSource(String),
    #[error(
        "{0} is private to the node, like all home directories: give the task a bind mount of it, \
         or install it elsewhere"
    )]
    Private(String),
    #[error("mount target {0} leads out of the task's root")]
    TargetEscapes(String),
    #[error("the control group cannot be entered")]
    Cgroup(#[from] CgroupError),
    #[error("{what}")]
    Step {
        what: String,
        #[source]
        source: io::Error,
    },
}

impl SetupError {
    /// Formats the error with its causes in one line.
    pub(super) fn message(&self) -> String {
        error_chain(self)
    }
}

/// Adds the failed step to an I/O error.
pub(super) fn step<E: Into<io::Error>>(what: impl Into<String>) -> impl FnOnce(E) -> SetupError {
    let what = what.into();
    move |source| SetupError::Step { what, source: source.into() }
}
