//! Encrypts overlay networks between nodes with WireGuard, in a network namespace of its own.
//!
//! That namespace contains `lo` and the WireGuard device and nothing else. The VXLAN devices of
//! encrypted networks are created in it, so their outer packets have no other route, and a packet
//! that arrives at the node in clear text has no socket to reach, whatever happens to the host's
//! own firewall rules. The tunnel's UDP socket stays in the host's namespace. A packet filter
//! accepts from each peer only the networks that both nodes are members of.
//!
//! Peers are the nodes that share an encrypted network with this one, each with a pre-shared key of
//! its own. The kernel encrypts where it can; otherwise a userspace process does, which outlives
//! the daemon like the task supervisors.
//!
//! `addresses` and `plan` are pure; the rest applies them to the kernel.

mod addresses;
mod backend;
mod encryptor;
mod error;
mod filter;
mod kernel;
mod peers;
mod plan;
mod wireguard_process;

pub use addresses::tunnel_address;
pub use backend::{WireguardChoice, probe};
pub use encryptor::{ENCRYPTOR, main};
pub use error::EncryptionError;
pub use peers::{TunnelPeer, peers, tunnel_peers};
pub use plan::{SharedNetworks, Tunnels, tunnel_mtu, tunnels};

use crate::desired::Desired;
use crate::keys::KeyTable;
use crate::network::rules::TableSync;
use addresses::{NETNS, POOL, WG0};
use ipnet::IpNet;
use kernel::KernelDevice;
use nix::errno::Errno;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::{Notify, watch};
use weft_kernel::netlink::{
    AddressOptions, Alias, Device, IfName, Netlink, NetlinkError, Route, RouteFilter,
};
use weft_kernel::netns::{Netns, NetnsId};
use weft_proto::NodeId;
use weft_proto::error_chain::error_chain;
use weft_proto::key::SecretKey;
use weft_proto::object::WireguardKind;
use weft_wireguard::engine::Traffic;
use weft_wireguard::spec::DeviceSpec;
use wireguard_process::WireguardProcess;

/// The configuration of encryption.
#[derive(Clone, Debug)]
pub struct EncryptionConfig {
    /// The WireGuard backend, or why none works.
    pub with: Result<WireguardKind, String>,
    /// The node's private key.
    pub private_key: SecretKey,
    /// The keys shared with other nodes, as managers send them.
    pub keys: watch::Receiver<Arc<KeyTable>>,
    /// The binary that has the `encryptor` subcommand.
    pub program: PathBuf,
    /// Base cgroup of that process, which it shares with the task supervisors; `None` leaves it in
    /// the daemon's cgroup.
    pub cgroup_base: Option<String>,
}

impl EncryptionConfig {
    /// Returns the configuration of a node without encryption.
    pub fn unable(why: &str) -> Self {
        Self {
            with: Err(why.to_owned()),
            private_key: SecretKey::new([0; 32]),
            keys: watch::Sender::default().subscribe(),
            program: PathBuf::new(),
            cgroup_base: None,
        }
    }
}

/// The local node as an endpoint of the tunnel.
#[derive(Clone, Debug)]
pub struct LocalNode {
    /// The daemon's runtime directory.
    pub run_dir: PathBuf,
    /// The ID of this node.
    pub me: NodeId,
    /// Address for encrypted packets.
    pub listen: std::net::IpAddr,
    /// The network namespace of the underlay.
    pub host: Netlink,
}

/// Manages the encrypted tunnel of this node. Dropping it leaves the tunnel in place.
#[derive(Debug)]
pub struct Encryption {
    config: EncryptionConfig,
    node: LocalNode,
    tunnel: Option<TunnelNetns>,
    /// Notified when the WireGuard process has exited.
    process_ended: Arc<Notify>,
}

/// The tunnel's network namespace, while it is open.
#[derive(Debug)]
struct TunnelNetns {
    id: NetnsId,
    netlink: Netlink,
    filter: TableSync,
    /// `None` on a node without encryption.
    backend: Option<WireguardBackend>,
    /// The configuration applied last.
    applied: Option<DeviceSpec>,
    /// The configuration that the device's address and route were set up for.
    connected: Option<Tunnels>,
    /// True when both may differ from the kernel's state.
    stale: bool,
}

impl TunnelNetns {
    /// Returns true if the tunnel is believed to match the desired state. Deleted links and an exit
    /// of the WireGuard process are detected.
    fn is_settled(&self, spec: &DeviceSpec, tunnels: &Tunnels) -> bool {
        let runs = match &self.backend {
            Some(WireguardBackend::Kernel(_)) => true,
            Some(WireguardBackend::Process(process)) => process.is_connected(),
            None => false,
        };
        let same = self.applied.as_ref() == Some(spec) && self.connected.as_ref() == Some(tunnels);
        runs && same && !self.stale
    }
}

/// The implementation of WireGuard in use.
#[derive(Debug)]
enum WireguardBackend {
    Kernel(KernelDevice),
    Process(WireguardProcess),
}

