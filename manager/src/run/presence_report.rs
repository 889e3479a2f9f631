//! Reports the agents connected to this manager to the leader, which detects failed nodes
//! (liveness) and balances sessions.

use crate::agents::sessions::SessionRegistry;
use crate::consensus::ClusterProposer;
use crate::leader::{AgentBalancer, Liveness, Progress, RebalancePlan};
use crate::run::handover::transfer_leadership;
use crate::run::isolation::{Isolation, TICK};
use crate::run::load::{Load, LoadMonitor};
use crate::store::Store;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use weft_proto::wire;
use weft_raft::{Member, RaftId, RaftNode};

/// Report interval: a quarter of the agents' heartbeat interval, so that the leader's view is
/// hardly older than theirs. Twice that while the log stands still.
const PERIOD: Duration = Duration::from_millis(250);
/// The same for each connected agent, up to twice that.
const PERIOD_EACH: Duration = Duration::from_micros(500);
/// A manager that sleeps longer than planned by this much was stalled, and has not yet read its
/// agents' heartbeats.
const STALLED: Duration = Duration::from_millis(500);
/// Delay of an early report, to include other agents' progress.
const COALESCE: Duration = Duration::from_millis(10);
/// The same per connected agent, when no task is draining: commands wait until every node knows a
/// new task, and with thousands of agents a report is large.
const COALESCE_EACH: Duration = Duration::from_micros(500);
/// The delay when someone waits.
const COALESCE_AWAITED: Duration = Duration::from_millis(3);
/// The same per node of the cluster: the response may list every node, and must not
/// keep the leader busy.
const COALESCE_AWAITED_EACH: Duration = Duration::from_micros(25);
/// Timeout of a report.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Period over which moving agents are spread, so that they do not all reconnect at once.
const SPREAD: Duration = Duration::from_secs(1);
/// The same per agent of an isolated manager. The leader last heard of them up to four seconds ago, so
/// they have no second to spare.
const SEND_AWAY_EACH: Duration = Duration::from_millis(2);

/// Holds the sources of the reports, and their consumers when this manager is the leader.
#[derive(Clone, Debug)]
pub(super) struct PresenceReporter {
    pub raft: RaftNode,
    pub store: Arc<Store>,
    pub proposer: Arc<ClusterProposer>,
    pub presence: Arc<SessionRegistry>,
    pub liveness: Arc<Liveness>,
    pub balance: Arc<AgentBalancer>,
    pub(super) load: Arc<LoadMonitor>,
}

impl PresenceReporter {
    /// Reports the connected agents to the leader until `stop`, and moves those agents that it
    /// wants elsewhere. Each response goes to `record`.
    pub(super) async fn run(
        self,
        record: impl Fn(wire::PresenceResponse),
        stop: CancellationToken,
    ) {
        let isolation = Mutex::default();
        tokio::select! {
            () = stop.cancelled() => {}
            () = self.keep_reporting(record, &isolation) => {}
            () = self.send_away_while_isolated(&isolation) => {}
        }
    }

    /// Runs beside the reports, each of which may take seconds to fail.
    async fn send_away_while_isolated(&self, isolation: &Mutex<Isolation>) {
        let status = self.raft.status();
        loop {
            sleep(TICK).await;
            let others = {
                let status = status.borrow();
                let others =
                    status.members.values().filter(|member| member.raft_id != status.me.raft_id);
                others.copied().collect::<Vec<_>>()
            };
            let mut isolation = isolation.lock();
            if isolation.tick(self.store.view().revision()) && !others.is_empty() {
                let agents = u32::try_from(self.presence.count()).unwrap_or(u32::MAX);
                let reachable = others.iter().filter(|member| isolation.reaches(member.raft_id));
                self.presence.send_away(
                    &Vec::from_iter(others.iter().map(|member| member.addr)),
                    &Vec::from_iter(reachable.map(|member| member.addr)),
                    SPREAD.min(SEND_AWAY_EACH.saturating_mul(agents)),
                );
            } else {
                self.presence.end_isolation();
            }
        }
    }

