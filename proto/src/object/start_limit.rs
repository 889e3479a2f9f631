//! Defines how long a task may take to become ready.

use std::time::Duration;

/// What the leader knew about a task's service when it created the task.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StartLimit {
    /// How long an earlier task took to become ready; `None` if none ever was.
    pub usual: Option<Duration>,
    /// No other task of its service serves, so its node does not stop it for being slow.
    pub alone: bool,
    /// Its health check was not written for a cluster, so the check's retries do not end its start.
    pub outlasts_retries: bool,
}

impl StartLimit {
    /// What every task gets: twice what a large Java program needs.
    pub const MIN: Duration = Duration::from_secs(3 * 60);
    /// A port that a task opens later than this says nothing about how long it takes to start.
    pub const MAX_USUAL: Duration = Duration::from_secs(30 * 60);

    /// Returns the time that the task gets after its start period.
    pub fn time(&self) -> Duration {
        self.time_or(Self::MIN)
    }

    /// Like [`StartLimit::time`], with another minimum.
    pub fn time_or(&self, min: Duration) -> Duration {
        min.max(self.usual.unwrap_or_default().saturating_mul(2))
    }
}
