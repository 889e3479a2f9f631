//! Rate limits updates of the message why a task is pending. Each is a replicated change, so a
//! reason that flaps must not fill the log.

use crate::scheduler::explain;
use std::time::Duration;
use weft_proto::object::Task;
use weft_proto::reason::TaskReason;
use weft_proto::time::Timestamp;

/// Minimum time between two different reasons; longer when many tasks wait: `INTERVAL_PER_TASK` for each of
/// them, so that all together cause a thousand writes per second.
const NEW_REASON_INTERVAL: Duration = Duration::from_secs(1);
const INTERVAL_PER_TASK: Duration = Duration::from_millis(1);
/// Minimum time between two messages that differ only in numbers.
const NEW_NUMBERS_INTERVAL: Duration = Duration::from_secs(60);

/// When to write a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Due {
    /// It is written already.
    Never,
    Now,
    At(Timestamp),
}

/// Returns when `reason` may become the message of a task, while `waiting` tasks are pending.
pub(super) fn due(task: &Task, reason: &str, waiting: usize) -> Due {
    let present = task.status.message.as_str();
    if present == reason {
        return Due::Never;
    }
    if present.is_empty() || task.status.reason == Some(TaskReason::Queued) {
        return Due::Now;
    }
    let tasks_on_node =
        INTERVAL_PER_TASK.saturating_mul(u32::try_from(waiting).unwrap_or(u32::MAX));
    let pause = if explain::shape(present) == explain::shape(reason) {
        NEW_NUMBERS_INTERVAL
    } else {
        NEW_REASON_INTERVAL
    };
    Due::At(task.meta.updated_at.after(pause.max(tasks_on_node)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{service, task};

    #[test]
    fn a_new_reason_is_written_soon_and_new_numbers_late() {
        let mut waits = task(1, &service(1, 1));
        waits.meta.updated_at = Timestamp::from_millis(5_000);
        waits.status.set_message(TaskReason::Queued.with("waiting for a node"));
        let one = "no suitable node: 1 drained";
        assert_eq!(due(&waits, one, 1), Due::Now);
        waits.status.set_message(one);
        assert_eq!(due(&waits, one, 1), Due::Never);
        let at = |millis| Due::At(Timestamp::from_millis(millis));
        assert_eq!(due(&waits, "no suitable node: 2 drained", 1), at(65_000));
        assert_eq!(due(&waits, "no suitable node: 1 paused", 1), at(6_000));
        assert_eq!(due(&waits, "no suitable node: 1 paused", 10_000), at(15_000));
    }
}
