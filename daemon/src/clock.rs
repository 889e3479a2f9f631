//! The real clock, for code that takes a plain function.

use std::time::SystemTime;
use weft_proto::time::{Clock, SystemClock};

/// Current time, for functions that take a plain function as clock.
pub(crate) fn wall_clock() -> SystemTime {
    SystemClock.now()
}
