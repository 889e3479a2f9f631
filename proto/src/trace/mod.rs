//! Defines path traces for `weft explain`: an agent's report on how its kernel would route a
//! connection to a task or a published port.

mod port;

pub use port::{PortQuery, PortTrace};

use crate::id::TaskId;
use crate::object::VipBackend;
use std::fmt;
use std::net::IpAddr;

/// A request for a trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TraceQuery {
    /// Trace a connection of a task.
    Connection(ConnectionQuery),
    /// Trace a published port.
    Port(PortQuery),
}

/// A connection to trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectionQuery {
    /// Source task.
    pub task: TaskId,
    /// Destination name or address, as the task would resolve it.
    pub name: String,
    /// Destination port; `None`: any.
    pub port: Option<u16>,
}

/// Trace of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trace {
    /// Revision of the cluster's state that the node has applied to its kernel.
    pub applied: u64,
    /// The task's network namespace exists.
    pub namespace: bool,
    /// Answer of the task's DNS resolver.
    pub answer: NameAnswer,
    /// Load balancers of the virtual IPs in that answer.
    pub balancers: Vec<LoadBalancer>,
    /// Network paths to all tasks that the connection may reach.
    pub ways: Vec<NetworkPath>,
}

/// Answer of a DNS resolver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NameAnswer {
    /// Its addresses.
    Found(Vec<IpAddr>),
    /// The name exists, but has no addresses now (NODATA).
    NoAddress,
    /// The name does not exist (NXDOMAIN).
    NoSuchName,
    /// No answer, with the reason.
    Failed(String),
}

/// The load balancer of a virtual IP in the task's namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoadBalancer {
    /// Virtual IP.
    pub addr: IpAddr,
    /// Implementation: IPVS or nftables.
    pub by: VipBackend,
    /// Its rules are complete.
    pub intact: bool,
    /// Backends that get new connections.
    pub to: Vec<IpAddr>,
}

/// The network path to another task's address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NetworkPath {
    /// Destination.
    pub to: IpAddr,
    /// MTU in bytes.
    pub mtu: u32,
    /// Whether a packet of that size came back; `None` if it was not tried, or no ping came back.
    pub full_size_passes: Option<bool>,
    /// Elements of the path that are missing in the kernel.
    pub lacks: Vec<PathElement>,
    /// Result of a connection attempt.
    pub reached: ProbeResult,
    /// Tunnel to the other node; `None`: both tasks run on the same one.
    pub tunnel: Option<Tunnel>,
}

/// The underlay between two nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tunnel {
    /// Underlay address of the other node.
    pub node_addr: IpAddr,
    /// Epoch of the encryption key in use, 0 if there is no session yet; `None`: not encrypted.
    pub epoch: Option<u64>,
}

/// A kernel object that a network path consists of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PathElement {
    /// The task's network interface, up and with its address.
    TaskLink,
    /// The network's namespace with its bridge.
    Network,
    /// The bridge's port to a task.
    BridgePort,
    /// The VXLAN device.
    Vxlan,
    /// The neighbour (ARP or NDP) entry for the address.
    Neighbour,
    /// The forwarding database (FDB) entry that maps the address to its node.
    Forwarding,
    /// The WireGuard peer of the other node.
    TunnelPeer,
    /// The veth pair between the node and its ingress namespace.
    MeshLink,
    /// The nftables rules in the ingress namespace.
    MeshRules,
    /// The veth pair between the ingress namespace and a task.
    MeshPort,
    /// The route in the ingress namespace.
    Route,
}

impl fmt::Display for PathElement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            PathElement::TaskLink => "the task's own link to the network",
            PathElement::Network => "the network's bridge",
            PathElement::BridgePort => "the bridge's port to a task",
            PathElement::Vxlan => "the network's VXLAN device",
            PathElement::Neighbour => "the neighbour entry of the address",
            PathElement::Forwarding => "the forwarding entry that leads to its node",
            PathElement::TunnelPeer => "the other node's entry in the encrypted tunnel",
            PathElement::MeshLink => "the link between the node and its ingress namespace",
            PathElement::MeshRules => "the rules of the ingress namespace",
            PathElement::MeshPort => "the link between the ingress namespace and the task",
            PathElement::Route => "the ingress namespace's route to the address",
        })
    }
}

/// Result of a connection attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProbeResult {
    /// The connection was established.
    Answers,
    /// The host responded, but nothing listens on the port (connection refused).
    Refuses,
    /// No response (timeout).
    Silent,
    /// The packet could not be sent (no route).
    Unsent,
}
