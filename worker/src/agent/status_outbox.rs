//! Holds task status reports until the cluster has recorded them (at-least-once delivery).

use crate::observed::TaskReport;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};
use weft_desired::Desired;
use weft_proto::TaskId;
use weft_proto::object::TaskStatus;
use weft_proto::task_state::TaskState;

/// The latest unacknowledged status of each task.
pub type Outbox = BTreeMap<TaskId, TaskStatus>;

/// Keeps status reports until the cluster acknowledges them: until a task's assignment shows the
/// reported state or a later one. Returns when either of its inputs closes.
pub async fn keep_outbox(
    mut reports: mpsc::Receiver<TaskReport>,
    mut desired: watch::Receiver<Arc<Desired>>,
    outbox: watch::Sender<Outbox>,
) {
    loop {
        // Both arms are cancel-safe.
        tokio::select! {
            report = reports.recv() => match report {
                Some(report) => add(&outbox, report),
                None => return,
            },
            changed = desired.changed() => {
                if changed.is_err() {
                    return;
                }
                let now = Arc::clone(&desired.borrow_and_update());
                outbox.send_if_modified(|outbox| remove_acknowledged(outbox, &now));
            }
        }
    }
}

fn add(outbox: &watch::Sender<Outbox>, report: TaskReport) {
    outbox.send_modify(|outbox| {
        let known = outbox.entry(report.task).or_insert_with(|| report.status.clone());
        if is_news(known, &report.status) || report.status.withdraws(known) {
            *known = report.status;
        }
    });
}

/// Checks whether a status has a later state, or says anew what a task waits for or listens on.
fn is_news(known: &TaskStatus, status: &TaskStatus) -> bool {
    let waits = (TaskState::Accepted..TaskState::Running).contains(&known.state);
    let remark = waits && known.state == status.state && known.message != status.message;
    // A task ends once: one that has completed is not lost in a later reboot.
    !known.state.is_terminal() && known.state < status.state
        || remark
        || status.updates_running(known)
}

/// Removes acknowledged reports and those of deleted tasks. Returns true if any was removed.
fn remove_acknowledged(outbox: &mut Outbox, desired: &Desired) -> bool {
    let before = outbox.len();
    outbox.retain(|task, status| {
        desired
            .tasks
            .get(task)
            .is_some_and(|task| is_news(&task.status, status) && !task.status.state.is_terminal())
    });
    outbox.len() != before
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{desired, status, task, task_id};

    #[test]
    fn a_report_is_kept_until_the_cluster_shows_it() {
        let mut outbox = Outbox::from([
            (task_id(1), status(TaskState::Running)),
            (task_id(2), status(TaskState::Running)),
            (task_id(3), status(TaskState::Running)),
        ]);
        let mut known = task(2);
        known.status.state = TaskState::Running;
        assert!(remove_acknowledged(&mut outbox, &desired(1, [task(1), known])));
        assert_eq!(outbox.keys().collect::<Vec<_>>(), [&task_id(1)]);
        assert!(!remove_acknowledged(&mut outbox, &desired(2, [task(1)])));
    }

    #[test]
    fn the_reason_for_a_wait_is_not_lost_behind_the_state_before_it() {
        let preparing = status(TaskState::Preparing);
        let waiting = TaskStatus { message: "waiting to pull".to_owned(), ..preparing.clone() };
        let outbox = watch::Sender::new(Outbox::new());
        for status in [preparing.clone(), waiting.clone()] {
            add(&outbox, TaskReport { task: task_id(1), status });
        }
        let mut outbox = outbox.borrow().clone();
        let showing = |status| desired(1, [weft_proto::object::Task { status, ..task(1) }]);
        assert!(!remove_acknowledged(&mut outbox, &showing(preparing)));
        assert_eq!(outbox[&task_id(1)], waiting);
        assert!(remove_acknowledged(&mut outbox, &showing(waiting)));
    }

    #[test]
    fn an_end_stands_until_the_task_runs_again() {
        let outbox = watch::Sender::new(Outbox::new());
        let after = |state| {
            add(&outbox, TaskReport { task: task_id(1), status: status(state) });
            outbox.borrow()[&task_id(1)].state
        };
        for state in [TaskState::Failed, TaskState::Preparing, TaskState::Starting] {
            assert_eq!(after(state), TaskState::Failed);
        }
        assert_eq!(after(TaskState::Running), TaskState::Running);
    }

    #[test]
    fn a_later_state_replaces_an_earlier_one_but_not_vice_versa() {
        let outbox = watch::Sender::new(Outbox::new());
        for state in [TaskState::Preparing, TaskState::Running, TaskState::Starting] {
            let report = TaskReport { task: task_id(1), status: status(state) };
            add(&outbox, report);
        }
        assert_eq!(outbox.borrow()[&task_id(1)].state, TaskState::Running);
    }
}
