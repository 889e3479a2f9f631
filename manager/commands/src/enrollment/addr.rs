//! Validates the addresses of nodes. Loopback addresses are allowed, for clusters on a single
//! machine.

use crate::enrollment::error::AddressError;
use ipnet::{IpNet, Ipv4Net};
use std::net::{IpAddr, SocketAddr};
use weft_core::network::nat;
use weft_core::store::State;
use weft_proto::object::{ExternalAddrs, Node, NodeDescription, NodeState};

/// Flag of the data path address.
pub const DATA: &str = "--data-path-addr";
pub(super) const ADVERTISE: &str = "--advertise-addr";

/// Parses the data path address: where other nodes send overlay traffic.
pub(super) fn read_data(text: &str) -> Result<IpAddr, AddressError> {
    let addr = text.parse().map_err(|_| AddressError::Unreadable {
        flag: DATA,
        text: shortened(text),
        example: "192.0.2.1",
    })?;
    check_reachable(DATA, addr)?;
    Ok(addr)
}

/// Parses the advertise address: where other nodes reach a manager.
pub(super) fn read_advertise(text: &str) -> Result<SocketAddr, AddressError> {
    if text.is_empty() {
        return Err(AddressError::NoAdvertise);
    }
    let addr = text.parse().map_err(|_| AddressError::Unreadable {
        flag: ADVERTISE,
        text: shortened(text),
        example: "192.0.2.1:2377",
    })?;
    check_advertise(addr)?;
    Ok(addr)
}

/// Rejects addresses that other nodes cannot connect to.
pub fn check_advertise(addr: SocketAddr) -> Result<(), AddressError> {
    check_reachable(ADVERTISE, addr.ip())?;
    if addr.port() == 0 {
        return Err(AddressError::NoPort { flag: ADVERTISE });
    }
    Ok(())
}

/// Rejects addresses that do not identify a single machine: unspecified, multicast, broadcast,
/// link-local.
pub fn check_reachable(flag: &'static str, addr: IpAddr) -> Result<(), AddressError> {
    let scoped = match addr {
        IpAddr::V4(addr) => addr.is_broadcast() || addr.is_link_local(),
        // They need an interface name, which differs between machines.
        IpAddr::V6(addr) => addr.is_unicast_link_local(),
    };
    if scoped || addr.is_unspecified() || addr.is_multicast() {
        return Err(AddressError::Unreachable { flag, addr });
    }
    Ok(())
}

/// Rejects an address inside the ingress pool: tasks would look for it there.
pub fn check_ingress(addr: IpAddr, pool: Ipv4Net) -> Result<(), AddressError> {
    let pool = IpNet::V4(pool);
    if pool.contains(&addr) {
        return Err(AddressError::InIngress { addr, pool });
    }
    Ok(())
}

/// Rejects an address inside the ingress pool or the subnet of a network: tasks would look for it
/// there.
pub(super) fn check_networks(state: &State, addr: IpAddr) -> Result<(), AddressError> {
    if let Some(pool) = state.ingress_overlap(addr.into()) {
        return check_ingress(addr, pool);
    }
    for network in state.networks() {
        if let Some(subnet) = network.subnets().containing(addr) {
            return Err(AddressError::InNetwork {
                addr,
                subnet,
                network: network.spec.name.clone(),
            });
        }
    }
    Ok(())
}

/// Checks the addresses of a joining machine against those of the nodes. Returns its external
/// addresses, without a public one that cannot be its own, and its [`earlier_attempts`].
pub(super) fn check_against_nodes<'a>(
    state: &'a State,
    description: &NodeDescription,
    data: IpAddr,
    advertise: Option<SocketAddr>,
) -> Result<(ExternalAddrs, Vec<&'a Node>), AddressError> {
    let (hostname, declared) = (&description.hostname, description.external);
    let earlier = earlier_attempts(state, hostname, data, declared, advertise)?;
    let is_itself = |id| earlier.iter().any(|node| node.id == id);
    if declared.public.is_none_or(|addr| nat::may_be_public(state, addr, advertise, is_itself)) {
        return Ok((declared, earlier));
    }
    let external = ExternalAddrs { public: None, ..declared };
    Ok((external, earlier_attempts(state, hostname, data, external, advertise)?))
}

/// Rejects an address that another node uses. Returns the nodes left behind by earlier attempts of
/// the same machine whose response was lost: never seen, not a manager, and with the same host
/// name. Nodes that are down do not count: such a machine may have been reinstalled, or its address
/// reassigned.
fn earlier_attempts<'a>(
    state: &'a State,
    hostname: &str,
    data: IpAddr,
    external: ExternalAddrs,
    advertise: Option<SocketAddr>,
) -> Result<Vec<&'a Node>, AddressError> {
    let mut earlier = Vec::new();
    for node in state.nodes() {
        let listens = node.manager.map(|manager| manager.addr);
        let addr = if nat::is_same_place(node, data, external) {
            data
        } else if let Some(advertise) = advertise.filter(|addr| listens == Some(*addr)) {
            advertise.ip()
        } else {
            continue;
        };
        match node.status.state {
            NodeState::Down => {}
            NodeState::Unknown
                if node.manager.is_none() && node.description.hostname == hostname =>
            {
                earlier.push(&**node);
            }
            NodeState::Unknown | NodeState::Ready => {
                return Err(AddressError::Taken {
                    addr,
                    node: node.description.hostname.clone(),
                    id: node.id,
                    state: node.status.state,
                });
            }
        }
    }
    Ok(earlier)
}

/// Truncates what the caller sent, to keep messages short.
fn shortened(text: &str) -> String {
    text.chars().take(80).collect()
}
