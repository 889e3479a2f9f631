//! Writes the metrics of a manager: consensus, the cluster's state, control loops and calls.

mod calls;
mod consensus;
mod state;
mod volumes;

pub(crate) use calls::{CallCounts, Counted};
pub(crate) use consensus::count_leaders;

use crate::agents::sessions::SessionRegistry;
use crate::judge::Judge;
use crate::leader::LoopCounts;
use crate::membership::members::Members;
use crate::store::Store;
use futures::future::BoxFuture;
use std::sync::Arc;
use tokio::task::spawn_blocking;
use tokio::time::Instant;
use weft_proto::metrics::{Counter, Kind, Page, Source};
use weft_proto::time::Clock;
use weft_raft::RaftNode;

/// Metrics of a manager.
pub(crate) struct ManagerMetrics {
    /// The Raft node.
    pub raft: RaftNode,
    /// The local replica of the state.
    pub store: Arc<Store>,
    /// Reports which managers are reachable.
    pub members: Arc<dyn Members>,
    /// Agents with a session here.
    pub sessions: Arc<SessionRegistry>,
    /// Changes of the leader that this manager saw.
    pub leaders: Counter,
    /// Counts of the control loops.
    pub loops: LoopCounts,
    /// Counts of calls.
    pub calls: CallCounts,
    /// Lists the problems.
    pub(crate) judge: Arc<Judge>,
    /// Decides what is overdue.
    pub clock: Arc<dyn Clock>,
}

impl std::fmt::Debug for ManagerMetrics {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ManagerMetrics").finish_non_exhaustive()
    }
}

impl Source for ManagerMetrics {
    fn page(&self) -> BoxFuture<'_, Page> {
        Box::pin(async move {
            let mut page = Page::default();
            let view = self.store.view();
            self.write_consensus(&mut page);
            self.write_loops(&mut page);
            self.write_problems(&mut page);
            self.calls.write(&mut page);
            // Counts the tasks of all services.
            let now = self.clock.timestamp();
            let state = spawn_blocking(move || {
                let mut page = state::page(&view);
                volumes::write(&mut page, &view, now);
                page
            })
            .await;
            // It fails only when the daemon stops.
            page.append(&state.unwrap_or_default());
            page
        })
    }
}

impl ManagerMetrics {
    fn write_consensus(&self, page: &mut Page) {
        let status = self.raft.status().borrow().clone();
        let members = self.members.members();
        consensus::write(page, &status, &members, &self.store.view(), Instant::now());
        page.single(
            Kind::Counter,
            "weft_raft_leader_changes_total",
            "Changes of the leader that this manager saw.",
            self.leaders.get(),
        );
        page.histograms(
            "weft_raft_log_write_duration_seconds",
            "Duration of writes to the log, with their syncs.",
        )
        .histogram(&[], self.raft.write_times());
        page.single(
            Kind::Counter,
            "weft_raft_log_bytes_total",
            "Bytes of entries that were added to the log.",
            self.raft.bytes_logged(),
        );
        page.single(
            Kind::Gauge,
            "weft_raft_snapshot_bytes",
            "Size of the newest snapshot.",
            self.raft.snapshot_bytes(),
        );
        page.single(
            Kind::Gauge,
            "weft_manager_agents",
            "Nodes that have their session with this manager.",
            self.sessions.count(),
        );
    }

    fn write_problems(&self, page: &mut Page) {
        let timeline = self.judge.timeline();
        let mut problems =
            page.family(Kind::Gauge, "weft_problem", "1 for each problem that weft status lists.");
        for (problem, _) in timeline.listed().filter(|(problem, _)| problem.for_cluster) {
            let labels = [
                ("cause", problem.cause.as_str()),
                ("severity", &problem.severity.to_string()),
                ("kind", &problem.object.kind),
                ("object", &problem.object.name),
                ("muted", &problem.mute.is_some().to_string()),
                // Host names are not unique.
                ("key", &problem.key),
            ];
            problems.sample(&labels, 1_u64);
        }
    }

    fn write_loops(&self, page: &mut Page) {
        page.histograms(
            "weft_scheduling_duration_seconds",
            "Duration of the leader's planning rounds.",
        )
        .histogram(&[], &self.loops.rounds);
        let mut plans = page.family(
            Kind::Counter,
            "weft_control_loop_plans_total",
            "Plans with changes that the leader's control loops made, by outcome.",
        );
        for ((name, outcome), count) in self.loops.plans.get() {
            plans.sample(&[("loop", name), ("outcome", outcome)], count);
        }
    }
}
