//! Judges whether a service works after a release has written it.

use crate::release::members;
use crate::release::samples::Traffic;
use crate::service::applied_endpoints;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use weft_core::caller::Scope;
use weft_core::orchestrator;
use weft_core::orchestrator::failure_reason;
use weft_core::store::State;
use weft_deploy::plan::{ended_in_failure, is_paused, is_repeated};
use weft_deploy::progress;
use weft_deploy::progress::{Goal, Progress};
use weft_deploy::replica::{
    self, LISTEN_DEADLINE, MIN_RUN, SHORT_LIFE, START_DEADLINE, ended_badly,
};
use weft_proto::object::{
    NodeState, ReleaseState, ReleaseStep, Service, StackRelease, StepAction, StepGoal, Task,
    TaskPort, UpdateState,
};
use weft_proto::reason::TaskReason;
use weft_proto::spec::{FailureAction, Protocol, RestartCondition};
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;
use weft_proto::{Behavior, NodeId, ServiceId, TaskId};

/// After this, a service that has not converged no longer keeps the next release waiting.
const STALLED_AFTER: Duration = Duration::from_secs(60);

/// What a verdict depends on besides the state.
#[derive(Debug, Default)]
pub struct Observed {
    /// The time.
    pub now: Timestamp,
    /// The revision that each node's kernel has applied, if that is known.
    pub(crate) applied: Option<BTreeMap<NodeId, u64>>,
    /// The latest requests to the routes of open releases.
    pub(crate) traffic: Arc<Traffic>,
}

