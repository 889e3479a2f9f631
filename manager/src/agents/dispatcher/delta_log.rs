//! Keeps the latest deltas in a ring buffer that all sessions share.

use crate::agents::dispatcher::affected_nodes::Audience;
use crate::agents::dispatcher::assignment::peer;
use crate::agents::dispatcher::delta::AssignmentDelta;
use crate::agents::dispatcher::encoded::{Changes, encode};
use crate::agents::dispatcher::membership::Neighbor;
use crate::agents::dispatcher::pacer::Pacer;
use crate::agents::dispatcher::snapshot::{PeerRecords, SnapshotParts};
use crate::agents::sessions::SessionRegistry;
use crate::store::Store;
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep_until};
use weft_core::membership::history;
use weft_core::store::View;
use weft_proto::assignment::AssignmentKey;
use weft_proto::object::ObjectKey;
use weft_proto::{NetworkId, NodeId};

/// Maximum number of deltas kept for a slow agent: ten seconds of full load. A session that is
/// further behind compares its state with the newest one.
const MAX_ENTRIES: usize = 512;
/// Maximum number of changed objects and assignments kept in total.
const MAX_CHANGES: usize = 65_536;
/// The same for each task, if that is more. Sessions of a large cluster wait longer for their turn,
/// and comparing states would put them further behind.
const MAX_CHANGES_PER_TASK: usize = 8;
/// Cost of a delta, as a multiple of its computation time: under load, 90% of the time is left for
/// other work.
const COST_FACTOR: u32 = 10;
/// Cost of waking a session: a few times that of a message and the agent's response to it. Changes
/// that concern thousands of nodes thus come in fewer deltas.
const COST_OF_WAKING: Duration = Duration::from_micros(500);
/// The same for any session, which looks at each delta after its next heartbeat.
const COST_OF_LOOKING: Duration = Duration::from_micros(100);
/// A delta of more changed objects than this is part of bulk work, in which nobody waits for a single
/// step. It counts as waking all sessions, so that each gets about one message a second.
const BULK_ABOVE: usize = 100;
/// Such cost that causes no pause after an idle period: a command's few deltas to all sessions.
const WAKING_CREDIT: Duration = Duration::from_secs(2);
/// Longest pause after a delta. With longer ones, the store would drop changes that are not in a
/// delta yet.
const MAX_COST: Duration = Duration::from_secs(1);
/// Deltas of more changed objects than this are computed on a blocking thread.
const OFFLOAD_ABOVE: usize = 200;

/// Transition from one state to a later one.
#[derive(Debug)]
pub(super) struct DeltaEntry {
    pub(super) old: View,
    pub(super) new: View,
    /// `None` if the changed objects are unknown, or most assignments of all nodes change.
    pub(super) delta: Option<AssignmentDelta>,
    /// Those of its changes that many nodes get, encoded.
    pub(super) networks: BTreeMap<NetworkId, Changes>,
    /// The nodes whose records have changed.
    pub(super) changed_peers: Vec<Neighbor>,
    /// Those of the new state.
    peers: OnceLock<PeerRecords>,
    receipt: OnceLock<Vec<u8>>,
    audience: Audience,
    is_bulk: bool,
    /// Number of changed objects, whose old versions it keeps in memory, and assignments.
    size: usize,
}

impl DeltaEntry {
    /// `changed` has every object that differs between the states; `None` if they are unknown.
    pub(super) fn new(old: View, new: View, changed: Option<&BTreeSet<ObjectKey>>) -> DeltaEntry {
        let changed = changed.filter(|_| old.has_ingress_nodes() == new.has_ingress_nodes());
        let delta = changed.map(|changed| AssignmentDelta::of(&old, &new, changed));
        let audience = changed
            .zip(delta.as_ref())
            .map_or(Audience::All, |(changed, delta)| Audience::of(&old, &new, changed, delta));
        let networks = delta.iter().flat_map(|delta| &delta.networks);
        let peers = delta.iter().flat_map(|delta| &delta.peers);
        DeltaEntry {
            changed_peers: peers.map(|id| Neighbor::of(&old, &new, *id)).collect(),
            is_bulk: changed.is_some_and(|changed| changed.len() > BULK_ABOVE),
            networks: networks.map(|(id, changes)| (*id, Changes::of(changes))).collect(),
            peers: OnceLock::new(),
            receipt: OnceLock::new(),
            size: changed.map_or(0, BTreeSet::len) + delta.as_ref().map_or(0, AssignmentDelta::len),
            audience,
            old,
            new,
            delta,
        }
    }

    /// Returns the upsert or removal that gives a node's record of the new state.
    pub(super) fn peer(&self, node: &Neighbor) -> (AssignmentKey, Bytes) {
        let (id, key) = (node.id, AssignmentKey::Peer(node.id));
        let record = node.record.get_or_init(|| {
            let shared = self.peers.get().and_then(|peers| peers.upsert(&self.new, id));
            shared.unwrap_or_else(|| encode(&(key, peer(&self.new, id))).1)
        });
        (key, record.clone())
    }

    /// Returns the receipt for the new state.
    pub(super) fn receipt(&self) -> &[u8] {
        self.receipt.get_or_init(|| history::receipt(&self.new))
    }

