//! Creates what a stack expects its cluster to have. An object of the stack that was refused gets a
//! placeholder too, so its users are not refused for the same mistake.

use crate::error::ApiError;
use crate::offline::new_cluster::NewCluster;
use crate::{lookup, service};
use weft_core::caller::Scope;
use weft_core::http_routing::{find_secret, named_secrets};
use weft_core::store::State;
use weft_proto::command::Change;
use weft_proto::label::KnownLabel;
use weft_proto::object::{BackupLocation, BackupTarget};
use weft_proto::spec::{HOST_NETWORK, SecretOrConfigKind};
use weft_proto::{BackupTargetId, NodeId, wire};

/// Adds the networks, secrets, configs and backup targets of a service, and returns the spec to
/// check. `own_objects` has those that the stack itself has created.
pub(super) fn add_for_service(
    cluster: &mut NewCluster,
    own_objects: &State,
    spec: &wire::ServiceSpec,
) -> Result<wire::ServiceSpec, ApiError> {
    let mut spec = spec.clone();
    let task = spec.task.get_or_insert_default();
    for network in &mut task.networks {
        let name = &network.network_id;
        if name == HOST_NETWORK || has_network(own_objects, name) {
            continue;
        }
        // The subnet of the real network is not known.
        network.address.clear();
        if !has_network(cluster.state(), name) {
            cluster
                .create_network(wire::NetworkSpec { name: name.clone(), ..Default::default() })?;
        }
    }
    for file in &task.files {
        let kind = file.kind().try_into()?;
        if lookup::secret_or_config(cluster.state(), &Scope::Root, kind, &file.material_id).is_err()
        {
            add_file(cluster, kind, &file.material_id)?;
        }
    }
    for mount in &task.mounts {
        add_backup_target(cluster, &mount.labels)?;
    }
    add_route_secrets(cluster, &spec)?;
    Ok(spec)
}

fn has_network(state: &State, name: &str) -> bool {
    lookup::network(state, &Scope::Root, name).is_ok()
}

fn add_file(
    cluster: &mut NewCluster,
    kind: SecretOrConfigKind,
    name: &str,
) -> Result<(), ApiError> {
    let spec = wire::MaterialSpec { name: name.to_owned(), ..Default::default() };
    cluster.create_file(kind, spec, b"placeholder")
}

/// Adds the target that the labels of a volume name, or else a default one.
pub(super) fn add_backup_target(
    cluster: &mut NewCluster,
    labels: &[wire::Label],
) -> Result<(), ApiError> {
    let named = labels.iter().find(|label| label.key == KnownLabel::BackupTarget.key());
    let name = named.map_or("default", |label| label.value.trim());
    if cluster.state().backup_target_named(name).is_some() {
        return Ok(());
    }
    // No cluster has a target with an invalid name, so the volume is rightly refused.
    let Ok(name) = name.parse() else { return Ok(()) };
    let id = BackupTargetId::from_entropy(cluster.next_id());
    let mut target = BackupTarget::new(id, name, BackupLocation::Node(NodeId::FIRST), "".into());
    target.is_default = cluster.state().backup_targets().next().is_none();
    cluster.commit(vec![Change::create(target)])
}

/// Adds the secrets with the certificates and users of a service's routes.
pub(super) fn add_route_secrets(
    cluster: &mut NewCluster,
    spec: &wire::ServiceSpec,
) -> Result<(), ApiError> {
    let spec = service::read(cluster.state(), &Scope::Root, spec, None)?;
    let Some(routes) = cluster.state().expected_routes_of(&spec) else { return Ok(()) };
    for name in routes.read().routes.iter().flat_map(named_secrets) {
        if find_secret(cluster.state(), &spec.labels, name).is_none() {
            // If no secret can have this name, the rules of routes decide what that means.
            let _ = add_file(cluster, SecretOrConfigKind::Secret, name);
        }
    }
    Ok(())
}

/// Adds the services of other stacks that forward authentication calls.
pub(super) fn add_called_services(
    cluster: &mut NewCluster,
    spec: &wire::ServiceSpec,
) -> Result<(), ApiError> {
    let spec = service::read(cluster.state(), &Scope::Root, spec, None)?;
    let Some(routes) = cluster.state().expected_routes_of(&spec) else { return Ok(()) };
    // The stack has such a service, and it cannot be used.
    if !routes.unresolved().is_empty() {
        return Ok(());
    }
    for name in routes.unknown_callees() {
        let task = wire::TaskSpec { command: vec!["true".to_owned()], ..Default::default() };
        // If no service can have this name, the rules of routes decide what that means.
        let _ = cluster.create_service(wire::ServiceSpec {
            name: name.to_owned(),
            task: Some(task),
            replicated: Some(wire::ReplicatedMode { replicas: 1 }),
            ..Default::default()
        });
    }
    Ok(())
}
