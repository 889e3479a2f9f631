//! Creates, lists, relabels and removes volumes.

pub(super) mod backup_target;
pub(super) mod data_choice;
pub(super) mod data_copies;
pub(super) mod dump_author;
pub(super) mod handlers;
pub(super) mod job;

use crate::api::error::ApiError;
use crate::api::volume::data_copies::Copies;
use crate::api::{feature_gate, lookup};
use crate::auth::admission;
use crate::auth::request_context::Scope;
use crate::consensus::propose::retry::Decision;
use crate::store::State;
use crate::volumes;
use crate::volumes::jobs::JobError;
use crate::volumes::{VolumeUser, jobs};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use weft_proto::command::Change;
use weft_proto::object::{BackupRepository, Meta, Node, Service, Task, Volume};
use weft_proto::spec::{
    DataSource, Labels, MountSource, TaskSpec, VolumeSpec, is_protection_label, stack_of,
};
use weft_proto::{NodeId, VolumeId, wire};

/// Creates a volume, or returns the existing one of this name: as in Docker, that is not an error
/// if driver and options match. Its data is created with the first task.
pub(super) fn create(
    state: &State,
    scope: &Scope,
    id: VolumeId,
    spec: &VolumeSpec,
) -> Result<Decision<Volume>, ApiError> {
    admission::check_volume(state, scope, spec)?;
    feature_gate::check_volumes(state)?;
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
                spec: spec.clone(),
                slot: None,
                dump_author: dump_author::of_volume(
                    state,
                    scope,
                    (&spec.labels, &spec.labels),
                    None,
                ),
                copies: volumes::existing(state, &spec.name),
            };
            Ok(Decision { changes: vec![Change::create(volume.clone())], outcome: volume })
        }
    }
}

/// Checks the labels of a new volume. Releases without backups took any label, so only those that are
/// clearly meant as settings have to be known.
fn check_protection(state: &State, labels: &Labels) -> Result<(), ApiError> {
    let prefixes = ["weft.backup", "weft.copy", "weft.standby", "weft.failover"];
    let is_setting = |key: &str| prefixes.iter().any(|prefix| key.starts_with(prefix));
    if labels.keys().any(|key| is_setting(key)) {
        feature_gate::check_volume_jobs(state)?;
        jobs::check_labels(state, labels, is_setting)?;
    }
    Ok(())
}

/// Checks the labels that the mounts of a service give to the volumes that they create.
pub(super) fn check_mounts(state: &State, spec: &TaskSpec) -> Result<(), ApiError> {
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
pub(super) fn relabel(
    state: &State,
    scope: &Scope,
    target: &str,
    (added, removed): (&Labels, &[String]),
) -> Result<Decision<Volume>, ApiError> {
    let old = lookup::volume(state, scope, target)?;
    let mut volume = Volume::clone(&old);
    volume.spec.labels.retain(|key, _| !removed.contains(key));
    volume.spec.labels.extend(added.clone());
    let labels = &volume.spec.labels;
    volume.dump_author = dump_author::of_volume(state, scope, (labels, added), old.dump_author);
    if stack_of(labels) != stack_of(&old.spec.labels) || !scope.has(labels) {
        return Err(JobError::Invalid("the stack of a volume cannot be changed".to_owned()).into());
    }
    if added.keys().chain(removed).any(|key| is_protection_label(key)) {
        feature_gate::check_volume_jobs(state)?;
        admission::check_volume_access(state, scope, &volume.spec.name)?;
        jobs::check_labels(state, labels, |key| added.contains_key(key))?;
    }
    let size: usize = labels.iter().map(|(key, value)| key.len() + value.len()).sum();
    if size > weft_proto::convert::MAX_SPEC_BYTES {
        let (kind, name) = ("volume", volume.spec.name);
        return Err(ApiError::TooLarge { kind, name, size, remedy: "remove some labels" });
    }
    let changes = Vec::from_iter((volume != *old).then(|| Change::update(volume.clone())));
    Ok(Decision { changes, outcome: volume })
}

/// Lists one volume, or all of them by name when `target` is empty, with their copies and users.
pub(super) fn list(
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
        ..listing(state, scope, &DataSource::Volume(volume.spec.name.clone()), &users)
    };
    Ok(found.into_iter().map(recorded).collect())
}

