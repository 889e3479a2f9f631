//! Probes every peer of the tunnel, and finds a path to those across NAT: one of their addresses,
//! or a relay.
//!
//! A node always receives on all paths, so each end of a pair decides alone where it sends. Probes
//! are ICMP echo requests, which the peer's kernel answers. Those of the direct path are pinned to
//! `wg0`, so they test it while traffic is relayed.
//!
//! - `probes`, `peer`, `finder` (pure): decide for one path, one peer and all peers.
//! - `task`: sends the probes, and publishes the results.

mod finder;
mod peer;
mod probes;
mod task;

pub(super) use task::PathFinder;
pub use task::PathReports;

use super::plan::{SharedNetworks, Tunnels};
use super::topology::{NatPeer, Topology};
use crate::peers::SMALL_CLUSTER;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use weft_desired::{Desired, KeyTable};
use weft_proto::NodeId;
use weft_wireguard::spec::Attempt;

/// What a node probes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Targets {
    /// Its own tunnel address.
    me: Ipv4Addr,
    peers: Vec<Target>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Target {
    node: NodeId,
    /// Its tunnel address.
    address: Ipv4Addr,
    /// A manager has sent the pair's keys since the daemon started.
    has_keys: bool,
    /// Probed only until it has answered.
    once: bool,
    nat: Option<NatPeer>,
}

impl Targets {
    pub(super) fn of(
        desired: &Desired,
        keys: &KeyTable,
        tunnels: &Tunnels,
        shared: &SharedNetworks,
        topology: &Topology,
    ) -> Self {
        let is_large = desired.count_nodes() > SMALL_CLUSTER;
        let target = |node: &NodeId| {
            let peer = desired.peers.get(node).filter(|peer| peer.encrypts)?;
            let nat = topology.peers.get(node).cloned();
            // A session with every node would cost too many handshakes. The managers show whether
            // this node's port is open.
            let once = is_large && nat.is_none();
            if once && peer.control_addr.is_none() {
                return None;
            }
            let (address, has_keys) = (*tunnels.nodes.get(node)?, keys.active(*node).is_some());
            Some(Target { node: *node, address, has_keys, once, nat })
        };
        Targets { me: tunnels.local, peers: shared.keys().filter_map(target).collect() }
    }
}

/// What the data plane has to apply.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Decisions {
    pub(super) choices: Choices,
    /// The peers that should get no new connections.
    pub(super) ejected: BTreeSet<NodeId>,
}

pub(super) type Choices = BTreeMap<NodeId, Choice>;

/// How to send to a peer across NAT.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Choice {
    /// Where `wg0` calls it in this attempt.
    pub(super) endpoint: SocketAddr,
    pub(super) attempt: Attempt,
    /// `None` until probes have decided: what an earlier daemon chose stays.
    pub(super) route: Option<Route>,
    /// The attempt of `wg1`.
    pub(super) relay_attempt: Attempt,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    Direct,
    Relay(NodeId),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Probe {
    to: Ipv4Addr,
    kind: ProbeKind,
}

/// What a probe tests. It travels as the sequence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ProbeKind {
    /// The direct path.
    Direct,
    /// Whether a relay forwards to the peer.
    Relay,
    /// The whole path through `wg1`.
    Relayed,
}

impl ProbeKind {
    const ALL: [Self; 3] = [Self::Direct, Self::Relay, Self::Relayed];

    fn number(self) -> u16 {
        match self {
            Self::Direct => 0,
            Self::Relay => 1,
            Self::Relayed => 2,
        }
    }
}
