//! Evaluates how far a service has converged, from the tasks that a manager lists. Pure.

use crate::replica::{self, ATTEMPTS, ended_badly};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use weft_proto::TaskId;
use weft_proto::object::{Node, NodeState, RunResult, Service, Task, UpdateState};
use weft_proto::plain_text::one_line;
use weft_proto::reason::TaskReason;
use weft_proto::spec::{Availability, Mode, RestartCondition};
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;

/// Maximum number of reasons in a progress line.
const MAX_REASONS: usize = 3;

const NO_NODES: &str =
    "no task runs: no active node has what it needs (constraints, engine, architecture, GPUs)";

/// State to wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Goal {
    /// Number of tasks that should run, or should complete.
    pub wanted: u32,
    /// Time of the change: earlier failures do not count.
    pub since: Timestamp,
    /// State of the rolling update or rollback that the change started.
    pub update: Option<UpdateState>,
    /// Wait for as long as the restart policy tries again, however often tasks fail.
    pub patient: bool,
    /// Other services start once this one works.
    pub is_dependency: bool,
    /// In place of [`replica::min_run`], if more is known than the tasks.
    pub min_run: Option<Duration>,
    /// Number of replicas that were missing before the change. As many may get no node.
    pub shortage: u32,
    /// The change has started the current run of a job. No other run of a scheduled job is waited for.
    pub started_run: bool,
}

impl Goal {
    /// State to wait for after a change.
    pub fn of(changed: &Service) -> Goal {
        let update = changed.update.as_ref().map(|status| status.state);
        Goal {
            wanted: slots(changed).unwrap_or_default(),
            since: changed.meta.updated_at,
            update: update.filter(|state| !state.has_ended()),
            patient: false,
            is_dependency: false,
            min_run: None,
            shortage: 0,
            // The leader gives the runs that it starts itself their time at once.
            started_run: changed
                .run
                .is_some_and(|run| !run.closed && run.started == Timestamp::default()),
        }
    }
}

/// Returns the desired number of tasks; `None` if it depends on the number of eligible nodes.
pub fn slots(service: &Service) -> Option<u32> {
    if service.stopped { Some(0) } else { service.spec.mode.slots() }
}

/// Checks whether the tasks of a global service or job on a node are not waited for: the node gets no
/// new task of it for now, and is not among those that it wants.
pub fn leaves_out(service: &Service, node: &Node) -> bool {
    let is_down = node.status.state == NodeState::Down;
    let is_paused = node.spec.availability == Availability::Pause;
    match service.spec.mode {
        Mode::Global => is_down || is_paused && !service.stopped,
        Mode::GlobalJob => is_down,
        Mode::Replicated { .. } | Mode::ReplicatedJob { .. } => false,
    }
}

/// Convergence of a service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The service is a job, whose tasks complete.
    pub is_job: bool,
    /// The change takes effect at the job's next scheduled time, so there is nothing to wait for.
    pub awaits_schedule: bool,
    /// State of the rolling update in progress; `None` when it is complete.
    pub update_status: Option<String>,
    /// The run of a global job has not started, so its number of tasks is not known yet.
    pub not_started: bool,
    /// The service is global, and no node may run it.
    pub no_nodes: bool,
    /// Tasks that are up to date and running, or complete.
    pub done: BTreeSet<TaskId>,
    /// Start times of the `done` tasks that started after the change and are not yet known to work:
    /// they have no health check and no published port, and the managers did not monitor them.
    pub unproven: BTreeMap<TaskId, Timestamp>,
    /// Number of tasks needed.
    pub total: usize,
    /// Tasks without a node that are not waited for, since as many were missing before the change.
    pub excused: BTreeSet<TaskId>,
    /// Outdated tasks that keep serving until the update replaces them.
    pub outdated: usize,
    /// Other outdated or surplus tasks that have not stopped.
    pub surplus: usize,
    /// Reasons why the others are not running, as `web.1: reason`.
    pub reasons: Vec<String>,
    /// Nodes whose data plane does not know the current tasks yet, by name.
    pub unprogrammed: Vec<String>,
    /// Reason why the service cannot converge.
    pub failure: Option<String>,
    /// Warnings about tasks that do not keep the service from converging, as `web.1: reason`.
    pub warnings: Vec<String>,
}

