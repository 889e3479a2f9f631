//! Proposes changes fenced by the leader's term, so that a deposed leader cannot cause split brain:
//! they are committed in that term or not at all.

use crate::leader::batch::{Batch, Batches};
use crate::leader::control_loops::ControlLoops;
use crate::leader::rejected_changes::{RejectedChanges, Rejection};
use crate::leader::submit::{BatchResult, Log, submit_all};
use crate::request_context::RequestContext;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use weft_commands::controller::Transaction;
use weft_core::store::{LogEntries, State};
use weft_proto::CommandId;
use weft_proto::command::{Change, Command, ConflictKind};
use weft_proto::convert::decode_result;
use weft_proto::object::{Object, ObjectKey};
use weft_raft::ProposeError;

/// Maximum number of batches of one plan that are in flight (pipelined): while one is fsynced the
/// next ones are sent and checked.
const IN_FLIGHT: usize = 4;
/// Backoff after a rejected or unanswered proposal.
const RETRY: Duration = Duration::from_millis(100);

/// One term of leadership, as held by one control loop.
#[derive(Clone)]
pub(super) struct LeaderTerm {
    pub(super) loops: ControlLoops,
    term: u64,
    rejected: RejectedChanges,
}

/// Result of proposing a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// Nothing to do, or nothing that can be done now.
    Unchanged,
    /// Committed, except for changes that the store keeps rejecting.
    Committed,
    /// Committed in part or not at all: plan again.
    Retry,
}

impl LeaderTerm {
    /// Starts a term of leadership.
    pub(super) fn new(loops: ControlLoops, term: u64) -> LeaderTerm {
        LeaderTerm { loops, term, rejected: RejectedChanges::default() }
    }

    /// Proposes changes in batches, fenced by this term: the decisions of an isolated leader must
    /// not be committed under its successor. On return every batch is committed or never will be,
    /// so that the next plan does not overlap with one that is still in flight.
    ///
    /// Changes that the store rejects are isolated and suppressed for a while; all others are
    /// committed.
    pub(super) async fn propose(
        &mut self,
        name: &'static str,
        state: &State,
        changes: Vec<Change>,
    ) -> Outcome {
        if changes.is_empty() {
            return Outcome::Unchanged;
        }
        let in_flight = in_flight(&changes);
        let suppressed = self.rejected.suppressed(state, Instant::now());
        let batches = Batches::new(state, changes, suppressed);
        let log = TermFencedLog { leader: self, name };
        let outcome = submit_all(&log, batches, in_flight).await;
        let (force, news) = self.rejected.record(state, outcome.refused, Instant::now());
        for Rejection { owner, count, why: reason } in news {
            let what = state.describe(owner);
            tracing::warn!(
                name, %what, count, why = %reason,
                "changes rejected by the store are skipped, and retried once a minute"
            );
        }
        let outcome = if outcome.interrupted || force {
            Outcome::Retry
        } else if outcome.written {
            Outcome::Committed
        } else {
            Outcome::Unchanged
        };
        self.loops.counts.count_plan(name, outcome);
        outcome
    }

    /// Proposes one transaction, fenced in the same way. Returns whether it was committed.
    pub(super) async fn commit(
        &self,
        name: &'static str,
        state: &State,
        transaction: Transaction,
    ) -> bool {
        let Transaction { changes, audit } = transaction;
        let me = self.loops.raft.status().borrow().me.node_id;
        let actor = audit.map(|audit| RequestContext::from(audit).actor(state, me, &changes));
        let command =
            Command { id: self.next_id(), at: self.loops.clock.timestamp(), changes, actor };
        let log = TermFencedLog { leader: self, name };
        let outcome = match log.append_whole(state, &command).await {
            BatchResult::Committed => Outcome::Committed,
            BatchResult::Retry => Outcome::Retry,
            BatchResult::Rejected(_) => Outcome::Unchanged,
        };
        self.loops.counts.count_plan(name, outcome);
        if outcome == Outcome::Committed {
            command.changes.iter().for_each(|change| log_progress(state, change));
        }
        outcome == Outcome::Committed
    }

