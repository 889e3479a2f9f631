//! Keeps the node's report on its data up to date, applies users' choices, and deletes the volumes
//! that the managers request.

use crate::volumes::NodeData;
use crate::volumes::inventory::Inventory;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;
use tracing::warn;

/// Interval at which everything is inspected. Nothing announces files that are copied into a volume
/// or deleted from it.
const FULL_INTERVAL: Duration = Duration::from_secs(5);
/// Interval at which a task's first write is looked for.
const WRITE_INTERVAL: Duration = Duration::from_millis(500);
/// Delay after which everything is inspected when a task or a volume has changed. Many may change
/// at the same time.
const CHANGE_DELAY: Duration = Duration::from_millis(300);
/// A periodic round follows after at least this many times the duration of the last one, which
/// limits them to 2% of a core where there are many files.
const YIELD_FACTOR: u32 = 50;
/// Maximum interval between rounds, however long they take.
const INTERVAL_MAX: Duration = Duration::from_secs(30);

impl NodeData {
    /// Runs until `shutdown`.
    pub async fn run(self: Arc<Self>, shutdown: CancellationToken) {
        tokio::select! {
            () = self.run_rounds(shutdown) => {}
            () = self.watch_stored_files() => {}
            () = self.watch_foreign_writers() => {}
        }
    }

    async fn run_rounds(&self, shutdown: CancellationToken) {
        let mut tasks = self.runtime.changes();
        let mut removals = self.link.removals.subscribe();
        let mut requests = self.link.requests.subscribe();
        let (mut full, mut full_at, mut full_took) = (true, Instant::now(), Duration::ZERO);
        loop {
            tasks.mark_unchanged();
            removals.mark_unchanged();
            requests.mark_unchanged();
            let begun = Instant::now();
            let awaits_write = tokio::select! {
                () = shutdown.cancelled() => return,
                awaits_write = self.round(full) => awaits_write,
            };
            let took = begun.elapsed();
            let after =
                |interval: Duration| begun + (took * YIELD_FACTOR).clamp(interval, INTERVAL_MAX);
            if full {
                (full_at, full_took) = (after(FULL_INTERVAL), took);
            }
            let next = if awaits_write { full_at.min(after(WRITE_INTERVAL)) } else { full_at };
            full = tokio::select! {
                () = shutdown.cancelled() => return,
                Ok(()) = removals.changed() => true,
                Ok(()) = requests.changed() => true,
                Ok(()) = tasks.changed() => {
                    full_at = full_at.min(Instant::now() + CHANGE_DELAY.max(full_took * 4));
                    full_at <= Instant::now()
                }
                () = sleep_until(next) => next == full_at,
            };
        }
    }

    /// Runs one round; unless it is `full`, only for the data of tasks that have stopped or have not
    /// written yet. Returns true if a first write is awaited.
    pub(super) async fn round(&self, full: bool) -> bool {
        if self.inventory.lock().await.load().is_err() {
            return false;
        }
        let removals = self.link.removals.borrow().clone();
        if let Some(removals) = removals.filter(|_| full) {
            self.delete(&removals).await;
        }
        if full {
            self.note_image_volumes().await;
        }
        let mut inventory = self.inventory.lock().await;
        if full {
            inventory.survey.list(&*self.runtime).await;
        }
        let requests = self.link.requests.borrow().clone();
        if let Some(requests) = requests {
            inventory.request(&requests);
        }
        let desired = Arc::clone(&self.desired.borrow());
        if let Err(error) = self.finish_swaps(&mut inventory).await {
            warn!(error, "cannot exchange the directory of a volume");
        }
        inventory.update(&desired, &self.runtime.observe(), full).await;
        if full {
            self.remove_vacated(&mut inventory).await;
            self.keep_reserve(&mut inventory).await;
            inventory.file_conflicts = self.file_conflicts(&inventory.survey, &desired).await;
        }
        if let Err(error) = inventory.save().await {
            warn!(%error, "cannot record which data this node has");
        }
        self.publish(&inventory);
        inventory.awaited().next().is_some()
    }

    /// Updates the report if there is one. The first has to follow an inspection of all copies.
    pub(super) fn republish(&self, inventory: &Inventory) {
        let has_reported = !self.link.report.borrow().data.is_empty();
        if has_reported {
            self.publish(inventory);
        }
    }

    pub(super) fn publish(&self, inventory: &Inventory) {
        self.link.report.send_if_modified(|report| {
            let before = report.clone();
            inventory.report(report);
            *report != before
        });
    }
}
