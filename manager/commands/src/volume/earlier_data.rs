//! Finds the data that a service had before and starts without, or leaves behind. Pure.
//!
//! Nodes record which replicas have used a volume, so for a service of the same name this is a fact, and
//! refuses a deployment. That a stack has been renamed is a guess, which is good enough for a warning,
//! until a user hands the volume over to the new stack.

use crate::error::ApiError;
use crate::lookup;
use crate::volume::removed;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_core::volumes::{self, VolumeUser};
use weft_deploy::ownership::{describe_unused, recorded_owner};
use weft_proto::ServiceId;
use weft_proto::object::{Content, Service, Task, Volume, abbreviate_names};
use weft_proto::spec::{BIND_PATH_LABEL, DataSource, Labels, RUN_LABEL, stack_of};

/// Volumes of a service, with the labels of their mounts.
type Mounted = BTreeMap<String, Labels>;

/// Refuses a service that returns after its removal, or in another stack, with an empty volume in place of
/// one that has its data. `after` has the services that are written with it, which may take that volume over.
pub(crate) fn check(
    before: &State,
    after: &State,
    scope: &Scope,
    service: &Service,
) -> Result<(), ApiError> {
    let name = &service.spec.name;
    // While it exists, the comparison of its specs decides.
    if is_name_of_service(before, name.as_str()) {
        return Ok(());
    }
    let empty = new_empty_volumes(after, scope, service);
    if empty.is_empty() {
        return Ok(());
    }
    let mut earlier = used_volumes(after);
    earlier.retain(|volume, users| {
        // No new service gets the anonymous volumes of a removed one, whatever its file says.
        let is_named = |it: &&Arc<Volume>| it.slot.is_none() && scope.has(&it.spec.labels);
        after.volume_named(volume).filter(is_named).is_some_and(|volume| {
            users.contains(name.as_str())
                || is_handed_over(volume, users, service) && has_predecessor(users, service)
        })
    });
    if !earlier.is_empty() {
        let in_use = mounted_by_services(after);
        earlier.retain(|volume, _| !in_use.contains(*volume));
    }
    let Some((first, _)) = earlier.first_key_value() else { return Ok(()) };
    let changes = format!(
        "it starts with nothing in {}, and had the data in {} before; to keep that, mount it as \
         before, or declare a volume with \"name: {first}\"",
        abbreviate_names(empty.iter().map(String::as_str)),
        abbreviate_names(earlier.keys().copied())
    );
    Err(ApiError::OtherData { service: name.clone(), changes })
}

fn is_name_of_service(state: &State, name: &str) -> bool {
    lookup::exact_service(state, name).is_some_and(|it| it.spec.name.as_str() == name)
}

/// Checks whether the stack of a service owns a volume that only services outside of it have used.
fn is_handed_over(volume: &Volume, users: &BTreeSet<&str>, service: &Service) -> bool {
    let labels = &service.spec.labels;
    recorded_owner(volume).is_some_and(|owner| stack_of(labels) == Some(owner))
        && !users.is_empty()
        && users.iter().all(|user| name_in_file(user, labels).is_none())
}

/// Checks whether one of these services had the same name in its stack's file, as `old_db` for `new_db`.
fn has_predecessor(users: &BTreeSet<&str>, service: &Service) -> bool {
    name_in_file(service.spec.name.as_str(), &service.spec.labels).is_some_and(|key| {
        users.iter().any(|user| user.strip_suffix(key).is_some_and(|rest| rest.ends_with('_')))
    })
}

/// Lists the named volumes without data that a service writes to, and no service of its name has had.
fn new_empty_volumes(state: &State, scope: &Scope, service: &Service) -> BTreeSet<String> {
    let removed = removed::latest(state, scope);
    let has_had = |source: &DataSource| {
        let copies = state.nodes().filter_map(|node| node.description.data.copies.get(source));
        copies.flat_map(|copy| copy.replicas.keys()).any(|it| it.service == service.spec.name)
    };
    let mut found = BTreeSet::new();
    for task in Task::all_planned(service.id, &service.spec) {
        for mount in task.data_mounts(None) {
            let name = mount.source.as_str();
            if mount.writable
                && mount.volume.is_some_and(|volume| volume.name.is_some())
                && !found.contains(name)
                && !removed.contains_key(name)
                && !has_had(&mount.source)
                && volumes::current_copies(state, name).is_empty()
            {
                found.insert(name.to_owned());
            }
        }
    }
    found
}

