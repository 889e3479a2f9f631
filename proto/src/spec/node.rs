//! Defines the spec of a node: role, availability and labels.

use crate::role::Role;
use crate::spec::Labels;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Availability of a node for tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Availability {
    /// Gets new tasks.
    Active,
    /// Keeps its tasks, but gets no new ones (cordoned).
    Pause,
    /// Drained: its tasks move to other nodes.
    Drain,
}

impl fmt::Display for Availability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Availability::Active => "active",
            Availability::Pause => "pause",
            Availability::Drain => "drain",
        })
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
