//! Defines what the task table stores about a container.
//!
//! While the engine is unresponsive, its containers keep their last known state.

use crate::task_table::{TaskEntry, TaskTable};
use crate::{Exit, ExitReason, RuntimeError, TaskLaunch, TaskObservation};
use std::sync::Arc;
use std::time::SystemTime;
use weft_proto::TaskId;
use weft_proto::access::AttachedStreams;
use weft_proto::spec::HealthCheck;

/// The record of a task's container.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    /// The container's ID, or its name until the engine has reported the ID.
    pub(super) container: String,
    /// Launch configuration; `None` after a reboot.
    pub(super) launch: Option<Arc<TaskLaunch>>,
    /// The image's health check; `None` until the image has been inspected.
    pub(super) health: Option<Option<HealthCheck>>,
    /// The lowest TCP port that the image exposes; `None` also if an earlier daemon created it.
    pub(super) image_port: Option<u16>,
    /// Last known state.
    pub(super) observation: TaskObservation,
    /// Set while the runtime stops the container of its own accord: the exit to report then.
    pub(super) outcome: Option<Exit>,
    /// Who has first asked its current run to stop.
    pub(super) stopper: Option<Stopper>,
}

/// Who stops a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stopper {
    Cluster,
    /// Any other client of the engine.
    User,
}

impl TaskEntry for Entry {
    fn observation(&self) -> &TaskObservation {
        &self.observation
    }

    fn attached(&self) -> Option<AttachedStreams> {
        self.launch.as_ref()?.attached
    }

    fn set_observation(&mut self, mut observation: TaskObservation) {
        // The client of a `weft run` gets the command's own exit code.
        if let TaskObservation::Exited(exit) = &mut observation
            && self.stopper == Some(Stopper::User)
            && self.attached().is_none()
        {
            exit.reason = ExitReason::Stopped;
        }
        let outcome = self.outcome.take_if(|_| observation.exit().is_some());
        self.observation = outcome.map_or(observation, TaskObservation::Exited);
    }
}

impl TaskTable<Entry> {
    pub(super) fn get(&self, task: TaskId) -> Result<Entry, RuntimeError> {
        self.with_entry(task, |entry| entry.clone())
    }

    /// Changes the entry of a task, unless it has none.
    fn change_if_present(&self, task: TaskId, change: impl FnOnce(&mut Entry)) {
        // The engine's events and answers may arrive after the task was removed, when nothing needs them.
        let _ = self.with_entry(task, change);
    }

    /// Sets the ID of a container that was only known by its name.
    pub(super) fn set_container_id(&self, task: TaskId, container: String) {
        self.change_if_present(task, |entry| entry.container = container);
    }

    /// Sets the exit that a running task reports, however its container exits.
    pub(super) fn set_outcome(&self, task: TaskId, exit: Exit) {
        self.change_if_present(task, |entry| entry.outcome = Some(exit));
    }

    /// Notes who stops a task, unless somebody else already does.
    pub(super) fn set_stopper(&self, task: TaskId, stopper: Stopper) {
        self.change_if_present(task, |entry| entry.stopper = entry.stopper.or(Some(stopper)));
    }

    /// Shows a task as prepared again, if it is still in the `run` that has ended under a hold. Returns
    /// true if it was.
    pub(super) fn set_held(&self, task: TaskId, run: SystemTime) -> bool {
        let changed = self.with_entry(task, |entry| {
            let is_in_run = matches!(
                entry.observation,
                TaskObservation::Running { started_at, .. } if started_at == run
            );
            if is_in_run {
                (entry.observation, entry.stopper) = (TaskObservation::Prepared, None);
            }
            is_in_run
        });
        self.notify();
        changed.unwrap_or(false)
    }

    /// Shows a task as running although it has ended, so that no successor starts next to it. It
    /// keeps its exit, or gets `unknown` if that was missed.
    pub(super) fn set_running_again(&self, task: TaskId, running: TaskObservation, unknown: Exit) {
        self.change_if_present(task, |entry| {
            let first = std::mem::replace(&mut entry.observation, running);
            entry.outcome.get_or_insert(first.exit().cloned().unwrap_or(unknown));
        });
        self.notify();
    }

    /// Sets the health check of a task's image.
    pub(super) fn set_health(&self, task: TaskId, health: Option<HealthCheck>) {
        self.change_if_present(task, |entry| entry.health = Some(health));
        self.notify();
    }

    /// Returns true if any task was last seen running.
    pub(super) fn any_running(&self) -> bool {
        self.observe().values().any(|state| matches!(state, TaskObservation::Running { .. }))
    }

    /// Returns the launch configurations of all tasks.
    pub(super) fn launches(&self) -> Vec<Arc<TaskLaunch>> {
        self.filter_map(|entry| entry.launch.clone())
    }
}
