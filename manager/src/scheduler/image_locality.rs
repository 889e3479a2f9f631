//! Finds the nodes that have an image which cannot be pulled, so that tasks can still move while
//! their registry is unreachable.

use crate::scheduler::node_info::FAILURE_WINDOW;
use crate::store::State;
use std::collections::{BTreeMap, BTreeSet};
use weft_proto::object::Task;
use weft_proto::spec::Image;
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, ServiceId};

/// The nodes that have run each image which tasks of one service recently failed to pull.
#[derive(Debug, Default)]
pub(super) struct ImageLocality(BTreeMap<String, BTreeSet<NodeId>>);

impl ImageLocality {
    pub(super) fn of(state: &State, service: ServiceId, now: Timestamp) -> ImageLocality {
        let mut images: BTreeMap<String, BTreeSet<NodeId>> = state
            .failed_starts_of(service)
            .filter(|task| now.since(task.status.at) < FAILURE_WINDOW)
            .filter_map(|task| Some((image(task)?, BTreeSet::new())))
            .collect();
        if !images.is_empty() {
            for task in state.tasks().filter(|task| has_run(task)) {
                if let Some(nodes) = image(task).and_then(|image| images.get_mut(&image)) {
                    nodes.extend(task.node);
                }
            }
        }
        ImageLocality(images)
    }

    /// Returns the nodes to prefer for a task; `None` if any node can pull its image.
    pub(super) fn nodes(&self, task: &Task) -> Option<BTreeSet<NodeId>> {
        self.0.get(&image(task)?).cloned()
    }
}

fn image(task: &Task) -> Option<String> {
    task.spec.image.as_ref().map(Image::pinned_name)
}

fn has_run(task: &Task) -> bool {
    task.status.state == TaskState::Running || task.status.exit_code.is_some()
}