impl Progress {
    /// Reports whether all tasks are up to date and every node balances over them.
    pub fn is_converged(&self) -> bool {
        self.is_complete() && self.unprogrammed.is_empty()
    }

    /// Reports whether all tasks are up to date.
    pub fn is_complete(&self) -> bool {
        let left = self.outdated + self.surplus;
        let started = self.update_status.is_none() && !self.not_started;
        started && self.done.len() + self.excused.len() == self.total && left == 0
    }

    /// Formats the progress line.
    pub fn line(&self) -> String {
        let verb = if self.is_job { "completed" } else { "running" };
        // Until the managers have chosen which tasks to stop, too many are running.
        let done = self.done.len().min(self.total);
        let surplus = self.surplus + (self.done.len() - done);
        let serving = (done + self.outdated).min(self.total);
        let mut line = match (self.total, surplus) {
            (total @ 1.., _) if self.outdated > 0 => {
                format!("{serving}/{total} tasks {verb}, {done} updated")
            }
            (0, 0) if self.awaits_schedule => "its next scheduled run gets this version".to_owned(),
            (0, 0) if self.not_started => "starting the run".to_owned(),
            (0, 0) if self.no_nodes => NO_NODES.to_owned(),
            (0, 0) => "all tasks stopped".to_owned(),
            (0, 1) => "1 task stopping".to_owned(),
            (0, surplus) => format!("{surplus} tasks stopping"),
            (total, 0) => format!("{done}/{total} tasks {verb}"),
            (total, surplus) => {
                format!("{done}/{total} tasks {verb}, {surplus} stopping")
            }
        };
        if let Some(update_status) = &self.update_status {
            line.push_str("; ");
            line.push_str(update_status);
        }
        if !self.reasons.is_empty() {
            line.push_str("; ");
            line.push_str(&self.reasons());
        }
        line.push_str(&match self.unprogrammed.as_slice() {
            [] => String::new(),
            [one] => format!("; load balancing not updated yet on {one}"),
            [one, other] => format!("; load balancing not updated yet on {one} and {other}"),
            [one, others @ ..] => {
                let others = others.len();
                format!("; load balancing not updated yet on {one} and {others} other nodes")
            }
        });
        line
    }

    /// Formats the first few reasons.
    pub fn reasons(&self) -> String {
        let shown: Vec<&str> = self.reasons.iter().take(MAX_REASONS).map(|r| &**r).collect();
        let mut text = shown.join("; ");
        if let Some(more @ 1..) = self.reasons.len().checked_sub(MAX_REASONS) {
            text.push_str(&format!("; and {more} more"));
        }
        text
    }
}

