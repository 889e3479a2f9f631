//! Detects a hung disk and transfers leadership. A leader whose disk hangs would keep sending
//! heartbeats and stay leader while its log makes no progress. A leader keeps its role if its disk
//! is always slow, or if its followers' disks are no faster, because an election would cost several
//! writes.

use crate::node::{Inner, RaftNode};
use std::sync::Weak;
use std::time::Duration;
use tokio::time::sleep;

/// Interval between two checks of a write in progress.
const PERIOD: Duration = Duration::from_millis(100);

/// A disk counts as hung when a write takes this many times as long as the slowest recent one.
const HUNG_FACTOR: u32 = 2;

/// Runs until the member is dropped. A write that takes longer than both `slow` and usual makes a
/// leader transfer its leadership, once per write. One that takes longer than `dead` is fatal.
pub(crate) async fn run(inner: Weak<Inner>, slow: Duration, dead: Duration) {
    let mut handed_over = None;
    // The hung write, and the end of the log when it was detected.
    let mut hanging = None;
    loop {
        sleep(PERIOD).await;
        let Some(inner) = inner.upgrade() else {
            return;
        };
        let Some(since) = inner.writer.busy_since() else {
            drop(inner);
            // A write that starts from now on cannot be late any sooner.
            sleep(slow.min(dead).saturating_sub(PERIOD)).await;
            continue;
        };
        let busy = since.elapsed();
        if busy >= dead {
            inner.fault.report(format!("the disk has not finished a write in {busy:?}"));
            return;
        }
        let slow = slow.max(inner.writer.latency().slowest_write() * HUNG_FACTOR);
        if busy >= slow && handed_over != Some(since) && inner.is_leader() {
            let last = match hanging {
                Some((of, last)) if of == since => last,
                Some(_) | None => {
                    hanging = Some((since, inner.status().last_log));
                    continue;
                }
            };
            let node = RaftNode::from_inner(inner);
            let Some(successor) = node.successor(last) else {
                continue;
            };
            handed_over = Some(since);
            tracing::warn!(?busy, %successor, "the disk is slow: transferring leadership");
            if let Err(error) = node.transfer_leader(successor).await {
                tracing::warn!(%error, "failed to transfer leadership");
            }
        }
    }
}
