//! Allocates the virtual IPs of a service.

use crate::allocator::{AllocateError, Growth, check_address};
use crate::store::State;
use std::collections::BTreeMap;
use std::net::IpAddr;
use weft_proto::NetworkId;
use weft_proto::spec::{EndpointMode, ServiceSpec};

/// Virtual IPs of a service by network.
pub type Vips = BTreeMap<NetworkId, IpAddr>;

/// Allocates a virtual IP on each network, unless the service uses DNS round robin. Addresses in
/// `keep` stay. `growth` gets the networks that were full.
pub fn choose_vips(
    state: &State,
    spec: &ServiceSpec,
    keep: &Vips,
    growth: &mut Growth,
) -> Result<Vips, AllocateError> {
    match spec.endpoint_mode {
        EndpointMode::Dnsrr => {
            let mut requested = spec.task.networks.iter().filter_map(|net| net.address);
            return match requested.next() {
                Some(addr) => Err(AllocateError::NoVirtualAddress { addr }),
                None => Ok(Vips::new()),
            };
        }
        EndpointMode::Vip => {}
    }
    let mut vips = Vips::new();
    for attachment in &spec.task.networks {
        let kept = keep
            .get(&attachment.id)
            .copied()
            .filter(|kept| attachment.address.is_none_or(|requested| requested == *kept));
        let vip = match (kept, attachment.address, state.network(attachment.id)) {
            (Some(kept), ..) => kept,
            // The networks were resolved against this state, so they exist.
            (None, _, None) => continue,
            (None, None, Some(network)) => growth.choose_address(state, network)?,
            (None, Some(requested), Some(network)) => {
                check_address(state, network, requested)?;
                requested
            }
        };
        vips.insert(attachment.id, vip);
    }
    Ok(vips)
}