/// Evaluates `service`, given tasks of any services.
pub fn evaluate<'a>(
    service: &Service,
    tasks: impl IntoIterator<Item = &'a Task>,
    goal: &Goal,
) -> Progress {
    if service.stopped {
        let alive = |task: &&Task| task.service == service.id && !task.status.state.is_terminal();
        return Progress {
            surplus: tasks.into_iter().filter(alive).count(),
            ..Progress::default()
        };
    }
    if service.spec.schedule.is_some() && !goal.started_run {
        return Progress { is_job: true, awaits_schedule: true, ..Progress::default() };
    }
    let tasks: Vec<&Task> = tasks.into_iter().filter(|task| task.service == service.id).collect();
    let min_run = goal.min_run.unwrap_or_else(|| replica::min_run(service, &tasks));
    let mut slots: BTreeMap<u32, Vec<&Task>> = BTreeMap::new();
    for task in tasks {
        slots.entry(task.slot).or_default().push(task);
    }
    let mut progress = Progress {
        is_job: service.spec.mode.is_job(),
        not_started: service.spec.mode == Mode::GlobalJob
            && service.run.is_none_or(|run| run.started == Timestamp::default()),
        total: usize::try_from(goal.wanted).unwrap_or(usize::MAX),
        ..Progress::default()
    };
    for tasks in slots.values_mut() {
        tasks.sort_by_key(|task| std::cmp::Reverse((task.is_wanted(), task.meta.created_at)));
        if progress.is_job {
            evaluate_job_slot(service, tasks, goal, &mut progress);
        } else {
            evaluate_slot(service, tasks, goal, min_run, &mut progress);
        }
    }
    if !progress.is_job && !progress.done.is_empty() {
        excuse_shortage(service, &slots, goal, &mut progress);
    }
    if let Some(towards) = goal.update {
        evaluate_update(service, towards, &mut progress);
    }
    progress.no_nodes = service.spec.mode.is_global() && goal.wanted == 0 && !progress.not_started;
    // A service may be meant for nodes that join later, but a job has not done its work.
    if progress.no_nodes && (progress.is_job || goal.is_dependency) {
        progress.failure = Some(NO_NODES.to_owned());
    }
    if service.run.is_some_and(|run| run.closed) {
        // No more tasks start in this run, as after a rollback.
        progress.total = progress.done.len();
        progress.reasons.clear();
        progress.failure = failure_of_closed_run(service, &progress);
    }
    progress
}

/// Says why the closed run of a scheduled job has not done its work.
fn failure_of_closed_run(job: &Service, progress: &Progress) -> Option<String> {
    let run = job.run.filter(|_| job.spec.schedule.is_some())?;
    let record = job.runs.iter().find(|record| record.number == run.iteration)?;
    match record.result {
        RunResult::TimedOut => Some(format!("its run was stopped: {}", one_line(&record.reason))),
        RunResult::Incomplete if progress.done.is_empty() => {
            Some("its run has ended without a task on any node".to_owned())
        }
        RunResult::Running
        | RunResult::Succeeded
        | RunResult::Failed
        | RunResult::Stopped
        | RunResult::Incomplete => None,
    }
}

/// Stops waiting for the replicas that get no node, up to the number that was missing before.
fn excuse_shortage(
    service: &Service,
    slots: &BTreeMap<u32, Vec<&Task>>,
    goal: &Goal,
    progress: &mut Progress,
) {
    let of_update = goal.update.and(service.update.as_ref()).map_or(0, |update| update.shortage);
    let shortage = usize::try_from(goal.shortage.max(of_update)).unwrap_or(usize::MAX);
    let missing = progress.total.saturating_sub(progress.done.len());
    let unplaced = slots
        .values()
        .filter(|tasks| !tasks.iter().any(|task| task.is_running()))
        .filter_map(|tasks| tasks.first())
        .filter(|task| task.lacks_room());
    for task in unplaced.take(shortage.min(missing)) {
        progress.excused.insert(task.id);
        progress.warnings.push(format!(
            "{} is not waited for, since a replica was already missing: {}",
            task.name(),
            why(task)
        ));
    }
}

/// Returns the commands that help with a service that cannot converge.
pub fn advice(service: &Service, tasks: &[Task], goal: &Goal) -> String {
    let name = &service.spec.name;
    let has_run = |task: &Task| task.service == service.id && task.status.exit_code.is_some();
    let output = if tasks.iter().any(has_run) {
        format!("see its output with \"weft service logs {name}\", ")
    } else {
        String::new()
    };
    let otherwise = match goal.update.and(service.update.as_ref()).map(|status| status.state) {
        Some(UpdateState::Paused) => format!(", or go back with \"weft service rollback {name}\""),
        // Its old tasks still serve.
        Some(_) => String::new(),
        None => format!(", or remove it with \"weft service rm {name}\""),
    };
    format!("{output}change it with \"weft service update\"{otherwise}")
}

