//! Remembers which `VOLUME`s the image of a replica declares, to notice when the next image keeps its
//! data elsewhere.

use crate::volumes::NodeData;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;
use weft_proto::object::{ImageDataCheck, Task};
use weft_proto::spec::{DataSource, RUN_LABEL};
use weft_proto::{ServiceId, TaskId};
use weft_runtime::TaskObservation;

/// Time after which the engine is asked again in a later round.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The `VOLUME`s of the last task of a replica that has run on a source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Declared {
    service: ServiceId,
    task: TaskId,
    paths: Vec<String>,
}

impl NodeData {
    /// Records the `VOLUME`s of the running tasks with data, once for each.
    pub(super) async fn note_image_volumes(&self) {
        let (desired, seen) = (Arc::clone(&self.desired.borrow()), self.runtime.observe());
        let runs = |task: &&Task| {
            task.spec.image.is_some()
                && task.is_wanted()
                && !task.spec.options.labels.contains_key(RUN_LABEL)
                && matches!(seen.get(&task.id), Some(TaskObservation::Running { .. }))
        };
        let running: Vec<&Task> = desired.tasks.values().filter(runs).collect();
        for task in running {
            if self
                .declared(task)
                .await
                .iter()
                .all(|it| it.as_ref().is_some_and(|it| it.task == task.id))
            {
                continue;
            }
            let Ok(paths) = timeout(TIMEOUT, self.runtime.image_volumes(task.id)).await else {
                return;
            };
            let Some(paths) = paths else { continue };
            let mut inventory = self.inventory.lock().await;
            for source in inventory.sources(task).into_keys() {
                let Some(record) = inventory.ledger.records.get_mut(&source) else { continue };
                record.image_path =
                    paths.iter().find(|it| task.slot_volume(it) == source.as_str()).cloned();
                let declared =
                    Declared { service: task.service, task: task.id, paths: paths.clone() };
                record.declared.insert(task.replica(), declared);
            }
        }
    }

    /// Returns what the record of each of a task's sources has about its replica.
    async fn declared(&self, task: &Task) -> Vec<Option<Declared>> {
        let inventory = self.inventory.lock().await;
        let sources = inventory.sources(task);
        let records = sources.keys().filter_map(|source| inventory.ledger.records.get(source));
        records.map(|record| record.declared.get(&task.replica()).cloned()).collect()
    }

    /// Returns the check of a task's image; `None` if its replica has not run here.
    pub(super) async fn check_of(
        &self,
        task: Task,
        with_data: &BTreeSet<DataSource>,
    ) -> Option<ImageDataCheck> {
        let known = self.declared(&task).await;
        let declared = known.into_iter().flatten().find(|it| it.service == task.service)?.paths;
        let node = (self.node, self.hostname.clone());
        Some(ImageDataCheck { task, node, declared, with_data: with_data.clone() })
    }
}
