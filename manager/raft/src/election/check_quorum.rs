//! Pauses a leader that has lost its quorum (check quorum in etcd), to prevent a split brain.
//!
//! A leader whose messages arrive but that receives no replies would renew its followers' leases
//! forever, and no successor could be elected. openraft's own probe suppresses only heartbeats,
//! while retries of unacknowledged entries keep renewing the leases. This suppresses both. It does
//! so periodically, so that a leader notices when replies arrive again.

use crate::election::stall::StallDetector;
use crate::log::writer::disk_latency::DiskLatency;
use crate::status::RaftStatus;
use parking_lot::Mutex;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// Number of writes before a new leader's first reply: a follower replies once the leader's vote is
/// on its disk, which may be busy with another write.
const WRITES: u32 = 2;

/// Decides whether this member may send append messages.
#[derive(Debug)]
pub(crate) struct CheckQuorum {
    status: watch::Receiver<RaftStatus>,
    /// The term this member leads in, and since when. A leader that never received a reply counts
    /// from there.
    leading_since: Mutex<Option<(u64, Instant)>>,
    /// An estimate for the followers' disks.
    latency: DiskLatency,
    pub(crate) stalls: StallDetector,
}

impl CheckQuorum {
    pub(crate) fn new(status: watch::Receiver<RaftStatus>, latency: DiskLatency) -> Self {
        let stalls = StallDetector::new(status.borrow().lease);
        CheckQuorum { status, leading_since: Mutex::new(None), latency, stalls }
    }

    pub(crate) fn may_send(&self, now: Instant) -> bool {
        let status = self.status.borrow();
        let alone = status.voters.iter().all(|id| *id == status.me.raft_id);
        if !status.is_leader || alone {
            return true;
        }
        let mut leading_since = self.leading_since.lock();
        let since = match *leading_since {
            Some((term, since)) if term == status.term => since,
            Some(_) | None => {
                *leading_since = Some((status.term, now));
                now
            }
        };
        let first = since + self.latency.slowest_write() * WRITES;
        let heard = status.quorum_acked.filter(|acked| *acked > since).unwrap_or(first);
        // A leader that had its quorum until it stalled has not asked for replies since.
        self.stalls.recent(now).is_some_and(|began| began < heard + status.lease)
            || sends_after(now.saturating_duration_since(heard), status.lease)
    }
}

/// Sends for one lease, then pauses for two (the followers' lease and their election timeout),
/// sends for two, and so on.
fn sends_after(silence: Duration, lease: Duration) -> bool {
    let Some(over) = silence.checked_sub(lease) else {
        return true;
    };
    let turn = over.as_nanos() / (lease * 2).as_nanos().max(1);
    turn % 2 == 1
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::member::{Member, RaftId};
    use weft_proto::NodeId;

    const LEASE: Duration = Duration::from_millis(600);

    /// The leader of three members, before any reply.
    fn new_leader() -> RaftStatus {
        let me = Member {
            raft_id: RaftId(1),
            node_id: NodeId::from_entropy(1),
            addr: ([127, 0, 0, 1], 2377).into(),
        };
        RaftStatus {
            is_leader: true,
            term: 7,
            voters: [1, 2, 3].map(RaftId).into(),
            ..RaftStatus::initial(me, LEASE)
        }
    }

    #[test]
    fn a_new_leader_waits_for_slow_disks_before_its_first_pause() {
        let (elected, ms) = (Instant::now(), Duration::from_millis);
        let (_sender, status) = watch::channel(new_leader());
        let latency = DiskLatency::default();
        let fast = CheckQuorum::new(status.clone(), latency.clone());
        assert!(fast.may_send(elected) && !fast.may_send(elected + LEASE));
        latency.record(ms(1000));
        let slow = CheckQuorum::new(status, latency);
        assert!(slow.may_send(elected) && slow.may_send(elected + ms(2500)));
        assert!(!slow.may_send(elected + ms(2600)));
    }

    #[test]
    fn a_leader_that_got_a_reply_has_one_lease_regardless_of_its_disk() {
        let elected = Instant::now();
        let answered = elected + LEASE;
        let (sender, status) = watch::channel(new_leader());
        let latency = DiskLatency::default();
        latency.record(Duration::from_secs(1));
        let check = CheckQuorum::new(status, latency);
        assert!(check.may_send(elected));
        sender.send_modify(|status| status.quorum_acked = Some(answered));
        assert!(check.may_send(answered) && !check.may_send(answered + LEASE));
    }

    #[test]
    fn a_leader_without_a_quorum_pauses_periodically() {
        let lease = Duration::from_millis(100);
        let sends = |ms| sends_after(Duration::from_millis(ms), lease);
        assert!(sends(0) && sends(99), "within the lease");
        assert!(!sends(100) && !sends(299), "two leases quiet");
        assert!(sends(300) && sends(499), "two leases open");
        assert!(!sends(500), "and so on");
    }
}
