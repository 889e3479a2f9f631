//! Judges whether a service works after a release has written it.

use crate::release::members;
use crate::service::applied_endpoints;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use weft_core::caller::Scope;
use weft_core::orchestrator;
use weft_core::store::State;
use weft_deploy::plan::{ended_in_failure, is_paused, is_repeated};
use weft_deploy::progress;
use weft_deploy::progress::{Goal, Progress, has_failed};
use weft_proto::object::{
    NodeState, ReleaseStep, Service, StackRelease, StepAction, StepGoal, Task, UpdateState,
};
use weft_proto::reason::TaskReason;
use weft_proto::spec::{FailureAction, RestartCondition};
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, ServiceId, TaskId};

/// How long a task outside of a rolling update may wait for a node: as long as it may take to start
/// in one.
const PLACEMENT_DEADLINE: Duration = Duration::from_secs(10 * 60);
/// How long a task with a route may run without listening, after its node has stopped waiting for
/// that: three minutes in all, as in an update.
const LISTEN_DEADLINE: Duration = Duration::from_secs(150);
/// After this, a service that has not converged no longer keeps the next release waiting.
const STALLED_AFTER: Duration = Duration::from_secs(60);
/// A task that failed within this time may be part of a crash loop.
const SHORT_LIFE: Duration = Duration::from_secs(2 * 60);

/// What a verdict depends on besides the state.
#[derive(Debug, Default)]
pub struct Observed {
    /// The time.
    pub now: Timestamp,
    /// The revision that each node's kernel has applied, if that is known.
    pub(crate) applied: Option<BTreeMap<NodeId, u64>>,
    /// Services whose new tasks answer with errors, and how many.
    pub(crate) error_rates: BTreeMap<ServiceId, String>,
}

impl Observed {
    /// Returns observations without error rates.
    pub fn at(now: Timestamp, applied: Option<BTreeMap<NodeId, u64>>) -> Self {
        Observed { now, applied, error_rates: BTreeMap::new() }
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
    let mut progress =
        progress::evaluate(service, tasks.iter().copied(), &goal(state, release, step, service));
    if service.stopped {
        return (Verdict::Works, progress);
    }
    let closed = not_listening(state, service, &tasks).filter(|_| step.has_acted());
    let is_late = |task: &&Task| seen.now.since(task.status.at) > LISTEN_DEADLINE;
    // Whether it stays paused is up to the release.
    let paused =
        service.update.as_ref().filter(|_| is_paused(service) && progress.failure.is_some());
    let failure = paused
        .map(|update| update.message.clone())
        .or_else(|| progress.failure.clone())
        .or_else(|| early_exit(step, service, &tasks, progress.total))
        .or_else(|| {
            unplaced(step, &tasks, seen.now).or(closed.filter(is_late)).map(progress::reason)
        })
        .or_else(|| seen.error_rates.get(&service.id).cloned());
    if let Some(error) = failure {
        return (Verdict::Failed { error, task: culprit(step, &tasks) }, progress);
    }
    let done = || tasks.iter().filter(|task| progress.done.contains(&task.id));
    let running: Vec<_> = done().filter(|it| it.status.state == TaskState::Running).collect();
    let holds = state.canary(service).is_some_and(|canaries| {
        progress.outdated > 0 && progress.done.len() >= canaries && progress.surplus == 0
    });
    // With another command, it may be meant to keep running.
    let must_complete = step.one_shot
        && step.before.as_ref().is_some_and(|old| old.task.command == step.spec.task.command);
    let is_unfinished = closed.is_some() || must_complete && !running.is_empty();
    if !(holds || progress.is_complete()) || is_unfinished {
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
    let verdict = if !progress.unprogrammed.is_empty() {
        unconverged(step, service, &tasks, seen.now)
    } else if running.iter().any(|task| seen.now < proven_at(step, task, &tasks)) {
        Verdict::Monitored
    } else {
        Verdict::Works
    };
    (verdict, progress)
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
        is_dependency: dependencies.any(|it| it.waits && it.service == step.spec.name),
    }
}

/// Reports new tasks that have ended after the rolling update stopped monitoring them. A new service
/// gets several attempts instead, since it may have started before its database.
fn early_exit(
    step: &ReleaseStep,
    service: &Service,
    tasks: &[&Task],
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
    let failed: Vec<_> = tasks.iter().filter(|task| is_new(task) && has_failed(task)).collect();
    let slots: BTreeSet<u32> = failed.iter().map(|task| task.slot).collect();
    let first =
        failed.first().filter(|_| config.max_failure_ratio.is_exceeded_by(slots.len(), total))?;
    Some(format!("{} of {total} tasks failed: {}", slots.len(), progress::reason(first)))
}

fn unplaced<'a>(step: &ReleaseStep, tasks: &[&'a Task], now: Timestamp) -> Option<&'a Task> {
    tasks.iter().copied().find(|task| {
        let waited = now.since(task.meta.created_at.max(step.since));
        task.is_wanted() && task.status.state <= TaskState::Pending && waited > PLACEMENT_DEADLINE
    })
}

