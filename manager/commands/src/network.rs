//! Creates, extends, lists and removes networks.

use crate::error::ApiError;
use crate::{docker_request, lookup, size_limit};
use ipnet::{IpNet, Ipv4Net};
use std::collections::BTreeSet;
use std::sync::Arc;
use weft_core::admission;
use weft_core::allocator::{check_growth, choose_subnet, choose_subnet6, choose_vni};
use weft_core::caller::Scope;
use weft_core::orchestrator::lost_with;
use weft_core::store::{Claim, State};
use weft_core::transaction::Decision;
use weft_deploy::ownership::with_ownership;
use weft_proto::command::Change;
use weft_proto::object::{Meta, Network, ObjectKey};
use weft_proto::reason::UsedBy;
use weft_proto::spec::NetworkSpec;
use weft_proto::subnets::size;
use weft_proto::{NetworkId, wire};

/// Validates a spec. A single subnet of either family may be in the field for IPv4.
pub fn read(spec: wire::NetworkSpec) -> Result<NetworkSpec, ApiError> {
    let ipv6_on_request = spec.default_ipv6;
    let mut spec = NetworkSpec::try_from(spec).map_err(ApiError::Field)?;
    if let (Some(IpNet::V6(subnet)), None) = (spec.subnet, spec.subnet6) {
        spec.subnet = None;
        spec.subnet6 = Some(subnet);
    }
    spec.ipv4_only |= ipv6_on_request && spec.subnet6.is_none();
    Ok(spec)
}

/// Maximum number of services that an error names.
const MAX_NAMED: usize = 10;

/// Creates a network and allocates its subnet and VXLAN identifier. A network that has this ID
/// already was created by the same request.
pub fn create(
    state: &State,
    scope: &Scope,
    id: NetworkId,
    spec: &NetworkSpec,
) -> Result<Decision<Network>, ApiError> {
    create_with_json(state, scope, id, spec, "")
}

/// As [`create`], and stores the request of a Docker client with it.
pub fn create_with_json(
    state: &State,
    scope: &Scope,
    id: NetworkId,
    spec: &NetworkSpec,
    docker_json: &str,
) -> Result<Decision<Network>, ApiError> {
    admission::check_network(state, scope, spec)?;
    size_limit::labels("network", spec.name.as_str(), &[&spec.labels])?;
    if let Some(created) = state.network(id) {
        return Ok(Decision { changes: Vec::new(), outcome: Network::clone(created) });
    }
    let taken = state.holder(&Claim::NetworkName(spec.name.folded()));
    if let Some(ObjectKey::Network(other)) = taken {
        // Report the existing network's spelling, which may differ in case.
        let other = state.network(other).map(|other| other.spec.name.clone());
        return Err(ApiError::NameTaken {
            kind: "network",
            name: other.unwrap_or_else(|| spec.name.clone()),
        });
    }
    // Tasks of an encrypted network are only placed on nodes that support encryption.
    if spec.encrypted && !state.nodes().any(|node| node.description.encrypts) {
        return Err(ApiError::CannotEncrypt(spec.name.clone()));
    }
    let subnet = choose_subnet(state, spec.subnet)?;
    let mut network = Network {
        meta: Meta::default(),
        id,
        spec: spec.clone(),
        vni: choose_vni(state)?,
        subnet,
        subnet6: choose_subnet6(state, spec, subnet)?,
        added_subnets: Vec::new(),
        docker_json: String::new(),
    };
    docker_request::created_network(&mut network, docker_json)?;
    // Only a subnet that the user chose can overlap.
    check_overlap(state, &network, "choose another --subnet, or omit it to get a free one")?;
    Ok(Decision { changes: vec![Change::create(network.clone())], outcome: network })
}

/// Adds the subnets that a network does not have yet, and records whether its stack owns it.
pub fn update(
    state: &State,
    scope: &Scope,
    target: &str,
    subnets: &[Ipv4Net],
    owned_by_stack: Option<bool>,
) -> Result<Decision<Network>, ApiError> {
    const REMEDY: &str = "choose another subnet";
    let old = lookup::network(state, scope, target)?;
    let mut network = Network::clone(&old);
    if let Some(owned) = owned_by_stack {
        network.spec.labels = with_ownership(&old.spec.labels, owned);
    }
    for added in subnets {
        let (subnet, name) = (IpNet::V4(*added), network.spec.name.clone());
        let overlaps = |own: &IpNet| own.contains(&subnet) || subnet.contains(own);
        match network.subnets().allocated().find(overlaps) {
            Some(own) if own == subnet => continue,
            Some(theirs) => {
                let remedy = REMEDY;
                return Err(ApiError::SubnetOverlaps { subnet, theirs, network: name, remedy });
            }
            None => {}
        }
        admission::check_subnet(state, scope, subnet, REMEDY)?;
        check_growth(&network, size(subnet)).map_err(|why| ApiError::CannotGrow {
            network: name,
            subnet,
            why,
        })?;
        choose_subnet(state, Some(subnet))?;
        network.added_subnets.push(*added);
    }
    check_overlap(state, &network, REMEDY)?;
    let changes = if network == *old { Vec::new() } else { vec![Change::update(network.clone())] };
    Ok(Decision { changes, outcome: network })
}