    /// Returns true if the session of this node must be woken.
    pub(super) fn concerns(&self, node: NodeId) -> bool {
        self.delta.as_ref().is_none_or(|delta| self.audience.includes(delta, node))
    }

    /// Returns true if that session has to compute assignments of its own from the state.
    pub(super) fn rebuilds(&self, node: NodeId) -> bool {
        self.delta.as_ref().is_none_or(|delta| delta.rebuilds(node))
    }

    /// Returns the shared parts of the new state's snapshots, given those of the old one.
    pub(super) fn advance(&self, parts: &SnapshotParts) -> SnapshotParts {
        let new = Arc::clone(&self.new);
        let parts = match &self.delta {
            Some(delta) => parts.after(delta, new),
            None => SnapshotParts::of(new),
        };
        self.peers.get_or_init(|| parts.peer_records());
        parts
    }
}

/// Computes deltas of the state once for all sessions. Each session picks those of its node.
#[derive(Debug)]
pub(super) struct DeltaLog {
    store: Arc<Store>,
    steps: Mutex<VecDeque<Arc<DeltaEntry>>>,
    newest: watch::Sender<SnapshotParts>,
}

impl DeltaLog {
    pub(super) fn new(store: Arc<Store>) -> DeltaLog {
        let newest = watch::Sender::new(SnapshotParts::of(store.view()));
        DeltaLog { store, steps: Mutex::default(), newest }
    }

    /// Returns the newest state to which all deltas are known.
    pub(super) fn view(&self) -> View {
        Arc::clone(&self.newest.borrow().view)
    }

    /// Returns that state with the shared parts of its snapshots.
    pub(super) fn snapshot_parts(&self) -> SnapshotParts {
        self.newest.borrow().clone()
    }

    /// Waits until that state has a revision.
    pub(super) async fn reached(&self, revision: u64) {
        drop(self.newest.subscribe().wait_for(|parts| parts.view.revision() >= revision).await);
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
                let last = self.view().revision();
                (last == revision).then(Vec::new)
            }
        }
    }

    /// Computes deltas and wakes the sessions that they concern, for as long as it is polled:
    /// immediately when idle, and at least `interval` apart under load.
    pub(super) async fn run(&self, interval: Duration, sessions: &SessionRegistry) {
        let mut views = self.store.subscribe();
        let mut pacer = Pacer::new(interval, Instant::now());
        let mut waking = Pacer::with_credit(WAKING_CREDIT, Instant::now());
        loop {
            let view = views.borrow_and_update().clone();
            let started = Instant::now();
            let step = self.step(view).await;
            let woken = step.map_or(0, |step| {
                let woken = sessions.wake(|node| step.concerns(node));
                if step.is_bulk { sessions.count() } else { woken }
            });
            self.trim(sessions.oldest_applied());
            let woken = u32::try_from(woken).unwrap_or(u32::MAX);
            let all = u32::try_from(sessions.count()).unwrap_or(u32::MAX);
            waking
                .record(started, (COST_OF_WAKING * woken).max(COST_OF_LOOKING * all).min(MAX_COST));
            pacer.record(started, (started.elapsed() * COST_FACTOR).min(MAX_COST));
            sleep_until(pacer.next().max(waking.next())).await;
            if views.changed().await.is_err() {
                return;
            }
        }
    }

    async fn step(&self, new: View) -> Option<Arc<DeltaEntry>> {
        let old = self.view();
        if new.revision() == old.revision() {
            return None;
        }
        // Read after the view was taken: it may contain more than the view, never less.
        let sets = self.store.changes_since(old.revision()).ok();
        let changed: Option<BTreeSet<ObjectKey>> = sets
            .filter(|_| new.revision() > old.revision())
            .map(|sets| sets.iter().flat_map(|set| &set.changed).copied().collect());
        let step = match changed {
            Some(changed) if changed.len() > OFFLOAD_ABOVE => {
                let (from, to) = (Arc::clone(&old), Arc::clone(&new));
                let computed = spawn_blocking(move || DeltaEntry::new(from, to, Some(&changed)));
                computed.await.unwrap_or_else(|_| DeltaEntry::new(old, new, None))
            }
            changed => DeltaEntry::new(old, new, changed.as_ref()),
        };
        let (parts, step) = (step.advance(&self.snapshot_parts()), Arc::new(step));
        let mut steps = self.steps.lock();
        steps.push_back(Arc::clone(&step));
        self.newest.send_replace(parts);
        Some(step)
    }

    /// Drops the deltas that every agent has `applied`, and those beyond the limits. Each holds a
    /// state, and so an old version of every object that has changed since.
    fn trim(&self, applied: Option<u64>) {
        let max_size = MAX_CHANGES.max(self.view().count_tasks() * MAX_CHANGES_PER_TASK);
        let mut steps = self.steps.lock();
        let mut size: usize = steps.iter().map(|step| step.size).sum();
        // The newest one stays: without it, every session would compare the whole states.
        while steps.len() > 1
            && let Some(oldest) = steps.front()
            && (applied.is_none_or(|applied| applied >= oldest.new.revision())
                || steps.len() > MAX_ENTRIES
                || size > max_size)
        {
            size -= oldest.size;
            steps.pop_front();
        }
    }
}
