//! Compares the addresses that a service needs with the capacity of its networks.

use crate::allocator::GrowthError;
use crate::allocator::growth::next_subnet;
use crate::allocator::ipam::room;
use crate::store::State;
use std::borrow::Cow;
use weft_proto::Name;
use weft_proto::object::{Network, NodeState, Service};
use weft_proto::spec::{EndpointMode, Mode, ServiceSpec};

/// A demand for addresses that a network cannot meet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shortage {
    /// The network's name.
    pub network: Name,
    /// Number of addresses in the network, shared by all services.
    pub room: u128,
    /// The demand.
    pub needed: u128,
    /// Why the network does not grow enough.
    pub why: GrowthError,
}

/// Checks whether a network has the `needed` addresses, or would grow until it has them.
pub fn shortage(state: &State, network: &Network, needed: u128) -> Option<Shortage> {
    let mut grown = Cow::Borrowed(network);
    while let missing @ 1.. = needed.saturating_sub(room(&grown)) {
        match next_subnet(state, &grown, missing, std::iter::empty()) {
            Ok(subnet) => grown.to_mut().added_subnets.push(subnet),
            Err(why) => {
                let (network, room) = (network.spec.name.clone(), room(network));
                return Some(Shortage { network, room, needed, why });
            }
        }
    }
    None
}

/// Returns what all services on a network need at least.
pub fn network_demand(state: &State, network: &Network) -> u128 {
    state.services_of_network(network.id).map(|service| least_demand(state, service)).sum()
}

/// Returns what a service needs at least on each of its networks. Jobs and stopped services count with
/// their virtual IPs only, since tasks that have ended hold no address.
pub fn least_demand(state: &State, service: &Service) -> u128 {
    if service.stopped || service.spec.mode.is_job() {
        u128::from(service.spec.endpoint_mode == EndpointMode::Vip)
    } else {
        service_demand(state, &service.spec)
    }
}

/// Returns what a service with this spec needs on each of its networks, for its tasks and its
/// virtual IP.
pub fn service_demand(state: &State, spec: &ServiceSpec) -> u128 {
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
