//! Completes a release when its turn comes, with the stack as it is then.

use crate::release::replacement::Replaced;
use crate::release::successors::Successors;
use crate::release::{members, step_tasks, versions};
use prost::Message;
use weft_core::orchestrator;
use weft_core::store::{State, max_release_bytes};
use weft_proto::object::{
    ReleaseState, ReleaseStep, Role, Service, StackRelease, StepGoal, StepState, Steps,
};
use weft_proto::spec::RestartCondition;
use weft_proto::wire;

/// Maximum length of a step's error, in bytes.
pub(super) const MAX_ERROR: usize = 512;

/// Returns the release running, with a step for every service of the stack.
pub(super) fn started(state: &State, waiting: &StackRelease) -> StackRelease {
    let services = members::of_stack(state, &waiting.stack);
    let others = services.iter().filter(|service| waiting.step(&service.spec.name).is_none());
    let successors = Successors::among(state, &waiting.stack, &waiting.services);
    // These come first, because the others may need their ports, routes and data.
    let mut steps = Vec::from_iter(others.map(|it| unlisted(state, waiting, &successors, it)));
    steps.extend(waiting.services.iter().cloned());
    let history = state.releases_of(waiting.stack.as_str());
    let last = history.iter().rfind(|earlier| earlier.started);
    let goes_back = waiting.goes_back();
    let replaced = Replaced::by(state, waiting);
    for step in &mut steps {
        versions::keep_unchanged(state, waiting, step);
        let Some(service) = members::named(state, &waiting.stack, &step.spec.name) else {
            continue;
        };
        let earlier =
            last.and_then(|last| last.step(&step.spec.name)).filter(|it| it.id == service.id);
        observe(state, step, service, earlier);
        step.unproven_before |= replaced.first_change(step).is_some();
        // A deployment of single services does not name the dependencies of the others.
        if step.goal == StepGoal::Leave && step.after.is_empty() {
            step.after = earlier.map(|it| it.after.clone()).unwrap_or_default();
        }
        // Any new spec would run it again.
        if goes_back && step.role() == Role::OneShot && step.goal == StepGoal::Deploy {
            step.goal = StepGoal::Leave;
        }
        if step.goal != StepGoal::Deploy {
            step.spec = service.spec.clone();
        }
    }
    let services = Steps::from_iter(steps);
    StackRelease { started: true, state: ReleaseState::Running, services, ..waiting.clone() }
}

/// Records the service as the release finds it.
fn observe(
    state: &State,
    step: &mut ReleaseStep,
    service: &Service,
    earlier: Option<&ReleaseStep>,
) {
    let has_failed = |it: &ReleaseStep| {
        it.state == StepState::Failed
            && (it.has_acted() || it.requests_fail)
            && members::same_content(&it.spec, &service.spec)
    };
    step.unproven_before =
        !step_tasks::is_rolled_out(state, service) || earlier.is_some_and(has_failed);
    // A worker may exit with 0 some day, or in a release that fails for it.
    let is_meant_to = service.spec.task.restart.condition == RestartCondition::None
        || earlier.is_some_and(|it| it.has_run);
    let has_completed = is_meant_to
        && !step.unproven_before
        && state.tasks_of_service(service.id).any(|it| service.is_completed_by(it));
    let has_become_server = earlier.is_some_and(|it| it.state == StepState::Ready)
        && step_tasks::live_tasks(state, service.id) > 0;
    step.one_shot = (has_completed || earlier.is_some_and(|it| it.one_shot) && !has_become_server)
        && !service.spec.mode.is_job()
        && step.spec.task.restart.condition != RestartCondition::Any
        // A server that has once exited with 0 is still a server.
        && !takes_requests(state, service);
    let count = orchestrator::count(state, service);
    step.shortage = count.wanted.saturating_sub(count.running + count.completed);
    members::add_kept_labels(&mut step.spec, &service.spec);
    step.id = service.id;
    step.before = Some(service.spec.clone());
    step.stopped = service.stopped && earlier.is_some_and(|it| it.stopped);
}

/// Checks whether a service has a published port or a route.
pub(super) fn takes_requests(state: &State, service: &Service) -> bool {
    !service.spec.published_targets().is_empty() || state.service_routes(service.id).is_some()
}

/// Returns the step for a service that the release does not name.
fn unlisted(
    state: &State,
    release: &StackRelease,
    successors: &Successors<'_>,
    service: &Service,
) -> ReleaseStep {
    let step = |goal| ReleaseStep::new(goal, service.id, service.spec.clone());
    if release.goes_back() {
        return retired(state, successors, service);
    }
    match successors.of(&service.spec) {
        _ if release.unselected.contains(&service.spec.name) => step(StepGoal::Leave),
        _ if release.prune => step(StepGoal::Remove),
        // It serves until its successor's turn.
        Some(successor) => ReleaseStep { after: successor.after.clone(), ..step(StepGoal::Stop) },
        None => step(StepGoal::Leave),
    }
}

/// Returns the step of a rollback for a service that was added later. One with data of its own is
/// only stopped, since a new service would not get its anonymous volumes back.
pub(super) fn retired(
    state: &State,
    successors: &Successors<'_>,
    service: &Service,
) -> ReleaseStep {
    let has_data = !service.spec.mode.is_job()
        && orchestrator::exclusive_data_of_service(state, service).is_some()
        && successors.of(&service.spec).is_none();
    let goal = if has_data { StepGoal::Stop } else { StepGoal::Remove };
    ReleaseStep::new(goal, service.id, service.spec.clone())
}

/// Checks whether a release that has just started can be stored, whatever becomes of it.
pub(super) fn fits(state: &State, release: &StackRelease) -> bool {
    final_size(release) <= max_release_bytes(state)
}

/// Returns the size to which a release that has just started may grow, in bytes.
pub(super) fn final_size(release: &StackRelease) -> usize {
    let undo = release
        .services
        .iter()
        .map(|step| step.before.as_ref().unwrap_or(&step.spec).encoded_len() + 2 * MAX_ERROR);
    wire::StackRelease::from(release).encoded_len() + undo.sum::<usize>()
}
