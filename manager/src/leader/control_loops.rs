//! Runs the leader's control loops, each level-triggered: read the state, plan in a pure function,
//! propose, wait for a change or the resync period.

use crate::acme::http_client::AuthorityClients;
use crate::leader::leadership::{LeaderTerm, Outcome};
use crate::leader::liveness::{DOWN_AFTER, Liveness};
use crate::leader::loop_counts::LoopCounts;
use crate::leader::machine_probe::{MachineProbe, MachineProbes};
use crate::leader::membership;
use crate::leader::membership::MembershipStep;
use crate::store::Store;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::{JoinError, JoinSet, spawn_blocking};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use weft_core::entropy::Entropy;
use weft_core::planner::{Planner, Round};
use weft_core::store::{ChangeSet, View};
use weft_proto::command::Change;
use weft_proto::object::ObjectKey;
use weft_proto::time::Clock;
use weft_proto::{NodeId, TaskId};
use weft_raft::{RaftId, RaftNode, RaftStatus};

/// Resync period: loops run again even without an event, so a lost event only causes a delay.
const RESYNC: Duration = Duration::from_secs(10);
/// Backoff after a rejected or unanswered proposal.
const RETRY: Duration = Duration::from_millis(100);
/// Period after which the planner scans all objects, not only changed ones.
const FULL_RESYNC: Duration = Duration::from_secs(60);
/// Maximum pause between two planning rounds.
const MAX_PAUSE: Duration = Duration::from_millis(250);
/// After a round without result, the planner pauses for this many times its duration
/// (backpressure).
const YIELD_FACTOR: u32 = 4;
/// Rounds with more changed objects than this, or on a state with more tasks, run on a blocking
/// thread: one change can concern a service with a task on every node.
const OFFLOAD_ABOVE: usize = 1_000;
/// Period of the node liveness check.
const LIVENESS: Duration = Duration::from_millis(250);
/// The same for each node of a large cluster, since a check looks at all: a second with 5,000.
const LIVENESS_EACH: Duration = Duration::from_micros(200);
/// A manager whose timer is late by this much has not read heartbeats in time either.
const STALLED: Duration = Duration::from_secs(1);
/// Period at which the progress of learners is polled.
const PROGRESS: Duration = Duration::from_millis(500);
/// Pause after changes that do not concern the membership, so that not every entry wakes its loop.
const UNRELATED_PAUSE: Duration = Duration::from_millis(20);
/// Period at which the leader checks its own leadership.
const LEADERSHIP_CHECK: Duration = Duration::from_millis(200);
/// How long a leader may go without a majority's confirmation before its loops stop. On a busy
/// machine responses are late, and restarted loops scan every object, which adds more load. Their
/// proposals are fenced, so those of a deposed leader have no effect.
const UNCONFIRMED: Duration = Duration::from_secs(3);
/// How long a learner may take to catch up with the log before the next attempt.
const CATCH_UP: Duration = Duration::from_secs(10);

/// Dependencies of the control loops.
#[derive(Clone)]
pub struct ControlLoops {
    /// The Raft node.
    pub raft: RaftNode,
    /// The replicated state.
    pub store: Arc<Store>,
    /// Heartbeats of nodes.
    pub liveness: Arc<Liveness>,
    /// Distinguishes dead machines from those whose daemon is not running.
    pub machines: Arc<dyn MachineProbe>,
    /// Connects to ACME servers.
    pub authorities: Arc<dyn AuthorityClients>,
    /// Time for timestamps in changes.
    pub clock: Arc<dyn Clock>,
    /// Randomness for new IDs.
    pub entropy: Arc<dyn Entropy>,
    /// Metrics of the loops.
    pub counts: LoopCounts,
}

impl std::fmt::Debug for ControlLoops {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ControlLoops").field("raft", &self.raft).finish_non_exhaustive()
    }
}

impl ControlLoops {
    /// Runs the loops whenever this manager is the leader, until `stop`.
    pub async fn run(self, stop: CancellationToken) {
        loop {
            let term = tokio::select! {
                biased;
                () = stop.cancelled() => return,
                term = self.wait_until_leader() => term,
            };
            tracing::info!(term, "this manager is now the leader");
            self.liveness.reset();
            let (leader_term, mut loops) = (LeaderTerm::new(self.clone(), term), JoinSet::new());
            let running = async {
                // Earlier loops, here or on another leader, may have left proposals that are in the
                // log but not applied yet. Without the barrier, the loops would make the same
                // decisions again.
                leader_term.barrier().await;
                loops = leader_term.spawn();
                loops.join_next().await
            };
            tokio::select! {
                () = stop.cancelled() => {}
                () = self.wait_until_deposed(term) => {}
                ended = running => {
                    tracing::error!(?ended, "a control loop exited unexpectedly; restarting all loops");
                    sleep(RETRY).await;
                }
            }
            loops.shutdown().await;
            tracing::info!(term, "this manager is no longer the leader");
        }
    }