impl Encryption {
    /// Prepares the tunnel; changes nothing yet.
    pub fn new(config: EncryptionConfig, node: LocalNode) -> Self {
        Self { config, node, tunnel: None, process_ended: Arc::default() }
    }

    /// Checks that this node has a working WireGuard backend.
    ///
    /// # Errors
    /// Returns the reason if it has none.
    pub fn supported(&self) -> Result<(), String> {
        self.config.with.as_ref().map(|_| ()).map_err(Clone::clone)
    }

    /// Opens the network namespace for VXLAN devices of encrypted networks. It is isolated while
    /// there is no tunnel.
    ///
    /// # Errors
    /// Fails if the namespace cannot be created.
    pub async fn namespace(&mut self) -> Result<Netlink, EncryptionError> {
        self.open().await?;
        let tunnel = self.tunnel.as_ref().ok_or(EncryptionError::Unprepared)?;
        Ok(tunnel.netlink.clone())
    }

    /// Returns a function that reads the traffic with each peer, from any thread.
    pub fn traffic_reader(
        &self,
    ) -> impl Fn() -> Result<Option<BTreeMap<Ipv4Addr, Traffic>>, String> + Send + use<> {
        let run_dir = self.node.run_dir.clone();
        let with = self.config.with.clone();
        move || peers::traffic(&run_dir, with.clone()?).map_err(|error| error_chain(&error))
    }

    /// Returns the network namespace if it is open.
    pub fn netns(&self) -> Option<Netns> {
        let tunnel = self.tunnel.as_ref()?;
        Some(tunnel.netlink.netns().clone())
    }

    /// Reconciles the packet filter, the tunnel and its peers, in this order: nothing gets in
    /// before the filter exists. Returns the network namespace for VXLAN devices, and messages
    /// about missing peers.
    ///
    /// # Errors
    /// Fails if the tunnel cannot be set up. Encrypted networks must then not be connected.
    pub async fn reconcile(
        &mut self,
        desired: &Desired,
        tunnels: &Tunnels,
        shared: &SharedNetworks,
    ) -> Result<(Netlink, Vec<String>), EncryptionError> {
        let keys = Arc::clone(&self.config.keys.borrow_and_update());
        let (spec, mut problems) = plan::spec(&self.config.private_key, desired, &keys, shared);
        self.open().await?;
        let listen = SocketAddr::new(self.node.listen, tunnels.port);
        let host = self.node.host.clone();
        let Some(tunnel) = &mut self.tunnel else {
            return Err(EncryptionError::Unprepared);
        };
        let netlink = tunnel.netlink.clone();
        tunnel
            .filter
            .sync(netlink.netns(), filter::rules(tunnels, shared))
            .await
            .map_err(EncryptionError::Filter)?;
        if tunnel.is_settled(&spec, tunnels) {
            return Ok((netlink, problems));
        }
        tunnel.connected = None;
        let Some(backend) = &mut tunnel.backend else {
            let why = self.config.with.as_ref().err().cloned();
            return Err(EncryptionError::Unable(why.unwrap_or_default()));
        };
        let name = IfName::new(WG0)?;
        let alias = Alias::new("encryption")?;
        let (device, fresh) = match backend {
            WireguardBackend::Kernel(kernel) => {
                let fresh = netlink.link(&name).await?.is_none();
                let device = host.ensure_wireguard(&name, &alias, tunnels.mtu, &netlink).await?;
                if fresh || tunnel.applied.is_none() {
                    kernel.set_key_and_port(&name, &spec.private_key, listen.port())?;
                }
                (device, fresh)
            }
            WireguardBackend::Process(process) => {
                let fresh = process.ensure(&host, &netlink, listen).await?;
                let device = netlink.adopt_link(&name, &alias, tunnels.mtu).await?;
                (device, fresh)
            }
        };
        connect(&device, tunnels).await.map_err(|cause| match cause.errno() {
            // The kernel binds the UDP socket when the link goes up.
            Some(errno) if Errno::from_raw(errno) == Errno::EADDRINUSE => {
                EncryptionError::Taken(listen)
            }
            Some(_) | None => cause.into(),
        })?;
        tunnel.connected = Some(tunnels.clone());
        if fresh {
            tunnel.applied = None;
        }
        let stale = std::mem::take(&mut tunnel.stale);
        if stale || tunnel.applied.as_ref() != Some(&spec) {
            let there = match backend {
                WireguardBackend::Kernel(kernel) => {
                    kernel.configure(&name, tunnel.applied.as_ref(), &spec)?
                }
                WireguardBackend::Process(process) => {
                    // After an error it is unknown what the process has.
                    let applied = tunnel.applied.take().filter(|_| !stale);
                    let changes = applied.map(|applied| spec.changes_since(&applied));
                    process.configure(changes.unwrap_or_else(|| spec.clone())).await?
                }
            };
            let needed = plan::needed(tunnels, shared);
            let absent: Vec<_> = spec
                .keep
                .iter()
                .filter(|address| !there.contains(address))
                .filter(|address| needed.contains(address))
                .map(ToString::to_string)
                .collect();
            if absent.is_empty() {
                tunnel.applied = Some(spec);
            } else {
                tunnel.applied = None;
                problems.push(format!(
                    "no manager has sent keys for the nodes with tunnel addresses {} yet: nothing \
                     is sent to them",
                    absent.join(", ")
                ));
            }
        }
        Ok((netlink, problems))
    }

