//! Starts an early election when the leader's process has crashed.
//!
//! A follower normally waits out its leader's lease and then a random part of the election timeout,
//! since silence is ambiguous. But when a leader's process exits, its machine reports it: the
//! append stream breaks, and new connections are refused. The lease is then pointless, so each
//! member that observed the crash gives it up. The random delay, which avoids split votes, is
//! replaced by turns in the order of the members' IDs.
//!
//! This affects only the timing of elections, never safety: neither reads nor writes rely on the
//! lease, and a candidate first runs a pre-vote, which the others deny unless they observed the
//! crash too. So a leader that is in fact alive stays leader as long as it reaches a majority. A
//! machine that dies entirely refuses no connections, so the ordinary election timeout applies in
//! that case.

use crate::config::Timing;
use crate::member::{Member, RaftId};
use crate::node::{Inner, RaftNode};
use crate::status::RaftStatus;
use crate::transport::peers::Dialer;
use openraft::async_runtime::WatchReceiver;
use openraft::raft::TransferLeaderRequest;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// Timeout for a refused connection: it takes one round trip.
const PROBE_TIMEOUT: Duration = Duration::from_millis(200);

/// Delays before the next attempt, after a connection that was accepted.
const PROBE_DELAYS: [Duration; 4] = [
    Duration::from_millis(2),
    Duration::from_millis(8),
    Duration::from_millis(20),
    Duration::from_millis(50),
];

/// The append stream that broke last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BrokenStream {
    /// The sender.
    pub(crate) from: RaftId,
    /// When it broke.
    pub(crate) at: Instant,
}

/// Runs until the member is dropped.
pub(crate) async fn run(
    inner: Weak<Inner>,
    mut broken: watch::Receiver<Option<BrokenStream>>,
    timing: Timing,
    dialer: Arc<dyn Dialer>,
) {
    while broken.changed().await.is_ok() {
        let Some(last) = *broken.borrow_and_update() else {
            continue;
        };
        let Some(node) = inner.upgrade().map(RaftNode::from_inner) else {
            return;
        };
        campaign(node, last, timing, &*dialer).await;
    }
}

async fn campaign(node: RaftNode, broken: BrokenStream, timing: Timing, dialer: &dyn Dialer) {
    let mut status = node.status();
    let before = status.borrow_and_update().clone();
    let led = |leader: &Member| leader.raft_id == broken.from;
    let Some(leader) = before.leader.filter(led) else {
        return;
    };
    let Some(turns) = turns(&before, leader.raft_id, broken.at, timing) else {
        return;
    };
    if !dialer.connection_refused(&leader).await || !end_lease(&node, leader.raft_id).await {
        return;
    }
    tracing::info!(%leader, "the leader's process is gone; scheduling an early election");
    let mut term = before.term;
    for turn in turns {
        let elected = |now: &RaftStatus| {
            now.leader.is_some() && (now.leader != before.leader || now.term != before.term)
        };
        if timeout_at(turn, status.wait_for(elected)).await.is_ok() {
            return;
        }
        // Another member is already a candidate, or votes are being written; wait for the next
        // turn.
        let now = status.borrow().term;
        if now != term || node.inner().pause.is_on() {
            term = now;
            continue;
        }
        if node.inner().raft.trigger().elect(true).await.is_err() {
            return;
        }
    }
}

/// Ends the leader's lease on this member, so that it may vote for others immediately. Returns
/// `false` if the member now follows another leader, or has stopped.
async fn end_lease(node: &RaftNode, leader: RaftId) -> bool {
    let raft = &node.inner().raft;
    let vote = raft.metrics().borrow_watched().vote;
    if vote.leader_id.node_id != leader {
        return false;
    }
    // This is the message by which a leader transfers its leadership, sent on behalf of one that no
    // longer can. Its only effect in openraft is that the lease of that very leader ends.
    let ended = TransferLeaderRequest::new(vote, leader, None);
    matches!(raft.handle_transfer_leader(ended).await, Ok(Ok(())))
}

