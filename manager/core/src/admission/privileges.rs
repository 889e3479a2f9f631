//! Lists what the tasks of a spec have that the users of a stack could not give them.

use crate::admission::refusal::Reach;
use crate::admission::team::Team;
use crate::admission::{node_access, volumes};
use crate::shared_network;
use std::collections::BTreeSet;
use weft_proto::ServiceId;
use weft_proto::object::Allowance;
use weft_proto::spec::{
    BindSource, ContainerOptions, Labels, MountSource, SecretOrConfigKind, ServiceSpec, TaskSpec,
    stack_of,
};

/// What a task without an image has.
pub(super) const NO_IMAGE: &str = "a view of the node's files (no image)";

/// The only security option that reduces privileges.
const NO_NEW_PRIVILEGES: &str = "no-new-privileges";

/// Limits that, above zero, let a process take the CPU from the node's own programs.
const PRIORITY_LIMITS: [&str; 2] = ["rtprio", "nice"];

/// Lists the privileges on nodes, and the objects of others that the tasks use. Services that share
/// a network can read and redirect each other's traffic, so each counts as having those of all.
pub(super) fn all(team: &Team<'_>, id: ServiceId, spec: &ServiceSpec) -> BTreeSet<Reach> {
    let mut found = own(team, id, spec);
    for partner in shared_network::partners(team.state, spec) {
        let its = own(team, partner.id, &partner.spec).into_iter();
        found.extend(its.map(|reach| reach.through_network_of(partner)));
    }
    let owner = spec.task.options.network_owner.as_ref();
    if let Some(owner) = owner.and_then(|it| shared_network::named(team.state, &it.service))
        && !team.owns(&owner.spec.labels)
    {
        found.insert(Reach::of(format!("the network of service {}", owner.spec.name)));
    }
    found
}

fn own(team: &Team<'_>, id: ServiceId, spec: &ServiceSpec) -> BTreeSet<Reach> {
    let mut found = on_node(team, &spec.task);
    found.extend(volumes::foreign(team, id, spec));
    for file in &spec.task.files {
        let object = team.state.secret_or_config(file.secret_or_config);
        if object.is_some_and(|object| !team.may_use_file(object)) {
            let what = format!("{} {}", file.kind, file.name);
            found.insert(match file.kind {
                SecretOrConfigKind::Secret => {
                    Reach::unless_allowed(what, "leave it out", &format!("secret={}", file.name))
                }
                SecretOrConfigKind::Config => Reach::of(what),
            });
        }
    }
    let networks = spec.task.networks.iter().filter_map(|network| team.state.network(network.id));
    for network in networks.filter(|network| !team.may_use_network(network)) {
        let name = &network.spec.name;
        let what = format!("network {name}");
        found.insert(Reach::unless_allowed(what, "leave it out", &format!("network={name}")));
    }
    // These labels would put a volume, or the metrics of a container, into another stack.
    let is_foreign = |labels: &Labels| stack_of(labels).is_some() && !team.owns(labels);
    if is_foreign(&spec.task.options.labels) {
        found.insert(Reach::of("a container label of another stack"));
    }
    for mount in &spec.task.mounts {
        if matches!(&mount.source, MountSource::Volume(volume) if is_foreign(&volume.labels)) {
            let what = format!("a label of another stack on the volume at {}", mount.target);
            found.insert(Reach::of(what));
        }
    }
    found
}

/// Lists what lets a task escape its isolation.
pub(super) fn on_node(team: &Team<'_>, task: &TaskSpec) -> BTreeSet<Reach> {
    let mounts = task.mounts.iter().filter_map(|mount| match &mount.source {
        MountSource::Bind(bind) => Some(directory(bind, mount.read_only)),
        // The options of a volume may name any directory or device of the node.
        MountSource::Volume(volume)
            if volume.driver.is_some() || !volume.driver_options.is_empty() =>
        {
            let name = volume.name.as_ref().unwrap_or(&mount.target);
            Some(format!("a driver or options for volume {name}"))
        }
        MountSource::Volume(_) | MountSource::Tmpfs(_) => None,
    });
    let mut found: BTreeSet<Reach> = mounts.chain(options(&task.options)).map(Reach::of).collect();
    found.extend(node_access::beyond(team, task));
    if task.image.is_none() && !team.is_allowed(|one| *one == Allowance::NoImage) {
        found.insert(Reach::unless_allowed(NO_IMAGE.to_owned(), "add --image", "no-image"));
    }
    found
}

/// Describes a bind mount.
pub(super) fn directory(bind: &BindSource, read_only: bool) -> String {
    let access = if read_only { "read-only " } else { "" };
    format!("{access}directory {} of the node", bind.path)
}

/// Describes the options that let a container escape its isolation.
pub(super) fn options(options: &ContainerOptions) -> Vec<String> {
    let security = options
        .security_opt
        .iter()
        .filter(|option| !option.starts_with(NO_NEW_PRIVILEGES) || option.ends_with("false"));
    let priorities = options
        .ulimits
        .iter()
        .filter(|limit| limit.hard != 0 && PRIORITY_LIMITS.contains(&&*limit.name));
    let score = options.oom_score_adj.filter(|score| *score < 0);
    let mut found = Vec::new();
    found.extend(options.host_pid.then(|| "the processes of the node".to_owned()));
    found.extend(options.host_ipc.then(|| "the shared memory of the node".to_owned()));
    found.extend(options.privileged.then(|| "privileged mode".to_owned()));
    found.extend(options.host_network.then(|| "the network of the node".to_owned()));
    found.extend(options.devices.iter().map(|device| format!("device {}", device.source)));
    found.extend(options.gpus.iter().map(|_| "GPUs of the node".to_owned()));
    found.extend(options.cap_add.iter().map(|name| format!("capability {name}")));
    found.extend(security.map(|option| format!("security option {option}")));
    found.extend(options.log_driver.iter().map(|driver| format!("log driver {}", driver.name)));
    found.extend(score.map(|score| format!("OOM score {score}")));
    found.extend(priorities.map(|limit| format!("ulimit {}", limit.name)));
    found
}