/// As [`list`], with the volumes and bind mounts that only nodes know of.
pub(super) fn list_all(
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
pub(super) fn is_visible(state: &State, scope: &Scope, source: &DataSource) -> bool {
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

/// Result of a removal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Removed {
    pub(super) id: VolumeId,
    pub(super) name: String,
    /// What happens to the data.
    pub(super) notes: Vec<String>,
}

/// Removes a volume, and has its nodes delete the data. With `force`, it is removed even if
/// services use it, except on nodes where one of their tasks should run: a service that waits for a
/// permanently lost node then starts with an empty volume.
pub(super) fn remove(
    state: &State,
    scope: &Scope,
    target: &str,
    force: bool,
) -> Result<Decision<Removed>, ApiError> {
    feature_gate::check_volumes(state)?;
    let volume = lookup::volume(state, scope, target)
        .map_err(|error| foreign(state, scope, target).unwrap_or(error.into()))?;
    let name = &volume.spec.name;
    // Without the record, nothing would keep its backups from the caller.
    admission::check_volume_access(state, scope, name)?;
    jobs::check_not_switching(state, name)?;
    let users = volumes::users(state, |labels| scope.has(labels)).remove(name).unwrap_or_default();
    if !users.is_empty() && !force {
        return Err(ApiError::VolumeUsed {
            volume: name.clone(),
            users: users.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "),
        });
    }
    let mut rest = Volume::clone(&volume);
    let (mut changes, mut notes) = (Vec::new(), Vec::new());
    let mut given_up = end_suspended_users(state, name);
    rest.copies.retain(|id, _| state.node(*id).is_some());
    let source = DataSource::Volume(name.clone());
    for copy in Copies::of(state, &source).iter() {
        let (node, host) = (copy.node, &copy.node.description.hostname);
        if runs_with(state, node, name) {
            rest.copies.entry(node.id).or_default();
            notes.push(format!("{name}: its data on {host} is kept, because a task uses it"));
        } else if volume.copies.contains_key(&node.id) || copy.has_history() {
            rest.copies.remove(&node.id);
            notes.extend(removal_note(&volume, node));
            if feature_gate::deletes_volumes(node) {
                let mut node = Node::clone(node);
                node.volume_removals.insert(volume.id, name.clone());
                node.data_choices.remove(&source);
                changes.push(Change::update(node));
            }
        } else if volume.is_kept_by_node() {
            notes.push(format!(
                "{name}: the copy on {host} is kept, because this cluster has never used it: to \
                 delete it, run \"docker volume rm {name}\" there"
            ));
        }
    }
    if rest.copies.is_empty() {
        let removed = spare_removals(state, &volume, &changes);
        changes.extend(removed);
        changes.extend(volumes::end_wait(state, &[name], |_| true));
        changes.extend(keep_labels(state, &volume));
        let history = jobs::History::of(state);
        notes.extend(history.spares(name).iter().map(|(node, spare)| {
            format!("{name}: its {} copy on {} is deleted", spare.role, hostname(state, *node))
        }));
    }
    if !volume.is_kept_by_node() {
        notes.push(format!("{name}: its driver decides whether the data is deleted"));
    }
    if rest.copies.is_empty() {
        changes.push(Change::remove(rest));
    } else if changes.is_empty() && volume.copies.keys().all(|id| rest.copies.contains_key(id)) {
        return Err(ApiError::VolumeInRunningTask {
            volume: name.clone(),
            users: users.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "),
        });
    } else {
        changes.push(Change::update(rest));
    }
    given_up.extend(changes);
    Ok(Decision {
        changes: given_up,
        outcome: Removed { id: volume.id, name: name.clone(), notes },
    })
}

/// Makes the end of the tasks final that would otherwise go on with a removed volume when their nodes
/// return.
fn end_suspended_users(state: &State, name: &str) -> Vec<Change> {
    let end = |task: &Task| {
        let mut task = task.clone();
        task.status.set_message("its volume was removed while its node was down");
        Change::update(task)
    };
    let suspended = state.tasks().filter(|task| task.is_suspended());
    suspended
        .filter(|task| volumes::mounts_volume(state, task, name))
        .map(|task| end(task))
        .collect()
}

/// Leaves the labels of a volume with its backups, for when it is restored.
fn keep_labels(state: &State, volume: &Volume) -> Vec<Change> {
    let VolumeSpec { name, labels, .. } = &volume.spec;
    let own = state.backup_repositories().filter(|it| {
        it.volume.as_ref() == Some(name)
            && it.stack.as_deref() == stack_of(labels)
            && it.labels != *labels
    });
    own.filter(|_| jobs::has_history(state))
        .map(|it| Change::update(BackupRepository { labels: labels.clone(), ..(**it).clone() }))
        .collect()
}

/// Warns about the volumes of a service that are empty although they have a backup.
pub(super) fn unrestored(state: &State, scope: &Scope, service: &Service) -> Vec<String> {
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
        let at = visible.filter_map(|it| Some(it.backups.last()?.at)).max()?.rfc3339();
        let is_empty =
            volumes::current_copies(state, name).is_empty() && state.active_job(name).is_none();
        is_empty.then(|| {
            format!("volume {name} is empty, but has a backup: \"weft volume restore {name} --at {at}\" brings that data back")
        })
    };
    names.iter().filter_map(warning).collect()
}

