//! Defines the node object: its spec, the description from its agent, and its status as the
//! managers see it.

use crate::addr::NodeNumber;
use crate::id::{JoinTokenId, NodeId, VolumeId};
use crate::key::TunnelKey;
use crate::named_enum::named_enum;
use crate::object::{
    DataChoice, DataReport, ExternalAddrs, Meta, NodeCertificate, NodeCondition, NodeError,
    PeerPaths, RecoveryCheck, VolumeRemoval,
};
use crate::protocol::ProtocolVersion;
use crate::spec::{
    Constraint, DataSource, GenericResources, NODE_IP, NodeSpec, Protocol, Resources, Runtime,
};
use crate::time::Timestamp;
use crate::window::Features;
use ipnet::Ipv4Net;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr, SocketAddr};

/// A node of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    /// Metadata maintained by the store.
    pub meta: Meta,
    /// Node ID.
    pub id: NodeId,
    /// Requested configuration.
    pub spec: NodeSpec,
    /// Description reported by its agent.
    pub description: NodeDescription,
    /// Status as the managers see it.
    pub status: NodeStatus,
    /// Number that selects its /24 of the ingress pool.
    pub number: NodeNumber,
    /// Numbers that select its further /24s, in the order in which it got them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub extra_numbers: Vec<NodeNumber>,
    /// Underlay address for its VXLAN packets.
    pub data_addr: IpAddr,
    /// Raft membership; managers only.
    pub manager: Option<ManagerStatus>,
    /// Its certificate; `None` until its agent has reported it.
    #[serde(default)]
    pub certificate: Option<NodeCertificate>,
    /// WireGuard public key; `None` if its agent reported none.
    pub tunnel_key: Option<TunnelKey>,
    /// Removed volumes whose data it still has to delete.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub volume_removals: BTreeMap<VolumeId, VolumeRemoval>,
    /// Users' choices of its copies that it still has to apply.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub data_choices: BTreeMap<DataSource, DataChoice>,
    /// Set from a recovery of the cluster until it follows the recovered state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery: Option<Box<RecoveryCheck>>,
    /// Version at which its spec last changed, if only its status has changed since. `None` stands
    /// for `meta.version`, which is never lower.
    #[serde(skip)]
    pub spec_version: Option<u64>,
    /// The token with which it joined, which may be a default one. `None`: unknown, or several.
    #[serde(skip)]
    pub join_token: Option<JoinTokenId>,
}

/// Description of a node, as reported by its agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeDescription {
    /// Its host name; not unique.
    pub hostname: String,
    /// Operating system, as in `linux`.
    pub os: String,
    /// CPU architecture, as in `x86_64`.
    pub arch: String,
    /// Version of `weft`.
    pub version: String,
    /// Total CPU and memory.
    pub resources: Resources,
    /// Total generic resources, as configured on the node.
    #[serde(default)]
    pub generic: GenericResources,
    /// The GPUs that its CDI files describe.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gpus: Vec<crate::spec::Gpu>,
    /// Supported runtimes.
    pub runtimes: Vec<Runtime>,
    /// Supports encrypted networks.
    #[serde(default)]
    pub encrypts: bool,
    /// Load balancer of virtual IPs; `None` if not reported.
    #[serde(default)]
    pub vip_backend: Option<VipBackend>,
    /// WireGuard implementation; `None` if there is none, or not reported.
    #[serde(default)]
    pub wireguard: Option<WireguardKind>,
    /// Number of repairs since its daemon started: links, routes and rules that another program had
    /// deleted.
    #[serde(default)]
    pub repairs: u64,
    /// Port on which it serves the Docker API over TLS while it is a manager.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub docker_port: Option<u16>,
    /// Supports IPv6 for tasks: in its kernel and in its agent.
    #[serde(default)]
    pub ipv6: bool,
    /// The node's own reachable IPv6 addresses, on which it serves published ports.
    #[serde(default)]
    pub ipv6_addrs: Vec<Ipv6Addr>,
    /// The node's own IPv4 addresses with their prefixes, without loopback.
    #[serde(default)]
    pub ipv4_nets: Vec<Ipv4Net>,
    /// What managers of the previous release expect it to report.
    #[serde(skip)]
    pub features: Features,
    /// Names of the volumes on the node: those of Weft and of its container engine.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub volumes: BTreeSet<String>,
    /// What its volumes and the sources of bind mounts hold, and which replicas have used them.
    #[serde(default, skip_serializing_if = "DataReport::is_empty")]
    pub data: DataReport,
    /// Human-readable description of the node's container engine, or of why there is none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub container_engine: String,
    /// Its addresses outside of its NAT.
    #[serde(default, skip_serializing_if = "ExternalAddrs::is_empty")]
    pub external: ExternalAddrs,
    /// Its paths to the ready nodes that it cannot reach, and to those that may be across NAT.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub peer_paths: PeerPaths,
    /// Nodes that answer its small packets, but not those of the full MTU.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub small_mtu_peers: BTreeSet<NodeId>,
    /// The file system of its state directory has little space left.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub disk_nearly_full: bool,
    /// Published ports that it leaves to the other programs that have them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub left_ports: BTreeSet<(Protocol, u16)>,
    /// What it keeps failing to do.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub errors: Vec<NodeError>,
}

