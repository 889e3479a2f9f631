//! Defines the configuration of the data plane, and the errors of opening it.

use crate::dns::{NamesOfTasks, ResolvConf};
use crate::encryption::EncryptionConfig;
use crate::peers::PeerHealth;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;
use tokio::sync::watch;
use weft_kernel::netlink::NetlinkError;
use weft_kernel::netns::Netns;
use weft_proto::NodeId;
use weft_proto::object::{PeerPaths, VipBackend};

/// Interval of full resyncs with the kernel: long enough to be cheap on a node with many tasks,
/// short enough that no user has to intervene.
pub const CHECK_EVERY: Duration = Duration::from_secs(120);

/// The configuration of the data plane.
#[derive(Clone, Debug)]
pub struct DataPlaneConfig {
    /// The daemon's runtime directory, `/run/weft`; namespaces are mounted in `netns` below it.
    pub run_dir: PathBuf,
    /// The ID of this node.
    pub me: NodeId,
    /// Address for VXLAN packets from other nodes.
    pub data_addr: IpAddr,
    /// The node's DNS resolvers, from its resolv.conf.
    pub resolv_conf: watch::Receiver<ResolvConf>,
    /// The load balancer for service VIPs: IPVS or nftables.
    pub vip_backend: VipBackend,
    /// The network namespace of the underlay: the daemon's own, except in tests.
    pub host: Netns,
    /// The WireGuard configuration.
    pub encryption: EncryptionConfig,
    /// Interval of full resyncs with the kernel: not every deleted object causes a notification.
    pub check_every: Duration,
    /// Counts repairs of network configuration that other programs deleted.
    pub repairs: watch::Sender<u64>,
    /// Set to true when the MTU between nodes is too small for IPv6 on overlay networks.
    pub ipv4_only: watch::Sender<bool>,
    /// Publishes the reachability of other nodes.
    pub peers: watch::Sender<PeerHealth>,
    /// Publishes the paths to all peers of the tunnel, as they become known.
    pub paths: watch::Sender<PeerPaths>,
    /// Publishes the peers across NAT that have answered within about the last second.
    pub answering: watch::Sender<BTreeSet<NodeId>>,
    /// The address that this node joined through, by the address that this manager advertises, if
    /// they differ.
    pub manager_aliases: BTreeMap<SocketAddr, SocketAddr>,
    /// Publishes the DNS data of the tasks' resolvers, once they are serving it.
    pub names: watch::Sender<NamesOfTasks>,
}

/// Errors of opening the data plane.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The directory for network namespaces cannot be created.
    #[error("failed to create the directory {} for network namespaces", dir.display())]
    Directory {
        /// The directory.
        dir: PathBuf,
        /// The underlying I/O error.
        #[source]
        cause: io::Error,
    },
    /// The netlink connection cannot be opened.
    #[error("failed to access the node's own network")]
    Host {
        /// The underlying netlink error.
        #[source]
        cause: NetlinkError,
    },
}
