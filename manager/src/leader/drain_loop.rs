//! Releases draining tasks once no node sends traffic to them any more.

use crate::leader::leadership::{LeaderTerm, Outcome};
use std::time::Duration;
use tokio::time::sleep;
use weft_core::network::drain;

/// Poll period while tasks drain: short compared to the time a node takes to program its kernel.
const POLL: Duration = Duration::from_millis(20);
/// The same for each node of a large cluster, since a poll looks at all of them.
const POLL_EACH: Duration = Duration::from_micros(25);

impl LeaderTerm {
    /// Compares the revisions that nodes have programmed with those that removed a task from load
    /// balancing.
    pub(super) async fn release_drained_tasks(mut self) {
        let mut views = self.loops.store.subscribe();
        loop {
            let view = views.borrow_and_update().clone();
            if view.leaving().next().is_none() {
                // Waking for every entry would slow down a series of writes.
                sleep(POLL).await;
                if views.changed().await.is_err() {
                    return;
                }
                continue;
            }
            let plan = drain::plan(&view, &self.loops.liveness.applied());
            if self.propose("drains", &view, plan.changes).await != Outcome::Committed {
                let nodes = u32::try_from(view.count_nodes()).unwrap_or(u32::MAX);
                sleep(POLL.max(POLL_EACH.saturating_mul(nodes))).await;
            }
        }
    }
}
