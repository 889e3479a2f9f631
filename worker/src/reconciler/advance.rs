//! Carries out the steps that the state machine chooses for one task, and reports them.

use super::Reconciler;
use super::name_resolution::add_name_resolution;
use crate::observed::TaskReport;
use crate::task::{
    Job, Sharing, TaskHealth, TaskStep, TaskView, held_status, launch, missing_file, next_step,
    rejected, slow_start_message,
};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::Instant;
use tracing::{info, warn};
use weft_desired::Desired;
use weft_proto::TaskId;
use weft_proto::object::{Task, TaskStatus};
use weft_proto::reason::TaskReason;
use weft_proto::spec::FileRef;
use weft_proto::task_state::TaskState;
use weft_proto::time::Clock;
use weft_runtime::{Hold, Runtime, TaskObservation};
use weft_worker_network::dataplane::Network;

impl<N: Network> Reconciler<N> {
    /// Takes steps of one task until it has to wait, and returns the status reports.
    pub(super) fn advance(
        &mut self,
        task: &Task,
        netns: Option<&Result<PathBuf, String>>,
        sharing: Sharing,
        seen: Option<&TaskObservation>,
        desired: &Desired,
    ) -> Vec<TaskReport> {
        let mut reports = Vec::new();
        let checked = self.health_check(task).is_some();
        let Some(record) = self.tasks.get_mut(&task.id) else {
            return reports;
        };
        record.network_failing_since = match netns {
            Some(Err(_)) => record.network_failing_since.or_else(|| Some(Instant::now())),
            Some(Ok(_)) => None,
            None => record.network_failing_since,
        };
        let drain_timed_out = has_passed(record.stopping_since, self.config.drain_timeout);
        let network_timed_out =
            has_passed(record.network_failing_since, self.config.network_timeout);
        loop {
            let by_check = checked.then(|| self.health_checker.health(task.id));
            let health = TaskHealth::combined(by_check, self.port_readiness.health(task.id));
            let step = next_step(&TaskView {
                task,
                reported: record.reported,
                netns,
                sharing,
                network_timed_out,
                drain_timed_out,
                seen,
                health,
                ports_reported: self.port_readiness.is_reported(task.id),
                busy: self.controller.is_busy(task.id),
                pulls: self.config.runtime.progress(task.id).is_some(),
                abandoned: is_abandoned(&*self.config.runtime, task),
                vanished: self.config.runtime.has_vanished(task.id),
                exit_reported: record.exit_reported,
                held: self.config.runtime.hold(task.id).and_then(Hold::until).is_some(),
                failure: self.controller.start_failure(task.id),
                now: self.config.clock.timestamp(),
            });
            match step {
                TaskStep::Prepare(netns) | TaskStep::Start(netns)
                    if !self.controller.is_busy(task.id) =>
                {
                    reports.extend(self.begin_start(task, netns, desired));
                    return reports;
                }
                TaskStep::Wait | TaskStep::Prepare(_) | TaskStep::Start(_) => {
                    let progress = self.config.runtime.progress(task.id).map(Into::into);
                    let progress = progress.or_else(|| self.controller.data_wait(task.id));
                    let progress = progress.or_else(|| sharing.wait_message(task));
                    let progress = progress.or_else(|| {
                        slow_start_message(health)
                            .filter(|_| record.reported == TaskState::Starting)
                    });
                    let now = self.config.clock.timestamp();
                    let progress =
                        progress.map(|message| TaskStatus::new(record.reported, now, message));
                    reports.extend(progress_report(&mut self.progress, task.id, progress));
                    return reports;
                }
                TaskStep::Stop => {
                    let drains = drain_timed_out && record.reported == TaskState::Running;
                    if drains && !task.released && !self.controller.is_busy(task.id) {
                        warn!(
                            task = %task.id, name = %task.name(), waited = ?self.config.drain_timeout,
                            "stopping the task although not all nodes confirmed that they no \
                             longer send to it"
                        );
                    }
                    self.controller.begin(task.id, Job::Stop(record.stop));
                    return reports;
                }
                TaskStep::Report(mut status) => {
                    if status.state != record.reported || !status.error.is_empty() {
                        info!(
                            task = %task.id, name = %task.name(), from = %record.reported,
                            to = %status.state, error = %status.error, "task state changed"
                        );
                    }
                    record.reported = status.state;
                    status.listening = self.port_readiness.report(task.id);
                    status.listens_elsewhere = self.port_readiness.listens_elsewhere(task.id);
                    status.dependents_delay = self.health_checker.dependents_delay(task.id);
                    record.exit_reported |= status.reason == Some(TaskReason::ExitUnreported);
                    reports.push(TaskReport { task: task.id, status });
                }
            }
        }
    }

