//! Parses the availability of a node.

use clap::ValueEnum;
use weft_proto::wire;

/// Availability of a node for tasks.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Availability {
    /// Accept new tasks
    Active,
    /// Keep running tasks, but accept no new ones
    Pause,
    /// Accept no new tasks, and reschedule running tasks on other nodes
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
