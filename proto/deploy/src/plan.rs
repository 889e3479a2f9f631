//! Decides what a deployment has to do for a service beyond writing its spec.

use std::collections::BTreeSet;
use weft_proto::object::{Service, Task, UpdateState};
use weft_proto::spec::{DataSource, RestartCondition, ServiceSpec};
use weft_proto::{NodeId, ServiceId};

/// Checks whether a service is created anew, because it becomes a job or stops being one. Nothing is
/// interrupted by replacing what only ever runs to completion.
pub fn is_replaced(old: &ServiceSpec, is_job: bool, awaited: bool) -> bool {
    match (old.mode.is_job(), is_job) {
        (false, true) => awaited,
        (true, false) => old.schedule.is_none(),
        (true, true) | (false, false) => false,
    }
}

/// Checks whether a deployment runs a service again once it has [failed](ended_in_failure), as
/// `docker compose up` would. Jobs that are not `awaited` may be unsafe to repeat.
pub fn is_repeated(service: &Service, awaited: bool) -> bool {
    let restart = service.spec.task.restart;
    let gives_up = restart.condition == RestartCondition::None || restart.max_attempts > 0;
    let repeats = if service.spec.mode.is_job() { awaited } else { gives_up };
    repeats
        && service.run.is_none_or(|run| !run.closed)
        && !service.stopped
        && service.spec.schedule.is_none()
}

/// Checks whether no task of a service is alive, and a slot has ended without success.
pub fn ended_in_failure(service: &Service, tasks: &[&Task]) -> bool {
    let run = service.run.map_or(0, |run| run.iteration);
    let succeeded =
        |slot| tasks.iter().any(|task| task.slot == slot && service.is_completed_by(task));
    let failed = |task: &&Task| {
        task.iteration == run
            && service.spec.task.keeps_tasks_of(&task.spec)
            && !succeeded(task.slot)
    };
    tasks.iter().all(|task| task.status.state.is_terminal()) && tasks.iter().any(failed)
}

/// Returns data that `writer` writes to, and that a service starts writing to with its `new` spec.
/// Usually the two are the same service under different names.
pub fn takes_over(
    old: Option<&ServiceSpec>,
    new: &ServiceSpec,
    writer: &ServiceSpec,
) -> Option<DataSource> {
    newly_written_data(old, new).intersection(&written_data(writer)).next().cloned()
}

/// Returns the data that a service starts writing to with its `new` spec.
pub fn newly_written_data(old: Option<&ServiceSpec>, new: &ServiceSpec) -> BTreeSet<DataSource> {
    &written_data(new) - &old.map(written_data).unwrap_or_default()
}

/// Returns the volumes and bind mounts that the tasks of a service write to.
pub fn written_data(spec: &ServiceSpec) -> BTreeSet<DataSource> {
    if spec.task.mounts.is_empty() {
        return BTreeSet::new();
    }
    let written = |task: Task| -> Vec<DataSource> {
        // Any node will do: two services have the same name there if they have it everywhere.
        let mounts = task.data_mounts(Some((NodeId::FIRST, "node"))).into_iter();
        let named = mounts.filter(|mount| mount.volume.is_none_or(|volume| volume.name.is_some()));
        named.filter(|mount| mount.writable).map(|mount| mount.source).collect()
    };
    Task::all_planned(ServiceId::FIRST, spec).flat_map(written).collect()
}

/// Checks whether the update or rollback of a service is paused, and can be resumed.
pub fn is_paused(service: &Service) -> bool {
    let state = service.update.as_ref().map(|update| update.state);
    !service.stopped && matches!(state, Some(UpdateState::Paused | UpdateState::RollbackPaused))
}
