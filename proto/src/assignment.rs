//! Defines assignments: the part of the cluster's state that managers send to a node's agent,
//! limited to what its tasks need (need to know).

use crate::addr::{IngressSlice, NodeNumber, Vni};
use crate::defaults;
use crate::id::{NetworkId, NodeId, SecretOrConfigId, ServiceId, TaskId};
use crate::key::{SecretKey, TunnelKey};
use crate::name::{DnsName, Name};
use crate::object::{
    AcmeChallenge, Data, DataPorts, ExternalAddrs, MovedPort, Task, may_cross_nat,
};
use crate::spec::{Labels, Protocol, SecretOrConfigKind, SecretOrConfigName, VipScheduler};
use crate::subnets::Subnets;
use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// One object of a node's assignments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Assignment {
    /// A task that runs on this node.
    Task(Box<Task>),
    /// A network that a task of this node attaches to.
    Network(NetworkRecord),
    /// A task on such a network, on any node.
    Endpoint(EndpointRecord),
    /// A service on such a network.
    Service(ServiceRecord),
    /// A port published in the routing mesh.
    Published(PublishedRecord),
    /// A node of the routing mesh, this node included.
    Peer(PeerRecord),
    /// The addresses of a block of nodes; sent while not all nodes are peers of each other.
    NodeAddresses(NodeAddressesRecord),
    /// A secret or config mounted as a file into a task of this node.
    SecretOrConfig(SecretOrConfigRecord),
    /// The WireGuard tunnel to another node that shares an encrypted network with this one.
    Tunnel(TunnelRecord),
    /// The key epochs in use for all tunnels.
    Epochs(EpochsRecord),
    /// Settings of the node's HTTP router; present while the node has one.
    HttpRouter(HttpRouterRecord),
    /// A service with HTTP routes.
    HttpService(HttpServiceRecord),
}

/// Identifies an [`Assignment`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AssignmentKey {
    /// A task.
    Task(TaskId),
    /// A network.
    Network(NetworkId),
    /// A task on a network.
    Endpoint(NetworkId, TaskId),
    /// A service on a network.
    Service(NetworkId, ServiceId),
    /// A port published in the routing mesh.
    Published(Protocol, u16),
    /// A node.
    Peer(NodeId),
    /// The addresses of a block of nodes.
    NodeAddresses(u16),
    /// A version of a secret or config.
    SecretOrConfig(SecretOrConfigId, u64),
    /// The tunnel to another node.
    Tunnel(NodeId),
    /// The key epochs in use.
    Epochs,
    /// Settings of the node's HTTP router.
    HttpRouter,
    /// A service with HTTP routes.
    HttpService(ServiceId),
}

impl Assignment {
    /// The key of this assignment.
    pub fn key(&self) -> AssignmentKey {
        match self {
            Assignment::Task(task) => AssignmentKey::Task(task.id),
            Assignment::Network(network) => AssignmentKey::Network(network.id),
            Assignment::Endpoint(endpoint) => {
                AssignmentKey::Endpoint(endpoint.network, endpoint.task)
            }
            Assignment::Service(service) => {
                AssignmentKey::Service(service.network, service.service)
            }
            Assignment::Published(published) => {
                AssignmentKey::Published(published.protocol, published.port)
            }
            Assignment::Peer(peer) => AssignmentKey::Peer(peer.node),
            Assignment::NodeAddresses(record) => AssignmentKey::NodeAddresses(record.block),
            Assignment::SecretOrConfig(record) => {
                AssignmentKey::SecretOrConfig(record.id, record.version)
            }
            Assignment::Tunnel(tunnel) => AssignmentKey::Tunnel(tunnel.node),
            Assignment::Epochs(_) => AssignmentKey::Epochs,
            Assignment::HttpRouter(_) => AssignmentKey::HttpRouter,
            Assignment::HttpService(record) => AssignmentKey::HttpService(record.service),
        }
    }
}

