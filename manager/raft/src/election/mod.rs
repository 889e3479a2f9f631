//! Adjusts when members stand for election, and when a leader steps back.

pub(crate) mod backoff;
pub(crate) mod check_quorum;
pub(crate) mod fast;
pub(crate) mod stall;
