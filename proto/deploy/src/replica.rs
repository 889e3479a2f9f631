//! Says how the tasks of a replica have ended, for updates, releases and problems. Their deadlines
//! stand side by side here.

use std::time::Duration;
use weft_proto::object::{Service, Task};
use weft_proto::spec::RestartCondition;
use weft_proto::task_state::TaskState;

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
