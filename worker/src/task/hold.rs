//! Tells the cluster that a task is held, because its container was stopped with `docker stop`. Pure.

use std::time::SystemTime;
use weft_proto::object::{Task, TaskStatus};
use weft_proto::reason::TaskReason;
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;

/// Returns the status of a task that is held `until` then, unless the cluster shows it already. The task
/// stays in its state, since states never go back.
pub fn held_status(task: &Task, until: SystemTime, now: Timestamp) -> Option<TaskStatus> {
    let until = Timestamp::from(until).rfc3339();
    let message = format!("stopped through Docker's API until `docker start`, or {until}");
    if !task.is_wanted() || task.status.message == message {
        return None;
    }
    let state = task.status.state.max(TaskState::Starting);
    // It keeps the ports that it had open, to which its successors are held.
    let mut status = TaskStatus { state, at: now, ..task.status.clone() };
    status.set_message(TaskReason::Stopped.with(message));
    Some(status)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;
    use std::time::UNIX_EPOCH;

    #[test]
    fn a_hold_is_reported_until_it_is_shown_and_makes_no_task_ready() {
        for state in [TaskState::Starting, TaskState::Running] {
            let mut task = fixture::task(1);
            task.status.state = state;
            let held = |task: &Task| held_status(task, UNIX_EPOCH, Timestamp::from_millis(1));
            task.status = held(&task).unwrap();
            assert_eq!((task.status.state, task.status.reason), (state, Some(TaskReason::Stopped)));
            assert!(task.status.message.contains("1970-01-01T00:00:00"));
            assert_eq!(held(&task), None);
        }
    }
}
