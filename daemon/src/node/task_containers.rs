//! Lists the containers of this node's tasks, for the Docker API.

use crate::node::handle::NodeHandle;
use weft_docker::{TaskContainer, TaskContainers};
use weft_proto::object::Task;
use weft_runtime::Runtime;

impl NodeHandle {
    /// Follows the worker, whenever there is one. Never waits for a change of the node's membership.
    pub(super) fn task_containers(&self) -> TaskContainers {
        let (engine, assignments) = (self.images.0.subscribe(), self.assignments.clone());
        TaskContainers::new(move || {
            let (Some(engine), Some(desired)) = (engine.borrow().clone(), assignments.current())
            else {
                return Vec::new();
            };
            let describe = |task: &Task| {
                let networks = task.addresses.keys().filter_map(|id| desired.networks.get(id));
                Some(TaskContainer {
                    container: engine.container(task.id)?,
                    task: task.clone(),
                    networks: networks.cloned().collect(),
                })
            };
            desired.tasks.values().filter_map(describe).collect()
        })
    }
}
