//! Detects a hanging disk and transfers the leadership. A leader whose disk hangs keeps sending
//! heartbeats and stays leader, while its log stands still. One whose disk is always slow keeps the
//! office, as does one whose followers' disks are no faster: an election would cost several writes.

use crate::node::{Inner, RaftNode};
use std::sync::Weak;
use std::time::Duration;
use tokio::time::sleep;

/// Interval between two checks.
const PERIOD: Duration = Duration::from_millis(100);

/// A disk hangs when a write takes this many times as long as the slowest of late.
const UNUSUAL: u32 = 2;

/// Runs until the member is gone. A write longer than `slow`, and than usual, makes a leader
/// transfer its leadership, once per write; one longer than `dead` is a fault.
pub(crate) async fn run(inner: Weak<Inner>, slow: Duration, dead: Duration) {
    let mut handed_over = None;
    // The write that hangs, and the end of the log when that was noticed.
    let mut hanging = None;
    loop {
        sleep(PERIOD).await;
        let Some(inner) = inner.upgrade() else {
            return;
        };
        let Some(since) = inner.writer.busy_since() else {
            continue;
        };
        let busy = since.elapsed();
        if busy >= dead {
            inner.fault.report(format!("the disk has not finished a write in {busy:?}"));
            return;
        }
        let slow = slow.max(inner.writer.pace().slowest_write() * UNUSUAL);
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
            tracing::warn!(?busy, %successor, "the disk is slow: handing the leader's office over");
            if let Err(error) = node.transfer_leader(successor).await {
                tracing::warn!(%error, "handing the leader's office over failed");
            }
        }
    }
}