    /// Takes a prepared task that has run before back to its start, so that it has to become ready again.
    /// Returns the report of its hold.
    pub(super) fn note_stop(&mut self, task: &Task) -> Option<TaskReport> {
        let record = self.tasks.get_mut(&task.id).filter(|it| !it.reported.is_terminal())?;
        record.reported = record.reported.min(TaskState::Starting);
        let until = self.config.runtime.hold(task.id)?.until()?;
        let status = held_status(task, until, self.config.clock.timestamp())?;
        Some(TaskReport { task: task.id, status })
    }

    /// Prepares a task, and starts it unless it waits for the one that it replaces. Returns a report if
    /// that is not possible.
    fn begin_start(
        &mut self,
        task: &Task,
        netns: PathBuf,
        desired: &Desired,
    ) -> Option<TaskReport> {
        let record = self.tasks.get_mut(&task.id)?;
        if !self.is_confirmed && record.needs_quorum(task) {
            if !std::mem::replace(&mut record.waits_for_quorum, true) {
                info!(task = %task.id, name = %task.name(), "the task writes data: waiting for a manager with a quorum");
            }
            return None;
        }
        let lookup = |file: &FileRef| desired.secret_or_config(file);
        if let Some(what) = missing_file(task, &lookup) {
            let status = waits_for_file(record.reported, &what, &*self.config.clock);
            return report_once(&mut record.waits_for_file, task, status);
        }
        record.waits_for_file = false;
        let mut launch = match launch(task, netns, &self.config.node, &lookup) {
            Ok(launch) => launch,
            Err(problem) => {
                let status = rejected(problem, record.reported, self.config.clock.timestamp());
                info!(task = %task.id, name = %task.name(), error = %status.error, "task rejected");
                record.reported = status.state;
                return Some(TaskReport { task: task.id, status });
            }
        };
        let owner = task.network_task.and_then(|id| desired.tasks.get(&id));
        if let Some(owner) = owner {
            launch.hostname = owner.hostname(self.config.node.id, &self.config.node.hostname);
            launch.network_task = Some(owner.id);
        }
        let resolvers = self.config.resolv_conf.borrow().clone();
        add_name_resolution(&mut launch, owner.unwrap_or(task), desired, &resolvers);
        if let Some(container) = &mut launch.image {
            container.logins = desired.registry_logins(task.service, &container.image);
        }
        let launch = Box::new(launch);
        let job = if task.replaces.is_none() { Job::Start(launch) } else { Job::Prepare(launch) };
        self.controller.begin(task.id, job);
        None
    }
}

/// Checks whether the task of a `weft run` has no client.
fn is_abandoned(runtime: &dyn Runtime, task: &Task) -> bool {
    task.spec.options.attached.is_some()
        && runtime.access(task.id).is_some_and(|access| access.is_abandoned(task.id))
}

fn has_passed(since: Option<Instant>, timeout: Duration) -> bool {
    since.is_some_and(|since| since.elapsed() >= timeout)
}

/// Reports the progress of an image pull, or what else the start waits for, since it may take
/// minutes. `reported` holds the previous reports.
fn progress_report(
    reported: &mut BTreeMap<TaskId, String>,
    task: TaskId,
    progress: Option<TaskStatus>,
) -> Option<TaskReport> {
    let status = progress.filter(|status| {
        matches!(status.state, TaskState::Preparing | TaskState::Starting)
            && reported.get(&task) != Some(&status.message)
    })?;
    reported.insert(task, status.message.clone());
    Some(TaskReport { task, status })
}

/// Reports what a task waits for, unless `reported` shows that it was already reported.
fn report_once(reported: &mut bool, task: &Task, status: TaskStatus) -> Option<TaskReport> {
    if std::mem::replace(reported, true) {
        return None;
    }
    info!(task = %task.id, name = %task.name(), "{}", status.message);
    Some(TaskReport { task: task.id, status })
}

/// Builds the status of a task that waits for a secret or config, which only managers have.
fn waits_for_file(reported: TaskState, what: &str, clock: &dyn Clock) -> TaskStatus {
    let message =
        format!("waiting for {what}: this node keeps no secrets on disk, a manager sends them");
    TaskStatus::new(reported, clock.timestamp(), message)
}
