//! Tells the log store which service and stack each task belongs to.

use prost::Message;
use std::sync::Arc;
use tokio::sync::watch;
use weft_desired::Desired;
use weft_proto::object::Task;
use weft_proto::wire;
use weft_runtime::log::store::{LogOwner, LogStore};

/// Registers the current tasks at once, before any can be removed. The future registers later ones.
pub(crate) fn follow(
    store: Arc<LogStore>,
    mut desired: watch::Receiver<Arc<Desired>>,
) -> impl Future<Output = ()> {
    assign(&store, &mut desired);
    async move {
        while desired.changed().await.is_ok() {
            assign(&store, &mut desired);
        }
    }
}

fn assign(store: &LogStore, desired: &mut watch::Receiver<Arc<Desired>>) {
    let desired = desired.borrow_and_update().clone();
    store.assign(desired.tasks.keys().copied().collect(), |task| {
        desired.tasks.get(&task).map(owner)
    });
}

fn owner(task: &Task) -> LogOwner {
    LogOwner {
        task: task.id,
        name: task.name(),
        service: task.service,
        service_name: task.service_name.clone(),
        stack: task.stack.as_deref().cloned(),
        has_image: task.spec.image.is_some(),
        spec: crc32c::crc32c(&wire::Task::from(task).spec.unwrap_or_default().encode_to_vec()),
        created: task.meta.created_at,
    }
}
