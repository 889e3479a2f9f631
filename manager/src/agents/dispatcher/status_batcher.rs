//! Batches the task statuses of all sessions and proposes them together.

use crate::agents::dispatcher::SessionTimings;
use crate::agents::dispatcher::pacer::Pacer;
use crate::agents::dispatcher::task_status::{Plan, Report, ReportKey, plan};
use crate::agents::sessions::SessionRegistry;
use crate::consensus::propose::{ProposeError, Proposer};
use crate::store::Store;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use weft_core::store::State;
use weft_proto::object::TaskStatus;
use weft_proto::task_state::TaskState;
use weft_proto::{NodeId, TaskId};

/// Maximum reports per proposal. Even the longest messages fit into a log entry; long specs may
/// not, and then the batch is halved.
const BATCH: usize = 256;
/// Maximum number of waiting reports of one node: more than it can have tasks.
const MAX_WAITING: usize = 16_384;
/// How often a report is retried immediately because its task changed concurrently, before it waits
/// for the next batch.
const ATTEMPTS: u32 = 4;

type Reports = BTreeMap<ReportKey, Report>;

/// Queue of reports to be written to the state. Keeps the newest of each task until it is written
/// or its session ends. Idempotent: an agent repeats everything in its next session.
pub(super) struct Reporter {
    store: Arc<Store>,
    proposer: Arc<dyn Proposer>,
    sessions: Arc<SessionRegistry>,
    timings: SessionTimings,
    waiting: Mutex<Reports>,
    /// Node whose report was taken last.
    last: Mutex<Option<NodeId>>,
    some: Notify,
    /// Notified along with `some` when one of the reports is urgent.
    awaited: Notify,
}

impl Reporter {
    pub(super) fn new(
        store: Arc<Store>,
        proposer: Arc<dyn Proposer>,
        sessions: Arc<SessionRegistry>,
        timings: SessionTimings,
    ) -> Self {
        Reporter {
            store,
            proposer,
            sessions,
            timings,
            waiting: Mutex::default(),
            last: Mutex::default(),
            some: Notify::new(),
            awaited: Notify::new(),
        }
    }

    /// Queues the reports of one message.
    pub(super) fn report(&self, node: NodeId, session: u64, reports: Vec<(TaskId, TaskStatus)>) {
        let view = self.store.view();
        let mut waiting = self.waiting.lock();
        let mut awaited = false;
        let mut of_node = waiting.range((node, TaskId::FIRST)..=(node, TaskId::LAST)).count();
        for (task, status) in reports {
            let key = (node, task);
            if !waiting.contains_key(&key) {
                if of_node >= MAX_WAITING {
                    tracing::warn!(%node, %task, "too many pending reports from one node; dropping this one");
                    continue;
                }
                of_node += 1;
            }
            awaited |= is_awaited(&view, task, status.state);
            keep_newer(&mut waiting, key, Report { session, status });
        }
        self.some.notify_one();
        if awaited {
            self.awaited.notify_one();
        }
    }

    /// Proposes queued reports, for as long as it is polled.
    pub(super) async fn run(&self) {
        let mut pacer = Pacer::new(self.timings.gather, Instant::now());
        loop {
            self.some.notified().await;
            drop(timeout(self.timings.overtaken, self.awaited.notified()).await);
            sleep_until(pacer.next()).await;
            pacer.record(Instant::now(), Duration::ZERO);
            while let Some(batch) = self.take() {
                let rest = self.commit(batch).await;
                if !rest.is_empty() {
                    self.put_back(rest);
                    self.wait_for_leader().await;
                }
            }
        }
    }

    /// Proposes nothing meanwhile: a report that is in a proposal when the quorum returns would be
    /// committed, although its node may have withdrawn it.
    async fn wait_for_leader(&self) {
        sleep(self.timings.retry).await;
        while self.proposer.fresh_view().await.is_err() {
            self.waiting.lock().retain(|(node, _), it| self.sessions.is_live(*node, it.session));
            sleep(self.timings.retry).await;
        }
    }

    fn take(&self) -> Option<Reports> {
        let mut waiting = self.waiting.lock();
        let batch: Reports = in_turn(&mut waiting, &mut self.last.lock()).take(BATCH).collect();
        (!batch.is_empty()).then_some(batch)
    }

    fn put_back(&self, reports: Reports) {
        let mut waiting = self.waiting.lock();
        for (key, report) in reports {
            if self.sessions.is_live(key.0, report.session) {
                // What has arrived in the meantime is the later of the two.
                if let Some(later) = waiting.insert(key, report) {
                    keep_newer(&mut waiting, key, later);
                }
            }
        }
    }