/// Lists the volumes of all services, without those that only the stopping tasks of removed ones have.
fn mounted_by_services(state: &State) -> BTreeSet<String> {
    let mut users = volumes::users(state, |_| true);
    users.retain(|_, users| users.iter().any(|user| matches!(user, VolumeUser::Service(_))));
    users.into_keys().collect()
}

/// Names the data that a new service, or a new mount, may be meant to have.
pub(crate) fn warnings(
    before: &State,
    state: &State,
    scope: &Scope,
    service: &Service,
) -> Vec<String> {
    let old = before.service(service.id);
    let held = old.map(|old| mounted(old)).unwrap_or_default();
    let mut empty = mounted(service);
    empty.retain(|it, _| !held.contains_key(it) && volumes::current_copies(state, it).is_empty());
    if service.spec.labels.contains_key(RUN_LABEL) || old.is_some() && empty.is_empty() {
        return Vec::new();
    }
    let mut warnings = removed_warnings(state, scope, &empty, old.is_none().then_some(service));
    let mut earlier: Vec<&Volume> = used_volumes(state)
        .into_iter()
        .filter_map(|(name, users)| Some((&**state.volume_named(name)?, users)))
        .filter(|(volume, _)| scope.has(&volume.spec.labels))
        .filter(|(volume, users)| may_take_over(state, volume, users, service))
        .filter(|(volume, users)| {
            // What an update takes away from a service, the comparison of its specs names.
            has_same_source(volume, service, &empty)
                || !empty.is_empty() && is_handed_over(volume, users, service)
                || old.is_none() && was_used_by(volume, users, service, &empty)
        })
        .map(|(volume, _)| volume)
        .collect();
    if !earlier.is_empty() {
        let in_use = volumes::users(state, |_| true);
        earlier.retain(|volume| !in_use.contains_key(&volume.spec.name));
    }
    warnings.extend(earlier.into_iter().map(|volume| describe(volume, service, &empty)));
    warnings
}

/// As [`warnings`], for several services. Those that share a volume get one warning.
pub(crate) fn of_all<'a>(
    before: &State,
    state: &State,
    scope: &Scope,
    services: impl IntoIterator<Item = &'a Service>,
) -> BTreeSet<String> {
    services.into_iter().flat_map(|service| warnings(before, state, scope, service)).collect()
}

/// Names the volumes with data that no service mounts after the removal of one.
pub fn left_by(before: &State, after: &State, scope: &Scope, removed: ServiceId) -> Vec<String> {
    let Some(service) = before.service(removed) else { return Vec::new() };
    let mounted = mounted(service);
    let mut left = used_volumes(after);
    left.retain(|name, _| {
        (mounted.contains_key(*name) || volumes::is_anonymous_of(before, name, removed))
            && after.volume_named(name).is_some_and(|it| scope.has(&it.spec.labels))
    });
    if left.is_empty() {
        return Vec::new();
    }
    let in_use = mounted_by_services(after);
    left.into_keys().filter(|name| !in_use.contains(*name)).map(describe_unused).collect()
}

fn mounted(service: &Service) -> Mounted {
    let mut all = Mounted::new();
    if !service.spec.task.mounts.is_empty() {
        for task in Task::all_planned(service.id, &service.spec) {
            all.extend(task.volumes(None).into_iter().map(|(name, it)| (name, it.labels.clone())));
        }
    }
    all
}

/// Names the removed volumes that these mounts had, or an earlier service with the name of a `new` one.
fn removed_warnings(
    state: &State,
    scope: &Scope,
    empty: &Mounted,
    new: Option<&Service>,
) -> Vec<String> {
    let mut warnings = Vec::new();
    for (name, removed) in removed::latest(state, scope) {
        let way_back = removed::way_back(removed);
        let former = volumes::slot_in_name(name).and_then(service_of_slot);
        if empty.contains_key(name) {
            warnings.push(format!("volume {name} starts empty: {way_back}"));
        } else if let Some(service) = new.filter(|it| former == Some(it.spec.name.as_str())) {
            let service = &service.spec.name;
            warnings.push(format!("service {service} gets a new anonymous volume: {way_back}"));
        }
    }
    warnings
}