impl Observed {
    /// Returns observations without traffic.
    pub fn at(now: Timestamp, applied: Option<BTreeMap<NodeId, u64>>) -> Self {
        Observed { now, applied, traffic: Arc::default() }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// It is on its way.
    Converging,
    /// It may take any time, so a newer release need not wait for it.
    Stalled,
    /// It has converged, but its new tasks have not run for long enough.
    Monitored,
    Works,
    Failed {
        error: String,
        task: Option<TaskId>,
    },
}

/// Judges a step that has been taken.
pub(super) fn judge(
    state: &State,
    release: &StackRelease,
    step: &ReleaseStep,
    seen: &Observed,
) -> (Verdict, Progress) {
    let failed = |error: &str| {
        (Verdict::Failed { error: error.to_owned(), task: None }, Progress::default())
    };
    if matches!(step.goal, StepGoal::Stop | StepGoal::Remove) {
        let surplus = live_tasks(state, step.id);
        let verdict = if surplus == 0 { Verdict::Works } else { Verdict::Converging };
        return (verdict, Progress { surplus, ..Progress::default() });
    }
    let Some(service) = state.service(step.id) else {
        return failed("it was removed meanwhile");
    };
    let tasks = tasks(state, service.id);
    if !members::same_content(&step.spec, &service.spec) {
        let Some(update) = service.update.as_ref().filter(|it| it.state.is_rollback()) else {
            return failed("another command has changed it meanwhile");
        };
        let error = format!("the update was rolled back: {}", update.message);
        return (Verdict::Failed { error, task: culprit(step, &tasks) }, Progress::default());
    }
    let min_run = min_run(state, release, step, service, &tasks);
    let goal = Goal { min_run: Some(min_run), ..goal(state, release, step, service) };
    let failures: Vec<&Task> =
        tasks.iter().copied().filter(|it| ended_badly(it, &tasks, min_run)).collect();
    let mut progress = progress::evaluate(service, tasks.iter().copied(), &goal);
    if service.stopped {
        return (Verdict::Works, progress);
    }
    let closed = not_listening(state, step, service, &tasks).filter(|_| step.has_acted());
    let is_late = |task: &&Task| {
        task.status.at < step.since || seen.now.since(task.status.at) > LISTEN_DEADLINE
    };
    // Whether it stays paused is up to the release.
    let paused =
        service.update.as_ref().filter(|_| is_paused(service) && progress.failure.is_some());
    let failure = paused
        .map(|update| update.message.clone())
        .or_else(|| progress.failure.clone())
        .or_else(|| early_exit(step, service, &tasks, &failures, progress.total))
        .or_else(|| {
            unplaced(step, &tasks, seen.now).or(closed.filter(is_late)).map(progress::reason)
        });
    if let Some(error) = failure {
        return (Verdict::Failed { error, task: culprit(step, &tasks) }, progress);
    }
    let done = || tasks.iter().filter(|task| progress.done.contains(&task.id));
    let running: Vec<_> = done().filter(|it| it.status.state == TaskState::Running).collect();
    let holds = state.canary(service).is_some_and(|canaries| {
        // Whatever happens in the other slots is the old version's doing.
        let is_replaced = |old: &&Task| {
            old.spec != service.spec.task
                && !old.status.state.is_terminal()
                && done().any(|new| new.slot == old.slot)
        };
        (canaries..progress.total).contains(&progress.done.len()) && !tasks.iter().any(is_replaced)
    });
    // With another command, it may be meant to keep running.
    let must_complete = awaits_exit(step, service)
        && step.before.as_ref().is_some_and(|old| old.task.command == step.spec.task.command);
    let is_unfinished = closed.is_some() || must_complete && !running.is_empty();
    // Its dependents need not wait while the rolling update only monitors its last task.
    let is_replaced = goal.update == Some(UpdateState::Updating)
        && Progress { update_status: None, ..progress.clone() }.is_complete()
        && service.defaults.has(Behavior::MonitorsFromFirstTask)
        && is_reversible(state, release);
    if !(holds || is_replaced || progress.is_complete()) || is_unfinished {
        return (unconverged(step, service, &tasks, seen.now), progress);
    }
    if step.has_acted() && !progress.is_job {
        let id = service.id.as_str();
        let behind = |applied| applied_endpoints::behind(state, &Scope::Root, id, applied).ok();
        let Some(behind) = seen.applied.as_ref().and_then(behind) else {
            return (Verdict::Converging, progress);
        };
        progress.unprogrammed = behind.behind_hostnames;
    }
    let first = running.iter().map(|it| it.status.at).filter(|at| *at >= step.since).min();
    // The first new task proves the version, and the rolling update monitors each of the others.
    let first = first
        .filter(|_| step.replaces_tasks() && service.defaults.has(Behavior::MonitorsFromFirstTask));
    let verdict = if !progress.unprogrammed.is_empty() {
        unconverged(step, service, &tasks, seen.now)
    } else if is_replaced
        || running.iter().any(|task| seen.now < proven_at(step, task, first, &tasks, min_run))
    {
        Verdict::Monitored
    } else {
        Verdict::Works
    };
    (verdict, progress)
}

/// Checks whether a failure would undo all that the release does, however far it has come.
fn is_reversible(state: &State, release: &StackRelease) -> bool {
    let keeps_no_data = |step: &ReleaseStep| {
        state.service(step.id).is_some_and(|it| {
            step.before.as_ref().is_some_and(|old| old.task.mounts == step.spec.task.mounts)
                && orchestrator::exclusive_data_of_service(state, it).is_none()
        })
    };
    !release.goes_back()
        && release.steps().iter().filter(|it| it.has_acted() || members::changes_spec(it)).all(
            |step| {
                step.rolls_back && !step.runs_once() && !step.unproven_before && keeps_no_data(step)
            },
        )
}

fn goal(state: &State, release: &StackRelease, step: &ReleaseStep, service: &Service) -> Goal {
    let update = service.update.as_ref();
    let update = update
        .filter(|it| !it.state.has_ended() || is_paused(service) && it.ended >= Some(step.since));
    let mut dependencies = release.steps().iter().flat_map(|other| &other.after);
    Goal {
        wanted: orchestrator::count(state, service).wanted,
        since: step.since,
        // The service has the step's spec, so even a rollback leads there.
        update: update.map(|it| it.state),
        patient: step.awaited,
        strict: state.has_safe_deploys(),
        min_run: None,
        is_dependency: dependencies.any(|it| it.waits && it.service == step.spec.name),
    }
}

/// Like [`replica::min_run`], but the tasks of a failed release are no standard.
fn min_run(
    state: &State,
    release: &StackRelease,
    step: &ReleaseStep,
    service: &Service,
    tasks: &[&Task],
) -> Duration {
    let usual = replica::min_run(service, tasks);
    let has_worked = || {
        state.releases_of(release.stack.as_str()).iter().any(|it| {
            it.state == ReleaseState::Succeeded
                && it.step(&step.spec.name).is_some_and(|old| {
                    !old.has_run && old.spec.task.restart == step.spec.task.restart
                })
        })
    };
    if step.unproven_before && !step.one_shot && !release.goes_back() && has_worked() {
        usual.max(MIN_RUN)
    } else if step.before.is_some()
        && !step.replaces_tasks()
        && release.steps().iter().any(members::changes_spec)
    {
        // It exits as it did before, which is not what this release is about.
        Duration::ZERO
    } else {
        usual
    }
}

/// Checks whether a service has run its command to the end, as it is meant to.
pub(super) fn has_completed(
    state: &State,
    release: &StackRelease,
    step: &ReleaseStep,
    service: &Service,
) -> bool {
    let tasks = tasks(state, service.id);
    tasks.iter().any(|it| {
        service.is_completed_by(it)
            && !ended_badly(it, &tasks, min_run(state, release, step, service, &tasks))
    })
}

/// Checks whether a release waits for a service to exit. With `on-failure`, it may as well be a worker.
fn awaits_exit(step: &ReleaseStep, service: &Service) -> bool {
    step.one_shot
        && (step.spec.task.restart.condition == RestartCondition::None
            || !service.defaults.has(Behavior::ExitIsNotAwaited))
}

/// Reports new tasks that have ended, also after the rolling update stopped monitoring them. A new
/// service gets several attempts instead, since it may have started before its database.
fn early_exit(
    step: &ReleaseStep,
    service: &Service,
    tasks: &[&Task],
    failures: &[&Task],
    total: usize,
) -> Option<String> {
    let config = service.spec.update;
    if service.spec.mode.is_job()
        || matches!(step.action, StepAction::Create | StepAction::Replace | StepAction::Start)
        || config.failure_action == FailureAction::Continue
    {
        return None;
    }
    let is_new = |task: &Task| task.spec == service.spec.task && task.status.at > step.since;
    let failed: Vec<_> = failures.iter().filter(|task| is_new(task)).collect();
    let slots: BTreeSet<u32> = failed.iter().map(|task| task.slot).collect();
    let first =
        failed.first().filter(|_| config.max_failure_ratio.is_exceeded_by(slots.len(), total))?;
    let is_beside =
        |old: &&Task| old.slot == first.slot && old.spec != first.spec && old.is_running();
    let reason = failure_reason(first, config.automatic_order && tasks.iter().any(is_beside));
    Some(format!("{} of {total} tasks failed: {reason}", slots.len()))
}

fn unplaced<'a>(step: &ReleaseStep, tasks: &[&'a Task], now: Timestamp) -> Option<&'a Task> {
    tasks.iter().copied().find(|task| {
        let waited = now.since(task.meta.created_at.max(step.since));
        task.is_wanted() && task.status.state <= TaskState::Pending && waited > START_DEADLINE
    })
}

