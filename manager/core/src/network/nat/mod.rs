//! Decides what NAT between nodes means for the cluster: which external addresses a node has, and
//! where unencrypted networks cannot reach. Pure.

mod external;
mod filter;

pub use external::{is_same_place, may_be_public, next_observed, observe};
pub(crate) use filter::NatFilter;

use crate::store::State;
use weft_proto::object::{Node, NodeState, PeerPath, may_cross_nat};

/// Returns true if traffic of the routing mesh is encrypted, so that all nodes have tunnels.
pub fn encrypts_mesh(state: &State) -> bool {
    state.cluster().is_some_and(|cluster| cluster.settings.ingress_encrypted)
}

/// Returns true if two nodes have a tunnel, and may not reach each other outside of it.
pub fn may_need_tunnel(state: &State, one: &Node, other: &Node) -> bool {
    let addrs = |node: &Node| (node.data_addr, node.description.external);
    one.id != other.id
        && encrypts_mesh(state)
        && one.description.encrypts
        && other.description.encrypts
        && may_cross_nat(addrs(one), addrs(other))
}

/// Finds a node that is not down, and another one that it reaches only across NAT.
pub fn pair_across_nat(state: &State) -> Option<(&Node, &Node)> {
    let mut live = state.nodes_with_nat().filter(|node| node.status.state != NodeState::Down);
    live.find_map(|node| {
        let mut paths = node.description.peer_paths.iter();
        let peer = paths.find_map(|(id, path)| state.node(*id).filter(|_| crosses_nat(*path)))?;
        Some((&**node, &**peer))
    })
}

/// Returns true if only encrypted traffic can take this path.
fn crosses_nat(path: PeerPath) -> bool {
    matches!(path, PeerPath::Nat(_) | PeerPath::Relay(_))
}
