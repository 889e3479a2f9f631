//! Defines what a node finds out about itself, and tells its manager.

use ipnet::Ipv4Net;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use weft_proto::NodeId;
use weft_proto::object::{NodeCondition, NodeError, PeerPaths};
use weft_proto::spec::Protocol;
use weft_runtime::engine::ImageSupport;

/// The properties of a node that change while it runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// Number of repairs of network configuration that other programs deleted.
    pub repairs: u64,
    /// True when the MTU between nodes is too small for IPv6.
    pub ipv4_only: bool,
    /// True while the disk of the state directory is nearly full.
    pub disk_nearly_full: bool,
    /// Whether this node runs container images.
    pub containers: ImageSupport,
    /// The paths to other nodes.
    pub paths: PeerPaths,
    /// The nodes that answer small packets only.
    pub small_mtu_peers: BTreeSet<NodeId>,
    /// The published ports that it leaves to other programs.
    pub left_ports: BTreeSet<(Protocol, u16)>,
    /// What it keeps failing to do.
    pub errors: Vec<NodeError>,
    /// What is wrong with this node.
    pub conditions: BTreeSet<NodeCondition>,
}

/// The addresses of a node's interfaces, without loopback.
#[derive(Clone, Debug, Default)]
pub struct Addresses {
    /// With their networks.
    pub ipv4: Vec<Ipv4Net>,
    /// Those at which other nodes can reach it.
    pub ipv6: Vec<Ipv6Addr>,
}

impl Addresses {
    /// Checks whether the node has an address.
    pub fn contains(&self, addr: IpAddr) -> bool {
        addr.is_loopback()
            || match addr {
                IpAddr::V4(addr) => self.ipv4.iter().any(|net| net.addr() == addr),
                IpAddr::V6(addr) => self.ipv6.contains(&addr),
            }
    }
}

/// Lists them as they are now. They are no part of the [`Findings`], since nothing announces a change.
pub type ListAddresses = Arc<dyn Fn() -> Addresses + Send + Sync>;