/// Returns a running task, if none of them can answer the requests of the service's routes, or of a
/// published port that has a new target. Some programs listen only in the replica that is their leader.
fn not_listening<'a>(
    state: &State,
    step: &ReleaseStep,
    service: &Service,
    tasks: &[&'a Task],
) -> Option<&'a Task> {
    let is_required =
        state.has_safe_deploys() && service.spec.update.failure_action != FailureAction::Continue;
    let running = || tasks.iter().copied().filter(|it| it.is_running());
    let old = step.before.as_ref().map(|spec| state.task_ports(service, spec)).unwrap_or_default();
    let is_closed = |task: &Task| {
        let has_moved = |port: &&TaskPort| {
            port.protocol == Protocol::Tcp
                && port.formerly(&old, &task.ports).is_some_and(|it| it.target != port.target)
        };
        task.fails_to_listen_for_routes()
            || task.ports.iter().filter(has_moved).any(|it| task.fails_to_listen_on(it.target))
    };
    running().next().filter(|_| is_required && running().all(is_closed))
}

fn unconverged(step: &ReleaseStep, service: &Service, tasks: &[&Task], now: Timestamp) -> Verdict {
    // A rolling update has deadlines of its own.
    let is_updating = service.update.as_ref().is_some_and(|update| !update.state.has_ended());
    let is_stuck = |task: &&Task| {
        task.has_failed() && task.status.at > step.since || task.is_wanted() && !is_placeable(task)
    };
    let stalls = now.since(step.since) > STALLED_AFTER || tasks.iter().any(is_stuck);
    if stalls && !is_updating { Verdict::Stalled } else { Verdict::Converging }
}

