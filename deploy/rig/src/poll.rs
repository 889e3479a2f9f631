//! Polls for a condition, with a timeout.

use std::thread;
use std::time::{Duration, Instant};

/// Polling interval: short compared to what is awaited (process starts, elections), long compared
/// to the cost of a check (a read of /proc).
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Calls `look` until it returns a value; `None` after the timeout `ceiling`. Calls it at least
/// once, and once more after the timeout, so that a descheduled thread does not miss the condition.
pub fn until<T>(ceiling: Duration, mut look: impl FnMut() -> Option<T>) -> Option<T> {
    let start = Instant::now();
    loop {
        let last = start.elapsed() >= ceiling;
        if let Some(found) = look() {
            return Some(found);
        }
        if last {
            return None;
        }
        thread::sleep(POLL_INTERVAL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_condition_already_true_is_seen_with_a_ceiling_of_zero() {
        assert_eq!(until(Duration::ZERO, || Some(7)), Some(7));
    }

    #[test]
    fn a_condition_that_never_holds_ends_at_the_ceiling() {
        let mut looks = 0;
        let never: Option<()> = until(Duration::from_millis(120), || {
            looks += 1;
            None
        });
        assert!(never.is_none());
        assert!(looks >= 2);
    }
}
