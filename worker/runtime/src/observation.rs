//! Defines the observed state of a task: prepared, starting, running or exited.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::SystemTime;

/// The observed state of a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TaskObservation {
    /// Directory, cgroup and launch record exist; nothing runs yet. A container that was stopped under a
    /// [`Hold`] is in this state again.
    Prepared,
    /// The supervisor runs, and sets up the task's root file system and namespaces.
    Starting,
    /// The command was executed.
    Running {
        /// PID of the task's init process on the host.
        pid: u32,
        /// Time when the command was executed.
        started_at: SystemTime,
    },
    /// The command exited, or could not be executed. Final, except that a container which is started
    /// again by hand is `Running` until it has been killed, and then has the same exit again.
    Exited(Exit),
}

impl TaskObservation {
    /// Returns how the task exited, if it has.
    pub fn exit(&self) -> Option<&Exit> {
        match self {
            Self::Exited(exit) => Some(exit),
            Self::Prepared | Self::Starting | Self::Running { .. } => None,
        }
    }
}

/// The state of a task whose container was stopped, and is to run again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Hold {
    /// It must stay down until then, unless it is released.
    Until(SystemTime),
    /// A client has asked for its start.
    Released,
}

impl Hold {
    /// Returns until when the task must stay down; `None` if it may start.
    pub fn until(self) -> Option<SystemTime> {
        match self {
            Self::Until(until) => Some(until),
            Self::Released => None,
        }
    }
}

/// The exit of a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exit {
    /// The reason.
    pub reason: ExitReason,
    /// True if the OOM killer killed a process of the task, and the task failed.
    pub oom_killed: bool,
    /// Time when the exit was recorded.
    pub at: SystemTime,
}

/// Reasons for the exit of a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExitReason {
    /// The command exited with this code.
    Code(i32),
    /// The command was killed by this signal.
    Signal(i32),
    /// The command could not be executed; the message explains why to the user.
    NotStarted(String),
    /// The supervisor disappeared without a record, so the command's result is unknown.
    Lost(String),
    /// The machine was restarted while the command ran.
    Rebooted,
    /// Somebody else than the cluster has stopped its container, so the exit code says nothing.
    Stopped,
}

impl Exit {
    /// Returns true if the command exited with code 0.
    pub fn is_success(&self) -> bool {
        self.reason == ExitReason::Code(0)
    }

    /// Returns the exit code that a shell would report: 128 plus the signal's number for a killed
    /// command; `None` if the result is unknown.
    pub fn shell_code(&self) -> Option<i32> {
        match self.reason {
            ExitReason::Code(code) => Some(code),
            ExitReason::Signal(signal) => Some(128 + signal),
            ExitReason::NotStarted(_)
            | ExitReason::Lost(_)
            | ExitReason::Rebooted
            | ExitReason::Stopped => None,
        }
    }
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.oom_killed {
            f.write_str("out of memory: ")?;
        }
        match &self.reason {
            ExitReason::Code(code) => write!(f, "exited with code {code}"),
            ExitReason::Signal(signal) => write!(f, "killed by signal {signal}"),
            ExitReason::NotStarted(message) => write!(f, "could not start: {message}"),
            ExitReason::Lost(message) => f.write_str(message),
            ExitReason::Rebooted => f.write_str("its node was restarted"),
            ExitReason::Stopped => f.write_str("its container was stopped by hand"),
        }
    }
}
