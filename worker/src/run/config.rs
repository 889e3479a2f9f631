//! Defines what the daemon hands to its worker.

use crate::agent::Membership;
use crate::attachments::Attachments;
use crate::reconciler::MachineStop;
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::{Notify, watch};
use weft_desired::{DesiredView, KeyTable};
use weft_pki::tunnel::TunnelSecret;
use weft_pki::{Keystore, LiveCredentials, LocalKey};
use weft_proto::NodeId;
use weft_proto::metrics::Registry;
use weft_proto::object::{NodeDescription, PeerPaths};
use weft_proto::spec::Protocol;
use weft_proto::time::Clock;
use weft_runtime::engine::{ImageLink, ImageSupport};
use weft_worker_network::dns::NodeResolvers;
use weft_worker_network::peers::PeerHealth;

/// The configuration of a worker.
#[derive(Clone, Debug)]
pub struct WorkerConfig {
    /// The daemon's state directory; hidden from tasks.
    pub state_dir: PathBuf,
    /// The daemon's runtime directory, for sockets and namespaces; hidden from tasks.
    pub run_dir: PathBuf,
    /// The ID of this node.
    pub me: NodeId,
    /// Resources, platform and addresses of the node.
    pub description: NodeDescription,
    /// Address for VXLAN packets from other nodes.
    pub data_addr: IpAddr,
    /// The node's WireGuard key pair.
    pub tunnel_key: TunnelSecret,
    /// Receives the keys shared with other nodes, for the data plane.
    pub keys: watch::Sender<Arc<KeyTable>>,
    /// Addresses of managers to connect to first; others are learned from them.
    pub managers: Vec<SocketAddr>,
    /// On a manager: its own advertised address, which the agent prefers.
    pub own_manager: Option<SocketAddr>,
    /// The node's credentials. `None` on a locked manager: the worker then keeps its last
    /// assignments and connects to no manager.
    pub credentials: Option<Arc<LiveCredentials>>,
    /// Stores renewed credentials.
    pub keystore: Keystore,
    /// Encrypts the saved assignments.
    pub local_key: Option<LocalKey>,
    /// Number of repairs of network configuration that other programs deleted.
    pub repairs: watch::Receiver<u64>,
    /// The published ports that the node leaves to other programs.
    pub left_ports: watch::Receiver<BTreeSet<(Protocol, u16)>>,
    /// Receives whether firewall rules that published ports need are missing.
    pub rules_missing: watch::Sender<bool>,
    /// Receives whether the kernel refuses to forward packets.
    pub forwarding_off: watch::Sender<bool>,
    /// True when the MTU between nodes is too small for IPv6 on overlay networks.
    pub ipv4_only: watch::Receiver<bool>,
    /// Whether this node runs container images.
    pub containers: watch::Receiver<ImageSupport>,
    /// Gives the runtime the managers' images, and their word on which ones may be removed.
    pub images: ImageLink,
    /// Follows the node's DNS resolvers.
    pub resolvers: NodeResolvers,
    /// Path of this binary; tasks see it as `weft`.
    pub program: Option<PathBuf>,
    /// Address of the health server; `None` disables it.
    pub health_addr: Option<SocketAddr>,
    /// Address of the metrics, which may be the same; `None` disables them.
    pub metrics_addr: Option<SocketAddr>,
    /// Registry of the daemon's metrics collectors.
    pub metrics: Registry,
    /// Shows the node's assignments to the daemon.
    pub assignments: DesiredView,
    /// Reachability of other nodes.
    pub peers: watch::Receiver<PeerHealth>,
    /// The paths to other nodes.
    pub paths: watch::Receiver<PeerPaths>,
    /// Receives the node's membership, as managers report it.
    pub membership: watch::Sender<Membership>,
    /// Requests a new certificate now: the node's role has changed.
    pub renew: Arc<Notify>,
    /// Stops all tasks before the machine shuts down.
    pub machine_stop: MachineStop,
    /// Receives the requests of standalone containers.
    pub attachments: Attachments,
    /// Provides the time.
    pub clock: Arc<dyn Clock>,
    /// Seed for random orders and jitter; different on every node and at every start.
    pub seed: u64,
}
