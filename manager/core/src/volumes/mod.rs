//! Keeps tasks with their data: decides which nodes have the volumes and bind mounts of a task, and
//! records new volumes. Pure; [`jobs`] moves and backs up the data.
//!
//! As in Docker, a volume has separate data on each node that uses it. The nodes report what each
//! of these copies holds and which replicas have used it. A replica returns to the copy that it
//! used last, and waits if that is out of reach or lost. A replica without a history takes the copy
//! that has data, waits for a user's choice if several have, and otherwise starts on any node.
//! Global services have a task, and data, on each node.

mod copies;
mod copy_affinity;
mod current_copies;
mod group_placement;
pub mod hostnames;
mod image_declared;
mod job_effects;
mod lost_copies;
mod node_and_service_removal;
mod overlap;
pub(crate) mod path_changes;
mod placement_recheck;
pub mod quorum;
mod replica_binds;
mod scheduling_table;
mod shared_storage;
mod sharing;
mod task_placement;
mod usage;
mod ways_back;

pub(crate) use crate::volumes::current_copies::nodes_that_may_have_written;
pub use crate::volumes::current_copies::{CurrentCopy, chosen_epoch, current_copies};
pub use crate::volumes::job_effects::{
    holding_job, mounts_volume, moves_with, moving_job, switching_job,
};
pub use crate::volumes::lost_copies::{
    awaited, describe_lost, end_wait, fate, possibly_lost, set_lost,
};
pub use crate::volumes::node_and_service_removal::{
    Loss, lost_with, tidy, without_node, without_revoked_node,
};
pub use crate::volumes::placement_recheck::{may_start, misplaced};
pub use crate::volumes::scheduling_table::{VolumeTable, derived_id};
pub use crate::volumes::task_placement::{Cause, Home, Wait};
pub(crate) use crate::volumes::ways_back::silent_home;
pub use copies::SUPERSEDED;
pub use image_declared::{is_anonymous_of, record_declared, slot_in_name};
pub use overlap::{OverlapObstacle, overlap_obstacle};
pub use path_changes::{Bypass, bypasses, data_changes, writes_left_behind};
pub use shared_storage::{held_storage, written_alone};
pub use sharing::{scattered_volumes, sharing_notes, split_volumes};
pub use usage::{VolumeUser, users};
pub use ways_back::{advice, spare_copies, way_to_spare, ways_back};

use crate::store::State;
use crate::volumes::copy_affinity::Kind;
use std::collections::BTreeMap;
use weft_proto::command::Change;
use weft_proto::object::{Content, Task, Volume, VolumeCopy};
use weft_proto::spec::{
    DataSource, Labels, Mode, MountSource, ServiceSpec, TaskSpec, VolumeSource, VolumeSpec,
    is_kept_by_node,
};
use weft_proto::{NodeId, ServiceId};

/// Returns the nodes that had a volume of this name before the cluster recorded it.
pub fn existing(state: &State, name: &str) -> BTreeMap<NodeId, VolumeCopy> {
    let reported = image_declared::reported_by(state).remove(name);
    reported.into_iter().flatten().map(|node| (node, VolumeCopy::default())).collect()
}

/// Returns the change that stores a new or changed volume.
pub fn put(volume: Volume) -> Change {
    match volume.meta.version {
        0 => Change::create(volume),
        _ => Change::update(volume),
    }
}

/// Returns the volumes that the image of a task declared, and that are on its node.
pub fn declared(state: &State, task: &Task) -> Vec<String> {
    let node = task.node.and_then(|id| state.node(id)).filter(|_| task.spec.image.is_some());
    let prefix = task.volume_prefix();
    node.into_iter()
        .flat_map(|node| node.description.volumes.range(prefix.clone()..))
        .take_while(|name| name.starts_with(&prefix))
        .filter(|name| task.keeps_image_volume(name))
        .cloned()
        .collect()
}

/// Returns the names of the volumes, and the paths of the bind mounts, whose data keeps a task on
/// its node.
pub fn pinning_volumes(state: &State, task: &Task) -> Vec<String> {
    let mounted = task.data_mounts(None).into_iter().filter_map(|mount| match mount.volume {
        Some(volume) => {
            is_kept(state, mount.source.as_str(), volume).then_some((mount.source, Kind::Volume))
        }
        None => Some((mount.source, Kind::Bind)),
    });
    let declared = declared(state, task).into_iter();
    let sources: Vec<_> =
        mounted.chain(declared.map(|name| (DataSource::Volume(name), Kind::ImageVolume))).collect();
    if sources.is_empty() {
        return Vec::new();
    }
    let table = VolumeTable::new(state);
    let pins = |(source, kind): &(DataSource, Kind)| match table.affinity(
        task,
        *kind,
        &table.copies(source),
        true,
    ) {
        Ok(affinity) => affinity.required.is_some_and(|nodes| nodes.iter().eq(&task.node)),
        Err(_) => true,
    };
    sources.into_iter().filter(pins).map(|(source, _)| source.into()).collect()
}

