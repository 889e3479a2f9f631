//! Counts the reconciler's rounds and terminated tasks, for metrics.

use std::time::Duration;
use weft_proto::metrics::{Counts, Histogram};
use weft_proto::task_state::TaskState;

/// Histogram buckets for round durations, from a no-op round to one that configures hundreds of
/// tasks.
const ROUND_TIMES: &[Duration] = &[
    Duration::from_millis(1),
    Duration::from_millis(5),
    Duration::from_millis(25),
    Duration::from_millis(100),
    Duration::from_millis(500),
    Duration::from_secs(2),
    Duration::from_secs(10),
];

/// Counts of a reconciler. Clones share them.
#[derive(Clone, Debug)]
pub struct RoundCounts {
    /// Durations of rounds.
    pub rounds: Histogram,
    /// Terminated tasks, by service and final state.
    pub ends: Counts<(String, TaskState)>,
}

impl Default for RoundCounts {
    fn default() -> Self {
        Self { rounds: Histogram::new(ROUND_TIMES), ends: Counts::default() }
    }
}
