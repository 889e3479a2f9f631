//! Computes the assignments of a node: the part of the state that it needs to know, and nothing
//! else (least privilege). Pure.

use crate::agents::dispatcher::backends::Among;
use crate::agents::dispatcher::http_routes;
use crate::agents::dispatcher::route_sync::RouteSync;
use crate::agents::dispatcher::zones::preference;
use ipnet::Ipv4Net;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use weft_core::http_routing::cluster_of_router;
use weft_core::images::registry_logins;
use weft_core::network::keys::Tunnels;
use weft_core::network::{node_addresses, public_ports};
use weft_core::store::{Claim, State};
use weft_core::volumes;
use weft_proto::assignment::{
    Assignment, AssignmentKey, Backend, EndpointRecord, NetworkRecord, PeerRecord, PublishedRecord,
    SecretOrConfigRecord, ServiceRecord,
};
use weft_proto::object::{NodeState, ObjectKey, PortSource, Service, Task};
use weft_proto::reason::TaskReason;
use weft_proto::spec::{Protocol, VipScheduler, is_only_of_stack, stack_of};
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::{NetworkId, NodeId, SecretOrConfigId, ServiceId};

/// Returns the assignments of `node`:
///
/// - its own tasks, including terminated ones;
/// - the secrets, configs and networks of its live tasks, with all endpoints and services on those
///   networks, and nothing about other networks;
/// - all published ports, if it accepts them (the routing mesh);
/// - the nodes that it [knows](State::known_to), and the addresses of all;
/// - the keys of its own tunnels;
/// - if it routes HTTP requests, the routes that it serves, with their secrets.
pub fn assignments_for(view: &State, node: NodeId) -> BTreeMap<AssignmentKey, Assignment> {
    let own = networks_of(view, node);
    let networks = own.iter().flat_map(|id| of_network(view, *id));
    let mut secrets_and_configs = secrets_and_configs_of(view, node);
    secrets_and_configs.extend(RouteSync::at(view, node).secrets.iter());
    let secrets_and_configs =
        secrets_and_configs.iter().filter_map(|of| secret_or_config(view, *of));
    let tunnels = Tunnels::of(view, node);
    let cluster = cluster_of_router(view, node);
    let routes = cluster.iter().flat_map(|cluster| http_routes::services(view, cluster));
    let published = view.is_ingress_node(node).then(|| ports(view));
    let knows = view.known_to(node);
    let peers = view.nodes().filter(|it| knows(it.id)).filter_map(|it| peer(view, it.id));
    tasks(view, node)
        .chain(networks)
        .chain(secrets_and_configs)
        .chain(published.into_iter().flatten())
        .chain(peers)
        .chain(node_addresses::all(view))
        .chain(http_routes::router(view, node))
        .chain(routes)
        .chain(tunnels.iter().flat_map(Tunnels::all))
        .map(|assignment| (assignment.key(), assignment))
        .collect()
}

/// Returns the managers' addresses, ordered by node id.
pub(super) fn managers(view: &State) -> Vec<SocketAddr> {
    view.managers().filter_map(|node| node.manager.map(|manager| manager.addr)).collect()
}

/// Returns the assignments to upsert and the keys to remove to get from `old` to `new`.
pub fn diff(
    old: &BTreeMap<AssignmentKey, Assignment>,
    new: &BTreeMap<AssignmentKey, Assignment>,
) -> (Vec<Assignment>, Vec<AssignmentKey>) {
    let upserts = new
        .iter()
        .filter(|(key, assignment)| old.get(key) != Some(assignment))
        .map(|(_, assignment)| assignment.clone())
        .collect();
    let removals = old.keys().filter(|key| !new.contains_key(key)).copied().collect();
    (upserts, removals)
}

/// Returns the networks that a node's tasks are attached to.
pub(super) fn networks_of(view: &State, node: NodeId) -> BTreeSet<NetworkId> {
    view.networks_of_node(node).iter().copied().collect()
}

/// A version of a secret or config.
pub(super) type Version = (SecretOrConfigId, u64);

/// Returns the secrets and configs that a node's tasks use, until they have ended.
pub(super) fn secrets_and_configs_of(view: &State, node: NodeId) -> BTreeSet<Version> {
    view.tasks_of_node(node)
        .filter(|task| assigned_node(task).is_some() && !task.status.state.is_terminal())
        .flat_map(|task| versions_of(view, task))
        .collect()
}

/// Returns the secrets and configs that a task uses. Registry credentials are always at their
/// current version, since a changed password is no reason to replace tasks.
pub(super) fn versions_of(view: &State, task: &Task) -> Vec<Version> {
    task.spec
        .files
        .iter()
        .map(|file| (file.secret_or_config, file.version))
        .chain(logins(view, task))
        .collect()
}

fn logins<'a>(view: &'a State, task: &'a Task) -> impl Iterator<Item = Version> {
    let images = task.spec.image.iter();
    images
        .flat_map(|image| registry_logins::secrets(view, task.service, image))
        .map(|secret| (secret.id, secret.current()))
}

