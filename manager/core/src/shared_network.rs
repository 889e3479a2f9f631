//! Finds the services and tasks that share a network namespace. Pure.
//!
//! The *owner* has the namespace, and its *joiners* run in it. The scheduler places the owner's task
//! where all of them fit, and binds each task of a joiner to that one task. A joiner never moves by
//! itself: it is replaced when the task that it is bound to ends.

use crate::store::{Claim, State};
use std::collections::BTreeMap;
use std::sync::Arc;
use weft_proto::Name;
use weft_proto::object::{ObjectKey, Service, StepGoal, StepState, Task};
use weft_proto::spec::{RUN_LABEL, ServiceSpec, stack_of};
use weft_proto::task_state::TaskState;

/// Returns the service with this name, in any stack.
pub(crate) fn named<'a>(state: &'a State, name: &Name) -> Option<&'a Arc<Service>> {
    let ObjectKey::Service(id) = state.holder(&Claim::ServiceName(name.folded()))? else {
        return None;
    };
    state.service(id)
}

fn in_one_stack(one: &ServiceSpec, other: &ServiceSpec) -> bool {
    stack_of(&one.labels) == stack_of(&other.labels)
}

fn joins(joiner: &ServiceSpec, owner: &ServiceSpec) -> bool {
    let named = joiner.task.options.network_owner.as_ref();
    named.is_some_and(|it| it.service.folded() == owner.name.folded())
        && in_one_stack(joiner, owner)
}

/// Returns the service whose network a spec joins.
pub fn owner<'a>(state: &'a State, joiner: &ServiceSpec) -> Option<&'a Arc<Service>> {
    let owner = named(state, &joiner.task.options.network_owner.as_ref()?.service)?;
    in_one_stack(joiner, &owner.spec).then_some(owner)
}

/// Like [`owner`], for a task, whose spec may be older than that of its service.
pub(crate) fn owner_of_task<'a>(state: &'a State, joiner: &Task) -> Option<&'a Arc<Service>> {
    let owner = named(state, &joiner.spec.options.network_owner.as_ref()?.service)?;
    in_one_stack(&state.service(joiner.service)?.spec, &owner.spec).then_some(owner)
}

/// Lists the services that join the network of a spec.
pub fn joiners<'a>(state: &'a State, owner: &ServiceSpec) -> Vec<&'a Arc<Service>> {
    if !owner.task.options.shares_network {
        return Vec::new();
    }
    state.services().filter(|it| joins(&it.spec, owner)).collect()
}

/// Lists the services that a spec is in one namespace with: its owner, and all joiners but itself.
pub(crate) fn partners<'a>(state: &'a State, spec: &ServiceSpec) -> Vec<&'a Arc<Service>> {
    let owner = owner(state, spec);
    let mut all = joiners(state, owner.map_or(spec, |owner| &owner.spec));
    all.retain(|it| it.spec.name != spec.name);
    all.extend(owner);
    all
}

/// Returns a task for each joiner that the node of an owner's task has to suit. A release writes the
/// owner first, so this includes the specs that it has yet to write.
pub(crate) fn planned_joiners(state: &State, owner: &Task) -> Vec<Task> {
    let service = state.service(owner.service).filter(|_| owner.spec.options.shares_network);
    let Some(service) = service else { return Vec::new() };
    let open = state.releases().filter(|it| it.started && !it.state.has_ended());
    let coming = open
        .flat_map(|release| release.steps())
        .filter(|step| step.goal == StepGoal::Deploy && step.state == StepState::Pending)
        .map(|step| (step.id, &step.spec));
    let specs = state.services().map(|it| (it.id, &it.spec)).chain(coming);
    let specs: BTreeMap<_, _> = specs
        .filter(|(_, spec)| joins(spec, &service.spec) && !spec.labels.contains_key(RUN_LABEL))
        .collect();
    // The replacement of an owner moves its joiners with it.
    let planned = |(id, spec)| Task { replaces: owner.replaces, ..Task::planned(id, spec, 1) };
    specs.into_iter().map(planned).collect()
}

/// Returns the owner's task that a new task of a joiner is bound to.
pub(crate) fn task_to_join<'a>(state: &'a State, joiner: &Task) -> Option<&'a Arc<Task>> {
    state.tasks_of_service(owner_of_task(state, joiner)?.id).find(|task| {
        task.is_wanted()
            && task.spec.options.shares_network
            && task.status.state >= TaskState::Assigned
            && task.replaces.is_none()
    })
}

/// Checks whether the task that a joiner is bound to has ended, or is to stop.
pub(crate) fn has_lost_owner(state: &State, joiner: &Task) -> bool {
    // One that is suspended returns with its node, as the joiner does.
    let lasts = |owner: &Arc<Task>| owner.is_wanted() || owner.is_suspended();
    joiner.network_task.is_some_and(|id| !state.task(id).is_some_and(lasts))
}
