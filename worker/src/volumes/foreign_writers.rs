//! Keeps a task off data that another container still writes to, as its predecessor under Docker
//! Compose does, and reports such containers so that a deployment can name them beforehand.

use crate::volumes::NodeData;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use weft_proto::object::{ForeignWriter, Task};
use weft_proto::reason::TaskMessage;
use weft_proto::spec::{DataSource, is_anonymous_in_engine};

/// Time after which the engine is asked again.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Shortest and longest pause between two listings for the report.
const INTERVAL_MIN: Duration = Duration::from_secs(5);
const INTERVAL_MAX: Duration = Duration::from_secs(30);
/// The pause is this many times as long as the last listing, which costs an engine with many containers
/// about 0.2% of a core.
const YIELD_FACTOR: u32 = 500;
/// Maximum number of reported mounts. The managers keep every node's report in memory.
const MAX_REPORTED: usize = 500;

impl NodeData {
    /// Returns why a task has to wait for such a container, if it does.
    ///
    /// # Errors
    /// The engine cannot tell.
    pub(super) async fn foreign_writer(&self, task: &Task) -> Result<Option<TaskMessage>, String> {
        let mounts = task.data_mounts(Some((self.node, &self.hostname))).into_iter();
        let written: BTreeSet<DataSource> =
            mounts.filter(|mount| mount.writable).map(|mount| mount.source).collect();
        if task.spec.image.is_none() || written.is_empty() {
            return Ok(None);
        }
        let found = timeout(TIMEOUT, self.runtime.foreign_writers(Some(&written))).await;
        let found = found.map_err(|_| "waiting for the container engine".to_owned())??;
        Ok(found.first().map(|it| TaskMessage::waiting_for_data(&it.describe(&self.hostname))))
    }

    /// Keeps the report up to date. Never returns.
    pub(super) async fn watch_foreign_writers(&self) {
        let mut before: BTreeSet<ForeignWriter> = BTreeSet::new();
        loop {
            let begun = Instant::now();
            let listed = timeout(TIMEOUT, self.runtime.foreign_writers(None)).await;
            let took = begun.elapsed();
            // The report only informs, so an engine that does not answer has none.
            let mut writers = listed.ok().and_then(Result::ok).unwrap_or_default();
            // Short-lived containers come and go with those, and no file names them.
            writers.retain(|writer| !is_anonymous_in_engine(writer.source.as_str()));
            // Each change is a write to the cluster's state, so a container has to be listed twice.
            let now: BTreeSet<ForeignWriter> = writers.into_iter().collect();
            let writers: Vec<_> = now.intersection(&before).take(MAX_REPORTED).cloned().collect();
            let pause = if now == before { took * YIELD_FACTOR } else { INTERVAL_MIN };
            before = now;
            let mut inventory = self.inventory.lock().await;
            if inventory.foreign_writers != writers {
                inventory.foreign_writers = writers;
                self.republish(&inventory);
            }
            drop(inventory);
            sleep(pause.clamp(INTERVAL_MIN, INTERVAL_MAX)).await;
        }
    }
}
