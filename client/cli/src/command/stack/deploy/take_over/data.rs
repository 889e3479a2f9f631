//! Gives the services of a stack the data of their former containers. Pure.
//!
//! Volumes are not copied. So the pause does not grow with their data, and if the containers have to
//! run again, they find all that the tasks have written.

use crate::command::stack::deploy::take_over::project::{Container, Mount};
use crate::command::stack::obstacles::Obstacles;
use crate::fetch::Deployed;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use weft_proto::spec::{
    DOCKER_STACK_LABEL, DataSource, Labels, is_anonymous_in_engine, is_ignored_target,
    is_kept_image_volume,
};
use weft_proto::wire;
use weft_proto::wire::mount::Kind;
use weft_stack::{Service, Stack};

/// Docker's own label for such volumes. On a mount, it says that no file names the volume. Docker
/// ignores its value, so that holds `SERVICE:TARGET`. The volume's record gets the labels of the
/// mount, and so still knows its place once the service is removed.
const ANONYMOUS_LABEL: &str = "com.docker.volume.anonymous";

/// Resolves the links in a path of this machine.
pub(super) type Resolve<'a> = &'a dyn Fn(&Path) -> PathBuf;

/// The names of the volumes into which directories are copied, by the resolved paths of those.
pub(super) type Copies = BTreeMap<PathBuf, String>;

/// Returns the relative sources that the containers can write to, and that the tasks will too.
pub(super) fn written_sources(
    stack: &Stack,
    containers: &[Container],
    resolve: Resolve<'_>,
) -> BTreeSet<PathBuf> {
    // `docker compose run` may have got any mounts, long ago.
    let of_services = containers.iter().filter(|container| container.service().is_some());
    let mounts = of_services.flat_map(|container| &container.mounts);
    let binds = mounts.filter(|mount| mount.is_writable && mount.name.is_empty());
    let written: BTreeSet<PathBuf> = binds.map(|mount| resolve(&mount.source)).collect();
    let mut found = BTreeSet::new();
    for bind in stack.binds.iter().filter(|bind| bind.relative.is_some()) {
        let service = stack.services.iter().find(|service| service.name == bind.service);
        let mount = service.and_then(|service| mount_at(service, &bind.target));
        if mount.is_some_and(|mount| !mount.read_only) && written.contains(&resolve(&bind.path)) {
            found.insert(bind.path.clone());
        }
    }
    found
}

/// Mounts the anonymous volumes of the containers, and records the data that a service would not get.
pub(super) fn adopt(
    stack: &mut Stack,
    containers: &[Container],
    copies: &Copies,
    resolve: Resolve<'_>,
    obstacles: &mut Obstacles,
) {
    for service in &mut stack.services {
        let is_own = |container: &&Container| container.service() == Some(service.name.as_str());
        let own: Vec<&Container> = containers.iter().filter(is_own).collect();
        let has_one_task = service.spec.replicated.as_ref().is_some_and(|it| it.replicas <= 1)
            || service.spec.replicated_job.is_some();
        for container in &own {
            for old in &container.mounts {
                let is_left = match fate(service, old, copies, resolve) {
                    Fate::NoData | Fate::Mounted => false,
                    Fate::Anonymous if own.len() == 1 && has_one_task => {
                        let mount =
                            anonymous_mount(service, &old.name, &old.destination, &stack.name);
                        mount_anonymous(service, mount);
                        false
                    }
                    Fate::Anonymous | Fate::Left => true,
                };
                if is_left {
                    obstacles.mistakes.push(describe_left(service, container, old));
                }
            }
        }
    }
}

/// Mounts the volumes again that an earlier deployment has taken over, as Compose does.
pub(in crate::command::stack::deploy) fn keep_anonymous_volumes(
    stack: &mut Stack,
    deployed: &Deployed,
) {
    for service in &mut stack.services {
        let Some((old, _)) = deployed.service(&stack.name, &service.spec.name) else { continue };
        for mount in wire::ServiceSpec::from(&old.spec).task.unwrap_or_default().mounts {
            if mount.labels.iter().any(|label| label.key == ANONYMOUS_LABEL)
                && keeps_anonymous_data(service, &mount.target)
            {
                mount_anonymous(service, mount);
            }
        }
    }
}

/// Gives the services that return after their removal the volumes that they had taken over.
pub(super) fn return_anonymous_volumes(
    stack: &mut Stack,
    deployed: &Deployed,
    listings: &[wire::VolumeListing],
) {
    for service in &mut stack.services {
        if deployed.service(&stack.name, &service.spec.name).is_some() {
            continue;
        }
        for (target, volumes) in left_by(&service.spec.name, &stack.name, listings) {
            // Nothing tells which of several has the data that is meant.
            if let [volume] = volumes.as_slice()
                && keeps_anonymous_data(service, target)
            {
                let mount = anonymous_mount(service, volume, target, &stack.name);
                mount_anonymous(service, mount);
            }
        }
    }
}

