//! Defines what a node probes.

use super::neighbors::Group;
use super::notices::Notices;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use weft_proto::NodeId;

/// A peer node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Its node ID.
    pub node: NodeId,
    /// Its host name, for log messages.
    pub hostname: String,
}

/// Peers by tunnel address.
pub(super) type Peers = BTreeMap<Ipv4Addr, Peer>;

/// What a node probes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Targets {
    /// Its own tunnel address.
    pub me: Ipv4Addr,
    /// The tunnel's MTU in bytes.
    pub mtu: u32,
    /// The nodes that it may open connections to.
    pub backends: Peers,
    /// In a large cluster, the groups that its neighbors are chosen from.
    pub groups: Option<Vec<Group>>,
    /// What it tells other nodes.
    pub notices: Notices,
}
