//! Keeps the latest deltas in a ring buffer that all sessions share.

use crate::dispatcher::assignment::CommonAssignments;
use crate::dispatcher::delta::AssignmentDelta;
use crate::dispatcher::pacer::Pacer;
use crate::store::{Store, View};
use parking_lot::Mutex;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use weft_proto::object::ObjectKey;

/// Maximum number of deltas kept: ten seconds of full load. A session that is further behind
/// compares its state with the newest one.
const MAX_ENTRIES: usize = 512;
/// Maximum number of changed assignments kept in total: at most some tens of MB.
const MAX_CHANGES: usize = 65_536;
/// Cost of a delta, as a multiple of its computation time: under load, 90% of the time is left for
/// other work.
const COST_FACTOR: u32 = 10;

/// Transition from one state to a later one.
#[derive(Debug)]
pub(super) struct DeltaEntry {
    pub(super) old: View,
    pub(super) new: View,
    /// `None` if the changed objects are unknown.
    pub(super) delta: Option<AssignmentDelta>,
}

/// Assignments that many nodes have at a revision, computed once.
type Common = (u64, Arc<CommonAssignments>);

/// Computes deltas of the state once for all sessions. Each session picks those of its node.
#[derive(Debug)]
pub(super) struct DeltaLog {
    store: Arc<Store>,
    steps: Mutex<VecDeque<Arc<DeltaEntry>>>,
    newest: watch::Sender<View>,
    common: Mutex<Option<Common>>,
}

impl DeltaLog {
    pub(super) fn new(store: Arc<Store>) -> DeltaLog {
        let newest = watch::Sender::new(store.view());
        DeltaLog { store, steps: Mutex::default(), newest, common: Mutex::default() }
    }

    /// Returns the newest state to which all deltas are known.
    pub(super) fn subscribe(&self) -> watch::Receiver<View> {
        self.newest.subscribe()
    }

    /// Returns the deltas after a revision, in order; `None` if they are no longer retained.
    pub(super) fn since(&self, revision: u64) -> Option<Vec<Arc<DeltaEntry>>> {
        let steps = self.steps.lock();
        let first = steps.partition_point(|step| step.old.revision() < revision);
        match steps.get(first) {
            Some(step) if step.old.revision() == revision => {
                Some(steps.range(first..).cloned().collect())
            }
            Some(_) => None,
            None => {
                let last = self.newest.borrow().revision();
                (last == revision).then(Vec::new)
            }
        }
    }

    /// Returns the assignments that many nodes have.
    pub(super) fn common(&self, view: &View) -> Arc<CommonAssignments> {
        // Locked while it is computed: a thousand agents that connect at once wait for one
        // computation (singleflight).
        let mut known = self.common.lock();
        match &*known {
            Some((revision, common)) if *revision == view.revision() => Arc::clone(common),
            Some(_) | None => {
                let created = Arc::new(CommonAssignments::of(view));
                *known = Some((view.revision(), Arc::clone(&created)));
                created
            }
        }
    }

    /// Computes deltas for as long as it is polled: immediately when idle, and `interval` apart
    /// under load.
    pub(super) async fn run(&self, interval: Duration) {
        let mut views = self.store.subscribe();
        let mut pacer = Pacer::new(interval, Instant::now());
        loop {
            let view = views.borrow_and_update().clone();
            let started = Instant::now();
            self.step(view);
            pacer.record(started, started.elapsed() * COST_FACTOR);
            sleep_until(pacer.next()).await;
            if views.changed().await.is_err() {
                return;
            }
        }
    }

    fn step(&self, new: View) {
        let old = self.newest.borrow().clone();
        if new.revision() == old.revision() {
            return;
        }
        // Read after the view was taken: it may contain more than the view, never less.
        let changed = self.store.changes_since(old.revision()).ok();
        let forwards = new.revision() > old.revision();
        let delta = changed.filter(|_| forwards).map(|sets| {
            let keys: BTreeSet<ObjectKey> =
                sets.iter().flat_map(|set| &set.changed).copied().collect();
            AssignmentDelta::of(&old, &new, &keys)
        });
        let step = DeltaEntry { old, new: Arc::clone(&new), delta };
        let mut steps = self.steps.lock();
        steps.push_back(Arc::new(step));
        let size = |step: &Arc<DeltaEntry>| step.delta.as_ref().map_or(0, AssignmentDelta::len);
        let mut pieces: usize = steps.iter().map(size).sum();
        while steps.len() > MAX_ENTRIES || pieces > MAX_CHANGES {
            let Some(dropped) = steps.pop_front() else {
                break;
            };
            pieces -= size(&dropped);
        }
        self.newest.send_replace(new);
    }
}
