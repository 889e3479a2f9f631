//! Lists the containers of this node's tasks for the Docker API, and holds those that it stops.

use crate::node::handle::NodeHandle;
use std::io;
use std::sync::Arc;
use tokio::sync::watch;
use weft_docker::{TaskContainer, TaskContainers, TaskHolder};
use weft_proto::TaskId;
use weft_proto::object::Task;
use weft_runtime::Runtime;
use weft_runtime::engine::EngineRuntime;

/// Holds tasks in the engine runtime of the current worker.
#[derive(Debug)]
struct EngineHolder(watch::Receiver<Option<Arc<EngineRuntime>>>);

#[tonic::async_trait]
impl TaskHolder for EngineHolder {
    async fn hold(&self, task: TaskId) -> io::Result<()> {
        let engine = self.0.borrow().clone();
        engine.ok_or_else(|| io::Error::other("its worker is not running"))?.begin_hold(task).await
    }

    fn release(&self, task: TaskId) {
        let engine = self.0.borrow().clone();
        if let Some(engine) = engine {
            engine.release_hold(task);
        }
    }

    fn cancel(&self, task: TaskId) {
        let engine = self.0.borrow().clone();
        if let Some(engine) = engine {
            engine.cancel_hold(task);
        }
    }
}

impl NodeHandle {
    pub(super) fn task_holder(&self) -> Arc<dyn TaskHolder> {
        Arc::new(EngineHolder(self.images.0.subscribe()))
    }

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