    /// Waits until no earlier proposal is in flight, from this term or an earlier one, by
    /// committing an empty command (a Raft barrier). Without it, a plan whose response was lost
    /// would be repeated while the first one still commits.
    pub(super) async fn barrier(&self) {
        loop {
            let nothing = Command {
                id: self.next_id(),
                at: self.loops.clock.timestamp(),
                changes: Vec::new(),
                actor: None,
            };
            match self.loops.raft.propose_in_term(self.term, nothing.encode()).await {
                Ok(applied) => return drop(self.loops.store.wait_applied(applied.index).await),
                // Leadership is lost, and this loop ends with it.
                Err(err) => tracing::debug!(%err, "the outcome of a proposal is still unknown"),
            }
            sleep(RETRY).await;
        }
    }

    fn next_id(&self) -> CommandId {
        CommandId::from_entropy(self.loops.entropy.bits())
    }
}

/// The Raft log as one control loop writes to it: accepts entries of its own term only (fencing).
struct TermFencedLog<'a> {
    leader: &'a LeaderTerm,
    name: &'static str,
}

impl Log for TermFencedLog<'_> {
    async fn write(&self, batch: &Batch) -> BatchResult {
        let command = batch.command(self.leader.next_id(), self.leader.loops.clock.timestamp());
        self.append(command, batch.changes()).await
    }
}

impl TermFencedLog<'_> {
    /// Appends a command, in parts if it is large. Each is fenced, and only the last changes objects.
    async fn append_whole(&self, state: &State, command: &Command) -> BatchResult {
        let entries = match LogEntries::of(state, command, || self.leader.next_id()) {
            Ok(entries) => entries,
            Err(error) => return BatchResult::Rejected(error.to_string()),
        };
        for part in entries.earlier {
            let result = self.append(part, 0).await;
            if result != BatchResult::Committed {
                return result;
            }
        }
        self.append(entries.last, command.changes.len()).await
    }

    async fn append(&self, command: Vec<u8>, count: usize) -> BatchResult {
        let TermFencedLog { leader, name } = *self;
        let applied = match leader.loops.raft.propose_in_term(leader.term, command).await {
            Ok(applied) => applied,
            Err(err @ ProposeError::TooLarge { .. }) => {
                return BatchResult::Rejected(err.to_string());
            }
            Err(err) => {
                tracing::warn!(name, %err, "a proposal was not committed");
                if matches!(err, ProposeError::Unknown { .. }) {
                    leader.barrier().await;
                } else {
                    sleep(RETRY).await;
                }
                return BatchResult::Retry;
            }
        };
        leader.loops.store.wait_applied(applied.index).await;
        match decode_result(&applied.response) {
            Ok(Ok(revision)) => {
                tracing::debug!(name, count, revision, "decided");
                BatchResult::Committed
            }
            Ok(Err(conflict)) => match conflict.kind {
                // A concurrent change won; the next plan sees it.
                ConflictKind::Version | ConflictKind::Missing => BatchResult::Retry,
                ConflictKind::Exists | ConflictKind::Taken | ConflictKind::Invalid => {
                    tracing::debug!(name, count, %conflict, "part of a proposal was rejected");
                    BatchResult::Rejected(conflict.message)
                }
            },
            Err(problem) => {
                tracing::error!(name, %problem, "cannot decode a response");
                sleep(RETRY).await;
                BatchResult::Retry
            }
        }
    }
}

/// Returns how many batches may be in flight. Tasks of different slots are independent, but changes
/// to tasks depend on a change to their service, so then each batch waits for those before it.
fn in_flight(changes: &[Change]) -> usize {
    let only_tasks = changes.iter().all(|change| matches!(change.key(), ObjectKey::Task(_)));
    if only_tasks { IN_FLIGHT } else { 1 }
}

/// Logs the steps of operations that take long.
fn log_progress(before: &State, change: &Change) {
    if let Change::Put { object: Object::VolumeJob(job), .. } = change {
        tracing::debug!(id = %job.id, phase = %job.phase, error = job.error, "{}", job.describe());
    } else if let Change::Put { object: Object::Cluster(cluster), .. } = change
        && before.cluster().is_some_and(|old| old.rotation != cluster.rotation)
    {
        let stage = cluster.rotation.as_ref().map(|rotation| rotation.stage.to_string());
        tracing::info!(stage = stage.as_deref().unwrap_or("done"), "root CA rotation advanced");
    }
}
