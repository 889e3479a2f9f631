//! Avoids nodes on which a service's tasks have failed recently.

use super::{Failure, NodeInfo};
use std::time::Duration;
use weft_proto::spec::TaskSpec;
use weft_proto::time::Timestamp;
use weft_proto::{ServiceId, Shared, TaskId};

/// How long a failed task counts against its node. As in swarmkit.
pub(in crate::scheduler) const FAILURE_WINDOW: Duration = Duration::from_secs(5 * 60);

/// Number of failed tasks of one service and spec that rank a node behind all others. Lower than
/// the history limit of a slot, so that a single replica can reach it.
const MAX_FAILURES: usize = 3;

impl NodeInfo {
    pub(super) fn forget_failure(&mut self, service: ServiceId, task: TaskId) {
        if let Some(failures) = self.failures.get_mut(&service) {
            failures.retain(|failure| failure.task != task);
            if failures.is_empty() {
                self.failures.remove(&service);
            }
        }
    }

    /// Returns true if tasks of this service and spec failed here repeatedly (backoff), so that
    /// other nodes are better.
    pub(in crate::scheduler) fn is_backed_off(
        &self,
        service: ServiceId,
        spec: &Shared<TaskSpec>,
        now: Timestamp,
    ) -> bool {
        let Some(failures) = self.failures.get(&service) else {
            return false;
        };
        let counts =
            |failure: &&Failure| now.since(failure.at) < FAILURE_WINDOW && failure.spec == *spec;
        failures.iter().filter(counts).count() >= MAX_FAILURES
    }

    /// Returns true if some image turned out not to support this node's architecture.
    pub(in crate::scheduler) fn has_any_unsupported_arch(&self) -> bool {
        self.failures.values().flatten().any(|failure| failure.wrong_architecture)
    }

    /// Returns true if the image of this service and spec turned out not to support this node's
    /// architecture.
    pub(in crate::scheduler) fn has_unsupported_arch(
        &self,
        service: ServiceId,
        spec: &Shared<TaskSpec>,
    ) -> bool {
        self.failures
            .get(&service)
            .into_iter()
            .flatten()
            .any(|failure| failure.wrong_architecture && failure.spec == *spec)
    }
}