/// A network, reduced to what an agent needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NetworkRecord {
    /// Network ID.
    pub id: NetworkId,
    /// Name.
    pub name: Name,
    /// VXLAN network identifier.
    pub vni: Vni,
    /// IPv4 or IPv6 subnet that task addresses are taken from.
    pub subnet: IpNet,
    /// Subnet of the derived IPv6 addresses; `None`: IPv4 only.
    pub subnet6: Option<Ipv6Net>,
    /// The subnets that it has grown by, oldest first.
    pub added_subnets: Vec<Ipv4Net>,
    /// Its tasks have no access to networks outside of the cluster.
    pub internal: bool,
    /// Encrypted between nodes. A node without encryption support must not attach tasks to it.
    pub encrypted: bool,
}

impl NetworkRecord {
    /// Its subnets of both address families.
    pub fn subnets(&self) -> Subnets<'_> {
        Subnets { first: self.subnet, added: &self.added_subnets, ipv6: self.subnet6 }
    }

    /// The IPv6 address that belongs to this IPv4 address on the network.
    pub fn derived_ipv6(&self, addr: IpAddr) -> Option<Ipv6Addr> {
        self.subnets().derived_ipv6(addr)
    }
}

/// A task's address on a network, for name resolution and forwarding entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndpointRecord {
    /// Network ID.
    pub network: NetworkId,
    /// Task ID.
    pub task: TaskId,
    /// Service ID.
    pub service: ServiceId,
    /// Task name, as in `web.1`.
    pub name: String,
    /// Host name, if it differs from the task name.
    pub hostname: Option<String>,
    /// Task address on this network.
    pub addr: IpAddr,
    /// Node that runs the task.
    pub node: NodeId,
    /// Address at which that node receives VXLAN packets.
    pub node_data_addr: IpAddr,
    /// Ready: gets new connections.
    pub ready: bool,
    /// It should run, and has not been ready yet.
    pub starting: bool,
}

/// A service on a network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceRecord {
    /// Network ID.
    pub network: NetworkId,
    /// Service ID.
    pub service: ServiceId,
    /// Name.
    pub name: Name,
    /// Additional DNS names on this network.
    pub aliases: Vec<DnsName>,
    /// Virtual IP; `None`: DNS round robin.
    pub vip: Option<IpAddr>,
    /// Load balancing algorithm for the virtual IP.
    pub scheduler: VipScheduler,
    /// Its preference for near tasks; `None`: all tasks are equal.
    pub prefer: Option<Preference>,
}

/// A service's preference for near tasks: those on the same node, or in the same zone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Preference {
    /// Groups of nodes that are near each other. A node is in one of them at most.
    pub zones: Vec<BTreeSet<NodeNumber>>,
    /// Ready tasks that this node passes over for nearer ones. Managers leave it empty, since all
    /// nodes get the same record.
    pub far: BTreeSet<TaskId>,
}

/// A task that can serve connections to a published port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backend {
    /// Task ID.
    pub task: TaskId,
    /// Task address in the ingress pool.
    pub addr: Ipv4Addr,
    /// Port that the task listens on.
    pub port: u16,
}

/// A published port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublishedRecord {
    /// Transport protocol.
    pub protocol: Protocol,
    /// Published port, the same on every node.
    pub port: u16,
    /// Name of the service that publishes the port.
    pub service_name: Name,
    /// Port that its tasks listen on; `None` from managers of an earlier version.
    pub target: Option<u16>,
    /// Nodes publish the port only on their addresses in this network; `None`: on all of them.
    pub address: Option<IpNet>,
    /// Further networks on whose addresses they publish it.
    pub more_addresses: Vec<IpNet>,
    /// Tasks that get new connections.
    pub backends: Vec<Backend>,
    /// The service's preference for near tasks; `None`: all tasks are equal.
    pub prefer: Option<Preference>,
    /// A node on which another program has the port leaves it to that program.
    pub yields: bool,
}

