//! What an application did at each step, and how Weft's outcome compares with Compose's.

use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A release on Weft may be down for twice as long as under Compose, and this much: one request
/// that runs into the timeout of its client, and the pause after it.
const DOWNTIME_MARGIN: Duration = Duration::from_secs(9);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Step {
    Deploy,
    Release,
    /// Separate from the engines, whose restart would replace a task that this step damaged.
    RestartDaemons,
    RestartEngines,
    PowerCut,
    /// Those of a shared network. Only some applications have one, so it is not among `ALL`.
    Faults,
}

impl Step {
    pub(super) const ALL: [Step; 5] =
        [Step::Deploy, Step::Release, Step::RestartDaemons, Step::RestartEngines, Step::PowerCut];

    /// Its column, and the key of the record that is written after it.
    pub(super) fn name(self) -> &'static str {
        match self {
            Step::Deploy => "deploy",
            Step::Release => "release",
            Step::RestartDaemons => "daemons",
            Step::RestartEngines => "engines",
            Step::PowerCut => "power",
            Step::Faults => "faults",
        }
    }
}

/// What a user of one application saw.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Outcome {
    /// The step that failed, and why. No step follows it.
    pub(super) failure: Option<(Step, String)>,
    /// For how long requests failed during the release.
    pub downtime: Duration,
    /// Whether it has passed the faults of a shared network.
    #[serde(default)]
    pub(super) survived_faults: bool,
    /// Whether the first deployment succeeded, and printed the application's declared difference.
    pub(super) difference_named: bool,
}

/// How Weft did, compared with Compose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// As well, or better.
    AsGood,
    /// It does not work as deployed, and the deployment named the cure.
    Explained,
    /// It failed, or was down for much longer.
    Worse,
    /// It fails under Compose, so the application is at fault.
    Unjudged,
}

impl Outcome {
    /// Whether every step passed.
    pub fn passed(&self) -> bool {
        self.failure.is_none()
    }

    /// Compares this outcome on Weft with that under Compose.
    pub fn verdict(&self, judge: &Outcome) -> Verdict {
        match self.failure {
            _ if !judge.passed() => Verdict::Unjudged,
            Some((Step::Deploy, _)) if self.difference_named => Verdict::Explained,
            None if self.downtime <= 2 * judge.downtime + DOWNTIME_MARGIN => Verdict::AsGood,
            _ => Verdict::Worse,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn down_for(seconds: u64) -> Outcome {
        Outcome { downtime: Duration::from_secs(seconds), ..Outcome::default() }
    }

    fn failed(step: Step, difference_named: bool) -> Outcome {
        Outcome { failure: Some((step, String::new())), difference_named, ..Outcome::default() }
    }

    #[test]
    fn a_release_that_is_down_for_much_longer_than_under_compose_is_worse() {
        assert_eq!(down_for(6).verdict(&down_for(4)), Verdict::AsGood);
        assert_eq!(down_for(34).verdict(&down_for(4)), Verdict::Worse);
    }

    #[test]
    fn a_named_difference_excuses_only_the_first_check() {
        assert_eq!(failed(Step::Deploy, true).verdict(&down_for(0)), Verdict::Explained);
        assert_eq!(failed(Step::Deploy, false).verdict(&down_for(0)), Verdict::Worse);
        assert_eq!(failed(Step::PowerCut, true).verdict(&down_for(0)), Verdict::Worse);
    }

    #[test]
    fn an_application_that_fails_under_compose_proves_nothing() {
        assert_eq!(down_for(0).verdict(&failed(Step::PowerCut, false)), Verdict::Unjudged);
    }
}
