//! Compacts the log by its size in bytes: takes snapshots and purges entries. openraft counts
//! entries only, and one entry may hold a thousand tasks: ten thousand of them fill the disk and
//! the memory, and slow down the next start.

use crate::node::Inner;
use std::sync::Weak;
use std::time::Duration;
use tokio::time::sleep;

/// Interval between two checks.
const PERIOD: Duration = Duration::from_secs(1);

/// Minimum growth of the log, in bytes, before a snapshot is taken. Beyond it, the log may grow by
/// the size of the last snapshot, so that writing snapshots costs no more than writing the log.
const MIN_GROWTH: u64 = 32 << 20;
/// The same after [`SLOW_CHECKS`] without a snapshot. A manager's node has no agent while it replays
/// the log, and one small snapshot a minute costs next to nothing.
const MIN_SLOW_GROWTH: u64 = 1 << 20;
const SLOW_CHECKS: u64 = 60;

/// Bytes of the log retained before a snapshot's end, for followers that lag slightly.
const RETAINED_BYTES: u64 = 16 << 20;

/// Growth of the log since the newest snapshot, or since one was last requested.
#[derive(Debug, Default)]
struct LogGrowth {
    snapshot: Option<u64>,
    from: u64,
    checks: u64,
}

impl LogGrowth {
    /// Reports whether a snapshot is due. `written` is the total number of bytes ever appended to
    /// the log; the newest snapshot ends at the entry `newest` and has `size` bytes.
    fn due(&mut self, written: u64, newest: Option<u64>, size: u64) -> bool {
        if newest != self.snapshot {
            (self.snapshot, self.from) = (newest, written);
            self.checks = 0;
        }
        self.checks += 1;
        let min = if self.checks > SLOW_CHECKS { MIN_SLOW_GROWTH } else { MIN_GROWTH };
        let due = written - self.from > size.max(min);
        if due {
            self.from = written;
            self.checks = 0;
        }
        due
    }
}

/// Runs until the member is dropped.
pub(crate) async fn run(inner: Weak<Inner>) {
    // Entries that are in the log at startup are replayed on every start, so they count as growth.
    let mut counted = LogGrowth {
        snapshot: inner.upgrade().and_then(|inner| inner.status().snapshot),
        ..LogGrowth::default()
    };
    loop {
        sleep(PERIOD).await;
        let Some(inner) = inner.upgrade() else {
            return;
        };
        let newest = inner.status().snapshot;
        if let Some(newest) = newest
            && let Some(upto) = inner.log.purgeable(newest, RETAINED_BYTES)
            && inner.raft.trigger().purge_log(upto).await.is_err()
        {
            return;
        }
        let size = inner.snapshots.current().map_or(0, |current| current.size);
        if counted.due(inner.log.appended_bytes(), newest, size)
            && inner.raft.trigger().snapshot().await.is_err()
        {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_that_grows_slowly_is_compacted_sooner_unless_the_state_is_larger() {
        let snapshots = |written, size| {
            let mut counted = LogGrowth::default();
            (0..3 * SLOW_CHECKS).filter(|_| counted.due(written, None, size)).count()
        };
        assert_eq!(snapshots(MIN_SLOW_GROWTH, 0), 0);
        assert_eq!(snapshots(2 * MIN_SLOW_GROWTH, 0), 1);
        assert_eq!(snapshots(2 * MIN_SLOW_GROWTH, 3 * MIN_SLOW_GROWTH), 0);
    }

    #[test]
    fn a_snapshot_is_due_when_the_log_grew_by_as_much_as_the_last_one_takes_and_32_mib() {
        let mut counted = LogGrowth::default();
        assert!(!counted.due(MIN_GROWTH, None, 0));
        assert!(counted.due(MIN_GROWTH + 1, None, 0));
        assert!(!counted.due(MIN_GROWTH + 2, None, 0), "it was asked for");
        let (made, size) = (2 * MIN_GROWTH, 3 * MIN_GROWTH);
        assert!(!counted.due(made, Some(7), size), "counted from the new one");
        assert!(!counted.due(made + size, Some(7), size));
        assert!(counted.due(made + size + 1, Some(7), size));
    }
}
