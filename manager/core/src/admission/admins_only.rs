//! Lists what gives a node away, and so would make an operator an admin.

use crate::admission::refusal::{Reach, Refusal};
use crate::admission::{privileges, volumes};
use crate::caller::Scope;
use crate::shared_network;
use crate::store::State;
use std::collections::BTreeSet;
use weft_proto::ServiceId;
use weft_proto::spec::{Labels, MountSource, ServiceSpec, TaskSpec, VolumeSpec};
use weft_proto::template::{Template, TemplateContext};

/// File systems whose `device` is nothing of the node.
const APART_FROM_NODES: [&str; 5] = ["nfs", "nfs4", "cifs", "smb3", "tmpfs"];
/// Mount options that act on a path of the node, whatever the type.
const ON_PATHS: [&str; 4] = ["bind", "rbind", "move", "remount"];
/// Log drivers that connect to nothing. The engine connects from the node, also to its sockets.
const LOCAL_LOGS: [&str; 4] = ["json-file", "local", "journald", "none"];

/// Names something of a service that only admins may give it, so that operators can neither change nor
/// enter its tasks.
pub fn reserved_for_admins(state: &State, id: ServiceId, spec: &ServiceSpec) -> Option<String> {
    in_service(state, id, spec).pop_first().map(|reach| reach.what)
}

/// Lists all of that, also in the services that share its network.
pub(super) fn in_service(state: &State, id: ServiceId, spec: &ServiceSpec) -> BTreeSet<Reach> {
    let own = |id, spec: &ServiceSpec| {
        in_task(state, &spec.task, volumes::mounted(state, id, spec).into_keys())
    };
    let mut found = own(id, spec);
    for partner in shared_network::partners(state, spec) {
        let its = own(partner.id, &partner.spec).into_iter();
        found.extend(its.map(|reach| reach.through_network_of(partner)));
    }
    found
}

/// Lists it for a task that has these `volumes`.
pub(super) fn in_task(
    state: &State,
    task: &TaskSpec,
    volumes: impl IntoIterator<Item = String>,
) -> BTreeSet<Reach> {
    let mounts = task.mounts.iter().filter_map(|mount| match &mount.source {
        MountSource::Bind(bind) => Some(privileges::directory(bind, mount.read_only)),
        MountSource::Volume(volume) => {
            let name = volume.name.as_ref().unwrap_or(&mount.target);
            if Template::is_program(name, TemplateContext::Spec) {
                return Some(format!("volume {name}, which could be any volume,"));
            }
            may_name_node_path(volume.driver.as_deref(), &volume.driver_options)
                .then(|| options_of(name))
        }
        MountSource::Tmpfs(_) => None,
    });
    // A mount gets the options of an existing volume without naming them.
    let existing = volumes.into_iter().filter_map(|name| in_volume(state, &name));
    let mut options = task.options.clone();
    options.log_driver.take_if(|driver| LOCAL_LOGS.contains(&driver.name.as_str()));
    let no_image = task.image.is_none().then(|| privileges::NO_IMAGE.to_owned());
    let all = mounts.chain(existing).chain(privileges::options(&options)).chain(no_image);
    all.map(Reach::of).collect()
}

/// Describes an existing volume that is a path of its nodes. The options of a plugin were an admin's choice.
pub(super) fn in_volume(state: &State, name: &str) -> Option<String> {
    let spec = &state.volume_named(name)?.spec;
    (is_local(spec.driver.as_deref()) && may_name_node_path(None, &spec.options))
        .then(|| options_of(name))
}

/// Checks the options of a volume that a user creates.
pub(super) fn check_volume(scope: &Scope, spec: &VolumeSpec) -> Result<(), Refusal> {
    if scope.is_admin() || !may_name_node_path(spec.driver.as_deref(), &spec.options) {
        return Ok(());
    }
    Err(Refusal::AdminOnly(options_of(&spec.name)))
}

fn options_of(volume: &str) -> String {
    format!("a path of the node that the options of volume {volume} may name")
}

fn is_local(driver: Option<&str>) -> bool {
    driver.is_none_or(|driver| driver == "local")
}

/// Only the options of a few file systems are known not to. A placeholder could stand for any.
fn may_name_node_path(driver: Option<&str>, options: &Labels) -> bool {
    let mut flags = options.get("o").into_iter().flat_map(|text| text.split(','));
    let is_apart = is_local(driver)
        && options.get("type").is_some_and(|kind| APART_FROM_NODES.contains(&kind.as_str()))
        && !flags.any(|flag| flag.contains("{{") || ON_PATHS.contains(&flag.trim()));
    !options.is_empty() && !is_apart
}
