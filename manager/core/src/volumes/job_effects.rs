//! Tells the orchestrator and the scheduler what volume jobs mean for a task.

use crate::shared_network;
use crate::store::State;
use std::sync::Arc;
use weft_proto::object::{JobKind, JobPhase, Task, VolumeJob};

/// Checks whether a task mounts a volume, or its image declares it.
pub fn mounts_volume(state: &State, task: &Task, name: &str) -> bool {
    let node = task.node.and_then(|id| state.node(id));
    let place = node.map(|node| (node.id, node.description.hostname.as_str()));
    task.keeps_image_volume(name) || task.volumes(place).iter().any(|(own, _)| own == name)
}

/// Checks whether a task has to be on the node of a volume: it mounts it, or shares a network with a
/// service that does.
pub fn moves_with(state: &State, task: &Task, name: &str) -> bool {
    let through_network = || {
        let service = state.service(task.service);
        let partners = service.into_iter().flat_map(|it| shared_network::partners(state, &it.spec));
        partners
            .map(|it| Task::planned(it.id, &it.spec, 1))
            .any(|it| mounts_volume(state, &it, name))
    };
    mounts_volume(state, task, name)
        || task.spec.options.is_in_shared_network() && through_network()
}

fn job_of<'a>(
    state: &'a State,
    task: &Task,
    wanted: impl Fn(&VolumeJob) -> bool,
) -> Option<&'a Arc<VolumeJob>> {
    state.open_jobs().filter(|job| wanted(job)).find(|job| {
        // Other replicas may have their own copies under the same name.
        let node = task.node.or_else(|| state.task(task.replaces?)?.node);
        let is_near = job.kind != JobKind::Move || [None, job.from, job.to].contains(&node);
        let concerns = if job.kind == JobKind::Move { moves_with } else { mounts_volume };
        is_near && job.names().any(|name| concerns(state, task, name))
    })
}

/// Returns the job that keeps a task from running.
pub fn holding_job<'a>(state: &'a State, task: &Task) -> Option<&'a Arc<VolumeJob>> {
    job_of(state, task, VolumeJob::holds_tasks)
}

/// Returns the move that is about to take a task to another node. Its replacement is prepared there,
/// and starts once the move is done.
pub fn moving_job<'a>(state: &'a State, task: &Task) -> Option<&'a Arc<VolumeJob>> {
    job_of(state, task, |job| {
        job.kind == JobKind::Move && job.is_active() && job.phase >= JobPhase::Preparing
    })
}

/// Returns the job for which a task without a node has to wait: any that holds it, unless the task is
/// the replacement that a move prepares.
pub fn switching_job<'a>(state: &'a State, task: &Task) -> Option<&'a Arc<VolumeJob>> {
    let is_prepared = task.replaces.is_some() && moving_job(state, task).is_some();
    holding_job(state, task).filter(|_| !is_prepared)
}
