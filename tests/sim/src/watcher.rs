//! Simulates watchers that follow the changes of the state, resuming on other managers.

use crate::cluster::Cluster;
use crate::manager::RunningManager;
use crate::replica_check::touched;
use crate::rng::SimRng;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};
use weft_core::store::{ChangeSet, Delta, Lagged};
use weft_history::{Change, Stream, WatchEvent, WatcherId};

/// Polling interval of a watcher.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Maximum number of changes per request, which may be fewer than there are.
const BATCH_SIZE: usize = 64;

/// A watcher. Clones share its streams.
#[derive(Clone, Debug)]
pub struct Watcher {
    cluster: Cluster,
    rng: SimRng,
    seen: Arc<Mutex<Vec<Stream>>>,
    number: u32,
}

impl Watcher {
    /// Creates a watcher without any events.
    pub fn new(number: u32, cluster: Cluster, rng: SimRng) -> Watcher {
        Watcher { cluster, rng, seen: Arc::default(), number }
    }

    /// Its event streams. A new one starts after each announced gap.
    pub fn streams(&self) -> Vec<Stream> {
        self.seen.lock().clone()
    }

    /// Runs until dropped.
    pub async fn run(self) {
        let mut position = 0;
        self.begin(position);
        loop {
            let managers = self.cluster.all_running();
            if let Some(manager) = self.rng.pick(&managers) {
                self.note(WatchEvent::Began { after: position });
                tokio::select! {
                    biased;
                    () = manager.dead.cancelled() => {}
                    () = self.follow(manager, &mut position) => {}
                }
            }
            tokio::time::sleep(self.rng.millis(1, 200)).await;
        }
    }

    /// Follows one manager for some seconds.
    async fn follow(&self, manager: &RunningManager, position: &mut u64) {
        let until = Instant::now() + self.rng.millis(500, 4000);
        let mut views = manager.store.subscribe();
        while Instant::now() < until {
            views.borrow_and_update();
            match self.changes_since(manager, *position) {
                Ok(changes_since) => {
                    for (revision, changes) in changes_since {
                        *position = revision;
                        self.note(WatchEvent::Changes { revision, changes });
                    }
                }
                Err(Lagged(_)) => {
                    *position = manager.store.view().revision();
                    self.begin(*position);
                }
            }
            let left = until.saturating_duration_since(Instant::now());
            // After a limited request it always polls again.
            drop(timeout(left.min(POLL_INTERVAL), views.changed()).await);
        }
    }

    /// Changes after a revision. There are two APIs for this; watchers alternate between them.
    fn changes_since(
        &self,
        manager: &RunningManager,
        after: u64,
    ) -> Result<Vec<(u64, Vec<Change>)>, Lagged> {
        if self.number.is_multiple_of(2) {
            let sets = manager.store.changes_since(after)?;
            let reported = |set: &Arc<ChangeSet>| {
                let changes = set.changed.iter().map(|key| touched(*key));
                (set.revision, changes.collect())
            };
            return Ok(sets.iter().map(reported).collect());
        }
        let deltas = manager.store.deltas_since(after, BATCH_SIZE)?;
        let reported = |delta: &Arc<Delta>| {
            let changes = delta.steps.iter().map(|step| touched(step.key()));
            (delta.revision, changes.collect())
        };
        Ok(deltas.iter().map(reported).collect())
    }

    fn begin(&self, after: u64) {
        self.seen.lock().push(Stream {
            watcher: WatcherId(self.number),
            seen: vec![WatchEvent::Began { after }],
        });
    }

    fn note(&self, seen: WatchEvent) {
        if let Some(stream) = self.seen.lock().last_mut() {
            stream.seen.push(seen);
        }
    }
}
