//! Says how the tasks of a replica have ended, for updates, releases and problems. Their deadlines
//! stand side by side here.

use std::borrow::Borrow;
use std::time::Duration;
use weft_proto::object::{Service, StartLimit, Task};
use weft_proto::spec::RestartCondition;
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;

/// How long a task may take to get a node, and to start: enough for a large image on a slow link.
pub const START_DEADLINE: Duration = Duration::from_secs(10 * 60);
/// How long a replacement may wait for a node while the old task serves: long enough for a daemon
/// to restart, and short enough for the user to still be watching.
pub const PLACEMENT_DEADLINE: Duration = Duration::from_secs(30);
/// How long a task with a new route may run without listening, after its node has stopped waiting
/// for that: three minutes in all, as in an update.
pub const LISTEN_DEADLINE: Duration = Duration::from_secs(150);
/// How much of a [`lifetime`] the start may have taken.
pub const START_ALLOWANCE: Duration = Duration::from_secs(30);
/// A task that exits with 0 sooner has done no work, unless its predecessors were as quick.
pub const MIN_RUN: Duration = Duration::from_secs(5);
/// A restarted task that keeps exiting with 0 sooner is a problem: a server that exits.
pub const MIN_WORK: Duration = Duration::from_secs(15);

/// Number of failures after which a new service has failed. It may have started before its database.
pub const ATTEMPTS: usize = 3;
/// A release waits for a task to outlive a predecessor that has failed within this time.
pub const SHORT_LIFE: Duration = Duration::from_secs(2 * 60);
/// A replica is a problem if it has failed this often, with at most this time in between.
pub const CRASH_SERIES: [(usize, Duration); 2] =
    [(2, Duration::from_secs(15 * 60)), (3, Duration::from_secs(6 * 60 * 60))];

/// Returns how long a task may take until it is ready, from the time at which it could start. The
/// limit of its node ends first, so that the error says what the task waited for.
pub fn start_deadline(task: &Task) -> Duration {
    let by_node = task.start_limit.map(|limit| limit.time() + StartLimit::MIN);
    let by_check = task.spec.health.as_ref().map(|check| check.start_period);
    START_DEADLINE.max(by_node.unwrap_or_default()) + by_check.unwrap_or_default()
}

/// Checks whether a task is on its node, is not serving yet, and still has time.
pub fn is_within_start(task: &Task, now: Timestamp) -> bool {
    let is_starting = if task.status.state == TaskState::Running {
        task.start_limit.is_some() && task.listens_on_no_port() && !task.status.listens_elsewhere
    } else {
        task.status.state >= TaskState::Assigned
    };
    task.is_wanted() && is_starting && now.since(task.status.at) < start_deadline(task)
}

/// Checks whether a change of a service must wait for a task, because its container is stopped for now. A
/// new one would write to its data, of which a tool may be making a backup. A restart does not wait.
pub fn delays_change(service: &Service, task: &Task) -> bool {
    let is_restarted = service.spec.task.force_update > task.spec.force_update;
    is_held(task) && !is_restarted
}

fn is_held(task: &Task) -> bool {
    task.is_wanted() && task.status.is_held()
}

/// Checks whether a service gets ahead although no count rises: a task of a job runs, or a task is held
/// or starting, and still has time. The next attempt after a failure `since` the change is no progress.
pub fn is_working<T: Borrow<Task>>(tasks: &[T], since: Timestamp, now: Timestamp) -> bool {
    let mut tasks = tasks.iter().map(Borrow::borrow);
    let works = |task: &Task| {
        // A job never passes a health check that its image has for a server.
        let runs_job =
            task.iteration > 0 && task.is_wanted() && task.status.state >= TaskState::Starting;
        runs_job || is_held(task) || is_within_start(task, now)
    };
    !tasks.clone().any(|task| task.has_failed() && task.status.at > since) && tasks.any(works)
}

/// Returns the time from a task's creation to its last state. When an ended task began to run is
/// not stored.
pub fn lifetime(task: &Task) -> Duration {
    task.status.at.since(task.meta.created_at)
}

/// Returns for how long a task has had its slot. It may have waited for one of the `others` to stop.
fn run_time(task: &Task, others: &[&Task]) -> Duration {
    others
        .iter()
        .filter(|it| {
            it.slot == task.slot && it.status.state.is_terminal() && it.status.at < task.status.at
        })
        .map(|it| task.status.at.since(it.status.at))
        .fold(lifetime(task), Duration::min)
}

/// Returns how long a task of the current spec must run before it may exit with 0, going by what
/// the previous version did.
pub fn min_run(service: &Service, tasks: &[&Task]) -> Duration {
    let spec = &service.spec.task;
    let older = || tasks.iter().filter(|it| !spec.keeps_tasks_of(&it.spec));
    let last = older().max_by_key(|it| (!it.status.state.is_terminal(), it.status.at));
    let restarts = spec.restart.condition == RestartCondition::Any;
    if restarts && tasks.iter().any(|it| it.takes_requests()) {
        return START_ALLOWANCE;
    }
    let goes_back = service.update.as_ref().is_some_and(|it| it.state.is_rollback());
    // Another restart condition says that it is meant to end in another way.
    let Some(last) = last.filter(|it| {
        !goes_back && (restarts || it.spec.restart.condition == spec.restart.condition)
    }) else {
        return if restarts && service.update.is_none() { MIN_RUN } else { Duration::ZERO };
    };
    let previous = || older().filter(|it| it.spec == last.spec);
    match previous()
        .filter(|it| it.status.state == TaskState::Complete)
        .map(|it| run_time(it, tasks))
        .min()
    {
        Some(shortest) if restarts && shortest >= 2 * MIN_RUN => MIN_RUN,
        None if last.has_failed() && restarts => MIN_RUN,
        None if last.status.state == TaskState::Running => START_ALLOWANCE,
        None if last.status.state == TaskState::Shutdown => lifetime(last).min(START_ALLOWANCE),
        Some(_) | None => Duration::ZERO,
    }
}

/// Checks whether a task has ended, and should not have. `tasks` include those of its slot.
pub fn ended_badly(task: &Task, tasks: &[&Task], min_run: Duration) -> bool {
    task.has_failed()
        || task.status.state == TaskState::Complete
            && task.iteration == 0
            && run_time(task, tasks) < min_run
}
