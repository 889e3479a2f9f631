//! Chooses the few peers that a node of a large cluster probes all the time. Pure.
//!
//! The nodes of a group are sorted into several rings, each by another hash of their addresses, and
//! a node's neighbors are those before and after it in each ring. So every node is probed by as
//! many nodes as it probes, a node that joins changes few pairs, and news reaches everyone in a few
//! hops.

use crate::rules::lb_table::splitmix64;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use weft_desired::Desired;
use weft_proto::{NetworkId, NodeId};

/// Up to this many nodes, each probes all its backends. That keeps a WireGuard session with each,
/// which costs a handshake every two minutes: two a second at this size.
pub const SMALL_CLUSTER: usize = 255;

/// Number of rings. With two neighbors in each, three hops reach 10,000 nodes.
pub(super) const RINGS: u32 = 10;

/// Tunnel addresses of nodes that all have tunnels to each other.
pub type Group = BTreeSet<Ipv4Addr>;

/// Lists the groups of the node `me`: all nodes if the routing mesh is encrypted, and otherwise
/// those of each encrypted network. With ingress nodes, only its `backends` take the place of all
/// nodes. `None` if they are few.
///
/// `backends` includes the ejected ones, which `desired` may lack: a node that is in no group is not
/// probed, and would get connections again.
pub fn groups(
    desired: &Desired,
    me: NodeId,
    backends: &BTreeSet<NodeId>,
    addresses: &BTreeMap<NodeId, Ipv4Addr>,
) -> Option<Vec<Group>> {
    if desired.peers.len() <= SMALL_CLUSTER {
        return None;
    }
    if desired.has_ingress_nodes() && desired.peers.get(&me)?.encrypted {
        // Managers and ingress nodes are peers of all, and would be in the rings of too many.
        let backends: Group =
            backends.iter().filter_map(|node| addresses.get(node)).copied().collect();
        return (backends.len() > SMALL_CLUSTER).then(|| vec![backends]);
    }
    if desired.peers.get(&me)?.encrypted {
        return Some(vec![addresses.values().copied().collect()]);
    }
    let mut groups = BTreeMap::<NetworkId, Group>::new();
    for endpoint in desired.endpoints.values() {
        if desired.networks.get(&endpoint.network).is_some_and(|network| network.encrypted) {
            groups.entry(endpoint.network).or_default().extend(addresses.get(&endpoint.node));
        }
    }
    Some(groups.into_values().collect())
}

/// Returns the neighbors of `me` in a group: all others, if they are few.
pub(super) fn neighbors(me: Ipv4Addr, group: &Group) -> BTreeSet<Ipv4Addr> {
    let others = || group.iter().copied().filter(move |peer| *peer != me);
    if u32::try_from(others().count()).is_ok_and(|count| count <= 2 * RINGS) {
        return others().collect();
    }
    let in_ring = |ring| {
        let own = position(ring, me);
        let distances = others().map(|peer| (position(ring, peer).wrapping_sub(own), peer));
        [distances.clone().min(), distances.max()]
    };
    (0..RINGS).flat_map(in_ring).flatten().map(|(_, peer)| peer).collect()
}

/// Returns a node's position in a ring: the finalizer of SplitMix64, which has no collisions. All
/// releases must agree on it.
pub(super) fn position(ring: u32, node: Ipv4Addr) -> u64 {
    splitmix64(u64::from(ring) << 32 | u64::from(node.to_bits()))
}
