//! Polls for a condition, with a timeout.

use std::thread;
use std::time::{Duration, Instant};

/// Polling interval: short compared to what is awaited (process starts, elections), long compared
/// to the cost of a check (a read of /proc).
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Polling interval for the exit of a command, most of which take 10 to 30 ms.
const EXIT_INTERVAL: Duration = Duration::from_millis(5);

/// Shortest and longest pause after a check that runs commands, each of which costs the client and
/// the daemons some 20 ms of CPU time.
const MIN_BACKOFF: Duration = Duration::from_millis(75);
const MAX_BACKOFF: Duration = Duration::from_millis(300);

/// Calls `check` until it returns a value; `None` after `timeout`. Calls it at least once, and once
/// more after the timeout, so that a descheduled thread does not miss the condition.
pub fn until<T>(timeout: Duration, check: impl FnMut() -> Option<T>) -> Option<T> {
    with_pauses(timeout, |_| POLL_INTERVAL, check)
}

/// Like [`until`], for the exit of a command.
pub(crate) fn until_exit<T>(timeout: Duration, check: impl FnMut() -> Option<T>) -> Option<T> {
    with_pauses(timeout, |_| EXIT_INTERVAL, check)
}

/// Like [`until`], for a check that runs commands: the longer the wait, the rarer the checks.
pub(crate) fn with_backoff<T>(timeout: Duration, check: impl FnMut() -> Option<T>) -> Option<T> {
    with_pauses(timeout, |waited| (waited / 10).clamp(MIN_BACKOFF, MAX_BACKOFF), check)
}

/// `pause` gets the time since the first check.
fn with_pauses<T>(
    timeout: Duration,
    pause: impl Fn(Duration) -> Duration,
    mut check: impl FnMut() -> Option<T>,
) -> Option<T> {
    let start = Instant::now();
    loop {
        let last = start.elapsed() >= timeout;
        if let Some(found) = check() {
            return Some(found);
        }
        if last {
            return None;
        }
        thread::sleep(pause(start.elapsed()));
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
