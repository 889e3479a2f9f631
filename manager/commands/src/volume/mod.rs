//! Creates, lists and relabels volumes.

pub mod backup_target;
pub mod data_choice;
pub(crate) mod data_copies;
pub(crate) mod data_warnings;
pub(crate) mod dump_author;
pub mod earlier_data;
mod handover;
pub mod job;
mod removal;
pub mod removed;
mod size_history;
pub mod sizes;

pub use removal::remove;

use crate::error::ApiError;
use crate::volume::data_copies::Copies;
use crate::{lookup, size_limit, viewers};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_core::volumes::VolumeUser;
use weft_core::{admission, volume_jobs, volumes};
use weft_proto::command::Change;
use weft_proto::object::{Meta, Service, Task, Volume};
use weft_proto::spec::{
    DOCKER_STACK_LABEL, DataSource, Labels, MountSource, TaskSpec, VolumeSpec, is_protection_label,
    stack_of,
};
use weft_proto::{NodeId, VolumeId, wire};

/// Creates a volume, or returns the existing one of this name: as in Docker, that is not an error
/// if driver and options match. Its data is created with the first task.
pub fn create(
    state: &State,
    scope: &Scope,
    id: VolumeId,
    spec: &VolumeSpec,
) -> Result<Decision<Volume>, ApiError> {
    viewers::check_not_hidden(&wire::VolumeSpec::from(spec))?;
    admission::check_volume(state, scope, spec)?;
    size_limit::labels("volume", &spec.name, &[&spec.labels, &spec.options])?;
    check_protection(state, &spec.labels)?;
    let same = |known: &VolumeSpec| {
        (known.driver(), &known.options) == (spec.driver(), &spec.options)
            && scope.has(&known.labels)
    };
    let found = state.volume(id).or_else(|| state.volume_named(&spec.name));
    match found {
        Some(found) if found.id == id || same(&found.spec) => {
            Ok(Decision { changes: Vec::new(), outcome: Volume::clone(found) })
        }
        Some(_) => Err(ApiError::VolumeTaken(spec.name.clone())),
        None => {
            let volume = Volume {
                meta: Meta::default(),
                id,
                spec: with_owner(spec),
                slot: None,
                replaced_at: None,
                hostnames: Default::default(),
                dump_author: dump_author::of_volume(scope, (&spec.labels, &spec.labels), None),
                copies: volumes::existing(state, &spec.name),
            };
            Ok(Decision { changes: vec![Change::create(volume.clone())], outcome: volume })
        }
    }
}

/// Records the owner of a volume that a user creates for a stack.
fn with_owner(spec: &VolumeSpec) -> VolumeSpec {
    let mut owned = spec.clone();
    if let Some(stack) = stack_of(&spec.labels) {
        owned.labels.entry(DOCKER_STACK_LABEL.to_owned()).or_insert_with(|| stack.to_owned());
    }
    owned
}

/// Checks the labels of a new volume. Releases without backups took any label, so only those that are
/// clearly meant as settings have to be known.
fn check_protection(state: &State, labels: &Labels) -> Result<(), ApiError> {
    let prefixes = ["weft.backup", "weft.copy", "weft.standby", "weft.failover"];
    let is_setting = |key: &str| prefixes.iter().any(|prefix| key.starts_with(prefix));
    if labels.keys().any(|key| is_setting(key)) {
        volume_jobs::check_labels(state, labels, is_setting)?;
    }
    Ok(())
}

/// Checks the labels that the mounts of a service give to the volumes that they create.
pub(crate) fn check_mounts(state: &State, spec: &TaskSpec) -> Result<(), ApiError> {
    spec.mounts.iter().try_for_each(|mount| match &mount.source {
        MountSource::Volume(volume) => {
            let exists =
                volume.name.as_ref().is_some_and(|name| state.volume_named(name).is_some());
            if exists { Ok(()) } else { check_protection(state, &volume.labels) }
        }
        MountSource::Bind(_) | MountSource::Tmpfs(_) => Ok(()),
    })
}