/// Computes when this member starts an election, unless a leader is elected first: in turn with the
/// other voters, for three rounds. `None` for a member that is not a voter.
fn turns(
    status: &RaftStatus,
    leader: RaftId,
    broken: Instant,
    timing: Timing,
) -> Option<[Instant; 3]> {
    let mut candidates = status.voters.iter().filter(|id| **id != leader);
    let place = candidates.clone().position(|id| *id == status.me.raft_id)?;
    let place = u32::try_from(place).ok()?;
    let count = u32::try_from(candidates.by_ref().count()).ok()?;
    // One turn is enough for an election, which takes some round trips and a disk write.
    let turn = timing.election_min / 3;
    // The voters observe the crash at slightly different times, and each has to dial first.
    let settle = turn / 10;
    let first = broken + settle + turn * place;
    let round = (turn * count).max(timing.election_min);
    Some([first, first + round, first + round * 2])
}

/// Reports whether connections to an address are refused. An exiting process closes its sockets one
/// by one, including its listener, so the first attempts may still be accepted.
pub(crate) async fn connection_refused(addr: SocketAddr) -> bool {
    for pause in PROBE_DELAYS {
        match timeout(PROBE_TIMEOUT, TcpStream::connect(addr)).await {
            Ok(Err(error)) => return error.kind() == io::ErrorKind::ConnectionRefused,
            Ok(Ok(_)) => sleep(pause).await,
            Err(_) => return false,
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::NodeId;

    const TIMING: Timing = Timing::LAN;

    fn status(me: u64, voters: &[u64]) -> RaftStatus {
        let me = Member {
            raft_id: RaftId(me),
            node_id: NodeId::from_entropy(u128::from(me)),
            addr: ([127, 0, 0, 1], 2377).into(),
        };
        RaftStatus {
            voters: voters.iter().copied().map(RaftId).collect(),
            ..RaftStatus::initial(me, TIMING.election_max)
        }
    }

    fn turns_of(me: u64, voters: &[u64]) -> Option<[Duration; 3]> {
        let broken = Instant::now();
        let turns = turns(&status(me, voters), RaftId(2), broken, TIMING)?;
        Some(turns.map(|turn| turn - broken))
    }

    #[test]
    fn no_two_members_campaign_at_the_same_time() {
        let all = [1, 2, 3, 5, 9];
        let mut turns: Vec<Duration> =
            [1, 3, 5, 9].iter().flat_map(|me| turns_of(*me, &all).unwrap()).collect();
        turns.sort_unstable();
        for pair in turns.windows(2) {
            assert!(pair[1] - pair[0] >= TIMING.heartbeat, "{turns:?}");
        }
    }

    #[test]
    fn the_first_candidate_campaigns_long_before_the_lease_would_expire() {
        let [first, ..] = turns_of(1, &[1, 2, 3]).unwrap();
        assert!(first * 4 < TIMING.election_max);
    }

    #[test]
    fn a_learner_does_not_campaign() {
        assert_eq!(turns_of(7, &[1, 2, 3]), None);
        assert_eq!(turns_of(2, &[1, 2, 3]), None, "nor the dead leader itself");
    }

    #[tokio::test]
    async fn a_free_port_refuses_and_a_listener_does_not() {
        let listener = tokio::net::TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let addr = listener.local_addr().unwrap();
        assert!(!connection_refused(addr).await);
        drop(listener);
        assert!(connection_refused(addr).await);
    }

    #[tokio::test]
    async fn a_listener_that_closes_a_moment_after_the_dial_refuses_too() {
        let listener = tokio::net::TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let addr = listener.local_addr().unwrap();
        let dying = tokio::spawn(async move {
            drop(listener.accept().await);
        });
        assert!(connection_refused(addr).await);
        dying.await.unwrap();
    }
}