fn is_placeable(task: &Task) -> bool {
    task.status.state != TaskState::Pending || task.status.reason == Some(TaskReason::Queued)
}

/// Returns when a running task has shown that it works: a new one must pass the monitoring time,
/// counted from the `first` if there is one. One that may be in a crash loop, or a failing one-shot
/// command, must outlive its predecessor by that much.
fn proven_at(
    step: &ReleaseStep,
    task: &Task,
    first: Option<Timestamp>,
    tasks: &[&Task],
    min_run: Duration,
) -> Timestamp {
    let earlier =
        tasks.iter().filter(|it| it.slot == task.slot && it.meta.created_at < task.meta.created_at);
    let crashed_after = earlier
        .max_by_key(|it| it.meta.created_at)
        .filter(|it| {
            ended_badly(it, tasks, min_run)
                && (it.spec == task.spec || task.spec.restart.condition != RestartCondition::Any)
        })
        .map(|it| replica::lifetime(it))
        .filter(|life| *life < SHORT_LIFE);
    let new = (step.has_acted() || task.meta.created_at >= step.since)
        .then(|| first.unwrap_or(task.status.at).min(task.status.at));
    let proven = crashed_after
        .map(|life| task.status.at.after(life))
        .or(new)
        .map(|from| from.after(step.monitor));
    let changed = step.has_acted().then(|| step.since.after(step.monitor));
    proven.max(changed).unwrap_or_default()
}

/// Returns the task whose output is most likely to explain a failure.
pub(super) fn culprit(step: &ReleaseStep, tasks: &[&Task]) -> Option<TaskId> {
    let own = tasks.iter().filter(|it| it.spec == step.spec.task && orchestrator::may_have_run(it));
    own.max_by_key(|task| {
        (task.has_failed(), task.status.state == TaskState::Complete, task.meta.created_at)
    })
    .map(|task| task.id)
}

/// Returns the tasks of a service, except those whose state is unknown while their nodes are down.
pub(super) fn tasks(state: &State, service: ServiceId) -> Vec<&Task> {
    let is_known = |task: &&Task| {
        let node = task.node.and_then(|id| state.node(id));
        task.status.state.is_terminal()
            || node.is_none_or(|node| node.status.state != NodeState::Down)
    };
    state.tasks_of_service(service).map(|task| &**task).filter(is_known).collect()
}

/// Counts the tasks of a service that have not stopped.
pub(super) fn live_tasks(state: &State, service: ServiceId) -> usize {
    tasks(state, service).iter().filter(|task| !task.status.state.is_terminal()).count()
}

/// Checks whether a job or one-shot service is at work, which a new spec would cut short.
pub(super) fn is_working(state: &State, step: &ReleaseStep) -> bool {
    state.service(step.id).filter(|service| !service.stopped).is_some_and(|service| {
        let run = service.run.filter(|run| !run.closed && service.spec.schedule.is_none());
        let is_active =
            |task: &Arc<Task>| task.is_wanted() && is_placeable(task) || task.is_suspended();
        run.is_some_and(|run| run.started == Timestamp::default())
            || (run.is_some() || awaits_exit(step, service))
                && state.tasks_of_service(service.id).any(is_active)
    })
}

/// Checks whether a task that a step has caused may have executed its command.
pub(super) fn has_started(state: &State, step: &ReleaseStep) -> bool {
    step.has_acted()
        && state.tasks_of_service(step.id).any(|task| {
            task.meta.created_at >= step.since
                && task.spec.image == step.spec.task.image
                && task.status.state >= TaskState::Running
                && task.status.state != TaskState::Rejected
                && orchestrator::may_have_run(task)
        })
}

/// Checks whether a service's spec has been rolled out, so that going back to it starts nothing new.
pub(super) fn is_rolled_out(state: &State, service: &Service) -> bool {
    let count = orchestrator::count(state, service);
    let run = service.run.filter(|run| !run.closed && service.spec.schedule.is_none());
    let update = service.update.as_ref().map(|update| update.state);
    (run.is_none() || !service.stopped && count.completed >= count.wanted)
        && !(is_repeated(service, false) && ended_in_failure(service, &tasks(state, service.id)))
        && !matches!(update, Some(UpdateState::Updating | UpdateState::Paused))
}
