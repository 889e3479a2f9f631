//! Describes what the disks, the engines and the managers show at one moment.

use crate::data::records::Records;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// A node, by its index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Node(pub(super) usize);

impl Node {
    /// The only manager, which also runs tasks.
    pub(super) const MANAGER: Node = Node(0);
    pub(super) const ALL: [Node; 3] = [Node(0), Node(1), Node(2)];
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0 + 1)
    }
}

/// A volume or a directory on one node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    pub(super) node: Node,
    /// The name of the volume, or the path that tasks mount.
    pub(super) source: String,
}

impl Place {
    pub(super) fn is_volume(&self) -> bool {
        !self.source.starts_with('/')
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} on {}", self.source, self.node)
    }
}

/// The container of a task, according to its engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Container {
    pub(super) service: String,
    pub(super) slot: u32,
    pub(super) task: String,
    /// What it has mounted for its records.
    pub(super) place: Place,
    /// As in `docker ps`: `created`, `running`, `exited`.
    pub(super) state: String,
}

impl Container {
    pub(super) fn name(&self) -> String {
        format!("{}.{}.{}", self.service, self.slot, self.task)
    }

    pub(super) fn is_running(&self) -> bool {
        self.state == "running"
    }
}

/// A row of `weft service ps`.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize)]
pub(super) struct Task {
    pub(super) id: String,
    pub(super) service: String,
    pub(super) slot: u32,
    pub(super) desired_state: String,
    pub(super) state: String,
    pub(super) message: String,
    pub(super) error: String,
}

impl Task {
    pub(super) fn is_wanted(&self) -> bool {
        self.desired_state == "running"
    }

    /// Checks whether it waits for a user to choose between copies.
    pub(super) fn asks(&self) -> bool {
        let names_command = |text: &String| text.contains("weft volume use");
        self.is_wanted() && [&self.message, &self.error].into_iter().any(names_command)
    }
}

/// The state of the cluster.
#[derive(Clone, Debug, Default)]
pub(super) struct Observation {
    /// All volumes and bind sources, also on a node without power.
    pub(super) copies: BTreeMap<Place, Records>,
    pub(super) containers: Vec<Container>,
    pub(super) tasks: Vec<Task>,
    /// Services whose update or rollback is paused.
    pub(super) paused: BTreeSet<String>,
    /// Nodes that are not ready.
    pub(super) down: BTreeSet<Node>,
}

impl Observation {
    pub(super) fn running(&self) -> impl Iterator<Item = &Container> {
        self.containers.iter().filter(|container| container.is_running())
    }

    pub(super) fn task(&self, id: &str) -> Option<&Task> {
        self.tasks.iter().find(|task| task.id == id)
    }

    /// Returns the records at a place; none if it does not exist.
    pub(super) fn records(&self, place: &Place) -> Records {
        self.copies.get(place).cloned().unwrap_or_default()
    }
}