/// A node of the routing mesh.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerRecord {
    /// Node ID.
    pub node: NodeId,
    /// Host name.
    pub hostname: String,
    /// Number that selects its /24 of the ingress pool.
    pub number: NodeNumber,
    /// Address at which it receives VXLAN packets.
    pub data_addr: IpAddr,
    /// First range of the ingress pool.
    pub ingress_pool: Ipv4Net,
    /// Its /24s besides the one that its number selects in that range; see [`PeerRecord::slices`].
    pub extra_slices: Vec<IngressSlice>,
    /// The routing mesh is encrypted between nodes; there is no fallback to clear text.
    pub encrypted: bool,
    /// Its tasks have IPv6 addresses where their networks do.
    pub ipv6: bool,
    /// UDP ports of the data plane, the same on all nodes.
    pub data_ports: DataPorts,
    /// The node's own IPv6 addresses: without access to nodes, tasks reach only published ports there.
    pub ipv6_addrs: Vec<Ipv6Addr>,
    /// The node's own IPv4 addresses, with the same restriction.
    pub ipv4_addrs: Vec<Ipv4Addr>,
    /// Networks that may read the metrics, besides the nodes.
    pub metrics_clients: Vec<IpNet>,
    /// TLS port of its Docker API, which is closed to tasks.
    pub docker_port: Option<u16>,
    /// Its addresses outside of its NAT.
    pub external: ExternalAddrs,
    /// Its advertised address, if it is a manager.
    pub control_addr: Option<SocketAddr>,
    /// It forwards encrypted traffic between nodes that cannot reach each other.
    pub relays: bool,
    /// It is known to answer probes through WireGuard, so its silence is a failure.
    pub encrypts: bool,
    /// Ports that it serves to outside clients, apart from those that every node does.
    pub public_ports: BTreeSet<(Protocol, u16)>,
    /// The published ports that all ingress nodes serve. Only one of them lists these.
    pub mesh_ports: BTreeSet<(Protocol, u16)>,
    /// The managers do not hear from it.
    pub down: bool,
    /// Only other nodes serve published ports and routes.
    pub no_ingress: bool,
    /// Its tasks that are gone for good and could not close their connections, each with the ingress
    /// address that it had.
    pub lost_tasks: BTreeMap<TaskId, Option<Ipv4Addr>>,
}

impl PeerRecord {
    /// A node with a single address, in an unencrypted routing mesh with default settings.
    pub fn at(node: NodeId, hostname: String, number: NodeNumber, data_addr: IpAddr) -> Self {
        Self {
            node,
            hostname,
            number,
            data_addr,
            ingress_pool: defaults::ingress_pool(),
            extra_slices: Vec::new(),
            encrypted: false,
            ipv6: true,
            data_ports: DataPorts::default(),
            ipv6_addrs: Vec::new(),
            ipv4_addrs: Vec::new(),
            metrics_clients: Vec::new(),
            docker_port: None,
            external: ExternalAddrs::default(),
            control_addr: None,
            relays: false,
            encrypts: false,
            public_ports: BTreeSet::new(),
            mesh_ports: BTreeSet::new(),
            down: false,
            no_ingress: false,
            lost_tasks: BTreeMap::new(),
        }
    }

    /// Returns true if the two nodes may be unable to reach each other at their own addresses.
    pub fn may_cross_nat(&self, other: &PeerRecord) -> bool {
        may_cross_nat((self.data_addr, self.external), (other.data_addr, other.external))
    }
}

/// The addresses of some nodes with consecutive numbers. A node must keep its tasks from all nodes,
/// also from those that are not its peers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeAddressesRecord {
    /// Number of the block.
    pub block: u16,
    /// The data address of each node.
    pub data_addrs: Vec<IpAddr>,
    /// Their other addresses, each as often as nodes report it.
    pub other_addrs: Vec<IpAddr>,
    /// TLS ports of their Docker APIs.
    pub docker_ports: BTreeSet<u16>,
}

/// One version of a secret or config, with its data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecretOrConfigRecord {
    /// Secret or config.
    pub kind: SecretOrConfigKind,
    /// Secret or config ID.
    pub id: SecretOrConfigId,
    /// Version of the data.
    pub version: u64,
    /// Name, for display.
    pub name: SecretOrConfigName,
    /// The data is a template: the node expands its placeholders.
    pub template: bool,
    /// Data.
    pub data: Data,
}