    /// Writes reports in one proposal; returns those to retry.
    async fn commit(&self, batch: Reports) -> Reports {
        let Ok(Plan { changes, .. }) = self.plan(&batch).await else {
            return batch;
        };
        if changes.is_empty() {
            return Reports::new();
        }
        match self.proposer.propose(changes.into_values().collect()).await {
            Ok(_) | Err(ProposeError::Unseen) => Reports::new(),
            Err(ProposeError::NoLeader(reason)) => {
                tracing::debug!(reason, reports = batch.len(), "reports are waiting for a leader");
                batch
            }
            Err(ProposeError::Behind | ProposeError::Stopping) => batch,
            // A conflict on one task must not block the others, nor cost each a proposal of its own.
            Err(ProposeError::Conflict(_) | ProposeError::TooLarge(_)) if batch.len() > 1 => {
                if self.proposer.fresh_view().await.is_err() {
                    return batch;
                }
                let (first, second) = halves(batch);
                let mut rest = Box::pin(self.commit(first)).await;
                rest.extend(Box::pin(self.commit(second)).await);
                rest
            }
            Err(ProposeError::Conflict(_) | ProposeError::TooLarge(_)) => {
                let mut rest = Reports::new();
                for (key, report) in batch {
                    if let Some(report) = self.commit_one(key, report).await {
                        rest.insert(key, report);
                    }
                }
                rest
            }
        }
    }

    /// Writes one report; returns it if it has to be retried.
    async fn commit_one(&self, key: ReportKey, report: Report) -> Option<Report> {
        let single = Reports::from([(key, report)]);
        for _ in 0..ATTEMPTS {
            let Ok(view) = self.proposer.fresh_view().await else {
                break;
            };
            let changes = plan(&view, &single).changes;
            if changes.is_empty() {
                return None;
            }
            match self.proposer.propose(changes.into_values().collect()).await {
                Ok(_) | Err(ProposeError::Unseen) => return None,
                Err(ProposeError::Conflict(_)) => {}
                Err(error @ ProposeError::TooLarge(_)) => {
                    tracing::warn!(node = %key.0, task = %key.1, %error, "report dropped");
                    return None;
                }
                Err(ProposeError::NoLeader(_) | ProposeError::Behind | ProposeError::Stopping) => {
                    break;
                }
            }
        }
        single.into_values().next()
    }

    /// Plans on this manager's own state, or on a fresh one if that does not know a task: the agent
    /// may come from a manager that was ahead.
    async fn plan(&self, batch: &Reports) -> Result<Plan, ProposeError> {
        let mut decided = plan(&self.store.view(), batch);
        if !decided.unknown.is_empty() {
            decided = plan(&*self.proposer.fresh_view().await?, batch);
        }
        for (node, task) in decided.foreign.iter().chain(&decided.unknown) {
            tracing::warn!(%node, %task, "status rejected: the task is not assigned to this node");
        }
        Ok(decided)
    }
}

/// Returns true if users, updates or load balancing wait for this state. An old task stops once its
/// replacement is prepared; otherwise, earlier states only show progress.
fn is_awaited(view: &State, task: TaskId, state: TaskState) -> bool {
    state >= TaskState::Running
        || state == TaskState::Starting && view.task(task).is_some_and(|it| it.replaces.is_some())
}

fn halves(mut batch: Reports) -> (Reports, Reports) {
    let middle = batch.keys().nth(batch.len() / 2).copied();
    let second = middle.map(|middle| batch.split_off(&middle));
    (batch, second.unwrap_or_default())
}

/// Takes reports round-robin by node, starting after `last`, so that a node with many reports does
/// not starve others. Reads only what it takes, since a hundred thousand may wait.
pub(super) fn in_turn(
    waiting: &mut Reports,
    last: &mut Option<NodeId>,
) -> impl Iterator<Item = (ReportKey, Report)> {
    std::iter::from_fn(move || {
        let behind = last.map(|node| (node, TaskId::LAST));
        let key = behind
            .and_then(|last| {
                let mut behind = waiting.range((Bound::Excluded(last), Bound::Unbounded));
                behind.next().map(|(key, _)| *key)
            })
            .or_else(|| waiting.first_key_value().map(|(key, _)| *key))?;
        *last = Some(key.0);
        waiting.remove_entry(&key)
    })
}

fn keep_newer(waiting: &mut Reports, key: ReportKey, report: Report) {
    let newer = waiting.get(&key).is_none_or(|old| {
        old.session <= report.session && report.status.withdraws(&old.status)
            || (old.status.state, old.session) <= (report.status.state, report.session)
    });
    if newer {
        waiting.insert(key, report);
    }
}
