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

/// The images that tasks recently failed to pull, and where they are.
#[derive(Debug)]
pub(super) struct ImageLocality {
    /// By service, since another one may have the right credentials.
    failed: BTreeSet<(ServiceId, String)>,
    /// The nodes that have run each of these images.
    nodes: BTreeMap<String, BTreeSet<NodeId>>,
}

impl ImageLocality {
    /// Reads all tasks at most once, for however many services.
    pub(super) fn of(state: &State, services: BTreeSet<ServiceId>, now: Timestamp) -> Self {
        let failed: BTreeSet<(ServiceId, String)> = services
            .into_iter()
            .flat_map(|service| state.failed_starts_of(service))
            .filter(|task| now.since(task.status.at) < FAILURE_WINDOW)
            .filter_map(|task| Some((task.service, image(task)?)))
            .collect();
        let mut nodes: BTreeMap<String, BTreeSet<NodeId>> =
            failed.iter().map(|(_, image)| (image.clone(), BTreeSet::new())).collect();
        if !nodes.is_empty() {
            for task in state.tasks().filter(|task| has_run(task)) {
                if let Some(nodes) = image(task).and_then(|image| nodes.get_mut(&image)) {
                    nodes.extend(task.node);
                }
            }
        }
        ImageLocality { failed, nodes }
    }

    /// Returns the nodes to prefer for a task; `None` if any node can pull its image.
    pub(super) fn nodes(&self, task: &Task) -> Option<BTreeSet<NodeId>> {
        let (_, image) = self.failed.get(&(task.service, image(task)?))?;
        self.nodes.get(image).cloned()
    }
}

fn image(task: &Task) -> Option<String> {
    task.spec.image.as_ref().map(Image::pinned_name)
}

fn has_run(task: &Task) -> bool {
    task.status.state == TaskState::Running || task.status.exit_code.is_some()
}
