//! Derives the pairwise tunnel keys that a node receives.

use crate::store::State;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use weft_pki::tunnel::pair_key;
use weft_proto::assignment::{Assignment, AssignmentKey, EpochsRecord, TunnelRecord};
use weft_proto::key::{SecretKey, TunnelKey};
use weft_proto::object::{KeyRing, Task};
use weft_proto::task_state::TaskState;
use weft_proto::{ClusterId, NetworkId, NodeId};

/// An assignment to upsert, or to remove if `None`.
pub type AssignmentChange = (AssignmentKey, Option<Assignment>);

/// Tunnels of one node. Keys are derived only for those that are sent.
#[derive(Clone, Debug)]
pub struct Tunnels {
    cluster: ClusterId,
    ring: Arc<KeyRing>,
    me: (NodeId, TunnelKey),
    /// Public key and address of each peer.
    peers: BTreeMap<NodeId, (TunnelKey, IpAddr)>,
}

impl Tunnels {
    /// Returns the tunnels of `node`: to every node that shares an encrypted network with it, and
    /// to all nodes if the routing mesh is encrypted. `None` if it shares none, has reported no
    /// public key, or there are no keys yet.
    pub fn of(state: &State, node: NodeId) -> Option<Tunnels> {
        let ring = state.key_ring()?.clone();
        let own: BTreeSet<NetworkId> = state
            .tasks_of_node(node)
            .filter(|task| live_node(task).is_some())
            .flat_map(|task| task.addresses.keys().copied())
            .filter(|id| is_encrypted(state, *id))
            .collect();
        let mesh = encrypts_mesh(state);
        if own.is_empty() && !mesh {
            return None;
        }
        let meshed = state.nodes().filter(|_| mesh).map(|node| node.id);
        let nodes: BTreeSet<NodeId> =
            own.iter().flat_map(|id| nodes_on(state, *id)).chain(meshed).collect();
        let peer = |id: NodeId| {
            let node = state.node(id)?;
            Some((id, (node.tunnel_key?, node.data_addr)))
        };
        Some(Tunnels {
            cluster: state.cluster()?.id,
            ring,
            me: (node, state.node(node)?.tunnel_key?),
            peers: nodes.into_iter().filter(|id| *id != node).filter_map(peer).collect(),
        })
    }

    /// Returns all assignments for these tunnels.
    pub fn all(&self) -> impl Iterator<Item = Assignment> + '_ {
        let tunnels = self.peers.keys().filter_map(|peer| self.tunnel(*peer));
        [Assignment::Epochs(self.epochs())].into_iter().chain(tunnels)
    }

    /// Returns the assignments that differ between `old` and `new`.
    pub fn changes(old: Option<&Tunnels>, new: Option<&Tunnels>) -> Vec<AssignmentChange> {
        let mut pieces = Vec::new();
        if old.map(Tunnels::epochs) != new.map(Tunnels::epochs) {
            let now = new.map(|new| Assignment::Epochs(new.epochs()));
            pieces.push((AssignmentKey::Epochs, now));
        }
        let peers = |of: Option<&Tunnels>| -> BTreeSet<NodeId> {
            of.map(|tunnels| tunnels.peers.keys().copied()).into_iter().flatten().collect()
        };
        let kept = old.zip(new).filter(|(old, new)| old.same_keys(new));
        for peer in peers(old).union(&peers(new)) {
            if kept.is_some_and(|(old, new)| old.peers.get(peer) == new.peers.get(peer)) {
                continue;
            }
            let now = new.and_then(|new| new.tunnel(*peer));
            pieces.push((AssignmentKey::Tunnel(*peer), now));
        }
        pieces
    }

    fn epochs(&self) -> EpochsRecord {
        EpochsRecord {
            active: self.ring.active().map_or(0, |epoch| epoch.number),
            newest: self.ring.newest(),
        }
    }

    /// Returns true if unchanged pairs have the same keys in both.
    fn same_keys(&self, other: &Tunnels) -> bool {
        fn keys(ring: &KeyRing) -> impl Iterator<Item = (u64, &SecretKey)> {
            ring.epochs.iter().map(|epoch| (epoch.number, &epoch.key))
        }
        self.me == other.me
            && self.cluster == other.cluster
            && (Arc::ptr_eq(&self.ring, &other.ring) || keys(&self.ring).eq(keys(&other.ring)))
    }

    fn tunnel(&self, peer: NodeId) -> Option<Assignment> {
        let (public_key, data_addr) = *self.peers.get(&peer)?;
        let epochs = self.ring.epochs.iter();
        let key = |number, key| {
            let key = pair_key(key, number, self.cluster, self.me, (peer, public_key))?;
            Some((number, key))
        };
        Some(Assignment::Tunnel(TunnelRecord {
            node: peer,
            public_key,
            data_addr,
            keys: epochs.filter_map(|epoch| key(epoch.number, &epoch.key)).collect(),
        }))
    }
}

/// Returns the nodes with tasks on an encrypted network; none if it is not encrypted.
pub fn nodes_on(state: &State, network: NetworkId) -> BTreeSet<NodeId> {
    if !is_encrypted(state, network) {
        return BTreeSet::new();
    }
    let tasks = state.tasks_of_network(network);
    tasks.filter_map(|task| live_node(task)).collect()
}

/// Returns true if traffic of the routing mesh is encrypted.
pub fn encrypts_mesh(state: &State) -> bool {
    let cluster = state.cluster();
    cluster.is_some_and(|cluster| cluster.settings.ingress_encrypted)
}

fn is_encrypted(state: &State, network: NetworkId) -> bool {
    let network = state.network(network);
    network.is_some_and(|network| network.spec.encrypted)
}

/// Returns the node that a task runs on.
fn live_node(task: &Task) -> Option<NodeId> {
    let state = task.status.state;
    task.node.filter(|_| state >= TaskState::Assigned && !state.is_terminal())
}
