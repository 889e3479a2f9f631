//! Streams the state to watchers: a snapshot, then every change.
//!
//! Each watcher is only a position in the store's history. Events are built when its connection can
//! accept them (backpressure), so a slow watcher costs no memory and delays no others. One that
//! falls out of the history gets a resync event and a new snapshot.

pub(super) mod filter;
pub(super) mod handlers;

use crate::api::Replica;
use crate::api::watch::filter::{WatchFilter, kind_of};
use crate::consensus::propose::Proposer;
use crate::store::Store;
use futures::{Stream, stream};
use prost::Message;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};
use tonic::Status;
use weft_commands::redact::object_to_api;
use weft_core::caller::Scope;
use weft_core::store::{Delta, Item, Lagged, View};
use weft_proto::object::ObjectKey;
use weft_proto::time::Timestamp;
use weft_proto::wire;
use weft_proto::wire::ObjectKind;
use weft_proto::wire::watch_event::Kind as Event;

/// Interval of progress events on an idle watch.
const PROGRESS: Duration = Duration::from_millis(if cfg!(test) { 100 } else { 5_000 });
/// Time for this manager to catch up with a watcher that comes from another one, before it checks
/// with the others whether the cluster was restored to an earlier revision. Without a quorum it
/// cannot know, and must not send the watcher back in time: it may itself have just started with a
/// stale state.
const CATCH_UP: Duration = Duration::from_millis(if cfg!(test) { 200 } else { 10_000 });
/// Number of changes read from the history at a time.
const BATCH_SIZE: usize = 64;
/// A chunk of a snapshot is sent once it has this many bytes.
const SNAPSHOT_BYTES: usize = 256 << 10;

/// Selects object kinds; empty means all.
#[derive(Clone, Debug)]
struct KindFilter(BTreeSet<ObjectKind>);

impl KindFilter {
    fn read(request: &wire::WatchRequest) -> Result<Self, Status> {
        let kinds = request.kinds.iter().map(|number| {
            ObjectKind::try_from(*number)
                .ok()
                .filter(|kind| *kind != ObjectKind::Unspecified)
                .ok_or_else(|| Status::invalid_argument(format!("unknown object kind {number}")))
        });
        Ok(KindFilter(kinds.collect::<Result<_, _>>()?))
    }

    fn has(&self, key: ObjectKey) -> bool {
        self.0.is_empty() || self.0.contains(&kind_of(key))
    }
}

/// Streams the events of one watch until the manager stops.
pub(super) fn events(
    replica: &Replica,
    proposer: Arc<dyn Proposer>,
    scope: &Scope,
    request: &wire::WatchRequest,
) -> Result<impl Stream<Item = Result<wire::WatchEvent, Status>> + Send + use<>, Status> {
    let filter = WatchFilter::new(scope.clone());
    let resumes = request.since_revision != 0 || request.since_ms != 0;
    let since = match request.since_revision {
        0 if resumes => {
            let since = Timestamp::from_millis(request.since_ms);
            replica.store.revision_before(since)
        }
        revision => revision,
    };
    let watcher = Watcher {
        store: replica.store.clone(),
        proposer,
        views: replica.store.subscribe(),
        wanted: KindFilter::read(request)?,
        needs_resync: filter.is_limited() && request.since_revision != 0,
        filter,
        position: since,
        announced: request.since_revision,
        known: resumes.then(BTreeSet::new),
        started: resumes,
        snapshot: None,
        deltas: VecDeque::new(),
        due: Instant::now() + PROGRESS,
        until: request.until_revision,
    };
    let stop = replica.stop.clone();
    Ok(stream::unfold(watcher, move |mut watcher| {
        let stop = stop.clone();
        async move {
            let event = stop.run_until_cancelled(watcher.next()).await?;
            Some((Ok(wire::WatchEvent { kind: Some(event) }), watcher))
        }
    }))
}

struct Watcher {
    store: Arc<Store>,
    /// Knows the cluster's revision when this replica may be stale.
    proposer: Arc<dyn Proposer>,
    views: watch::Receiver<View>,
    wanted: KindFilter,
    filter: WatchFilter,
    /// What the client saw before is unknown: it needs a full resync.
    needs_resync: bool,
    /// Revision up to which all changes were processed.
    position: u64,
    /// Revision of the last event.
    announced: u64,
    /// Objects already sent to a watcher without a snapshot; `None` for one with a snapshot.
    known: Option<BTreeSet<ObjectKey>>,
    /// True once the initial snapshot is sent, or not needed.
    started: bool,
    snapshot: Option<Snapshot>,
    deltas: VecDeque<Arc<Delta>>,
    /// Time of the next progress event.
    due: Instant,
    /// Revision that the client waits for, which is reported immediately; 0 for none.
    until: u64,
}

/// Holds the rest of a snapshot that is being sent.
struct Snapshot {
    revision: u64,
    rest: std::vec::IntoIter<Item>,
}