/// Applies the state of the rolling update, as the managers report it.
fn evaluate_update(service: &Service, towards: UpdateState, progress: &mut Progress) {
    let Some(status) = &service.update else {
        return;
    };
    let because = match status.message.as_str() {
        "" => String::new(),
        message => format!(": {}", one_line(message)),
    };
    let serving = match progress.outdated {
        0 => String::new(),
        1 => "; 1 old task keeps running".to_owned(),
        count => format!("; {count} old tasks keep running"),
    };
    match status.state {
        UpdateState::Updating | UpdateState::RollingBack => {
            progress.update_status = Some(format!("{}{because}", status.state));
            // The managers decide whether the failure limit is exceeded.
            progress.failure = None;
        }
        UpdateState::Completed => {
            progress.unproven.clear();
            // It has interrupted the service, or tolerated failures.
            if !because.is_empty() {
                progress.warnings.push(format!("{} was updated{because}", service.spec.name));
            }
        }
        UpdateState::RollbackCompleted if towards.is_rollback() => progress.unproven.clear(),
        UpdateState::RollbackCompleted => {
            progress.failure = Some(format!("the update was rolled back{because}"));
        }
        UpdateState::Paused => {
            progress.failure = Some(format!("the update is paused{because}{serving}"));
        }
        UpdateState::RollbackPaused => {
            progress.failure = Some(format!("the rollback is paused{because}{serving}"));
        }
    }
}

/// Evaluates one slot of a job; `tasks` newest first.
fn evaluate_job_slot(service: &Service, tasks: &[&Task], goal: &Goal, progress: &mut Progress) {
    let run = service.run.map_or(0, |run| run.iteration);
    let (present, past): (Vec<&Task>, Vec<&Task>) =
        tasks.iter().partition(|task| task.iteration == run);
    let alive = |task: &&&Task| !task.status.state.is_terminal();
    progress.surplus += past.iter().filter(alive).count();
    let complete = |task: &&&Task| task.status.state == TaskState::Complete;
    if let Some(done) = present.iter().find(complete) {
        progress.done.insert(done.id);
        return;
    }
    if let Some(newest) = present.first()
        && newest.status.state != TaskState::Running
    {
        progress.reasons.push(reason(newest));
    }
    let failed: Vec<&Task> = present.into_iter().filter(|task| task.has_failed()).collect();
    progress.failure = progress.failure.take().or(failure(service, &failed, goal.patient));
}

/// Evaluates one slot of a service; `tasks` newest first.
fn evaluate_slot(
    service: &Service,
    tasks: &[&Task],
    goal: &Goal,
    min_run: Duration,
    progress: &mut Progress,
) {
    let failed: Vec<&Task> =
        tasks.iter().filter(|task| ended_badly(task, tasks, min_run)).copied().collect();
    let recent: Vec<&Task> =
        failed.iter().filter(|task| task.meta.created_at >= goal.since).copied().collect();
    let current = |task: &Task| task.spec == service.spec.task;
    // A worker that exits after each batch works, whether or not it runs right now.
    if let Some(round) = tasks.iter().find(|task| task.status.state.is_terminal())
        && round.status.state == TaskState::Complete
        && round.spec.restart.condition == RestartCondition::Any
        && current(round)
        && !failed.contains(round)
        && !round.takes_requests()
        && tasks.iter().any(|task| task.desired == DesiredState::Running)
    {
        progress.done.insert(round.id);
        return;
    }
    for task in tasks.iter().filter(|task| !task.status.state.is_terminal()) {
        let runs = task.status.state == TaskState::Running;
        if !current(task) && replica::delays_change(service, task) {
            progress.reasons.push(waiting_for_start(task));
        } else if !task.is_wanted() || task.moving || !(current(task) || runs) {
            progress.surplus += 1;
        } else if !current(task) {
            progress.outdated += 1;
        } else if task.status.is_held() {
            progress.reasons.push(format!("{}: {}", task.name(), why(task)));
        } else if runs {
            progress.done.insert(task.id);
            if task.meta.created_at >= goal.since && !shows_readiness(service) {
                progress.unproven.insert(task.id, task.status.at);
            }
            if task.status.reason == Some(TaskReason::NotListening) {
                let odd = task.status.state.strip_from(&task.status.message);
                let advice = if task.status.listening.is_empty() && !task.status.listens_elsewhere {
                    "it may still be starting; if not, check the port"
                } else {
                    "check the target port that the service publishes"
                };
                progress.warnings.push(format!(
                    "{} runs, {}: {advice}",
                    task.name(),
                    one_line(odd)
                ));
            }
        } else {
            progress.reasons.push(reason(task));
        }
    }
    let Some(newest) = tasks.first().filter(|task| !task.is_wanted()) else {
        progress.failure = progress.failure.take().or(failure(service, &recent, goal.patient));
        return;
    };
    if service.is_completed_by(newest) {
        progress.done.insert(newest.id);
        return;
    }
    if !current(newest) {
        return;
    }
    let failure = if newest.meta.created_at >= goal.since {
        if newest.status.state >= TaskState::Failed {
            progress.reasons.push(reason(newest));
        }
        failure(service, &recent, goal.patient)
    } else if newest.desired == DesiredState::Running && goal.update.is_none() {
        // An earlier failure counts only if nothing will start another task.
        failure(service, &failed, true)
    } else {
        None
    };
    progress.failure = progress.failure.take().or(failure);
}

