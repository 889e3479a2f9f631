//! Keeps data with the defaults that it was written under, since a program may not find its files
//! under another host name. Pure.

use crate::store::State;
use crate::volumes::mounts_volume;
use weft_proto::object::{JobKind, JobPhase, Service, Task, VolumeJob};
use weft_proto::spec::{RUN_LABEL, ServiceSpec};
use weft_proto::{Behavior, Generation, ServiceId};

/// Returns the defaults of a new service: the oldest of its volumes, or else the cluster's. A volume
/// that does not exist may be about to be restored.
pub fn of_new_service(state: &State, id: ServiceId, spec: &ServiceSpec) -> Generation {
    let of_volume = |name: &str| {
        let own = state.backup_repositories().filter(|it| it.volume.as_deref() == Some(name));
        let of_backup = || own.filter_map(|it| Some(it.backups.last()?.defaults)).min();
        state.volume_named(name).map(|volume| volume.defaults).or_else(of_backup)
    };
    let task = Task::planned(id, spec, 1);
    let volumes = task.volumes(None);
    volumes.iter().filter_map(|(name, _)| of_volume(name)).min().unwrap_or_else(|| state.defaults())
}

/// Returns the defaults of the data that a job puts into a volume.
pub fn of_source(state: &State, job: &VolumeJob, name: &str) -> Option<Generation> {
    let volume = job.volumes.iter().find(|it| it.name == name)?;
    let Some(target) = job.target else {
        return Some(state.volume_named(&volume.origin)?.defaults);
    };
    let backups = &state.backup_repository(target, Some(&volume.origin))?.backups;
    Some(backups.iter().rfind(|backup| Some(backup.at) <= volume.at)?.defaults)
}

/// Says why a service that was just created lacks the cluster's defaults.
pub fn inherited_warning(state: &State, service: &Service) -> Option<String> {
    let is_new = service.previous.is_none()
        && state.tasks_of_service(service.id).all(|task| task.is_starting())
        && !service.spec.labels.contains_key(RUN_LABEL);
    let inherited = of_new_service(state, service.id, &service.spec);
    let has_older_hostname =
        inherited < state.defaults() && has_other_hostnames(inherited, state.defaults());
    (is_new && inherited == service.defaults && has_older_hostname).then(|| {
        format!(
            "service {} keeps generation {inherited} of the defaults, under which its volumes were \
             written: its default host name is {}",
            service.spec.name,
            first_task(service, inherited).default_hostname()
        )
    })
}

/// Names the `visible` services that a restore has given data from under another host name.
pub fn restore_warnings(
    state: &State,
    job: &VolumeJob,
    visible: impl Fn(&Service) -> bool,
) -> Vec<String> {
    if job.kind != JobKind::Restore || job.phase != JobPhase::Done {
        return Vec::new();
    }
    let mut warnings = Vec::new();
    for volume in job.names().filter_map(|name| state.volume_named(name)) {
        let name = &volume.spec.name;
        let others = state
            .services()
            .filter(|it| has_other_hostnames(it.defaults, volume.defaults))
            .filter(|it| it.spec.task.hostname.is_none());
        for service in others.filter(|it| visible(it)) {
            let [now, then] = [service.defaults, volume.defaults].map(|it| first_task(service, it));
            if mounts_volume(state, &now, name) {
                let [now, then] = [now, then].map(|task| task.default_hostname());
                warnings.push(format!(
                    "the backup of {name} was made under other defaults, with which {now} is called \
                     {then}: if its program names its data after the host, as RabbitMQ does, set \
                     \"hostname: {then}\""
                ));
            }
        }
    }
    warnings
}

fn has_other_hostnames(one: Generation, other: Generation) -> bool {
    one.has(Behavior::ComposeHostnames) != other.has(Behavior::ComposeHostnames)
}

fn first_task(service: &Service, defaults: Generation) -> Task {
    Task { defaults, ..Task::planned(service.id, &service.spec, 1) }
}
