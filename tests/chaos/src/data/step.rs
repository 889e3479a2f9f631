//! Defines the steps of a history.

use crate::data::observation::{Container, Node, Place};
use crate::data::records::Records;
use std::fmt;
use std::time::Duration;

/// Order of an update or a rollback.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    StopFirst,
    StartFirst,
}

/// Why the tasks of a spec cannot start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Flaw {
    WrongTag,
    ImpossibleConstraint,
    MissingBindSource,
}

/// What a user does to a service, its containers or its data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Creates the service. If it exists, removes it first and does not wait for its tasks.
    Create {
        renamed: bool,
    },
    Remove,
    /// Changes to a new revision, which has no flaw.
    Update(Order),
    BadUpdate(Flaw, Order),
    Rollback,
    Scale(u32),
    Stop,
    Start,
    /// `docker restart` of a running container.
    RestartContainer(Container),
    /// `docker start` of a container that has exited.
    StartContainer(Container),
    /// `docker rm -f` of a running container.
    RemoveContainer(Container),
    /// Deletes a directory, or a volume together with the containers that use it.
    RemoveCopy {
        slot: u32,
        place: Place,
    },
    /// Deletes the files in a copy.
    EmptyCopy {
        slot: u32,
        place: Place,
    },
    /// Creates a copy that is empty or stale.
    MakeCopy {
        slot: u32,
        place: Place,
        records: Records,
    },
    /// `weft volume use`, with or without `--replica`.
    Choose {
        slot: u32,
        place: Place,
        records: Records,
        names_replica: bool,
    },
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Create { renamed: false } => write!(f, "create"),
            Step::Create { renamed: true } => write!(f, "create under its other name"),
            Step::Remove => write!(f, "remove"),
            Step::Update(order) => write!(f, "update, {order:?}"),
            Step::BadUpdate(flaw, order) => write!(f, "update with {flaw:?}, {order:?}"),
            Step::Rollback => write!(f, "roll back"),
            Step::Scale(replicas) => write!(f, "scale to {replicas}"),
            Step::Stop => write!(f, "stop"),
            Step::Start => write!(f, "start"),
            Step::RestartContainer(it) => write!(f, "docker restart {}", it.name()),
            Step::StartContainer(it) => write!(f, "docker start {}", it.name()),
            Step::RemoveContainer(it) => write!(f, "docker rm -f {}", it.name()),
            Step::RemoveCopy { place, .. } => write!(f, "delete {place}"),
            Step::EmptyCopy { place, .. } => write!(f, "empty {place}"),
            Step::MakeCopy { place, records, .. } => write!(f, "make {place} with {records}"),
            Step::Choose { slot, place, records, .. } => {
                write!(f, "choose {place} for slot {slot}, with {records}")
            }
        }
    }
}

/// What happens to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NodeEvent {
    Drain,
    Activate,
    PowerOff,
    PowerOn,
    /// The power is cut, and returns at once.
    Reboot,
    RestartDaemon,
    KillDaemon,
    RestartEngine,
    /// `docker system prune --volumes`.
    Prune,
}

/// An event on a node, which races with the other steps of its round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct NodeStep {
    pub(super) node: Node,
    pub(super) event: NodeEvent,
    /// Time since the commands of the round; `None`: just before them.
    pub(super) after: Option<Duration>,
}

impl fmt::Display for NodeStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {:?}, ", self.node, self.event)?;
        match self.after {
            Some(time) => write!(f, "{time:?} after the other steps"),
            None => write!(f, "before the other steps"),
        }
    }
}
