//! Reports a member's status: leader, term, indexes, members, quorum.

use crate::fatal_error::Fault;
use crate::member::{Member, RaftId};
use crate::transport::peers::Peers;
use crate::types::{Metrics, Raft, ServerMetrics};
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::Fatal;
use openraft_rt_tokio::TokioInstant as TheirInstant;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// Interval between two reports that only contain progress: a small part of a heartbeat interval, a
/// delay that every reader of the progress tolerates anyway.
const PROGRESS: Duration = Duration::from_millis(10);

/// Replication state of one other member, on the leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Follower {
    /// Match index: its log equals the leader's up to here, on disk; `None` before its first
    /// acknowledgement.
    pub matched: Option<u64>,
    /// Time of its last reply; `None` before the first.
    pub last_ack: Option<Instant>,
}

/// Status of a member at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftStatus {
    /// This member.
    pub me: Member,
    /// The leader, if known.
    pub leader: Option<Member>,
    /// This member was elected and has not heard of a successor. A hint only: a partitioned leader
    /// keeps believing it. Side effects are fenced by [`crate::RaftNode::propose_in_term`], control
    /// loops are started and stopped by [`RaftStatus::holds_lease`].
    pub is_leader: bool,
    /// The current term.
    pub term: u64,
    /// Index of the last entry applied here; 0 before any command.
    pub last_applied: u64,
    /// Index of the last entry known to be committed.
    pub committed: u64,
    /// Index of the last entry of this member's log.
    pub last_log: u64,
    /// Index of the last entry in the snapshot.
    pub snapshot: Option<u64>,
    /// Index of the last entry removed from the log.
    pub purged: Option<u64>,
    /// Members that vote. Empty before the member belongs to a cluster.
    pub voters: BTreeSet<RaftId>,
    /// Members that only follow.
    pub learners: BTreeSet<RaftId>,
    /// All members.
    pub members: BTreeMap<RaftId, Member>,
    /// Joint consensus: a membership change is in progress and two sets of voters are in effect.
    pub joint: bool,
    /// On the leader: time of the last confirmation by a majority.
    pub quorum_acked: Option<Instant>,
    /// On the leader: the replication state of every other member.
    pub followers: BTreeMap<RaftId, Follower>,
    /// Length of the leader's lease.
    pub lease: Duration,
    /// Why this member has failed; its process must exit.
    pub fatal: Option<String>,
}

impl RaftStatus {
    /// Returns the status of a member that has not started.
    pub fn initial(me: Member, lease: Duration) -> Self {
        RaftStatus {
            me,
            leader: None,
            is_leader: false,
            term: 0,
            last_applied: 0,
            committed: 0,
            last_log: 0,
            snapshot: None,
            purged: None,
            voters: BTreeSet::new(),
            learners: BTreeSet::new(),
            members: BTreeMap::new(),
            joint: false,
            quorum_acked: None,
            followers: BTreeMap::new(),
            lease,
            fatal: None,
        }
    }

    /// Reports whether this member is the leader and was confirmed by a majority within the lease.
    /// Depends on `now`, so it expires automatically when the leader is partitioned.
    pub fn holds_lease(&self, now: Instant) -> bool {
        let alone = self.voters.len() == 1 && self.voters.contains(&self.me.raft_id);
        let confirmed = |acked: Instant| now.saturating_duration_since(acked) < self.lease;
        self.is_leader && (alone || self.quorum_acked.is_some_and(confirmed))
    }

    /// Reports whether this member belongs to a cluster.
    pub fn is_initialised(&self) -> bool {
        !self.members.is_empty()
    }

    /// Converts openraft's metrics.
    fn from_metrics(
        metrics: &Metrics,
        before: &RaftStatus,
        clock: Clock,
        fatal: Option<String>,
    ) -> Self {
        let membership = metrics.membership_config.membership();
        let members: BTreeMap<RaftId, Member> =
            membership.nodes().map(|(id, peer)| (*id, peer.member(*id))).collect();
        let index = |log_id: &Option<crate::types::LogId>| log_id.map(|id| id.index);
        RaftStatus {
            me: *members.get(&before.me.raft_id).unwrap_or(&before.me),
            leader: metrics.current_leader.and_then(|id| members.get(&id).copied()),
            is_leader: metrics.state == ServerState::Leader
                && metrics.current_leader == Some(metrics.id),
            term: metrics.current_term,
            last_applied: index(&metrics.last_applied).unwrap_or(0),
            committed: index(&metrics.local_committed).unwrap_or(0),
            last_log: metrics.last_log_index.unwrap_or(0),
            snapshot: index(&metrics.snapshot),
            purged: index(&metrics.purged),
            voters: membership.voter_ids().collect(),
            learners: membership.non_write_voter_ids().collect(),
            joint: membership.get_joint_config().len() > 1,
            quorum_acked: metrics.last_quorum_acked.map(|at| clock.instant(at.into_inner())),
            followers: followers(metrics, clock),
            members,
            lease: before.lease,
            fatal,
        }
    }
}

/// Reports whether the full metrics have caught up with the server metrics, in leader and
/// membership.
fn is_caught_up(whole: &Metrics, part: &ServerMetrics) -> bool {
    whole.vote == part.vote
        && whole.state == part.state
        && whole.current_leader == part.current_leader
        && whole.membership_config == part.membership_config
}