/// Adds and removes labels.
pub fn relabel(
    state: &State,
    scope: &Scope,
    target: &str,
    (added, removed): (&Labels, &[String]),
) -> Result<Decision<Volume>, ApiError> {
    let old = lookup::volume(state, scope, target)?;
    let mut volume = Volume::clone(&old);
    volume.spec.labels.retain(|key, _| !removed.contains(key));
    volume.spec.labels.extend(added.clone());
    viewers::check_not_hidden(&wire::VolumeSpec::from(&volume.spec))?;
    let labels = &volume.spec.labels;
    volume.dump_author = dump_author::of_volume(scope, (labels, added), old.dump_author);
    let mut changes = handover::follow(state, scope, &old, &volume)?;
    if added.keys().chain(removed).any(|key| is_protection_label(key)) {
        admission::check_volume_access(state, scope, &volume.spec.name)?;
        volume_jobs::check_labels(state, labels, |key| added.contains_key(key))?;
    }
    size_limit::changed_labels("volume", &volume.spec.name, &old.spec.labels, labels)?;
    if volume != *old {
        changes.push(Change::update(volume.clone()));
    }
    Ok(Decision { changes, outcome: volume })
}

/// Lists one volume, or all of them by name when `target` is empty, with their copies and users.
pub fn list(
    state: &State,
    scope: &Scope,
    target: &str,
) -> Result<Vec<wire::VolumeListing>, ApiError> {
    let mut found: Vec<Arc<Volume>> = match target {
        "" => {
            let mine = |volume: &&Arc<Volume>| scope.has(&volume.spec.labels);
            state.volumes().filter(mine).cloned().collect()
        }
        target => vec![lookup::volume(state, scope, target)?],
    };
    found.sort_by(|a, b| a.spec.name.cmp(&b.spec.name));
    let users = volumes::users(state, |labels| scope.has(labels));
    let recorded = |volume: Arc<Volume>| wire::VolumeListing {
        hostnames: volume.copies.keys().map(|node| hostname(state, *node)).collect(),
        volume: Some((&*volume).into()),
        dump_refused: volume_jobs::is_dump_refused(state, &volume.spec.name),
        ..listing(state, scope, &DataSource::Volume(volume.spec.name.clone()), &users)
    };
    Ok(found.into_iter().map(recorded).collect())
}

/// As [`list`], with the volumes and bind mounts that only nodes know of.
pub fn list_all(
    state: &State,
    scope: &Scope,
    target: &str,
) -> Result<Vec<wire::VolumeListing>, ApiError> {
    let sources = match target {
        "" => data_copies::reported_sources(state),
        target => target.parse().into_iter().collect(),
    };
    let users = volumes::users(state, |labels| scope.has(labels));
    let mut found: Vec<wire::VolumeListing> = sources
        .iter()
        .filter(|source| state.volume_named(source.as_str()).is_none())
        .filter(|source| is_visible(state, scope, source))
        .map(|source| listing(state, scope, source, &users))
        .filter(|listing| !listing.copies.is_empty())
        .collect();
    if target.is_empty() || found.is_empty() {
        found.extend(list(state, scope, target)?);
    }
    found.sort_by(|a, b| a.source.cmp(&b.source));
    Ok(found)
}

