//! Places a replacement as if the task that it replaces had stopped already: it starts only after
//! that, so it can have the same host ports and resources.

use super::Round;
use crate::scheduler::node_info::NodeInfo;
use std::collections::BTreeMap;
use std::sync::Arc;
use weft_proto::NodeId;
use weft_proto::object::Task;

impl Round<'_> {
    pub(super) fn place_replacement(&mut self, task: &Arc<Task>) {
        let Some(old) = task.replaces.and_then(|id| self.state.task(id)) else {
            return self.place(&[task]);
        };
        self.index.update(old.node, |info| info.unreserve(old));
        self.place(&[task]);
        self.index.update(old.node, |info| info.reserve(old));
        let placed = self.placement.tasks.last().filter(|placed| placed.id == task.id);
        if let Some(node) = placed.and_then(|placed| self.node_left_by(placed)) {
            *self.leaving.entry(node).or_default() += 1;
        }
    }

    /// Counts the tasks of a service that replacements on other nodes wait for, by node. Only
    /// needed if one of its `pending` tasks is a replacement too.
    pub(super) fn count_leaving(&self, pending: &[Arc<Task>]) -> BTreeMap<NodeId, usize> {
        let mut leaving = BTreeMap::new();
        if let Some(task) = pending.iter().find(|task| task.replaces.is_some()) {
            let tasks = self.state.replacements_of(task.service);
            for node in tasks.filter_map(|task| self.node_left_by(task)) {
                *leaving.entry(node).or_default() += 1;
            }
        }
        leaving
    }

    /// Returns the node that a replica leaves, if `new` is its replacement on another node.
    fn node_left_by(&self, new: &Task) -> Option<NodeId> {
        let old = self.state.task(new.replaces?)?;
        let placed = NodeInfo::holds(new) && new.is_wanted();
        old.node.filter(|_| placed && old.is_wanted() && old.node != new.node)
    }
}