/// Has the nodes that only keep spare copies of a volume delete those too.
fn spare_removals(state: &State, volume: &Volume, planned: &[Change]) -> Vec<Change> {
    let name = &volume.spec.name;
    let is_planned = |node: &Node| {
        let key = weft_proto::object::ObjectKey::Node(node.id);
        planned
            .iter()
            .any(|change| matches!(change, Change::Put { object, .. } if object.key() == key))
    };
    let has_only_spares = |node: &Node| {
        node.description.data.spares.iter().any(|spare| spare.volume == *name)
            && !node.description.volumes.contains(name)
    };
    let nodes = state.nodes().filter(|node| has_only_spares(node) && !is_planned(node));
    nodes
        .map(|node| {
            let mut node = Node::clone(node);
            node.volume_removals.insert(volume.id, name.clone());
            Change::update(node)
        })
        .collect()
}

/// Returns the error for removing a volume that only nodes know of: other programs may own it.
fn foreign(state: &State, scope: &Scope, target: &str) -> Option<ApiError> {
    let source = DataSource::Volume(target.to_owned());
    let copies = Copies::of(state, &source);
    let nodes: Vec<&str> = copies.iter().map(|copy| &*copy.node.description.hostname).collect();
    (!nodes.is_empty() && is_visible(state, scope, &source))
        .then(|| ApiError::ForeignVolume { volume: target.to_owned(), nodes: nodes.join(", ") })
}

/// Checks whether a task with the volume should run on a node.
fn runs_with(state: &State, node: &Node, name: &str) -> bool {
    let place = (node.id, node.description.hostname.as_str());
    state
        .tasks_of_node(node.id)
        .filter(|task| task.is_wanted())
        .any(|task| task.uses_volume(name, place))
}

fn removal_note(volume: &Volume, node: &Node) -> Option<String> {
    let (name, host) = (&volume.spec.name, &node.description.hostname);
    let deletes = feature_gate::deletes_volumes(node);
    match (volume.is_kept_by_node(), !data_copies::is_down(node)) {
        (false, _) => None,
        (true, _) if volume.spec.options.contains_key("device") => {
            Some(format!("{name}: the files of its device on {host} are kept"))
        }
        (true, _) if !deletes => {
            Some(format!("{name}: {host} runs an older release, so delete the data there manually"))
        }
        (true, true) => Some(format!("{name}: its data on {host} is deleted")),
        (true, false) => Some(format!(
            "{name}: {host} is not responding; its data there is deleted when the node is back"
        )),
    }
}