/// Reports whether tasks count as running only once they are ready to serve.
fn shows_readiness(service: &Service) -> bool {
    let task = &service.spec.task;
    task.health.is_some()
        || task.has_loopback_check()
        || !service.spec.ports.is_empty()
        || !task.host_ports.is_empty()
}

/// Returns why a slot with these `failed` tasks cannot converge: they are too many, or are not
/// restarted. If `patient`, only the latter.
fn failure(service: &Service, failed: &[&Task], patient: bool) -> Option<String> {
    let restart = &service.spec.task.restart;

    let attempts = usize::try_from(restart.max_attempts).unwrap_or(usize::MAX);
    let limit = if patient { usize::MAX } else { ATTEMPTS };
    let enough = match (restart.condition, attempts) {
        (RestartCondition::None, _) => 1,
        (RestartCondition::OnFailure | RestartCondition::Any, 0) => limit,
        (RestartCondition::OnFailure | RestartCondition::Any, attempts) => {
            limit.min(attempts.saturating_add(1))
        }
    };
    let ended: Vec<&&Task> = failed.iter().filter(|task| task.spec == service.spec.task).collect();
    let last = ended.first().filter(|_| ended.len() >= enough)?;
    let times = match ended.len() {
        1 => "once".to_owned(),
        count => format!("{count} times"),
    };
    let advice =
        if last.status.state == TaskState::Complete && restart.condition == RestartCondition::Any {
            " (if it is meant to run once, set its restart condition to on-failure)"
        } else {
            ""
        };
    Some(format!("{} ended {times}: {}{advice}", last.name(), why(last)))
}

/// Says that a change waits for a task that [delays](replica::delays_change) it, and how to go on.
pub fn waiting_for_start(task: &Task) -> String {
    let name = &task.service_name;
    format!("waiting for {}; \"weft service restart {name}\" goes on at once", reason(task))
}

/// Says why a task is not running, as in `web.1: exit code 1`.
pub fn reason(task: &Task) -> String {
    format!("{}: {}", task.name(), why(task))
}

fn why(task: &Task) -> String {
    let status = &task.status;
    match (status.error.as_str(), status.exit_code, status.message.as_str()) {
        ("", Some(code), _) => format!("exit code {code}"),
        ("", None, "") => status.state.to_string(),
        ("", None, message) => one_line(message),
        (error, _, _) => one_line(error),
    }
}

#[cfg(test)]
#[path = "progress_tests.rs"]
mod tests;
