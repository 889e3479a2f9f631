//! Checks the path between two tasks on an overlay network, as the kernel has it now, and reports
//! missing parts.

use super::apply::OverlayDevices;
use super::observe::{ForwardingState, read_forwarding, tunnel_name};
use super::{BRIDGE, observe, port_name};
use crate::error::NetworkError;
use crate::netns_paths::NetnsPaths;
use std::net::IpAddr;
use weft_kernel::netlink::{IfName, Link, Mac, Netlink, NetlinkError};
use weft_proto::trace::PathElement;
use weft_proto::{NetworkId, TaskId};

/// Far end of the path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PathEnd {
    /// Task on this node.
    Local(TaskId),
    /// Task on another node: its IP address, its Ethernet address, and the address at which its
    /// node receives VXLAN packets.
    Remote(IpAddr, Mac, IpAddr),
}

/// Returns the missing parts between the network's task `from` and the far end, in the order in
/// which packets need them.
///
/// # Errors
/// Fails if the kernel cannot be read.
pub async fn missing_path_elements(
    paths: &NetnsPaths,
    network: NetworkId,
    from: TaskId,
    to: PathEnd,
) -> Result<Vec<PathElement>, NetworkError> {
    let of = || format!("network {network}");
    let named = |cause| NetworkError::Name { of: of(), cause };
    let Some(netlink) = observe::open(paths, network)? else {
        return Ok(vec![PathElement::Network]);
    };
    let mut ports = vec![port_name(from).map_err(named)?];
    if let PathEnd::Local(task) = to {
        ports.push(port_name(task).map_err(named)?);
    }
    let bridge = IfName::new(BRIDGE).map_err(named)?;
    let tunnel = tunnel_name().map_err(named)?;
    check(&netlink, &bridge, &tunnel, &ports, to)
        .await
        .map_err(|cause| NetworkError::Link { of: of(), cause: Box::new(cause) })
}

async fn check(
    netlink: &Netlink,
    bridge: &IfName,
    tunnel: &IfName,
    ports: &[IfName],
    to: PathEnd,
) -> Result<Vec<PathElement>, NetlinkError> {
    let links = netlink.links().await?;
    let up = |name: &IfName| links.iter().find(|link| link.name == *name && link.up);
    let Some(bridge) = up(bridge) else {
        return Ok(vec![PathElement::Network]);
    };
    let plugged = |link: &Link| link.master == Some(bridge.index);
    let mut missing = Vec::new();
    if !ports.iter().all(|port| up(port).is_some_and(plugged)) {
        missing.push(PathElement::BridgePort);
    }
    if let PathEnd::Remote(addr, mac, node) = to {
        if up(tunnel).is_some_and(plugged) {
            let devices = OverlayDevices {
                netlink: netlink.clone(),
                bridge: netlink.device(&bridge.name).await?,
                tunnel: netlink.device(tunnel).await?,
            };
            missing.extend(missing_entries(&read_forwarding(&devices).await?, addr, mac, node));
        } else {
            missing.push(PathElement::Vxlan);
        }
    }
    Ok(missing)
}

/// Returns the missing neighbour and forwarding entries of an address. Pure.
fn missing_entries(
    known: &ForwardingState,
    addr: IpAddr,
    mac: Mac,
    node: IpAddr,
) -> Vec<PathElement> {
    let mut missing = Vec::new();
    if known.neighbours.get(&addr) != Some(&mac) {
        missing.push(PathElement::Neighbour);
    }
    if !known.behind_tunnel.contains(&mac) || known.tunnels.get(&mac) != Some(&node) {
        missing.push(PathElement::Forwarding);
    }
    missing
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mac::mac_of;

    #[test]
    fn an_address_needs_its_neighbour_and_both_entries_that_lead_to_its_own_node() {
        let (addr, node) = (IpAddr::from([10, 5, 0, 2]), IpAddr::from([192, 0, 2, 2]));
        let mac = mac_of(addr);
        let mut known = ForwardingState::default();
        assert_eq!(
            missing_entries(&known, addr, mac, node),
            [PathElement::Neighbour, PathElement::Forwarding]
        );
        known.neighbours.insert(addr, mac);
        known.tunnels.insert(mac, node);
        assert_eq!(missing_entries(&known, addr, mac, node), [PathElement::Forwarding]);
        known.behind_tunnel.insert(mac);
        assert_eq!(missing_entries(&known, addr, mac, node), []);
        let moved = IpAddr::from([192, 0, 2, 3]);
        assert_eq!(missing_entries(&known, addr, mac, moved), [PathElement::Forwarding]);
    }
}