/// Returns one version of a secret or config.
pub(super) fn secret_or_config(view: &State, version: Version) -> Option<Assignment> {
    let (id, number) = version;
    let secret_or_config = view.secret_or_config(id)?;
    Some(Assignment::SecretOrConfig(SecretOrConfigRecord {
        kind: secret_or_config.kind,
        id,
        version: number,
        name: secret_or_config.spec.name.clone(),
        template: secret_or_config.spec.template,
        data: secret_or_config.versions.get(&number)?.data.clone(),
    }))
}

/// Returns the node that a task is assigned to; `None` while it is only intended for a node.
pub(super) fn assigned_node(task: &Task) -> Option<NodeId> {
    task.node.filter(|_| task.status.state >= TaskState::Assigned)
}

/// Returns the node's own tasks.
pub(super) fn tasks(view: &State, node: NodeId) -> impl Iterator<Item = Assignment> {
    let own = view.tasks_of_node(node);
    own.filter(|task| assigned_node(task).is_some()).map(move |one| task(view, one))
}

/// Returns the stack whose users may read the output of a service.
pub(super) fn stack(view: &State, service: ServiceId) -> Option<&str> {
    let labels = &view.service(service)?.spec.labels;
    stack_of(labels).filter(|stack| is_only_of_stack(labels, stack))
}

/// Returns a task as its node gets it: with the drivers of its volumes, its access to nodes, how to
/// name its container, and its host ports only while its service takes them. One that is suspended
/// is to keep running.
pub(super) fn task(view: &State, task: &Task) -> Assignment {
    let access = view.node_access(task);
    let mut task = volumes::with_drivers(view, task);
    // Writing would copy the spec, which tasks share.
    if task.spec.options.granted_node_access != access {
        task.spec.options.granted_node_access = access;
    }
    let mode = view.service(task.service).map(|service| service.spec.mode);
    task.naming = mode.map(Into::into).unwrap_or_default();
    task.stack = stack(view, task.service).and_then(|name| name.parse().ok()).map(Box::new);
    if !task.spec.host_ports.is_empty() && !takes_its_ports(view, task.service) {
        task.spec.host_ports.clear();
    }
    if task.is_suspended() {
        task.status.reason = None;
        (task.desired, task.released) = (DesiredState::Running, false);
    }
    Assignment::Task(Box::new(task))
}

/// The last tasks of a removed service take no ports either: it may have withheld them.
pub(super) fn takes_its_ports(view: &State, service: ServiceId) -> bool {
    view.service(service).is_some_and(|service| service.takes_its_ports())
}

/// Returns a network with all its endpoints and services.
pub(super) fn of_network(view: &State, id: NetworkId) -> impl Iterator<Item = Assignment> {
    let endpoints = view.tasks_of_network(id).filter_map(move |task| endpoint(view, task, id));
    let services = view.services_of_network(id).filter_map(move |found| service(view, found, id));
    let containers = view.tasks_of_network(id).filter_map(move |task| container_names(task, id));
    network(view, id).into_iter().chain(endpoints).chain(services).chain(containers)
}

/// Returns all published ports, each once, though it may be on several addresses.
pub(super) fn ports(view: &State) -> impl Iterator<Item = Assignment> {
    let all = view.services().flat_map(|service| &service.ports);
    let all: BTreeSet<_> = all.filter_map(|port| Some((port.protocol, port.published?))).collect();
    all.into_iter()
        .filter_map(move |(protocol, number)| published(view, protocol, number, &Among::All))
}

pub(super) fn network(view: &State, id: NetworkId) -> Option<Assignment> {
    let network = view.network(id)?;
    Some(Assignment::Network(NetworkRecord {
        id,
        name: network.spec.name.clone(),
        vni: network.vni,
        subnet: network.subnet,
        subnet6: network.subnet6,
        added_subnets: network.added_subnets.clone(),
        internal: network.spec.internal,
        encrypted: network.spec.encrypted,
    }))
}

/// Returns a task's endpoint on a network; `None` while it has no node or waits for the task that
/// it replaces, whose name it would share in DNS, and after it has ended.
pub(super) fn endpoint(view: &State, task: &Task, network: NetworkId) -> Option<Assignment> {
    if task.status.state.is_terminal() || task.replaces.is_some() {
        return None;
    }
    let node = view.node(assigned_node(task)?)?;
    let name = task.name();
    Some(Assignment::Endpoint(EndpointRecord {
        network,
        task: task.id,
        service: task.service,
        hostname: Some(task.hostname(node.id, &node.description.hostname))
            .filter(|hostname| *hostname != name),
        name,
        addr: *task.addresses.get(&network)?,
        node: node.id,
        node_data_addr: node.data_addr,
        ready: is_ready(task, node.status.state),
        starting: task.is_starting() && node.status.state != NodeState::Down,
    }))
}