/// Returns a running task, if none of them can answer the requests of the service's routes. Some
/// programs listen only in the replica that is their leader.
fn not_listening<'a>(state: &State, service: &Service, tasks: &[&'a Task]) -> Option<&'a Task> {
    let is_required =
        state.has_safe_deploys() && service.spec.update.failure_action != FailureAction::Continue;
    let running = || {
        tasks.iter().copied().filter(|it| it.is_wanted() && it.status.state == TaskState::Running)
    };
    running().next().filter(|_| is_required && running().all(Task::fails_to_listen_for_routes))
}

fn unconverged(step: &ReleaseStep, service: &Service, tasks: &[&Task], now: Timestamp) -> Verdict {
    // A rolling update has deadlines of its own.
    let is_updating = service.update.as_ref().is_some_and(|update| !update.state.has_ended());
    let is_stuck = |task: &&Task| {
        has_failed(task) && task.status.at > step.since || task.is_wanted() && !is_placeable(task)
    };
    let stalls = now.since(step.since) > STALLED_AFTER || tasks.iter().any(is_stuck);
    if stalls && !is_updating { Verdict::Stalled } else { Verdict::Converging }
}

fn is_placeable(task: &Task) -> bool {
    task.status.state != TaskState::Pending || task.status.reason == Some(TaskReason::Queued)
}

/// Returns when a running task has shown that it works: a new one must pass the monitoring time, and
/// one that may be in a crash loop, or a failing one-shot command, must outlive its predecessor by
/// that much.
fn proven_at(step: &ReleaseStep, task: &Task, tasks: &[&Task]) -> Timestamp {
    let earlier =
        tasks.iter().filter(|it| it.slot == task.slot && it.meta.created_at < task.meta.created_at);
    let crashed_after = earlier
        .max_by_key(|it| it.meta.created_at)
        .filter(|it| {
            has_failed(it)
                && (it.spec == task.spec || task.spec.restart.condition != RestartCondition::Any)
        })
        .map(|it| it.status.at.since(it.meta.created_at))
        .filter(|life| *life < SHORT_LIFE);
    let new = (step.has_acted() || task.meta.created_at >= step.since).then_some(Duration::ZERO);
    let proven = crashed_after.or(new).map(|life| task.status.at.after(life).after(step.monitor));
    let retried = (step.action == StepAction::Resume).then(|| step.since.after(step.monitor));
    proven.max(retried).unwrap_or_default()
}

/// Returns the task whose output is most likely to explain a failure.
fn culprit(step: &ReleaseStep, tasks: &[&Task]) -> Option<TaskId> {
    let own = tasks.iter().filter(|it| it.spec == step.spec.task && orchestrator::may_have_run(it));
    own.max_by_key(|task| (has_failed(task), task.meta.created_at)).map(|task| task.id)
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
            || (run.is_some() || step.one_shot) && state.tasks_of_service(service.id).any(is_active)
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