    async fn wait_until_leader(&self) -> u64 {
        let mut status = self.raft.status();
        loop {
            let now = status.borrow_and_update().clone();
            if now.holds_lease(Instant::now()) {
                return now.term;
            }
            drop(timeout(LEADERSHIP_CHECK, status.changed()).await);
        }
    }

    /// Returns when leadership is lost. Polls, since an isolated leader gets no notification.
    async fn wait_until_deposed(&self, term: u64) {
        let mut confirmed = Instant::now();
        loop {
            sleep(LEADERSHIP_CHECK).await;
            if is_deposed(&self.raft.status().borrow(), term, &mut confirmed) {
                return;
            }
        }
    }
}

/// Decides whether the leader of `term` has been deposed. `confirmed` is when its leadership was
/// last confirmed.
fn is_deposed(status: &RaftStatus, term: u64, confirmed: &mut Instant) -> bool {
    let now = Instant::now();
    if status.holds_lease(now) {
        *confirmed = now;
    }
    !status.is_leader || status.term != term || now.duration_since(*confirmed) >= UNCONFIRMED
}

/// Returns true if changes may concern the Raft membership: with many nodes that is expensive to
/// check, and most changes are of tasks and services. An empty entry may have changed the
/// membership itself.
fn may_change_members(sets: &[Arc<ChangeSet>]) -> bool {
    let mut changed = sets.iter().flat_map(|set| &set.changed);
    sets.is_empty() || changed.any(|key| matches!(key, ObjectKey::Node(_) | ObjectKey::Cluster))
}

impl LeaderTerm {
    fn spawn(&self) -> JoinSet<()> {
        let mut loops = JoinSet::new();
        loops.spawn(self.clone().plan_tasks());
        loops.spawn(self.clone().detect_down_nodes());
        loops.spawn(self.clone().reconcile_membership());
        loops.spawn(self.clone().rotate_root_ca());
        loops.spawn(self.clone().rotate_keys());
        loops.spawn(self.clone().release_drained_tasks());
        loops.spawn(self.clone().order_certificates());
        loops.spawn(self.clone().follow_nodes_in_dns());
        loops
    }

    /// Plans tasks incrementally for each new state.
    async fn plan_tasks(mut self) {
        let mut planner = Planner::default();
        let mut views = self.loops.store.subscribe();
        let (mut seen, mut full_resync): (Option<u64>, _) = (None, Instant::now());
        loop {
            let view = views.borrow_and_update().clone();
            // Read after the view was taken: it may contain more than the view, never less.
            let changed = seen
                .filter(|_| full_resync.elapsed() < FULL_RESYNC)
                .and_then(|seen| self.loops.store.changes_since(seen).ok());
            if changed.is_none() {
                full_resync = Instant::now();
            }
            seen = Some(view.revision());
            let started = Instant::now();
            let round;
            (planner, round) = match self.round(planner, &view, changed).await {
                Ok(done) => done,
                Err(broke) => {
                    tracing::error!(%broke, "the planner failed");
                    return;
                }
            };
            self.loops.counts.rounds.observe(started.elapsed());
            match self.propose("tasks", &view, round.changes).await {
                // Plans again immediately for what was just committed.
                Outcome::Committed => continue,
                Outcome::Retry => {
                    planner.resync();
                    continue;
                }
                Outcome::Unchanged => {}
            }
            // Backpressure: if frequent changes keep triggering rounds without result, yield most
            // of the time.
            sleep((started.elapsed() * YIELD_FACTOR).min(MAX_PAUSE)).await;
            let wait = round.wake_at.map_or(RESYNC, |at| {
                at.since(self.loops.clock.timestamp()).clamp(Duration::from_millis(1), RESYNC)
            });
            drop(timeout(wait, views.changed()).await);
        }
    }