    async fn keep_reporting(
        &self,
        record: impl Fn(wire::PresenceResponse),
        isolation: &Mutex<Isolation>,
    ) {
        // The index of the log at the last report that the leader got.
        let mut reported = None;
        let mut is_at_rest = false;
        loop {
            let started = Instant::now();
            let agents = u32::try_from(self.presence.count()).unwrap_or(u32::MAX);
            let shortest = if std::mem::take(&mut is_at_rest) { PERIOD * 2 } else { PERIOD };
            let period = (PERIOD_EACH * agents).clamp(shortest, PERIOD * 2);
            tokio::select! {
                () = sleep(period) => {}
                () = self.progress_counts() => {}
            }
            if started.elapsed() > period + STALLED {
                continue;
            }
            let overloaded = match self.load.check(Instant::now()) {
                Load::Normal => false,
                Load::Overloaded => true,
                // Raft alone would keep a leader whose control loops have stopped.
                Load::Hung => {
                    transfer_leadership(&self.raft).await;
                    continue;
                }
            };
            let heard = self.presence.heard();
            let status = self.raft.status().borrow().clone();
            let own = status.me.node_id;
            let response = if status.is_leader {
                let now = Instant::now();
                // A leader that is cut off does not learn of its successor.
                if status.holds_lease(now) {
                    isolation.lock().reported(0);
                }
                if overloaded {
                    self.liveness.manager_overloaded(now);
                }
                self.liveness.heard(&heard, now);
                self.presence.refuse(&self.liveness.refused(now));
                let RebalancePlan { move_to, agents } = self.balance.hear(own, &heard, now);
                wire::PresenceResponse {
                    move_to: move_to.iter().map(ToString::to_string).collect(),
                    agents,
                    ..wire::PresenceResponse::default()
                }
            } else {
                let leader = status.leader.filter(|leader| *leader != status.me);
                let response = match leader {
                    Some(leader) => {
                        self.report(leader, wire::PresenceRequest { heard, overloaded }).await
                    }
                    None => None,
                };
                let Some(response) = response else {
                    if let Some(answering) = self.answering_without(leader).await {
                        isolation.lock().probed(answering.iter().copied().map(RaftId));
                        record(wire::PresenceResponse {
                            answering,
                            ..wire::PresenceResponse::default()
                        });
                    }
                    continue;
                };
                isolation.lock().reported(response.programmed);
                let awaited = response.keys_awaited.iter().filter_map(|node| node.parse().ok());
                self.liveness.await_keys(awaited.collect());
                self.presence.refuse(&response.refused);
                let behind = response
                    .behind
                    .iter()
                    .filter_map(|one| Some((one.node_id.parse().ok()?, one.revision)));
                self.liveness.set_leader_progress(Progress {
                    all: response.programmed,
                    behind: behind.collect(),
                });
                response
            };
            self.presence.ask_to_move(own, &response.move_to, SPREAD);
            record(response);
            is_at_rest = reported.replace(status.last_log) == Some(status.last_log) && !overloaded;
        }
    }

    /// Resolves when agents have applied changes that the leader does not know of yet, which
    /// draining tasks and commands wait for, or when a local caller requests the progress of the
    /// other nodes.
    async fn progress_counts(&self) {
        let wanted = tokio::select! {
            () = self.presence.progressed() => false,
            () = self.liveness.progress_wanted() => true,
        };
        let view = self.store.view();
        let (least, each, count) = if wanted || view.leaving().next().is_some() {
            (COALESCE_AWAITED, COALESCE_AWAITED_EACH, view.count_nodes())
        } else {
            (COALESCE, COALESCE_EACH, self.presence.count())
        };
        sleep(least.max(each.saturating_mul(u32::try_from(count).unwrap_or(u32::MAX)))).await;
    }

    /// Probes which members are up, since no leader reports it. Returns `None` if a leader is
    /// elected in the meantime, which needs a presence report immediately. `silent` is the
    /// unresponsive leader that this member follows until there is a new one.
    async fn answering_without(&self, silent: Option<Member>) -> Option<Vec<u64>> {
        let mut status = self.raft.status();
        let elected = status.wait_for(|status| status.leader.is_some() && status.leader != silent);
        tokio::select! {
            answering = self.proposer.answering(TIMEOUT) => Some(answering),
            _ = elected => None,
        }
    }

    async fn report(
        &self,
        leader: Member,
        request: wire::PresenceRequest,
    ) -> Option<wire::PresenceResponse> {
        let mut peer = self.proposer.peer(leader);
        let response = timeout(TIMEOUT, peer.presence(request)).await;
        match response.ok()? {
            Ok(response) => Some(response.into_inner()),
            Err(status) => {
                tracing::debug!(%leader, %status, "presence report failed; the next one follows");
                None
            }
        }
    }
}
