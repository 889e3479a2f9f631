//! Judges single replicas: whether one is just starting, or keeps exiting.

use crate::problems::Problem;
use crate::store::State;
use std::collections::BTreeMap;
use std::time::Duration;
use weft_deploy::replica::{
    CRASH_SERIES, MIN_WORK, START_ALLOWANCE, START_DEADLINE, ended_badly, lifetime,
};
use weft_proto::object::{Service, Task};
use weft_proto::reason::TaskReason;
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;

/// How long the leader may take to create and place a task.
pub(super) const PLACING: Duration = Duration::from_secs(10);
/// How long a task may take to start while requests fail, and after a declared start period.
const STARTING_URGENTLY: Duration = Duration::from_secs(45);

/// The tasks of one slot.
#[derive(Clone, Debug, Default)]
pub(super) struct Replica<'a> {
    pub(super) wanted: Vec<&'a Task>,
    /// Those that have ended by themselves, oldest first.
    pub(super) exited: Vec<&'a Task>,
}

pub(super) fn replicas<'a>(state: &'a State, service: &Service) -> BTreeMap<u32, Replica<'a>> {
    let mut tasks: Vec<_> = state.tasks_of_service(service.id).collect();
    tasks.sort_by_key(|task| (task.meta.created_at, task.status.at));
    let mut replicas: BTreeMap<u32, Replica<'a>> = BTreeMap::new();
    for task in tasks {
        let replica = replicas.entry(task.slot).or_default();
        if task.is_wanted() {
            replica.wanted.push(task);
        } else if task.has_failed() || task.status.state == TaskState::Complete {
            replica.exited.push(task);
        }
    }
    replicas
}

impl<'a> Replica<'a> {
    /// Returns its latest crashes, oldest first, if it keeps crashing. That is over once a task has
    /// run twice as long as they did.
    pub(super) fn crash_loop(&self, service: &Service, now: Timestamp) -> Option<Vec<&'a Task>> {
        let present = self.wanted.first().or(self.exited.last())?;
        let is_bad = |task: &Task, min_run| {
            let may_exit = task.spec.restart.delay >= MIN_WORK || service.is_completed_by(task);
            ended_badly(task, &self.exited, if may_exit { Duration::ZERO } else { min_run })
        };
        let is_crash = |task: &&Task| {
            is_bad(task, MIN_WORK + START_ALLOWANCE) && present.spec.keeps_tasks_of(&task.spec)
        };
        let mut crashes: Vec<&Task> =
            self.exited.iter().copied().rev().take_while(is_crash).collect();
        crashes.reverse();
        let running = self.wanted.iter().find(|task| task.status.state == TaskState::Running);
        // A task that began long after the last crash has replaced one that worked.
        let survived = now.since(crashes.last()?.status.at);
        let survived = running.map_or(survived.saturating_sub(START_DEADLINE), |task| {
            now.since(task.status.at).max(survived.saturating_sub(START_DEADLINE))
        });
        CRASH_SERIES.into_iter().find_map(|(count, gap)| {
            let series =
                crashes.chunk_by(|a, b| b.status.at.since(a.status.at) <= gap).next_back()?;
            // The first may have run for weeks.
            let longest = series.iter().skip(1).map(|task| lifetime(task)).max()?;
            // One slow start on a busy node does not end a series of immediate exits.
            let certain = series.iter().filter(|task| is_bad(task, MIN_WORK));
            let lasts = certain.count() >= count && survived < (longest * 2).max(MIN_WORK);
            lasts.then(|| series.to_vec())
        })
    }

    /// Returns its newest task.
    pub(super) fn newest(&self) -> Option<&'a Task> {
        self.exited.iter().chain(&self.wanted).copied().max_by_key(|task| task.meta.created_at)
    }

    /// Checks whether it keeps crashing too soon to do any work.
    pub(super) fn crashes_at_start(&self, service: &Service, now: Timestamp) -> bool {
        let last = self.crash_loop(service, now).and_then(|mut crashes| crashes.pop());
        last.is_some_and(|task| lifetime(task) < STARTING_URGENTLY)
    }

    /// Returns the task that explains why it does not run, unless that takes its usual course.
    pub(super) fn obstacle(
        &self,
        service: &Service,
        urgent: bool,
        now: Timestamp,
    ) -> Option<&'a Task> {
        match self.wanted.last() {
            Some(task) if !is_starting(task, urgent, now) => Some(task),
            // After a task that has failed early, the next one gets no benefit of the doubt.
            Some(task) => self.exited.last().copied().filter(|last| {
                last.has_failed()
                    && last.spec == task.spec
                    && now.since(last.meta.created_at) < START_DEADLINE
            }),
            None => self.exited.last().copied().filter(|task| !service.is_completed_by(task)),
        }
    }

    /// Checks whether it does not run now, but is expected to in time.
    pub(super) fn is_on_its_way(&self, service: &Service, urgent: bool, now: Timestamp) -> bool {
        if self.wanted.iter().any(|task| task.status.state == TaskState::Running) {
            return false;
        }
        self.obstacle(service, urgent, now).map_or(!self.wanted.is_empty(), |task| {
            task.status.state == TaskState::Complete
                && now.since(task.status.at) < task.spec.restart.delay + STARTING_URGENTLY
        })
    }
}

/// Checks whether a task that does not run yet is still within its time.
pub(super) fn is_starting(task: &Task, urgent: bool, now: Timestamp) -> bool {
    let status = &task.status;
    let allowed = match task.spec.stated_check() {
        _ if status.reason == Some(TaskReason::WaitingForData) => PLACING,
        _ if status.state <= TaskState::Pending => PLACING,
        Some(check) if status.state == TaskState::Starting => {
            check.start_period.saturating_add(check.interval.max(STARTING_URGENTLY))
        }
        _ if urgent || status.state < TaskState::Preparing => STARTING_URGENTLY,
        Some(_) | None => START_DEADLINE,
    };
    // A pending task's status is renewed with its message.
    let since = if status.state <= TaskState::Pending { task.meta.created_at } else { status.at };
    now.since(since) < allowed
}

/// Says why a task has ended, or what it waits for.
pub(in crate::problems) fn describe(task: &Task) -> String {
    let status = &task.status;
    let why = if status.error.is_empty() { &status.message } else { &status.error };
    let state = status.state.to_string();
    let why = if why.is_empty() || *why == state { String::new() } else { format!(": {why}") };
    format!("{} ({state}){why}", task.name())
}

/// Checks whether a task's status may have the output of a health check: it is slow to start, or it
/// ran and failed without exiting by itself.
pub(super) fn may_quote_output(task: &Task) -> bool {
    let may_be_checked =
        task.spec.health.as_ref().map_or(task.spec.image.is_some(), |it| !it.is_off());
    let is_slow = task.status.state == TaskState::Starting
        && task.start_limit.is_some_and(|limit| limit.outlasts_retries);
    let was_stopped = task.status.state == TaskState::Failed
        && task.status.exit_code.is_none()
        && task.status.reason != Some(TaskReason::NotStarted);
    may_be_checked && (is_slow || was_stopped)
}

impl Problem {
    /// Adds the task that shows it.
    pub(super) fn shown_by(self, task: Option<&Task>) -> Problem {
        let has_output = task.is_some_and(may_quote_output);
        let unhealthy = task.filter(|task| has_output && task.has_failed());
        self.because(unhealthy.map(|task| format!("{} was unhealthy, or was lost.", task.name())))
            .quoting(task.map(describe), has_output)
            .with_task(task.map(|task| task.id))
    }
}