    /// Runs one planning round; a long one on a blocking thread, so that it delays no heartbeat.
    async fn round(
        &self,
        mut planner: Planner,
        view: &View,
        changed: Option<Vec<Arc<ChangeSet>>>,
    ) -> Result<(Planner, Round), JoinError> {
        let (view, now, entropy) =
            (view.clone(), self.loops.clock.timestamp(), self.loops.entropy.clone());
        let objects: usize = changed.iter().flatten().map(|set| set.changed.len()).sum();
        let long = objects.max(view.count_tasks()) > OFFLOAD_ABOVE;
        let work = move || {
            let mut new_id = || TaskId::from_entropy(entropy.bits());
            let round = planner.round(&view, changed.as_deref(), now, &mut new_id);
            (planner, round)
        };
        if long { spawn_blocking(work).await } else { Ok(work()) }
    }

    async fn detect_down_nodes(mut self) {
        let mut since = Instant::now();
        let mut probes = MachineProbes::new(self.loops.machines.clone());
        let me = self.loops.raft.status().borrow().me.node_id;
        loop {
            let started = Instant::now();
            let nodes = u32::try_from(self.loops.store.view().count_nodes()).unwrap_or(u32::MAX);
            let period = (LIVENESS_EACH * nodes).clamp(LIVENESS, STALLED);
            sleep(period).await;
            // Heartbeats that arrived during the stall are still unread or in transit.
            if started.elapsed() > period + STALLED {
                tracing::warn!(for_ = ?started.elapsed(), "this manager was stalled");
                since = Instant::now();
            }
            let view = self.loops.store.view();
            let liveness = &self.loops.liveness;
            probes.collect(liveness, Instant::now());
            let silent = liveness.nodes_to_probe(&view, since, Instant::now());
            let direct = probes.ask_tunnel(silent, &view, me, liveness, Instant::now());
            probes.ask(direct);
            let now = self.loops.clock.timestamp();
            let mut changes = liveness.plan(&view, since, Instant::now(), now);
            // A transaction changes each node once, and conditions are less urgent.
            if changes.is_empty() {
                let out = out_of_raft(&self.loops.raft.status().borrow());
                changes = liveness.plan_conditions(&view, &out, Instant::now(), now);
            }
            self.propose("liveness", &view, changes).await;
        }
    }

    async fn reconcile_membership(mut self) {
        let mut views = self.loops.store.subscribe();
        loop {
            let view = views.borrow_and_update().clone();
            let step = membership::plan(&view, &self.loops.raft.status().borrow(), Instant::now());
            if let Some(step) = step {
                let done = match step.clone() {
                    MembershipStep::AddLearner(member) => self.loops.raft.add_learner(member).await,
                    MembershipStep::Promote(id) => self.loops.raft.promote(id, CATCH_UP).await,
                    MembershipStep::Move(member) => self.loops.raft.update_addr(member).await,
                    MembershipStep::HandOver(to) => self.loops.raft.transfer_leader(to).await,
                    MembershipStep::Remove(id) => self.loops.raft.remove(id).await,
                    MembershipStep::Retire(node) => {
                        let retired = vec![Change::update(*node)];
                        self.propose("membership", &view, retired).await;
                        Ok(())
                    }
                };
                match done {
                    Ok(()) => tracing::info!(?step, "membership changed"),
                    Err(err) => tracing::warn!(?step, %err, "membership not changed"),
                }
            }
            // No event announces the progress of learners.
            let again = Instant::now() + PROGRESS;
            let mut seen = view.revision();
            while timeout_at(again, views.changed()).await.is_ok() {
                let now = views.borrow_and_update().revision();
                let sets = self.loops.store.changes_since(seen);
                if sets.is_ok_and(|sets| !may_change_members(&sets)) {
                    seen = now;
                    sleep(UNRELATED_PAUSE).await;
                } else {
                    break;
                }
            }
        }
    }
}

/// Returns the voters that have not responded to this leader for as long as a node may be silent.
fn out_of_raft(status: &RaftStatus) -> BTreeSet<NodeId> {
    let is_out = |id: &&RaftId| {
        let follower = status.followers.get(id);
        follower.is_some_and(|it| it.last_ack.is_none_or(|at| at.elapsed() >= DOWN_AFTER))
    };
    let out = status.voters.iter().filter(is_out);
    out.filter_map(|id| Some(status.members.get(id)?.node_id)).collect()
}

#[cfg(test)]
#[path = "control_loops_tests.rs"]
mod tests;
