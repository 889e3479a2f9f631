//! Decides who may act inside a task, and who may read the data of a volume.

use crate::admission::refusal::Reach;
use crate::admission::team::Team;
use crate::admission::{Refusal, admins_only, privileges, volumes};
use crate::caller::Scope;
use crate::shared_network;
use crate::store::State;
use weft_proto::ServiceId;
use weft_proto::object::Task;
use weft_proto::spec::{ServiceSpec, TaskSpec};

/// Checks that someone may run commands in a task, and read and write its files: in a request, or by
/// a command that the cluster runs for them later.
///
/// # Errors
/// They may only read, the task is another stack's, or it reaches more of its node than they could
/// let it.
pub fn check_task_access(state: &State, scope: &Scope, task: &Task) -> Result<(), Refusal> {
    if scope.is_viewer() {
        return Err(Refusal::Viewer);
    }
    let service = state.service(task.service);
    if let Some(stack) = scope.only()
        && !service.is_some_and(|service| scope.has(&service.spec.labels))
    {
        return Err(Refusal::ForeignTask(stack.clone()));
    }
    let node = task.node.and_then(|id| state.node(id));
    let place = node.map(|node| (node.id, node.description.hostname.as_str()));
    let volumes = || task.volumes(place).into_iter().map(|(name, _)| name).collect();
    check_reach(state, scope, &task.spec, volumes)?;
    // By the task's own spec, since its service may have left the network meanwhile.
    let spec = service.map(|it| ServiceSpec { task: task.spec.clone(), ..it.spec.clone() });
    spec.map_or(Ok(()), |spec| check_partners(state, scope, &spec))
}

/// Checks that the caller may change the files of a service's tasks.
///
/// # Errors
/// They reach more of their nodes than the caller could let them.
pub fn check_access(state: &State, scope: &Scope, spec: &ServiceSpec) -> Result<(), Refusal> {
    check_own_access(state, scope, spec)?;
    check_partners(state, scope, spec)
}

/// Checks the services that a spec shares a network with.
fn check_partners(state: &State, scope: &Scope, spec: &ServiceSpec) -> Result<(), Refusal> {
    for partner in shared_network::partners(state, spec) {
        if let Err(Refusal::NoAccess(what)) = check_own_access(state, scope, &partner.spec) {
            return Err(Refusal::NoAccess(Reach::of(what).through_network_of(partner).what));
        }
    }
    Ok(())
}

fn check_own_access(state: &State, scope: &Scope, spec: &ServiceSpec) -> Result<(), Refusal> {
    let volumes = || volumes::mounted(state, ServiceId::FIRST, spec).into_keys().collect();
    check_reach(state, scope, &spec.task, volumes)
}

/// Refuses a task that reaches more of its node than the caller could let it. `volumes` lists the
/// names of its volumes.
fn check_reach(
    state: &State,
    scope: &Scope,
    task: &TaskSpec,
    volumes: impl FnOnce() -> Vec<String>,
) -> Result<(), Refusal> {
    let reach = match Team::of(state, scope) {
        Some(team) => {
            let mut reach = privileges::on_node(&team, task);
            reach.extend(volumes().iter().filter_map(|name| volumes::on_node(&team, name)));
            reach
        }
        None if scope.is_admin() => return Ok(()),
        None => admins_only::in_task(state, task, volumes()),
    };
    reach.into_iter().next().map_or(Ok(()), |reach| Err(Refusal::NoAccess(reach.what)))
}

/// Checks that the caller may have the data of a volume copied, which is as good as reading it.
///
/// # Errors
/// Its options lead to a path of the node that the caller could not mount.
pub fn check_volume_access(state: &State, scope: &Scope, name: &str) -> Result<(), Refusal> {
    match Team::of(state, scope) {
        Some(team) => volumes::on_node(&team, name).map_or(Ok(()), |it| Err(team.refuse(it))),
        None if scope.is_admin() => Ok(()),
        None => {
            admins_only::in_volume(state, name).map_or(Ok(()), |it| Err(Refusal::AdminOnly(it)))
        }
    }
}
