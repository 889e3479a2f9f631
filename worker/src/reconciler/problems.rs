//! Logs each problem once, and computes the backoff before the next retry.

use std::collections::BTreeSet;
use std::time::Duration;
use tracing::{info, warn};
use weft_proto::backoff::Backoff;

/// Backoff after a round with a problem.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(5));

/// The problems of the last round.
#[derive(Debug, Default)]
pub(super) struct Problems {
    known: BTreeSet<String>,
    rounds: u32,
}

impl Problems {
    /// Replaces the problems by those of the current round, logs the changes, and returns the
    /// backoff before the next round; `None` without problems.
    pub(super) fn update(&mut self, now: BTreeSet<String>) -> Option<Duration> {
        for problem in now.difference(&self.known) {
            warn!(%problem, "this node has not reached its desired state; retrying");
        }
        for problem in self.known.difference(&now) {
            info!(%problem, "solved");
        }
        // A different problem resets the backoff, since it may clear up soon.
        self.rounds = if now == self.known { self.rounds.saturating_add(1) } else { 0 };
        self.known = now;
        (!self.known.is_empty()).then(|| BACKOFF.delay(self.rounds))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_grows_while_problems_persist_and_resets_when_they_change() {
        let mut problems = Problems::default();
        let one = BTreeSet::from(["a".to_owned()]);
        let two = BTreeSet::from(["a".to_owned(), "b".to_owned()]);
        assert_eq!(problems.update(one.clone()), Some(BACKOFF.first));
        assert_eq!(problems.update(one.clone()), Some(BACKOFF.first * 2));
        for _ in 0..20 {
            problems.update(one.clone());
        }
        assert_eq!(problems.update(one), Some(BACKOFF.max));
        assert_eq!(problems.update(two), Some(BACKOFF.first));
        assert_eq!(problems.update(BTreeSet::new()), None);
    }
}
