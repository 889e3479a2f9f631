//! Keeps an index of all nodes with their tasks and free resources, updated incrementally.

use crate::scheduler::node_info::NodeInfo;
use crate::store::State;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use weft_proto::NodeId;
use weft_proto::addr::NodeNumber;
use weft_proto::ingress_pool::IngressPool;
use weft_proto::object::{Node, ObjectKey, Task};

/// Nodes by ID.
#[derive(Clone, Debug, Default)]
pub(super) struct NodeIndex {
    nodes: BTreeMap<NodeId, NodeInfo>,
    by_load: BTreeSet<(Load, NodeId)>,
    /// See [`NodeIndex::unusual`].
    unusual: BTreeSet<NodeId>,
}

/// The part of a node's rank that is the same for all tasks.
pub(super) type Load = (u64, usize, NodeNumber);

pub(super) fn load(info: &NodeInfo) -> Load {
    (info.load(), info.total(), info.node.number)
}

impl NodeIndex {
    /// Builds the index of a state.
    pub(super) fn of(state: &State) -> NodeIndex {
        let mut index = NodeIndex::default();
        state.nodes().for_each(|node| index.insert(info(state, node)));
        index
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
            match (self.take(*id), new.node(*id)) {
                (_, None) => {}
                (Some(mut info), Some(node)) if info.node.numbers().eq(node.numbers()) => {
                    info.describe(Arc::clone(node));
                    self.insert(info);
                }
                (_, Some(node)) => self.insert(info(new, node)),
            }
        }
        room
    }

    fn insert(&mut self, info: NodeInfo) {
        let id = info.node.id;
        self.by_load.insert((load(&info), id));
        self.unusual.extend(is_unusual(&info).then_some(id));
        self.nodes.insert(id, info);
    }

    fn take(&mut self, id: NodeId) -> Option<NodeInfo> {
        let info = self.nodes.remove(&id)?;
        self.by_load.remove(&(load(&info), id));
        self.unusual.remove(&id);
        Some(info)
    }

    /// Adds a task to its node.
    pub(super) fn add(&mut self, task: &Task) {
        self.update(task.node, |info| info.add(task));
    }

    /// Removes a task from its node. It must be as it was added.
    pub(super) fn remove(&mut self, task: &Task) {
        self.update(task.node, |info| info.remove(task));
    }

    /// Changes a node, if there is one.
    pub(super) fn update(&mut self, node: Option<NodeId>, change: impl FnOnce(&mut NodeInfo)) {
        let Some(id) = node else { return };
        let Some(info) = self.nodes.get_mut(&id) else { return };
        self.by_load.remove(&(load(info), id));
        self.unusual.remove(&id);
        change(info);
        self.by_load.insert((load(info), id));
        self.unusual.extend(is_unusual(info).then_some(id));
    }

    /// Returns all nodes, the least loaded first.
    pub(super) fn by_load(&self) -> impl Iterator<Item = &NodeInfo> {
        self.by_load.iter().filter_map(|(_, id)| self.nodes.get(id))
    }

    /// Returns the few nodes that lack an ingress address, have volumes to delete, or could not run an
    /// image, ordered by ID.
    pub(super) fn unusual(&self) -> impl Iterator<Item = &NodeInfo> {
        self.unusual.iter().filter_map(|id| self.nodes.get(id))
    }

    /// Returns the architectures of nodes on which the task's image turned out to be unsupported.
    pub(super) fn unsupported_archs(&self, task: &Task) -> BTreeSet<String> {
        self.unusual()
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

fn is_unusual(info: &NodeInfo) -> bool {
    info.lacks_ingress_addr()
        || !info.node.volume_removals.is_empty()
        || info.has_any_unsupported_arch()
}

fn pool(state: &State) -> Option<IngressPool<'_>> {
    state.cluster().map(|cluster| cluster.settings.ingress())
}