/// A WireGuard tunnel to another node with which this node shares an encrypted network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TunnelRecord {
    /// Node ID.
    pub node: NodeId,
    /// WireGuard public key of that node.
    pub public_key: TunnelKey,
    /// Address at which it receives encrypted packets.
    pub data_addr: IpAddr,
    /// Pre-shared keys of this pair of nodes, by epoch.
    pub keys: BTreeMap<u64, SecretKey>,
}

/// The key epochs that all tunnels of a node use.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EpochsRecord {
    /// Epoch of new handshakes.
    pub active: u64,
    /// Newest epoch: the active one, or the one being distributed.
    pub newest: u64,
    /// Keys of earlier epochs are no longer accepted; 0 from a manager that removes them itself.
    pub oldest: u64,
    /// Epochs whose keys the node derives itself, by number.
    pub derived: BTreeMap<u64, DerivedEpoch>,
}

impl EpochsRecord {
    /// Returns true if the keys of an epoch are still accepted, or others are derived from them.
    pub fn needs(&self, epoch: u64) -> bool {
        epoch >= self.oldest || self.derived.values().any(|derived| derived.base == epoch)
    }
}

/// Turns each pair's key of an earlier epoch into that of a later one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DerivedEpoch {
    /// The earlier epoch.
    pub base: u64,
    /// The same for all nodes, and useless without a pair's key.
    pub secret: SecretKey,
}

/// Settings of a node's HTTP router.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpRouterRecord {
    /// Port of plain HTTP.
    pub port: u16,
    /// Port of HTTPS.
    pub tls_port: u16,
    /// The service cluster whose routes it serves; `None`: routes without one.
    pub service_cluster: Option<String>,
    /// Networks of upstream proxies that are trusted to report the client's address.
    pub trusted_proxies: Vec<IpNet>,
    /// Responses to the CA's ACME challenges.
    pub challenges: Vec<AcmeChallenge>,
    /// Whether it logs each request.
    pub access_log: bool,
}

/// A service with HTTP routes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpServiceRecord {
    /// Service ID.
    pub service: ServiceId,
    /// Service name.
    pub name: Name,
    /// Its route labels, unparsed.
    pub labels: Labels,
    /// Target ports of its published ports, the default for routes that specify none.
    pub ports: Vec<u16>,
    /// Ports of its tasks that the forward authentication of routes calls.
    pub called_ports: Vec<u16>,
    /// What else the meaning of the labels depends on: an encoded `weft_routes::Context`.
    pub context: Labels,
    /// Tasks that get new requests.
    pub backends: Vec<HttpBackend>,
    /// Secrets that the labels refer to.
    pub secrets: Vec<HttpSecret>,
    /// Only stopped services need it, so it opens no port. On a port that is open anyway, its routes
    /// stay in force: their requests must not fall to a route without their guards.
    pub stopped: bool,
    /// Its preference for near tasks; `None`: all tasks are equal.
    pub prefer: Option<Preference>,
}

/// A task that serves HTTP requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpBackend {
    /// Task ID.
    pub task: TaskId,
    /// Task name, as in `web.1`.
    pub name: String,
    /// Task address in the ingress pool.
    pub addr: Ipv4Addr,
    /// Set if the task is from before a change of the routes' port.
    pub moved: Option<MovedPort>,
}

/// A secret that a route uses: a certificate, a private key, or users with their passwords.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpSecret {
    /// Its name, as written in the label.
    pub name: String,
    /// Secret ID.
    pub id: SecretOrConfigId,
    /// Version of the data.
    pub version: u64,
}

/// An update of a node's assignments: a full snapshot or a delta.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignments {
    /// Revision of the cluster's state that the agent is at after this update.
    pub revision: u64,
    /// Full snapshot: replaces all earlier assignments. Otherwise a delta.
    pub snapshot: bool,
    /// New or changed assignments.
    pub upserts: Vec<Assignment>,
    /// Removed assignments.
    pub removals: Vec<AssignmentKey>,
    /// Addresses of the managers.
    pub managers: Vec<SocketAddr>,
    /// Proves to managers that the cluster had this revision. Empty: the last one stays.
    pub receipt: Vec<u8>,
}