fn listing(
    state: &State,
    scope: &Scope,
    source: &DataSource,
    users: &BTreeMap<String, BTreeSet<VolumeUser>>,
) -> wire::VolumeListing {
    let users: Vec<VolumeUser> = match source {
        DataSource::Volume(name) => users.get(name).into_iter().flatten().cloned().collect(),
        DataSource::Bind(_) => mounted_by(state, scope, source)
            .map(|it| VolumeUser::Service(it.spec.name.clone()))
            .collect(),
    };
    let services = users.iter().filter_map(|user| match user {
        VolumeUser::Service(name) => Some(name.to_string()),
        VolumeUser::HiddenService | VolumeUser::HiddenTask | VolumeUser::Task(_) => None,
    });
    let writes =
        |task: Task| task.data_mounts(None).iter().any(|it| it.source == *source && it.writable);
    let is_clusters = match source {
        DataSource::Volume(name) => state.volume_named(name).is_some_and(|it| it.is_kept_by_node()),
        DataSource::Bind(_) => mounted_by(state, scope, source)
            .any(|it| Task::all_planned(it.id, &it.spec).any(writes)),
    };
    let copies = Copies::of(state, source);
    // Until `add_protection` finds one.
    let no_backup = is_clusters && copies.has_local_data();
    wire::VolumeListing {
        source: source.to_string(),
        copies: copies.listings(scope),
        protection: no_backup.then(|| wire::VolumeProtection { no_backup, ..Default::default() }),
        services: services.collect(),
        users: users.iter().map(ToString::to_string).collect(),
        ..wire::VolumeListing::default()
    }
}

/// Returns the services in `scope` that keep data in a source, whichever node they run on.
fn mounted_by<'a>(
    state: &'a State,
    scope: &Scope,
    source: &DataSource,
) -> impl Iterator<Item = &'a Arc<Service>> {
    let mounts =
        move |task: Task| task.data_mounts(None).iter().any(|mount| mount.source == *source);
    state
        .services()
        .filter(move |service| {
            !service.spec.task.mounts.is_empty() && scope.has(&service.spec.labels)
        })
        .filter(move |service| Task::all_planned(service.id, &service.spec).any(mounts))
}

/// Checks whether the caller may see a source and choose between its copies. Users of a stack may
/// only if it is a volume of that stack, or would become one.
pub(crate) fn is_visible(state: &State, scope: &Scope, source: &DataSource) -> bool {
    let (stack, name) = match (scope.only(), source) {
        (None, _) => return true,
        (Some(_), DataSource::Bind(_)) => return false,
        (Some(stack), DataSource::Volume(name)) => (stack, name),
    };
    match state.volume_named(name) {
        Some(volume) => scope.has(&volume.spec.labels),
        None => {
            name.starts_with(&format!("{stack}_"))
                && mounted_by(state, scope, source).next().is_some()
        }
    }
}

fn hostname(state: &State, node: NodeId) -> String {
    match state.node(node) {
        Some(node) => node.description.hostname.clone(),
        None => node.short().to_owned(),
    }
}

/// Warns about the volumes of a service that are empty although they have a backup.
pub(crate) fn unrestored(state: &State, scope: &Scope, service: &Service) -> Vec<String> {
    if service.spec.task.mounts.is_empty() || state.backup_repositories().next().is_none() {
        return Vec::new();
    }
    let tasks = Task::all_planned(service.id, &service.spec);
    let names: BTreeSet<String> = tasks
        .flat_map(|task| Vec::from_iter(task.volumes(None).into_iter().map(|(name, _)| name)))
        .collect();
    let warning = |name: &String| {
        let own = state.backup_repositories().filter(|it| it.volume.as_ref() == Some(name));
        let visible = own.filter(|it| job::sees(scope, it.stack.as_ref()));
        let at = visible.filter_map(|it| Some(it.backups.last()?.at)).max()?;
        // That data is the better way back, and has a warning of its own.
        if removed::latest(state, scope).get(name.as_str()).is_some_and(|it| it.at > at) {
            return None;
        }
        let at = at.rfc3339();
        let is_empty =
            volumes::current_copies(state, name).is_empty() && state.active_job(name).is_none();
        is_empty.then(|| {
            format!("volume {name} is empty, but has a backup: \"weft volume restore {name} --at {at}\" brings that data back")
        })
    };
    names.iter().filter_map(warning).collect()
}
