//! Defines the spec of a node: role, availability and labels.

use crate::named_enum::named_enum;
use crate::role::Role;
use crate::spec::Labels;
use serde::{Deserialize, Serialize};

named_enum! {
    /// Availability of a node for tasks.
    Availability {
        /// Gets new tasks.
        Active = "active",
        /// Keeps its tasks, but gets no new ones (cordoned).
        Pause = "pause",
        /// Drained: its tasks move to other nodes.
        Drain = "drain",
    }
}

/// Spec of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeSpec {
    /// Desired role.
    pub role: Role,
    /// Availability for tasks.
    pub availability: Availability,
    /// Labels, for placement constraints (`node.labels.KEY`).
    pub labels: Labels,
}