impl NodeDescription {
    /// Returns the protocol of its release.
    pub fn protocol(&self) -> ProtocolVersion {
        ProtocolVersion::of_release(&self.version)
    }
}

/// Load balancer of virtual IPs on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum VipBackend {
    /// nftables maps.
    Nftables,
    /// IPVS, the kernel's layer 4 load balancer.
    Ipvs,
}

impl VipBackend {
    /// All of them.
    pub const ALL: [Self; 2] = [Self::Nftables, Self::Ipvs];

    /// Name, as users write it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Nftables => "nftables",
            Self::Ipvs => "ipvs",
        }
    }

    /// Finds a load balancer by its name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|known| known.name() == name)
    }
}

impl std::fmt::Display for VipBackend {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

/// WireGuard implementation of a node. They interoperate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum WireguardKind {
    /// The kernel module.
    Kernel,
    /// Weft's userspace process, for kernels without WireGuard.
    Userspace,
}

impl WireguardKind {
    /// Its name.
    pub fn as_str(self) -> &'static str {
        match self {
            WireguardKind::Kernel => "kernel",
            WireguardKind::Userspace => "userspace",
        }
    }
}

named_enum! {
    /// Availability of a node's agent.
    NodeState {
        /// Joined, but its agent has not connected yet.
        Unknown = "unknown",
        /// Its agent has a session.
        Ready = "ready",
        /// Its agent missed its heartbeats.
        Down = "down",
    }
}

/// Status of a node, as the managers see it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStatus {
    /// State.
    pub state: NodeState,
    /// Its daemon is unresponsive while its machine is reachable. Its tasks keep running, and it gets
    /// no new ones until the daemon is back.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub away: bool,
    /// Reason.
    pub message: String,
    /// Time of the last change of state.
    pub since: Timestamp,
    /// What is wrong with it, and since when. Read them through [`Node::conditions`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub conditions: BTreeMap<NodeCondition, Timestamp>,
}

/// Raft membership of a manager.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManagerStatus {
    /// Raft node ID; never reused.
    pub raft_id: u64,
    /// Address for its peers and for agents.
    pub addr: SocketAddr,
}

impl Node {
    /// Checks whether its daemon is away, see [`NodeStatus::away`].
    pub fn is_away(&self) -> bool {
        self.status.state == NodeState::Ready && self.status.away
    }

    /// Returns true if the node reports its addresses and its data path address is not among them.
    /// Other nodes then cannot reach its tasks.
    pub fn lacks_data_addr(&self) -> bool {
        let description = &self.description;
        let (v4, v6) = (&description.ipv4_nets, &description.ipv6_addrs);
        let found = match self.data_addr {
            IpAddr::V4(addr) => v4.iter().any(|net| net.addr() == addr),
            IpAddr::V6(addr) => v6.contains(&addr),
        };
        // Loopback addresses, used by several nodes on one machine, are not reported.
        let reported = !self.data_addr.is_loopback();
        let reports = !v4.is_empty() || !v6.is_empty();
        reported && reports && !found
    }

    /// Checks a placement constraint. A missing label counts as empty. The comparison ignores case,
    /// since users write both `SSD` and `ssd`.
    pub fn meets(&self, constraint: &Constraint) -> bool {
        if constraint.key == NODE_IP {
            // A manager may use different addresses for control and for task traffic.
            let control = self.manager.as_ref().map(|manager| manager.addr.ip());
            let addrs = [self.data_addr, control.unwrap_or(self.data_addr)];
            return constraint.has_address(&addrs) == constraint.equal;
        }
        let id;
        let role;
        let value = match constraint.key.as_str() {
            "node.id" => {
                id = self.id.to_string();
                id.as_str()
            }
            "node.role" => {
                role = self.spec.role.to_string();
                role.as_str()
            }
            "node.hostname" => &self.description.hostname,
            "node.platform.os" => &self.description.os,
            "node.platform.arch" => &self.description.arch,
            key => key
                .strip_prefix("node.labels.")
                .and_then(|label| self.spec.labels.get(label))
                .map_or("", String::as_str),
        };
        let among = |wanted: &String| value.eq_ignore_ascii_case(wanted);
        constraint.values.iter().any(among) == constraint.equal
    }
}