impl Watcher {
    async fn next(&mut self) -> Event {
        let event = self.find().await;
        self.due = Instant::now() + PROGRESS;
        event
    }

    async fn find(&mut self) -> Event {
        if std::mem::take(&mut self.needs_resync) {
            return self
                .resync("a watch limited to a stack always resumes with a snapshot".to_owned());
        }
        loop {
            if !self.started {
                self.begin();
            }
            if let Some(next_chunk) = self.next_chunk() {
                return Event::Snapshot(next_chunk);
            }
            while let Some(delta) = self.deltas.pop_front() {
                self.position = delta.revision;
                if let Some(change) = self.change(&delta) {
                    self.announced = delta.revision;
                    return Event::Change(change);
                }
            }
            // Read before the history, which then has every change up to this revision.
            let revision = self.views.borrow_and_update().revision();
            match self.store.deltas_since(self.position, BATCH_SIZE) {
                Ok(deltas) if !deltas.is_empty() => self.deltas = deltas.into(),
                Ok(_) => {
                    if let Some(event) = self.wait(revision).await {
                        return event;
                    }
                }
                Err(lagged @ Lagged(_)) => return self.resync(lagged.to_string()),
            }
        }
    }

    fn begin(&mut self) {
        let view = self.store.view();
        let (wanted, filter) = (&self.wanted, &mut self.filter);
        let items = view.items().filter(|item| wanted.has(item.key()) && filter.shows(&view, item));
        self.snapshot = Some(Snapshot {
            revision: view.revision(),
            rest: items.collect::<Vec<_>>().into_iter(),
        });
        self.started = true;
    }

    fn next_chunk(&mut self) -> Option<wire::WatchSnapshot> {
        let next_chunk = self.snapshot.as_mut()?.next_chunk();
        if next_chunk.last {
            self.snapshot = None;
            self.known = None;
            self.position = next_chunk.revision;
            self.announced = next_chunk.revision;
        }
        Some(next_chunk)
    }

    fn resync(&mut self, reason: String) -> Event {
        self.started = false;
        Event::Resync(wire::WatchResync { since_revision: self.position, reason })
    }

    /// Waits for a change after `revision`. Returns an event if one is due without a change:
    /// progress, or a resync.
    async fn wait(&mut self, revision: u64) -> Option<Event> {
        let position = self.position;
        if revision < position {
            // This replica has not caught up with the manager the watcher comes from, or never
            // will.
            let caught_up = self.views.wait_for(|view| view.revision() >= position);
            if timeout(CATCH_UP, caught_up).await.is_ok() {
                return None;
            }
            let cluster = self.proposer.fresh_view().await.ok()?.revision();
            return (cluster < position).then(|| {
                self.resync(format!(
                    "the cluster is at revision {cluster}, and was never at {position}"
                ))
            });
        }
        self.position = revision;
        if self.announced < self.until && self.until <= revision {
            self.announced = revision;
            return Some(Event::Progress(wire::WatchProgress { revision }));
        }
        if timeout_at(self.due, self.views.changed()).await.is_ok() && Instant::now() < self.due {
            return None;
        }
        self.announced = revision;
        Some(Event::Progress(wire::WatchProgress { revision }))
    }

    fn change(&mut self, delta: &Delta) -> Option<wire::WatchChange> {
        let view = self.store.view();
        let (wanted, filter) = (&self.wanted, &mut self.filter);
        let steps = delta.steps.iter().filter(|step| wanted.has(step.key()));
        let known = &mut self.known;
        let steps: Vec<_> = steps
            .flat_map(|step| {
                let new = known.as_mut().is_some_and(|known| known.insert(step.key()));
                let before = delta.before.iter().find(|item| new && item.key() == step.key());
                // Without a snapshot, the watcher meets each object as it was before its first change.
                let was_visible = new && filter.shows(&view, before.unwrap_or(step.item()));
                let mut steps = filter.steps(&view, step);
                if let [only] = &mut steps[..] {
                    only.before = before.filter(|_| was_visible).map(object_to_api);
                }
                steps
            })
            .collect();
        if steps.is_empty() {
            return None;
        }
        Some(wire::WatchChange {
            revision: delta.revision,
            // Every watcher has a filter, which hides internal objects at least. Nothing else was left
            // out since the last event.
            previous: self.announced,
            at_ms: delta.at.as_millis(),
            steps,
        })
    }
}

impl Snapshot {
    /// Returns the next chunk; the last one may be empty.
    fn next_chunk(&mut self) -> wire::WatchSnapshot {
        let mut objects = Vec::new();
        let mut bytes = 0;
        while bytes < SNAPSHOT_BYTES
            && let Some(item) = self.rest.next()
        {
            let object = object_to_api(&item);
            bytes += object.encoded_len();
            objects.push(object);
        }
        wire::WatchSnapshot {
            revision: self.revision,
            objects,
            last: self.rest.as_slice().is_empty(),
        }
    }
}
