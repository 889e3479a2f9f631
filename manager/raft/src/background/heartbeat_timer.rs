//! Triggers the leader's heartbeats more often than openraft would.
//!
//! openraft expects the reply to a heartbeat before the next one is due, a tenth of a second here.
//! On busy machines replies arrive later than that, and a leader that everybody follows would
//! believe that it has lost its quorum. So openraft is configured with a longer interval, within
//! which replies count, and asked for a heartbeat in between.

use crate::node::Inner;
use std::sync::Weak;
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior, interval};

/// Runs until the member is gone. A member that does not lead sends nothing, nor does a leader that
/// pauses: openraft would log each heartbeat that is held back.
pub(crate) async fn run(inner: Weak<Inner>, every: Duration) {
    let mut ticks = interval(every);
    // One heartbeat is enough after a pause.
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let Some(inner) = inner.upgrade() else {
            return;
        };
        let sends = inner.is_leader() && inner.peers.check_quorum.may_send(Instant::now());
        if sends && inner.raft.trigger().heartbeat().await.is_err() {
            return;
        }
    }
}
