//! Counts what the control loops do, for metrics.

use crate::leader::leadership::Outcome;
use std::time::Duration;
use weft_proto::metrics::{Counts, Histogram};

/// Histogram buckets for planning rounds: from one change in a small cluster to all objects of a
/// large one.
const ROUND_TIMES: &[Duration] = &[
    Duration::from_micros(100),
    Duration::from_millis(1),
    Duration::from_millis(5),
    Duration::from_millis(25),
    Duration::from_millis(100),
    Duration::from_millis(500),
    Duration::from_secs(2),
];

/// Counts of the control loops. Clones share them.
#[derive(Clone, Debug)]
pub struct LoopCounts {
    /// Durations of planning rounds.
    pub rounds: Histogram,
    /// Plans with changes, by loop and outcome.
    pub plans: Counts<(&'static str, &'static str)>,
}

impl Default for LoopCounts {
    fn default() -> Self {
        Self { rounds: Histogram::new(ROUND_TIMES), plans: Counts::default() }
    }
}

impl LoopCounts {
    /// Counts a plan with changes.
    pub(super) fn count_plan(&self, name: &'static str, outcome: Outcome) {
        let outcome = match outcome {
            Outcome::Committed => "committed",
            Outcome::Retry => "retried",
            Outcome::Unchanged => "rejected",
        };
        self.plans.increment((name, outcome));
    }
}
