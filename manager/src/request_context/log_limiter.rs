//! Rate limit for log lines, so that a flood of rejected requests cannot fill the log.

use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// Maximum number of lines per [`PERIOD`]. A user or a broken program stays far below; further
/// lines are only counted.
const MAX_LINES: u32 = 20;
/// Length of the window.
const PERIOD: Duration = Duration::from_secs(10);

/// Limits log lines of one kind.
#[derive(Debug, Default)]
pub struct LogLimiter(Mutex<Option<Window>>);

#[derive(Debug)]
struct Window {
    since: Instant,
    lines: u32,
}

impl LogLimiter {
    /// Returns the number of lines suppressed before this one, or `None` to suppress it.
    pub fn allow(&self, now: Instant) -> Option<u32> {
        let mut window = self.0.lock();
        let over = |open: &Window| now.saturating_duration_since(open.since) >= PERIOD;
        let skipped = match window.as_mut() {
            Some(open) if !over(open) => {
                open.lines = open.lines.saturating_add(1);
                return (open.lines <= MAX_LINES).then_some(0);
            }
            Some(open) => open.lines.saturating_sub(MAX_LINES),
            None => 0,
        };
        *window = Some(Window { since: now, lines: 1 });
        Some(skipped)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn flood_is_suppressed_and_counted_in_the_next_line() {
        let limiter = LogLimiter::default();
        let now = Instant::now();
        let logged = (0..1000).filter(|_| limiter.allow(now).is_some()).count();
        assert_eq!(logged, usize::try_from(MAX_LINES).unwrap());
        assert_eq!(limiter.allow(now + PERIOD), Some(1000 - MAX_LINES));
        assert_eq!(limiter.allow(now + PERIOD), Some(0));
    }
}
