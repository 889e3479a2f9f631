//! Defines why a task is in its state, an object in use, or a call refused. Decisions read these
//! values, and users read the sentences beside them.

use serde::{Deserialize, Serialize};
use std::time::Duration;
use tonic::Status;
use tonic::metadata::AsciiMetadataValue;

/// Why a task is in its state, as far as a decision depends on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TaskReason {
    /// The allocator or the scheduler has not looked at it yet.
    Queued,
    /// It waits because of its data, not for a node.
    WaitingForData,
    /// It failed before its command was executed, and so has touched no data.
    NotStarted,
    /// Its image is not made for its node's processor.
    WrongArchitecture,
    /// It runs, but nothing in it listens on its port.
    NotListening,
    /// It is to stop because its node is down, but stays if that returns before it is replaced.
    NodeDown,
    /// Its process has exited, and its container engine has not said how yet.
    ExitUnreported,
    /// It is not ready within its limit, and keeps starting because no other task serves.
    Overdue,
    /// Somebody has stopped its container. Unless it has ended, its node holds it for `docker start`.
    Stopped,
}

impl TaskReason {
    /// Adds the text for users.
    pub fn with(self, text: impl Into<String>) -> TaskMessage {
        TaskMessage { reason: Some(self), text: text.into() }
    }
}

/// The status message of a task, with its reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskMessage {
    /// For decisions.
    pub reason: Option<TaskReason>,
    /// For users.
    pub text: String,
}

impl TaskMessage {
    /// Says that a task waits because of its data.
    pub fn waiting_for_data(why: &str) -> Self {
        TaskReason::WaitingForData.with(format!("waiting for its data: {why}"))
    }
}

impl<T: Into<String>> From<T> for TaskMessage {
    fn from(text: T) -> Self {
        TaskMessage { reason: None, text: text.into() }
    }
}

/// What keeps a network, secret or config from being removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UsedBy {
    /// A service, until somebody changes it.
    Service,
    /// A task that is stopping, so a later attempt will succeed.
    StoppingTask,
    /// A standalone container.
    Container,
}

impl UsedBy {
    /// Key in the metadata of a gRPC status.
    const KEY: &str = "weft-used-by";

    fn code(self) -> &'static str {
        match self {
            Self::Service => "service",
            Self::StoppingTask => "stopping-task",
            Self::Container => "container",
        }
    }

    /// Returns the status that refuses the removal.
    pub fn status(self, text: String) -> Status {
        let mut status = Status::failed_precondition(text);
        status.metadata_mut().insert(Self::KEY, AsciiMetadataValue::from_static(self.code()));
        status
    }

    /// Reads it from the status of a refused removal.
    pub fn of(status: &Status) -> Option<Self> {
        let code = status.metadata().get(Self::KEY)?;
        [Self::Service, Self::StoppingTask, Self::Container]
            .into_iter()
            .find(|known| code == known.code())
    }
}

/// gRPC's key for the pause after which a refused call should be repeated. Its libraries obey it.
const PUSHBACK: &str = "grpc-retry-pushback-ms";

/// Returns the status of a call that was not started, and should be repeated after `pause`.
pub fn overloaded(text: &str, pause: Duration) -> Status {
    let mut status = Status::unavailable(text);
    let millis = u32::try_from(pause.as_millis()).unwrap_or(u32::MAX);
    status.metadata_mut().insert(PUSHBACK, millis.into());
    status
}

/// Returns that pause, if a manager has refused the call as [`overloaded`].
pub fn pushback(status: &Status) -> Option<Duration> {
    let millis: u32 = status.metadata().get(PUSHBACK)?.to_str().ok()?.parse().ok()?;
    Some(Duration::from_millis(millis.into()))
}

/// Separates Weft's own words from the output of restic in the error of a volume job. Only admins
/// may read that output, since it may name the target's location. Part of the stored format.
pub const RESTIC_OUTPUT: &str = "restic: ";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_uses_an_object_survives_the_wire_whatever_the_text() {
        for user in [UsedBy::Service, UsedBy::StoppingTask, UsedBy::Container] {
            let response = user.status("which is still stopping".to_owned()).into_http::<String>();
            let received = Status::from_header_map(response.headers()).unwrap();
            assert_eq!(UsedBy::of(&received), Some(user));
        }
    }
}
