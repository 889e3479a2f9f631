//! Detects that this member itself did not run, as when a virtual machine is paused.
//!
//! The others' silence during that time says nothing about them. Managers on one host often stall
//! together; if they all acted on it, each stall would cost an election.

use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// How long stalls that follow each other are excused: a dead leader must be replaced, however
/// busy the machine.
const MAX_SERIES: Duration = Duration::from_secs(10);

/// Measures the gaps between the ticks of a timer.
#[derive(Debug)]
pub(crate) struct StallDetector {
    lease: Duration,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    last_tick: Option<Instant>,
    series: Option<Series>,
}

/// Stalls with less than a lease between them.
#[derive(Clone, Copy, Debug)]
struct Series {
    began: Instant,
    first_resumed: Instant,
    last_resumed: Instant,
}

impl StallDetector {
    pub(crate) fn new(lease: Duration) -> Self {
        StallDetector { lease, state: Mutex::default() }
    }

    /// Records that this member runs. Must be called at each heartbeat interval.
    pub(crate) fn tick(&self, now: Instant) {
        self.recent(now);
        self.state.lock().last_tick = Some(now);
    }

    /// Returns the beginning of a stall that ended less than a lease ago. Other timers may fire
    /// before the tick that follows a stall, so this looks for a gap too.
    pub(crate) fn recent(&self, now: Instant) -> Option<Instant> {
        let mut state = self.state.lock();
        let last_tick = state.last_tick?;
        // Shorter gaps, which include a heartbeat interval, and a round trip fit into a lease.
        if now.saturating_duration_since(last_tick) > self.lease * 2 / 3 {
            let series = state.series.filter(|it| last_tick < it.last_resumed + self.lease);
            let (began, first_resumed) =
                series.map_or((last_tick, now), |it| (it.began, it.first_resumed));
            state.series = Some(Series { began, first_resumed, last_resumed: now });
            state.last_tick = Some(now);
        }
        let Series { began, first_resumed, last_resumed } = state.series?;
        (now < last_resumed + self.lease && now < first_resumed + MAX_SERIES).then_some(began)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_is_excused_for_one_lease_and_endless_stalls_are_not() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let stalls = StallDetector::new(Duration::from_millis(600));
        let tick = |ms| {
            stalls.tick(at(ms));
            stalls.recent(at(ms))
        };
        assert_eq!([0, 100, 400].map(tick), [None; 3]);
        assert_eq!(stalls.recent(at(60_000)), Some(at(400)), "before the next tick");
        assert_eq!([60_200, 60_500, 60_600].map(tick), [Some(at(400)), Some(at(400)), None]);
        let excused = (62..90).map(|seconds| tick(seconds * 1000)).filter(Option::is_some);
        assert_eq!(excused.count(), 10);
    }
}
