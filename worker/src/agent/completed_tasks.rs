//! Keeps on disk which tasks have completed, until the managers know it. If the node rebooted before
//! that, the tasks would count as lost, and a job would run twice.

use crate::agent::status_outbox::Outbox;
use std::path::PathBuf;
use std::{fs, io};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tracing::warn;
use weft_desired::Desired;
use weft_kernel::durable;
use weft_proto::task_state::TaskState;

/// The file with the final statuses of completed tasks.
#[derive(Clone, Debug)]
pub struct CompletedTasks(pub PathBuf);

impl CompletedTasks {
    /// Marks the completed tasks in the last assignments, so that they are not started again.
    /// Returns their reports.
    pub fn restore(&self, known: &mut Desired) -> Outbox {
        let mut reports = self.read().unwrap_or_else(|error| {
            warn!(path = %self.0.display(), %error, "cannot read which tasks have completed");
            Outbox::new()
        });
        reports.retain(|id, status| {
            let task = known.tasks.get_mut(id).filter(|task| !task.status.state.is_terminal());
            task.map(|task| task.status = status.clone()).is_some()
        });
        reports
    }

    fn read(&self) -> io::Result<Outbox> {
        match fs::read(&self.0) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Outbox::new()),
            bytes => Ok(serde_json::from_slice(&bytes?)?),
        }
    }

    /// Writes the file whenever another task has completed. Returns when the outbox closes.
    pub async fn follow(self, mut outbox: watch::Receiver<Outbox>) {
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
            match self.write(&completed).await {
                Ok(()) => saved = completed,
                Err(error) => warn!(%error, "cannot record which tasks have completed"),
            }
        }
    }

    async fn write(&self, completed: &Outbox) -> io::Result<()> {
        let (path, bytes) = (self.0.clone(), serde_json::to_vec(completed)?);
        spawn_blocking(move || durable::replace(&path, &bytes)).await?
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{desired, status, task, task_id};

    #[tokio::test]
    async fn a_task_that_completed_before_a_reboot_is_reported_and_not_started_again() {
        let dir = tempfile::tempdir().unwrap();
        let file = CompletedTasks(dir.path().join("completed"));
        let (outbox, reports) = watch::channel(Outbox::new());
        let states = [(1, TaskState::Complete), (2, TaskState::Running), (3, TaskState::Complete)];
        outbox.send_replace(states.map(|(n, state)| (task_id(n), status(state))).into());
        drop(outbox);
        file.clone().follow(reports).await;

        let mut known = desired(1, [task(1), task(2)]);
        assert_eq!(file.restore(&mut known), [(task_id(1), status(TaskState::Complete))].into());
        let states: Vec<_> = known.tasks.values().map(|task| task.status.state).collect();
        assert_eq!(states, [TaskState::Complete, TaskState::Assigned]);
    }
}
