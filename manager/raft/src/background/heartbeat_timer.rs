//! Triggers the leader's heartbeats more often than openraft would.
//!
//! openraft expects the reply to a heartbeat before the next one is due, which is 150 ms
//! here. On busy machines replies arrive later than that, and a healthy leader would believe
//! it had lost its quorum. So openraft is configured with a longer interval, within which replies
//! count, and this task triggers all heartbeats.

use crate::node::Inner;
use crate::status::RaftStatus;
use std::sync::Weak;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval};

/// Runs until the member is dropped. Only a leader that is not paused sends heartbeats: openraft
/// would log each one that is suppressed.
pub(crate) async fn run(
    inner: Weak<Inner>,
    mut status: watch::Receiver<RaftStatus>,
    every: Duration,
) {
    let mut ticks = interval(every);
    // One heartbeat is enough after a pause.
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        if status.wait_for(|status| !leads_alone(status)).await.is_err() {
            return;
        }
        ticks.tick().await;
        let Some(inner) = inner.upgrade() else {
            return;
        };
        inner.peers.check_quorum.stalls.tick(Instant::now());
        let sends = inner.is_leader() && inner.peers.check_quorum.may_send(Instant::now());
        if sends && inner.raft.trigger().heartbeat().await.is_err() {
            return;
        }
    }
}

fn leads_alone(status: &RaftStatus) -> bool {
    status.is_leader && status.members.len() == 1
}