    /// Returns true if a round is needed even if the desired state is the same: there are new keys,
    /// or the WireGuard process is gone.
    pub fn needs_round(&self) -> bool {
        let backend = self.tunnel.as_ref().and_then(|tunnel| tunnel.backend.as_ref());
        matches!(backend, Some(WireguardBackend::Process(process)) if !process.is_connected())
            || self.config.keys.has_changed().unwrap_or(false)
    }

    /// Marks the configuration as stale, so that the next round applies it again. The kernel does
    /// not notify when another program removes a peer: that node just becomes unresponsive.
    pub fn invalidate(&mut self) {
        if let Some(tunnel) = &mut self.tunnel {
            tunnel.stale = true;
        }
    }

    /// Returns when the tunnel must be reconciled: keys have changed, or the WireGuard process has
    /// exited.
    pub async fn changed(&mut self) {
        let keys_changed = async {
            // Without an agent the keys never change.
            if self.config.keys.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        };
        tokio::select! {
            () = keys_changed => {}
            () = self.process_ended.notified() => {}
        }
    }

    /// Removes the tunnel and its namespace. Idempotent.
    ///
    /// # Errors
    /// Fails if a part cannot be removed.
    pub async fn clear(&mut self) -> Result<(), EncryptionError> {
        let path = self.netns_path();
        let tunnel = self.tunnel.take();
        let process = match tunnel.map(|tunnel| tunnel.backend) {
            Some(Some(WireguardBackend::Process(process))) => process,
            Some(Some(WireguardBackend::Kernel(_)) | None) | None => self.process(),
        };
        process.end().await?;
        if Netns::exists(&path) {
            let netns = Netns::open(&path).map_err(EncryptionError::Namespace)?;
            let netlink = Netlink::open(&netns)?;
            for link in netlink.links().await? {
                if link.purpose().is_some() {
                    netlink.delete_link(&link.name).await?;
                }
            }
        }
        Netns::delete(&path).map_err(EncryptionError::Namespace)
    }

    /// Opens the namespace, and creates it if it does not exist.
    async fn open(&mut self) -> Result<(), EncryptionError> {
        let netns = Netns::ensure(self.netns_path()).map_err(EncryptionError::Namespace)?;
        let id = netns.id().map_err(EncryptionError::Namespace)?;
        if self.tunnel.as_ref().is_some_and(|tunnel| tunnel.id == id) {
            return Ok(());
        }
        let backend = match &self.config.with {
            Ok(WireguardKind::Kernel) => {
                // Left by another backend.
                self.process().end().await?;
                Some(WireguardBackend::Kernel(KernelDevice::open(&netns)?))
            }
            Ok(WireguardKind::Userspace) => Some(WireguardBackend::Process(self.process())),
            Err(_) => {
                self.process().end().await?;
                None
            }
        };
        let netlink = Netlink::open(&netns)?;
        wireguard_process::remove_foreign(&netlink, backend.as_ref()).await?;
        self.tunnel = Some(TunnelNetns {
            id,
            netlink,
            filter: TableSync::default(),
            backend,
            applied: None,
            connected: None,
            stale: false,
        });
        Ok(())
    }

    fn process(&self) -> WireguardProcess {
        WireguardProcess::new(
            self.node.run_dir.join("encryption"),
            self.netns_path(),
            &self.config,
            Arc::clone(&self.process_ended),
        )
    }

    fn netns_path(&self) -> PathBuf {
        self.node.run_dir.join("netns").join(NETNS)
    }
}

/// Configures the tunnel's address, and the route to all other nodes.
async fn connect(device: &Device, tunnels: &Tunnels) -> Result<(), NetlinkError> {
    let own = IpNet::from(std::net::IpAddr::V4(tunnels.local));
    let mut there = false;
    for found in device.addresses().await? {
        if found.net == own {
            there = true;
        } else if found.net.addr().is_ipv4() {
            device.delete_address(found.net).await?;
        }
    }
    if !there {
        device.add_address(own, AddressOptions::default()).await?;
    }
    if !device.observe().await?.up {
        device.set_up().await?;
    }
    let all = Route::to(IpNet::V4(POOL)).by(device);
    let by_device = RouteFilter { link: Some(device.index()), ..RouteFilter::default() };
    let routes = device.netlink().routes(&by_device).await?;
    if !routes.iter().any(|route| route.destination == all.destination) {
        device.netlink().replace_route(&all).await?;
    }
    Ok(())
}
