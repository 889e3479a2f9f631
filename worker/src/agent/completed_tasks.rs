//! Keeps on disk which tasks have completed, until the managers know it. If the node rebooted before
//! that, the tasks would count as lost, and a job would run twice.

use crate::agent::status_outbox::Outbox;
use crate::storage::Storage;
use std::sync::Arc;
use tokio::sync::watch;
use tracing::warn;
use weft_desired::Desired;
use weft_proto::task_state::TaskState;

/// Marks the completed tasks in the last assignments, so that they are not started again. Returns their
/// reports.
pub fn restore_completed_tasks(storage: &dyn Storage, known: &mut Desired) -> Outbox {
    let mut reports = storage.completed_tasks();
    reports.retain(|id, status| {
        let task = known.tasks.get_mut(id).filter(|task| !task.status.state.is_terminal());
        task.map(|task| task.status = status.clone()).is_some()
    });
    reports
}

/// Saves the completed tasks whenever there is another one. Returns when the outbox closes.
pub async fn persist_completed_tasks(
    storage: Arc<dyn Storage>,
    mut outbox: watch::Receiver<Outbox>,
) {
    let mut saved = Outbox::new();
    while outbox.changed().await.is_ok() {
        let mut completed = outbox.borrow_and_update().clone();
        let is_withdrawn =
            saved.iter().any(|(task, end)| completed.get(task).is_some_and(|it| it != end));
        completed.retain(|_, status| status.state == TaskState::Complete);
        // Acknowledged reports do no harm, so they stay until the next write.
        if !is_withdrawn && completed.keys().all(|task| saved.contains_key(task)) {
            continue;
        }
        match storage.save_completed_tasks(&completed).await {
            Ok(()) => saved = completed,
            Err(error) => warn!(%error, "cannot record which tasks have completed"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{desired, status, task, task_id};
    use crate::storage::StateDir;

    #[tokio::test]
    async fn a_task_that_completed_before_a_reboot_is_reported_and_not_started_again() {
        let dir = tempfile::tempdir().unwrap();
        let storage = Arc::new(StateDir::new(dir.path(), None));
        let (outbox, reports) = watch::channel(Outbox::new());
        let states = [(1, TaskState::Complete), (2, TaskState::Running), (3, TaskState::Complete)];
        outbox.send_replace(states.map(|(n, state)| (task_id(n), status(state))).into());
        drop(outbox);
        persist_completed_tasks(storage.clone(), reports).await;

        let mut known = desired(1, [task(1), task(2)]);
        let reports = restore_completed_tasks(&*storage, &mut known);
        assert_eq!(reports, [(task_id(1), status(TaskState::Complete))].into());
        let states: Vec<_> = known.tasks.values().map(|task| task.status.state).collect();
        assert_eq!(states, [TaskState::Complete, TaskState::Assigned]);
    }
}
