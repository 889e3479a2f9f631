//! Parses the availability of a node.

use clap::ValueEnum;
use weft_proto::wire;

/// Availability of a node for tasks.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Availability {
    /// Accepts new tasks
    Active,
    /// Keeps its tasks, but accepts no new ones
    Pause,
    /// Accepts no tasks: those it has are rescheduled on other nodes
    Drain,
}

impl From<Availability> for wire::Availability {
    fn from(value: Availability) -> Self {
        match value {
            Availability::Active => wire::Availability::Active,
            Availability::Pause => wire::Availability::Pause,
            Availability::Drain => wire::Availability::Drain,
        }
    }
}
