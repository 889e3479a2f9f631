//! Polls for a condition, with a timeout.

use std::thread;
use std::time::{Duration, Instant};

/// Polling interval: short compared to what is awaited (process starts, elections), long compared
/// to the cost of a check (a read of /proc).
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Calls `check` until it returns a value; `None` after `timeout`. Calls it at least once, and once
/// more after the timeout, so that a descheduled thread does not miss the condition.
pub fn until<T>(timeout: Duration, mut check: impl FnMut() -> Option<T>) -> Option<T> {
    let start = Instant::now();
    loop {
        let last = start.elapsed() >= timeout;
        if let Some(found) = check() {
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
    fn a_condition_that_already_holds_is_seen_with_a_timeout_of_zero() {
        assert_eq!(until(Duration::ZERO, || Some(7)), Some(7));
    }

    #[test]
    fn a_condition_that_never_holds_times_out() {
        let mut looks = 0;
        let never: Option<()> = until(Duration::from_millis(120), || {
            looks += 1;
            None
        });
        assert!(never.is_none());
        assert!(looks >= 2);
    }
}
