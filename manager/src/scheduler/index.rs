//! Keeps an index of all nodes with their tasks and free resources, updated incrementally.

use crate::scheduler::node_info::NodeInfo;
use crate::store::State;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use weft_proto::NodeId;
use weft_proto::ingress_pool::IngressPool;
use weft_proto::object::{Node, ObjectKey, Task};

/// Nodes by ID.
#[derive(Clone, Debug, Default)]
pub(super) struct NodeIndex {
    nodes: BTreeMap<NodeId, NodeInfo>,
}

impl NodeIndex {
    /// Builds the index of a state.
    pub(super) fn of(state: &State) -> NodeIndex {
        let infos = state.nodes().map(|node| (node.id, info(state, node)));
        NodeIndex { nodes: infos.collect() }
    }

    /// Updates the index from `old` to `new`, reading only what `changed`. Returns true if a node
    /// may have room that it had not before.
    pub(super) fn sync(&mut self, old: &State, new: &State, changed: &BTreeSet<ObjectKey>) -> bool {
        if pool(old) != pool(new) {
            *self = NodeIndex::of(new);
            return true;
        }
        let mut room = false;
        for key in changed {
            let ObjectKey::Task(id) = key else { continue };
            let (before, after) = (old.task(*id), new.task(*id));
            if let Some(task) = before {
                self.remove(task);
            }
            if let Some(task) = after {
                self.add(task);
            }
            let weight = |task: Option<&Arc<Task>>| {
                task.map_or((false, false), |task| (NodeInfo::holds(task), task.is_wanted()))
            };
            let (before, after) = (weight(before), weight(after));
            room |= before.0 && !after.0 || before.1 && !after.1;
        }
        for key in changed {
            let ObjectKey::Node(id) = key else { continue };
            room = true;
            match (old.node(*id), new.node(*id), self.nodes.get_mut(id)) {
                (_, None, _) => _ = self.nodes.remove(id),
                (Some(before), Some(node), Some(info)) if before.numbers().eq(node.numbers()) => {
                    info.describe(Arc::clone(node));
                }
                (_, Some(node), _) => _ = self.nodes.insert(*id, info(new, node)),
            }
        }
        room
    }

    /// Adds a task to its node.
    pub(super) fn add(&mut self, task: &Task) {
        if let Some(info) = self.node_of(task) {
            info.add(task);
        }
    }

    /// Removes a task from its node. It must be as it was added.
    pub(super) fn remove(&mut self, task: &Task) {
        if let Some(info) = self.node_of(task) {
            info.remove(task);
        }
    }

    pub(super) fn node_of(&mut self, task: &Task) -> Option<&mut NodeInfo> {
        self.nodes.get_mut(&task.node?)
    }

    /// Returns the architectures of nodes on which the task's image turned out to be unsupported.
    pub(super) fn unsupported_archs(&self, task: &Task) -> BTreeSet<String> {
        self.nodes
            .values()
            .filter(|_| task.spec.image.is_some())
            .filter(|info| info.has_unsupported_arch(task.service, &task.spec))
            .map(|info| info.node.description.arch.clone())
            .collect()
    }

    pub(super) fn get(&self, node: NodeId) -> Option<&NodeInfo> {
        self.nodes.get(&node)
    }

    /// Returns all nodes, ordered by ID.
    pub(super) fn iter(&self) -> impl Iterator<Item = &NodeInfo> {
        self.nodes.values()
    }
}

fn info(state: &State, node: &Arc<Node>) -> NodeInfo {
    let mut info = NodeInfo::new(Arc::clone(node), state.ingress_slices(node));
    for task in state.tasks_of_node(node.id) {
        info.add(task);
    }
    info
}

fn pool(state: &State) -> Option<IngressPool<'_>> {
    state.cluster().map(|cluster| cluster.settings.ingress())
}