/// Readiness: returns true if the task accepts new connections, because it is running, should keep
/// running, and its node is not down. A node in state `Unknown` has reported the task itself, so it
/// is reachable.
fn is_ready(task: &Task, node: NodeState) -> bool {
    task.status.state == TaskState::Running
        && task.status.reason != Some(TaskReason::ExitUnreported)
        && !task.status.is_held()
        && task.desired == DesiredState::Running
        && node != NodeState::Down
}

/// Returns a service's record on a network.
pub(super) fn service(view: &State, service: &Service, network: NetworkId) -> Option<Assignment> {
    let reference = service.spec.task.networks.iter().find(|reference| reference.id == network)?;
    Some(Assignment::Service(ServiceRecord {
        network,
        service: service.id,
        name: service.spec.name.clone(),
        aliases: reference.aliases.clone(),
        vip: service.vips.get(&network).copied(),
        scheduler: service.spec.vip_scheduler,
        prefer: preference(view, service),
    }))
}

/// Returns the names of a standalone container on a network. They have the form of a service without
/// a virtual IP, which agents of every release resolve.
pub(super) fn container_names(task: &Task, network: NetworkId) -> Option<Assignment> {
    let container = task.standalone.as_ref().filter(|_| !task.status.state.is_terminal())?;
    let reference = task.spec.networks.iter().find(|reference| reference.id == network)?;
    Some(Assignment::Service(ServiceRecord {
        network,
        service: task.service,
        name: task.service_name.clone(),
        aliases: reference.aliases.iter().cloned().chain(container.name.parse().ok()).collect(),
        vip: None,
        scheduler: VipScheduler::default(),
        prefer: None,
    }))
}

/// Returns a port of the routing mesh with its backends.
pub(super) fn published(
    view: &State,
    protocol: Protocol,
    number: u16,
    among: &Among,
) -> Option<Assignment> {
    let holder = view.holder(&Claim::PublishedPort(protocol, number))?;
    let ObjectKey::Service(id) = holder else {
        return None;
    };
    let service = view.service(id).filter(|service| service.takes_its_ports())?;
    let mut ports = service
        .ports
        .iter()
        .filter(|port| port.protocol == protocol && port.published == Some(number));
    let port = ports.next()?;
    let backend = |task: &Arc<Task>| {
        let addr = backend(view, task)?;
        let sources = [Some(number), None].map(PortSource::Published);
        let moved = view.moved_port(service, task, |it| {
            it.socket() == (protocol, port.target) && sources.contains(&it.source)
        });
        Some(Backend { task: task.id, addr, port: moved.map_or(port.target, |moved| moved.old) })
    };
    Some(Assignment::Published(PublishedRecord {
        protocol,
        port: number,
        service_name: service.spec.name.clone(),
        target: Some(port.target),
        address: port.address,
        more_addresses: ports.filter_map(|port| port.address).collect(),
        backends: among.tasks(view, id).into_iter().filter_map(backend).collect(),
        prefer: preference(view, service),
        yields: !service.takes_ports_over(),
    }))
}

/// Returns the address where a task takes connections from published ports, while it is ready.
pub(super) fn backend(view: &State, task: &Task) -> Option<Ipv4Addr> {
    let node = view.node(assigned_node(task)?)?;
    task.ingress_addr.filter(|_| is_ready(task, node.status.state))
}

/// Checks whether a task is gone for good without having closed its connections: it was ended while its
/// node was down, or lost in a reboot.
pub(super) fn is_lost(view: &State, task: &Task) -> bool {
    let node = || assigned_node(task).and_then(|id| view.node(id));
    task.status.state == TaskState::Orphaned
        || task.desired != DesiredState::Running
            && !task.status.state.is_terminal()
            && !task.is_suspended()
            && node().is_some_and(|node| node.status.state == NodeState::Down)
}

pub(super) fn peer(view: &State, id: NodeId) -> Option<Assignment> {
    let node = view.node(id)?;
    let settings = &view.cluster()?.settings;
    let encrypts = node.description.encrypts;
    Some(Assignment::Peer(PeerRecord {
        node: node.id,
        hostname: node.description.hostname.clone(),
        number: node.number,
        data_addr: node.data_addr,
        ingress_pool: settings.ingress_pool,
        extra_slices: settings.ingress().extra_slices_of(node).collect(),
        encrypted: settings.ingress_encrypted,
        data_ports: settings.data_ports,
        ipv6: node.description.ipv6,
        public_ports: public_ports::of_node(view, id),
        mesh_ports: public_ports::of_mesh(view, id),
        down: node.status.state == NodeState::Down,
        no_ingress: !view.is_ingress_node(id),
        lost_tasks: view
            .tasks_of_node(id)
            .filter(|task| is_lost(view, task))
            .map(|task| (task.id, task.ingress_addr))
            .collect(),
        ipv6_addrs: node.description.ipv6_addrs.clone(),
        ipv4_addrs: node.description.ipv4_nets.iter().map(Ipv4Net::addr).collect(),
        metrics_clients: settings.metrics_clients.clone(),
        docker_port: node.description.docker_port,
        external: node.description.external,
        control_addr: node.manager.map(|manager| manager.addr),
        relays: node.manager.is_some() && encrypts,
        encrypts,
    }))
}