/// Rejects a network that overlaps another one.
fn check_overlap(state: &State, network: &Network, remedy: &'static str) -> Result<(), ApiError> {
    for other in state.networks().filter(|other| other.id != network.id) {
        let Some((subnet, theirs)) = network.overlap(other) else { continue };
        return Err(if other.is_removed() {
            ApiError::SubnetQuarantined { subnet, nodes: down_nodes_with_tasks(state, other.id) }
        } else {
            ApiError::SubnetOverlaps { subnet, theirs, network: other.spec.name.clone(), remedy }
        });
    }
    Ok(())
}

/// Lists one network, or all of them by name when `target` is empty.
pub fn list(state: &State, scope: &Scope, target: &str) -> Result<Vec<Arc<Network>>, ApiError> {
    if !target.is_empty() {
        return Ok(vec![lookup::network(state, scope, target)?]);
    }
    let is_known =
        |net: &&Arc<Network>| !net.is_removed() && admission::knows_network(state, scope, net);
    let mut all: Vec<_> = state.networks().filter(is_known).cloned().collect();
    all.sort_by(|a, b| a.spec.name.cmp(&b.spec.name));
    Ok(all)
}

/// Removes a network that is not in use. Tasks on nodes that are down do not block the removal:
/// they stop when their nodes return, and until then its subnets and VNI stay reserved.
pub fn remove(state: &State, scope: &Scope, target: &str) -> Result<Decision<NetworkId>, ApiError> {
    let network = lookup::network(state, scope, target)?;
    if let Some((by, user, remedy)) = user(state, scope, network.id) {
        return Err(ApiError::NetworkUsed { network: network.spec.name.clone(), by, user, remedy });
    }
    let change = if down_nodes_with_tasks(state, network.id).is_empty() {
        Change::remove(Network::clone(&network))
    } else {
        Change::update(network.removed())
    };
    Ok(Decision { changes: vec![change], outcome: network.id })
}

/// Restores a network's name if a service attached to it concurrently with [`remove`]. Later
/// services see the removal, so this happens at most once. `network` is the object before the
/// removal; the outcome is the error for the caller.
pub fn restore(
    state: &State,
    scope: &Scope,
    network: &Network,
) -> Result<Decision<Option<ApiError>>, ApiError> {
    let hidden = state.network(network.id).filter(|found| found.is_removed());
    let used = hidden.and_then(|hidden| Some((hidden, service_on(state, scope, network.id)?)));
    let Some((hidden, (user, remedy))) = used else {
        return Ok(Decision { changes: Vec::new(), outcome: None });
    };
    let restored = Network { spec: network.spec.clone(), ..Network::clone(hidden) };
    Ok(Decision {
        changes: vec![Change::update(restored)],
        outcome: Some(ApiError::NetworkUsed {
            network: network.spec.name.clone(),
            by: UsedBy::Service,
            user,
            remedy,
        }),
    })
}

/// Returns the host names of the nodes that are down with tasks on a network.
fn down_nodes_with_tasks(state: &State, id: NetworkId) -> BTreeSet<String> {
    state
        .tasks()
        .filter(|task| task.spec.networks.iter().any(|net| net.id == id))
        .filter(|task| !task.status.state.is_terminal())
        .filter_map(|task| lost_with(state, task))
        .map(|node| node.description.hostname.clone())
        .collect()
}

/// Finds what uses a network and suggests a fix. The store rejects the same cases, without the
/// suggestion.
fn user(state: &State, scope: &Scope, id: NetworkId) -> Option<(UsedBy, String, &'static str)> {
    let service = service_on(state, scope, id);
    service.map(|(user, remedy)| (UsedBy::Service, user, remedy)).or_else(|| task_on(state, id))
}

/// Names the services on a network, as far as the caller may see them.
fn service_on(state: &State, scope: &Scope, id: NetworkId) -> Option<(String, &'static str)> {
    let (visible, hidden): (Vec<_>, Vec<_>) = state
        .services()
        .filter(|service| service.spec.task.networks.iter().any(|net| net.id == id))
        .partition(|service| scope.has(&service.spec.labels));
    let mut names: Vec<&str> = visible.iter().map(|service| service.spec.name.as_str()).collect();
    names.sort_unstable();
    names.truncate(MAX_NAMED);
    let listed = names.join(", ");
    let several = "detach it from them, or remove them";
    Some(match (names.len(), visible.len() + hidden.len() - names.len()) {
        (0, 0) => return None,
        (0, _) => {
            let user = "a service outside of your stack".to_owned();
            (user, "ask a user who is not limited to a stack")
        }
        (1, 0) => {
            (format!("service {listed}"), "detach it from that service, or remove the service")
        }
        (_, 0) => (format!("services {listed}"), several),
        (_, more) => (format!("services {listed} and {more} more"), several),
    })
}

/// Finds a task that still runs on the network, unless its node is down.
fn task_on(state: &State, id: NetworkId) -> Option<(UsedBy, String, &'static str)> {
    state
        .tasks()
        .filter(|task| !task.status.state.is_terminal())
        .filter(|task| task.spec.networks.iter().any(|net| net.id == id))
        .find(|task| lost_with(state, task).is_none())
        .map(|task| {
            if let Some(container) = &task.standalone {
                let node = task.node.and_then(|node| state.node(node));
                let node = node.map_or("a removed node", |node| &node.description.hostname);
                let user = format!("container {} on {node}", container.name);
                return (UsedBy::Container, user, "stop that container, or disconnect it");
            }
            let user = format!("task {}, which is still stopping", task.name());
            (UsedBy::StoppingTask, user, "try again when it has stopped")
        })
}