/// Returns `db` for `db.1`.
fn service_of_slot(slot: &str) -> Option<&str> {
    slot.rsplit_once('.').map(|(service, _)| service)
}

/// Maps the volumes that have data to the names of the services that have used them.
fn used_volumes(state: &State) -> BTreeMap<&str, BTreeSet<&str>> {
    let mut all: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (source, copy) in state.nodes().flat_map(|node| &node.description.data.copies) {
        if copy.content == Content::Data {
            let services = copy.replicas.keys().map(|replica| replica.service.as_str());
            all.entry(source.as_str()).or_default().extend(services);
        }
    }
    all
}

/// Checks whether a service may take the place of one that had a volume of another stack. Keys such as
/// `data` are in many files, so that needs a service of the same name there, which is gone.
fn may_take_over(
    state: &State,
    volume: &Volume,
    users: &BTreeSet<&str>,
    service: &Service,
) -> bool {
    let labels = &service.spec.labels;
    let former = stack_of(&volume.spec.labels).filter(|former| stack_of(labels) != Some(*former));
    let (Some(former), Some(key)) = (former, name_in_file(service.spec.name.as_str(), labels))
    else {
        return true;
    };
    let namesake = format!("{former}_{key}");
    // Nodes do not record jobs and global services as users.
    (users.is_empty() || users.contains(namesake.as_str())) && !is_name_of_service(state, &namesake)
}

/// Checks whether an earlier service with this name, or of a renamed stack, had the volume.
fn was_used_by(
    volume: &Volume,
    users: &BTreeSet<&str>,
    service: &Service,
    empty: &Mounted,
) -> bool {
    let name = service.spec.name.as_str();
    // Every new service gets new anonymous volumes, and only nodes know which its image declares.
    let Some(former) = volume.slot.as_deref().and_then(service_of_slot) else {
        return !empty.is_empty() && users.contains(name);
    };
    former == name
        || name_in_file(former, &volume.spec.labels)
            .is_some_and(|old| name_in_file(name, &service.spec.labels) == Some(old))
}

/// Checks whether another stack's file had for this volume what this one has for an empty one.
fn has_same_source(volume: &Volume, service: &Service, empty: &Mounted) -> bool {
    let has_same_key = name_in_file(&volume.spec.name, &volume.spec.labels).is_some_and(|old| {
        empty.keys().any(|new| name_in_file(new, &service.spec.labels) == Some(old))
    });
    has_same_key || same_directory(volume, empty).is_some()
}

/// Returns `db` for the object `shop_db` of the stack `shop`.
fn name_in_file<'a>(name: &'a str, labels: &Labels) -> Option<&'a str> {
    name.strip_prefix(stack_of(labels)?)?.strip_prefix('_')
}

/// Returns the relative source that both this volume and one of the empty ones stand for.
fn same_directory<'a>(volume: &'a Volume, empty: &Mounted) -> Option<&'a String> {
    let source = volume.spec.labels.get(BIND_PATH_LABEL)?;
    empty.values().any(|labels| labels.get(BIND_PATH_LABEL) == Some(source)).then_some(source)
}

fn describe(volume: &Volume, service: &Service, empty: &Mounted) -> String {
    let name = &volume.spec.name;
    let remove = format!("to remove it, run \"weft volume rm {name}\"");
    let Some(stack) = stack_of(&service.spec.labels) else {
        return format!(
            "service {} starts without the data in the unused volume {name}: to use it, mount it \
             by that name; {remove}",
            service.spec.name
        );
    };
    let hand_over = format!("run \"weft volume update {name} --stack {stack}\"");
    let mount = format!("mount a volume with \"name: {name}\"");
    let former = stack_of(&volume.spec.labels).filter(|former| *former != stack);
    let steps = match (same_directory(volume, empty), former) {
        (Some(source), _) => format!("{hand_over} to use it for {source}"),
        (None, Some(_)) => format!("{hand_over}, {mount}"),
        (None, None) => mount,
    };
    match former {
        // The two stacks may only have a key in common, so nobody is told to delete.
        Some(former) => format!(
            "stack {stack} starts without the data in the unused volume {name}: if it takes the \
             place of stack {former}, {steps}, and deploy with --force"
        ),
        None => format!(
            "stack {stack} starts without the data in the unused volume {name}: to get it back, \
             {steps}, and deploy with --force; {remove}"
        ),
    }
}