fn followers(metrics: &Metrics, clock: Clock) -> BTreeMap<RaftId, Follower> {
    let mut followers: BTreeMap<RaftId, Follower> = BTreeMap::new();
    for (id, matched) in metrics.replication.iter().flatten() {
        followers.entry(*id).or_default().matched = matched.map(|log_id| log_id.index);
    }
    for (id, acked) in metrics.heartbeat.iter().flatten() {
        followers.entry(*id).or_default().last_ack = acked.map(|at| clock.instant(at.into_inner()));
    }
    followers.remove(&metrics.id);
    followers
}

/// Returns the durable watermarks, on the leader: for each member, itself included, the last entry
/// that is on its disk and is committed and applied here.
fn marks(metrics: &Metrics) -> impl Iterator<Item = (RaftId, u64)> {
    let applied = metrics.last_applied.map(|log_id| log_id.index);
    let matched = metrics.replication.iter().flatten();
    matched.filter_map(move |(id, matched)| Some((*id, matched.as_ref()?.index.min(applied?))))
}

/// Converts openraft's instants. They cannot be unwrapped, so they are measured against one that is
/// taken at the same moment as one of ours.
#[derive(Clone, Copy)]
struct Clock {
    theirs: TheirInstant,
    ours: Instant,
}

impl Clock {
    fn new() -> Self {
        Clock { theirs: <TheirInstant as openraft::Instant>::now(), ours: Instant::now() }
    }

    fn instant(self, at: TheirInstant) -> Instant {
        self.ours + (at - self.theirs)
    }
}

/// Returns the interval between reports of progress. Simulations compare the members' status with
/// what they had acknowledged, at every step, so there it is zero.
fn progress() -> Duration {
    #[cfg(feature = "sim")]
    if crate::sim::is_on() {
        return Duration::ZERO;
    }
    PROGRESS
}

/// Keeps the status, the peers' addresses and the fault signal up to date.
pub(crate) struct Reporter {
    raft: Raft,
    status: Arc<watch::Sender<RaftStatus>>,
    peers: Arc<Peers>,
    fault: Fault,
    clock: Clock,
}

impl Reporter {
    /// Waits until openraft has loaded its state, and reports that: a member that was just started
    /// must not look empty.
    pub(crate) async fn new(
        raft: Raft,
        status: Arc<watch::Sender<RaftStatus>>,
        peers: Arc<Peers>,
        fault: Fault,
    ) -> Self {
        // A reply means that openraft's loop is running; an error means that it stopped, which the
        // metrics report.
        drop(raft.with_raft_state(|_| ()).await);
        let reporter = Reporter { raft, status, peers, fault, clock: Clock::new() };
        reporter.refresh(&reporter.raft.metrics().borrow_watched());
        reporter
    }

    /// Reports changes until openraft stops: leader and membership immediately, progress every
    /// [`PROGRESS`]. openraft notifies several times for each entry, and reporting each time would
    /// cost as much as the entry itself.
    pub(crate) async fn run(self) {
        let mut metrics = self.raft.metrics();
        let mut server = self.raft.server_metrics();
        let mut faults = self.fault.subscribe();
        loop {
            let now = metrics.borrow_and_update().clone();
            self.refresh(&now);
            let next = Instant::now() + progress();
            let progress = async {
                let changed = metrics.changed().await;
                // Only in a burst: at rest, a timer would double the wake-ups of each heartbeat.
                if Instant::now() <= next {
                    sleep_until(next).await;
                }
                changed
            };
            let changed = tokio::select! {
                changed = server.changed() => changed.is_ok(),
                changed = faults.changed() => changed.is_ok(),
                changed = progress => changed.is_ok(),
            };
            // The full metrics are updated last, a moment after their parts.
            while changed && !is_caught_up(&metrics.borrow_watched(), &server.borrow_watched()) {
                if metrics.changed().await.is_err() {
                    break;
                }
            }
            if !changed {
                break;
            }
        }
        let last = metrics.borrow_watched().clone();
        self.refresh(&last);
        // openraft has stopped. If a fault was the cause and was reported last, publish it.
        if let Some(reason) = self.fault.get() {
            self.status.send_modify(|status| {
                status.fatal = Some(reason);
                status.is_leader = false;
            });
        }
    }

    fn refresh(&self, metrics: &Metrics) {
        match &metrics.running_state {
            Ok(()) | Err(Fatal::Stopped) => {}
            Err(fatal @ (Fatal::StorageError(_) | Fatal::Panicked)) => {
                if self.fault.get().is_none() {
                    let what = format!("the consensus engine stopped: {fatal}");
                    self.fault.report(what);
                }
            }
        }
        let reason = self.fault.get();
        self.status.send_if_modified(|status| {
            let next = RaftStatus::from_metrics(metrics, status, self.clock, reason);
            // Every heartbeat changes these, which should not wake subscribers.
            let mut quiet = next.clone();
            quiet.quorum_acked = status.quorum_acked;
            quiet.followers.clone_from(&status.followers);
            let changed = quiet != *status;
            *status = next;
            changed
        });
        self.peers.update_addresses(self.status.borrow().members.values());
        self.peers.marks.raise(marks(metrics));
    }
}
