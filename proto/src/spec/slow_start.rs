//! Defines the label that says whether the retries of a health check limit a task's start.

use crate::label::KnownLabel;
use crate::spec::ServiceSpec;

const LABEL: &str = KnownLabel::SlowStart.key();

/// A value of the label that cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid value {0:?} of the label {LABEL}: expected true or false")]
pub struct SlowStartError(String);

impl ServiceSpec {
    /// Checks whether its tasks may start for longer than the retries of their health check. Without
    /// the label, they may if the check is the image's, whose author knew of no cluster.
    ///
    /// # Errors
    /// The label has another value than `true` or `false`.
    pub fn allows_slow_start(&self) -> Result<bool, SlowStartError> {
        match self.labels.get(LABEL) {
            Some(text) => text.parse().map_err(|_| SlowStartError(text.chars().take(80).collect())),
            None => Ok(self.task.health.is_none() && !self.task.has_loopback_check()),
        }
    }
}