/// Lists the stack's unused volumes that a service has taken over, by their targets.
fn left_by<'a>(
    service: &str,
    stack: &str,
    listings: &'a [wire::VolumeListing],
) -> BTreeMap<&'a str, Vec<&'a str>> {
    let mut found: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let unused = listings.iter().filter(|listing| listing.services.is_empty());
    for spec in unused.filter_map(|listing| listing.volume.as_ref()?.spec.as_ref()) {
        if label_of(spec, DOCKER_STACK_LABEL) == Some(stack)
            && let Some(place) = label_of(spec, ANONYMOUS_LABEL)
            && let Some((user, target)) = place.split_once(':')
            && user == service
        {
            found.entry(target).or_default().push(spec.name.as_str());
        }
    }
    found
}

fn label_of<'a>(volume: &'a wire::VolumeSpec, key: &str) -> Option<&'a str> {
    volume.labels.iter().find(|label| label.key == key).map(|label| label.value.as_str())
}

/// Checks that the file neither mounts something else at a target, nor says that it has no data.
fn keeps_anonymous_data(service: &Service, target: &str) -> bool {
    is_kept_image_volume(&container_labels(service), target)
        && mount_at(service, target).is_none_or(is_anonymous)
}

/// What becomes of a container's mount.
enum Fate {
    NoData,
    /// The service mounts it too.
    Mounted,
    /// It is an anonymous volume, in whose place the service would get a new one.
    Anonymous,
    Left,
}

fn fate(service: &Service, old: &Mount, copies: &Copies, resolve: Resolve<'_>) -> Fate {
    let labels = container_labels(service);
    let new = mount_at(service, &old.destination);
    let is_volume = !old.name.is_empty();
    let is_data = if is_anonymous_in_engine(&old.name) {
        is_kept_image_volume(&labels, &old.destination)
    } else if is_volume {
        !is_ignored_target(&labels, &old.destination)
    } else {
        // The deployment sends what the file has made read-only since.
        let mut targets = service.trees().map(|tree| Path::new(&tree.target));
        let is_sent = new.is_none() && targets.any(|it| it == Path::new(&old.destination));
        old.is_writable
            && !is_sent
            && old.source.to_str().and_then(DataSource::of_bind).is_some()
            && !is_ignored_target(&labels, &old.destination)
    };
    let is_same = |new: &wire::Mount| match new.kind() {
        Kind::Volume if is_volume => new.source == old.name,
        Kind::Volume => copies.iter().any(|(original, volume)| {
            *volume == new.source && original.join(&new.subpath) == resolve(&old.source)
        }),
        Kind::Bind => !is_volume && resolve(Path::new(&new.source)) == resolve(&old.source),
        Kind::Tmpfs | Kind::Unspecified => false,
    };
    if !is_data {
        Fate::NoData
    } else if new.is_some_and(is_same) {
        Fate::Mounted
    } else if is_anonymous_in_engine(&old.name) && new.is_none_or(is_anonymous) {
        Fate::Anonymous
    } else {
        Fate::Left
    }
}

fn describe_left(service: &Service, container: &Container, old: &Mount) -> String {
    let source = match old.name.as_str() {
        "" => old.source.display().to_string(),
        name => format!("volume {name}"),
    };
    format!(
        "{}: container {} keeps {} in {source}, which {} would not get: mount that there, or list \
         the path in the label weft.data.ignore",
        service.place,
        container.name(),
        old.destination,
        service.name
    )
}

fn anonymous_mount(service: &Service, volume: &str, target: &str, stack: &str) -> wire::Mount {
    let place = format!("{}:{target}", service.spec.name);
    let label = |key: &str, value: &str| wire::Label { key: key.into(), value: value.into() };
    wire::Mount {
        kind: Kind::Volume.into(),
        source: volume.to_owned(),
        target: target.to_owned(),
        labels: vec![label(DOCKER_STACK_LABEL, stack), label(ANONYMOUS_LABEL, &place)],
        ..wire::Mount::default()
    }
}

fn mount_anonymous(service: &mut Service, mount: wire::Mount) {
    let mounts = &mut service.spec.task.get_or_insert_default().mounts;
    match mounts.iter_mut().find(|it| Path::new(&it.target) == Path::new(&mount.target)) {
        Some(stated) => *stated = wire::Mount { read_only: stated.read_only, ..mount },
        None => mounts.push(mount),
    }
}

fn is_anonymous(mount: &wire::Mount) -> bool {
    mount.kind() == Kind::Volume && mount.source.is_empty()
}

fn mount_at<'a>(service: &'a Service, target: &str) -> Option<&'a wire::Mount> {
    let mut mounts = service.spec.task.iter().flat_map(|task| &task.mounts);
    mounts.find(|mount| Path::new(&mount.target) == Path::new(target))
}

fn container_labels(service: &Service) -> Labels {
    let labels = service.options().into_iter().flat_map(|options| &options.labels);
    labels.map(|label| (label.key.clone(), label.value.clone())).collect()
}

#[cfg(test)]
mod tests;
