//! Completes services that lack an address or port of their spec, as after an automatic rollback.
//! Otherwise both are allocated when the spec is written.

use crate::allocator::{GivenPorts, choose_ports};
use crate::store::State;
use std::net::IpAddr;
use weft_proto::object::{Network, Service};
use weft_proto::spec::{EndpointMode, NetworkRef};

/// Returns the networks on which the service lacks its virtual IP.
fn without_address(service: &Service) -> impl Iterator<Item = &NetworkRef> {
    let by_vip = service.spec.endpoint_mode == EndpointMode::Vip;
    service
        .spec
        .task
        .networks
        .iter()
        .filter(move |_| by_vip)
        .filter(|net| !service.vips.contains_key(&net.id))
}

/// Returns true if the service lacks an address or port.
pub(super) fn is_incomplete(service: &Service) -> bool {
    service.ports.len() < service.spec.ports.len() || without_address(service).next().is_some()
}

/// Returns the service with its missing addresses and ports, as far as available. `give` allocates
/// the requested address, or any. Adds the service's ports to `given`.
pub(super) fn step(
    state: &State,
    service: &Service,
    give: &mut dyn FnMut(&Network, Option<IpAddr>) -> Option<IpAddr>,
    given: &mut GivenPorts,
) -> Option<Service> {
    let spec = &service.spec;
    let missing: Vec<_> = without_address(service)
        .filter_map(|net| Some((net.id, give(state.network(net.id)?, net.address)?)))
        .collect();
    let ports = (service.ports.len() < spec.ports.len())
        .then(|| choose_ports(state, service.id, &spec.ports, &service.ports, given).ok())
        .flatten();
    if missing.is_empty() && ports.is_none() {
        return None;
    }
    let mut next = service.clone();
    next.vips.extend(missing);
    next.ports = ports.unwrap_or(next.ports);
    for port in &next.ports {
        if let Some(published) = port.published {
            given.insert((port.protocol, published), spec.name.clone());
        }
    }
    Some(next)
}
