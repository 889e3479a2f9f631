//! Decides how many calls of one flow may run at once, as TCP does for packets: a few more in each
//! round while they are fast, half as many when they are slow. Flows that compete thus end up with
//! equal shares, and the log's queue stays short whatever a call costs. Pure.

use std::time::Duration;

/// Calls that may always run, since they may be slow for other reasons than load, such as a
/// registry. Also the growth in one round.
pub(super) const MIN: u32 = 8;
/// More would not make the batches of the log more efficient.
pub(super) const MAX: u32 = 256;
/// Duration of a call that indicates overload: half of the second in which a write should be done.
const SLOW: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, Debug)]
pub(super) struct Window(f64);

impl Default for Window {
    fn default() -> Self {
        Window(MIN.into())
    }
}

impl Window {
    pub(super) fn has_room(self, running: u32) -> bool {
        f64::from(running) < self.0
    }

    /// Records a finished call. The window grows only while it is what limits the flow.
    pub(super) fn record(&mut self, took: Duration, others_wait: bool) {
        if took >= SLOW {
            self.0 = (self.0 - 0.5).max(MIN.into());
        } else if others_wait {
            self.0 = (self.0 + f64::from(MIN) / self.0).min(MAX.into());
        }
    }
}
