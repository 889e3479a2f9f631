//! Provides the system clock as a plain function.

use std::time::SystemTime;
use weft_proto::time::{Clock, SystemClock};

/// Returns the current time.
pub(crate) fn wall_clock() -> SystemTime {
    SystemClock.now()
}
