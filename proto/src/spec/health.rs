//! Defines health checks, which determine a task's readiness and liveness.

use crate::convert::HEALTH_TIMES;
use crate::defaults;
use serde::{Deserialize, Serialize};
use std::num::NonZeroU32;
use std::time::Duration;

/// The command that disables the image's health check, as in Docker's API.
const OFF: &str = "NONE";

/// A command that runs periodically in the task; exit code 0 means healthy. A task gets traffic
/// once it is healthy (readiness), and fails when it becomes unhealthy (liveness).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthCheck {
    /// Program and arguments, run in the same environment as the task's command. May be empty only
    /// with an image, whose check is then used.
    pub command: Vec<String>,
    /// Interval between two checks.
    pub interval: Duration,
    /// Timeout of a check; exceeding it counts as a failure.
    pub timeout: Duration,
    /// Consecutive failures that make a task unhealthy.
    pub retries: NonZeroU32,
    /// Time after the start in which failures do not count, unless the task was healthy before.
    pub start_period: Duration,
    /// Interval between two checks in the start period; `None`: one second, until the first success.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_interval: Option<Duration>,
}

impl HealthCheck {
    /// Disables the image's health check.
    pub fn off() -> Self {
        Self {
            command: vec![OFF.to_owned()],
            interval: defaults::HEALTH_INTERVAL,
            timeout: defaults::HEALTH_TIMEOUT,
            retries: NonZeroU32::new(defaults::HEALTH_RETRIES).unwrap_or(NonZeroU32::MIN),
            start_period: Duration::ZERO,
            start_interval: None,
        }
    }

    /// Returns the nearest start interval that is allowed, in milliseconds; 0 stays the default. Weft
    /// once ignored that setting of Compose files and of Docker's API, so no value of it is refused there.
    pub fn nearest_start_interval(millis: u64) -> u64 {
        if millis == 0 {
            return 0;
        }
        let nearest =
            Duration::from_millis(millis).clamp(*HEALTH_TIMES.start(), *HEALTH_TIMES.end());
        u64::try_from(nearest.as_millis()).unwrap_or(millis)
    }

    /// Whether it disables the image's health check.
    pub fn is_off(&self) -> bool {
        self.command == [OFF]
    }
}
