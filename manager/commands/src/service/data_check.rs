//! Refuses a change that gives a service other data, or warns of it. Pure.

use crate::error::ApiError;
use weft_core::membership::recovery_check;
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_core::volumes;
use weft_proto::command::Change;
use weft_proto::object::{Object, Service, Task};
use weft_proto::spec::ServiceSpec;

/// Maximum number of changes that a message names, and of those at one path. Each replica may have its
/// own volume there, which must not push the other paths out.
const MAX_LISTED: usize = 40;
const MAX_LISTED_OF_PATH: usize = 4;

/// Refuses to replace `old` unless that keeps its data, or is forced.
pub fn check(
    state: &State,
    old: Option<&Service>,
    written: &mut Decision<Service>,
    force: bool,
) -> Result<(), ApiError> {
    let Some(old) = old else { return Ok(()) };
    if force {
        // For the nodes, which check the image.
        mark_forced(written);
        return Ok(());
    }
    check_kept(state, old, &written.outcome)
}

/// Refuses `new` unless it has the data of `old`.
pub(crate) fn check_kept(state: &State, old: &Service, new: &Service) -> Result<(), ApiError> {
    match changes(state, old, new) {
        Some(changes) => Err(ApiError::OtherData { service: old.spec.name.clone(), changes }),
        None => Ok(()),
    }
}

/// As [`check`], for a request to update a service. Docker's clients express `--force` only by the
/// counter in the spec, which a restart raises too.
pub fn check_update(
    state: &State,
    written: &mut Decision<Service>,
    force: bool,
) -> Result<(), ApiError> {
    let (old, new) = (state.service(written.outcome.id), &written.outcome.spec);
    let by_counter = old.is_some_and(|old| {
        let count = old.spec.task.force_update;
        new.task.force_update > count && new.with_force_update(count).task != old.spec.task
    });
    check(state, old.map(|old| &**old), written, force || by_counter)
}

fn mark_forced(written: &mut Decision<Service>) {
    for change in &mut written.changes {
        if let Change::Put { object: Object::Service(service), .. } = change
            && let Some(update) = service.update.as_mut().filter(|it| !it.state.has_ended())
        {
            update.forced = true;
            written.outcome.update.clone_from(&service.update);
        }
    }
}

fn changes(state: &State, old: &Service, new: &Service) -> Option<String> {
    let changed = Vec::from_iter(volumes::data_changes(state, old, new));
    let removed = removed_volumes(state, old, new);
    let count = changed.len() + removed.len();
    let paths = changed.chunk_by(|one, other| one.path == other.path);
    let listed = paths.flat_map(|same| same.iter().take(MAX_LISTED_OF_PATH));
    let mut texts = Vec::from_iter(listed.map(ToString::to_string).chain(removed).take(MAX_LISTED));
    if count > texts.len() {
        texts.push(format!("and {} more", count - texts.len()));
    }
    (!texts.is_empty()).then(|| texts.join("; "))
}

/// Names the volumes that a rollback would create again.
fn removed_volumes(state: &State, old: &Service, new: &Service) -> Vec<String> {
    let goes_back = new.update.as_ref().is_some_and(|update| update.state.is_rollback());
    if !goes_back || old.spec.task.mounts == new.spec.task.mounts {
        return Vec::new();
    }
    let [before, after] = [old, new].map(|it| Task::planned(it.id, &it.spec, 1));
    let kept = before.data_mounts(None);
    after
        .data_mounts(None)
        .into_iter()
        .filter(|it| it.volume.is_some() && !after.spec.deploys_files_to(&it.source))
        .map(|mount| mount.source)
        .filter(|it| {
            kept.iter().all(|old| old.source != *it) && state.volume_named(it.as_str()).is_none()
        })
        .map(|volume| format!("volume {volume} no longer exists, and starts empty"))
        .collect()
}

/// Returns the warnings about the data of a service that is written to `before`, which gives `after`.
pub(crate) fn warnings(before: &State, after: &State, new: &Service) -> Vec<String> {
    let old = before.service(new.id);
    let name = &new.spec.name;
    let changed = old.and_then(|old| changes(before, old, new));
    let changed =
        changed.map(|it| format!("service {name} gets other data, and none is deleted: {it}"));
    let mut warnings = Vec::from_iter(changed);
    if recovery_check::is_on_hold(after) {
        warnings.push(format!("{name} gets no new tasks while the cluster is on hold after its recovery: see \"weft status\""));
    }
    if old.is_none_or(|old| placement(&old.spec) != placement(&new.spec)) {
        warnings.extend(volumes::sharing_notes(after, new));
    }
    warnings
}

/// Returns the settings that decide with whom a service shares files.
fn placement(spec: &ServiceSpec) -> impl PartialEq {
    let task = &spec.task;
    (
        spec.mode,
        &task.mounts,
        &task.constraints,
        &task.preferences,
        task.max_per_node,
        &task.host_ports,
    )
}
