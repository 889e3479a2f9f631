//! Compares the addresses that a service needs with the capacity of its networks.

use crate::allocator::ipam::room;
use crate::store::State;
use weft_proto::Name;
use weft_proto::object::{Network, NodeState};
use weft_proto::spec::{EndpointMode, Mode, ServiceSpec};

/// Address demand and capacity on one network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddressNeed {
    /// The network's name.
    pub network: Name,
    /// Number of addresses in the network, shared by all services.
    pub room: u128,
    /// How many the service needs for its tasks and its virtual IP.
    pub needed: u128,
}

/// Returns what a service with this spec needs on each of its networks.
pub fn address_need<'a>(
    state: &'a State,
    spec: &'a ServiceSpec,
) -> impl Iterator<Item = AddressNeed> + 'a {
    spec.task.networks.iter().filter_map(|net| state.network(net.id)).map(move |network| {
        AddressNeed {
            network: network.spec.name.clone(),
            room: room(network),
            needed: needed(state, spec),
        }
    })
}

/// Returns what all services on a network need at least. Jobs and stopped services count with their
/// virtual IPs only, since tasks that have ended hold no address.
pub fn network_demand(state: &State, network: &Network) -> AddressNeed {
    let needed = state
        .services()
        .filter(|service| service.spec.task.networks.iter().any(|net| net.id == network.id))
        .map(|service| {
            if service.stopped || service.spec.mode.is_job() {
                u128::from(service.spec.endpoint_mode == EndpointMode::Vip)
            } else {
                needed(state, &service.spec)
            }
        })
        .sum();
    AddressNeed { network: network.spec.name.clone(), room: room(network), needed }
}

fn needed(state: &State, spec: &ServiceSpec) -> u128 {
    let tasks = match spec.mode {
        Mode::Replicated { replicas } => replicas.into(),
        Mode::ReplicatedJob { completions, max_concurrent: 0 } => completions.into(),
        Mode::ReplicatedJob { completions, max_concurrent } => {
            completions.min(max_concurrent).into()
        }
        Mode::Global | Mode::GlobalJob => {
            let meets = state
                .nodes()
                .filter(|n| n.status.state == NodeState::Ready)
                .filter(|node| spec.task.constraints.iter().all(|c| node.meets(c)));
            u128::try_from(meets.count()).unwrap_or(u128::MAX)
        }
    };
    tasks + u128::from(spec.endpoint_mode == EndpointMode::Vip)
}