/// Describes data that only one task of a replica may use at a time, as in `volume db`; `None` if
/// the task has none. Only [`overlap_obstacle`] makes an exception, for an update on one node.
pub fn exclusive_data(state: &State, task: &Task) -> Option<String> {
    written_sources(state, task).first().map(DataSource::describe)
}

/// Lists the data that a task can write to: its mounts, and then the volumes that its image declared.
fn written_sources(state: &State, task: &Task) -> Vec<DataSource> {
    let node = task.node.and_then(|id| state.node(id));
    let is_socket = |source: &DataSource| {
        let copy = node.and_then(|node| node.description.data.copies.get(source));
        copy.is_some_and(|copy| copy.content == Content::Special)
    };
    let place = node.map_or((NodeId::FIRST, ""), |node| (node.id, &node.description.hostname));
    let mounted = task
        .data_mounts(Some(place))
        .into_iter()
        .filter(|mount| mount.writable && !is_socket(&mount.source))
        .map(|mount| mount.source);
    mounted.chain(declared(state, task).into_iter().map(DataSource::Volume)).collect()
}

/// Checks whether the task runs a replica, which has successors and a choice of nodes.
fn is_replicated(state: &State, task: &Task) -> bool {
    let service = state.service(task.service);
    service.is_some_and(|service| matches!(service.spec.mode, Mode::Replicated { .. }))
}

/// Checks whether a service has several replicas, which all mount this source.
fn replicas_mount_one(id: ServiceId, spec: &ServiceSpec, source: &DataSource) -> bool {
    let mounts = |slot| {
        Task::planned(id, spec, slot).data_mounts(None).iter().any(|it| it.source == *source)
    };
    // A job that takes its turns has one task at a time.
    let takes_turns = matches!(spec.mode, Mode::ReplicatedJob { max_concurrent: 1, .. });
    spec.mode.slots() > Some(1) && !takes_turns && mounts(1) && mounts(2)
}

/// Checks whether the data of a mounted volume is local to single nodes.
fn is_kept(state: &State, name: &str, source: &VolumeSource) -> bool {
    let (driver, options) = driver_and_options(state, name, source);
    is_kept_by_node(driver, options)
}

/// Returns those of a mount, or if it has none, those that the volume was created with.
fn driver_and_options<'a>(
    state: &'a State,
    name: &str,
    source: &'a VolumeSource,
) -> (Option<&'a str>, &'a Labels) {
    match state.volume_named(name) {
        Some(known) if source.driver.is_none() && source.driver_options.is_empty() => {
            (known.spec.driver.as_deref(), &known.spec.options)
        }
        Some(_) | None => (source.driver.as_deref(), &source.driver_options),
    }
}

/// Returns a task whose mounts default to the driver and options of their volumes, since the node
/// creates the volume when the task starts.
pub fn with_drivers(state: &State, task: &Task) -> Task {
    let mut task = Task::clone(task);
    let Some(node) =
        task.node.and_then(|id| state.node(id)).filter(|_| !task.spec.mounts.is_empty())
    else {
        return task;
    };
    let place = (node.id, node.description.hostname.as_str());
    let known: Vec<Option<VolumeSpec>> = task
        .volumes(Some(place))
        .into_iter()
        .map(|(name, source)| {
            let silent = source.driver.is_none() && source.driver_options.is_empty();
            let volume = state.volume_named(&name).filter(|_| silent)?;
            let message = volume.spec.driver.is_some() || !volume.spec.options.is_empty();
            message.then(|| volume.spec.clone())
        })
        .collect();
    if known.iter().all(Option::is_none) {
        return task;
    }
    let mut spec = TaskSpec::clone(&task.spec);
    let sources = spec.mounts.iter_mut().filter_map(|mount| match &mut mount.source {
        MountSource::Volume(source) => Some(source),
        MountSource::Bind(_) | MountSource::Tmpfs(_) => None,
    });
    for (source, known) in sources.zip(known) {
        if let Some(known) = known {
            (source.driver, source.driver_options) = (known.driver, known.options);
        }
    }
    task.spec = spec.into();
    task
}
