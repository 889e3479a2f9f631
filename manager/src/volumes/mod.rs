//! Keeps tasks with their data: decides which nodes have the volumes of a task, and records new
//! volumes. Pure.
//!
//! As in Docker, a volume has separate data on each node that uses it. A slot of a service stays
//! with the data that it started with. A new slot starts where there is data that no other slot of
//! its service uses, and otherwise on any node. So a single replica finds the volume of a former
//! service, and several replicas that share a name spread over the nodes. Global services have a
//! task, and data, on each node.

mod cleanup;
mod image_declared;
mod location;
mod usage;

pub use cleanup::{Loss, tidy, without_node};
pub use location::{Home, VolumeTable};
pub use usage::users;

use crate::store::State;
use std::collections::BTreeMap;
use weft_proto::NodeId;
use weft_proto::command::Change;
use weft_proto::object::{Task, Volume, VolumeCopy};
use weft_proto::spec::{
    DataSource, MountSource, TaskSpec, VolumeSource, VolumeSpec, is_kept_by_node,
};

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

/// Returns the volumes that the image of a task declared, and that are on its node. They do not keep it there.
pub fn declared(state: &State, task: &Task) -> Vec<String> {
    let node = task.node.and_then(|id| state.node(id));
    let (Some(node), Some(_)) = (node, &task.spec.image) else {
        return Vec::new();
    };
    let prefix = format!("{}-", task.volume_prefix());
    let requested: Vec<String> = task.volumes(None).into_iter().map(|(name, _)| name).collect();
    node.description
        .volumes
        .iter()
        .filter(|name| name.starts_with(&prefix) && !requested.contains(name))
        .cloned()
        .collect()
}

/// Returns the names of the volumes that pin a task to their node.
pub fn pinning_volumes(state: &State, task: &Task) -> Vec<String> {
    task.volumes(None)
        .into_iter()
        .filter(|(name, source)| is_kept(state, name, source))
        .map(|(name, _)| name)
        .collect()
}

/// Describes data that only one task of a replica may use at a time, as in `volume db`; `None` if
/// the task has none. Its replacement must not start before it has stopped.
pub fn exclusive_data(state: &State, task: &Task) -> Option<String> {
    let mounted = task.data_mounts(None).into_iter().find(|mount| mount.writable);
    let declared = || declared(state, task).into_iter().find(|name| task.keeps_image_volume(name));
    let source = mounted.map(|mount| mount.source).or_else(|| declared().map(DataSource::Volume));
    source.as_ref().map(DataSource::describe)
}

/// Checks whether the data of a mounted volume is local to single nodes. A mount without driver and
/// options uses those that the volume was created with.
fn is_kept(state: &State, name: &str, source: &VolumeSource) -> bool {
    if source.driver.is_some() || !source.driver_options.is_empty() {
        return is_kept_by_node(source.driver.as_deref(), &source.driver_options);
    }
    let known = state.volume_named(name);
    known.is_none_or(|volume| volume.is_kept_by_node())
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
