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
//! Where NAT keeps two nodes apart, a second device carries their traffic: its datagrams travel
//! inside the first one, through a manager that lacks the keys to read them.
//!
//! `addresses`, `topology`, `plan` and `filter` are pure, `paths` probes the peers, and the rest
//! applies them to the kernel.

mod addresses;
mod backend;
mod device;
mod encryptor;
mod error;
mod filter;
mod kernel;
mod links;
mod paths;
mod peers;
mod plan;
mod topology;
mod wireguard_process;

pub use addresses::{netns_path, tunnel_address};
pub use backend::{WireguardChoice, probe};
pub use encryptor::{ENCRYPTOR, main};
pub use error::EncryptionError;
pub use paths::PathReports;
pub use peers::{TunnelPeer, peers, tunnel_peers};
pub use plan::{SharedNetworks, Tunnels, tunnel_mtu, tunnels};

use crate::rules::TableSync;
use addresses::RELAYED_PORT;
use device::WireguardDevice;
use nix::errno::Errno;
use paths::{Choices, Decisions, PathFinder, Targets};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::{Notify, watch};
use topology::Topology;
use weft_desired::{Desired, KeyTable};
use weft_kernel::netlink::{LinkIndex, Netlink};
use weft_kernel::netns::{Netns, NetnsId};
use weft_proto::NodeId;
use weft_proto::error_chain::error_chain;
use weft_proto::key::SecretKey;
use weft_proto::object::WireguardKind;
use weft_wireguard::device::Underlay;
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
    pub listen: IpAddr,
    /// The network namespace of the underlay.
    pub host: Netlink,
    /// Further addresses of managers, by the advertised one.
    pub manager_aliases: BTreeMap<SocketAddr, SocketAddr>,
}

impl LocalNode {
    /// Returns where `wg0` listens. Peers across NAT may call any address, which the kernel's
    /// WireGuard always allows.
    fn listen_addr(&self, port: u16, spec: &DeviceSpec) -> SocketAddr {
        let ip = match self.listen {
            own if spec.peers.iter().all(|peer| peer.roaming.is_none()) => own,
            IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
            IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
        };
        SocketAddr::new(ip, port)
    }
}

/// Manages the encrypted tunnel of this node. Dropping it leaves the tunnel in place.
#[derive(Debug)]
pub struct Encryption {
    config: EncryptionConfig,
    node: LocalNode,
    tunnel: Option<TunnelNetns>,
    finder: PathFinder,
    /// The finder's decisions that this round applies.
    decisions: Decisions,
    /// Notified when a WireGuard process has exited.
    process_ended: Arc<Notify>,
}

/// The tunnel's network namespace, while it is open.
#[derive(Debug)]
struct TunnelNetns {
    id: NetnsId,
    netlink: Netlink,
    filter: TableSync,
    /// `wg0`; `None` on a node without encryption.
    direct: Option<WireguardDevice>,
    /// `wg1`, while there are peers to relay to.
    relayed: Option<WireguardDevice>,
    /// What the addresses and routes of `wg0` were set up for, and its index.
    connected: Option<(Layout, LinkIndex)>,
    /// What those of `wg1` were set up for, or its absence was checked for.
    routed: Option<(Layout, Choices)>,
    /// True when the kernel's state may differ.
    stale: bool,
}

/// What the addresses and routes of the devices depend on.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Layout {
    tunnels: Tunnels,
    topology: Topology,
}

impl Encryption {
    /// Prepares the tunnel; changes nothing yet.
    pub fn new(config: EncryptionConfig, node: LocalNode, reports: PathReports) -> Self {
        let finder = PathFinder::new(node.run_dir.clone(), reports);
        let (decisions, process_ended) = Default::default();
        Self { config, node, tunnel: None, finder, decisions, process_ended }
    }

    /// Takes the latest results of the probes for the next round. Returns true if they change the
    /// tunnel.
    pub fn update_paths(&mut self) -> bool {
        let before = std::mem::replace(&mut self.decisions, self.finder.take_decisions());
        before.choices != self.decisions.choices
    }

    /// Returns the peers that have been silent for too long, even if they never answered.
    pub fn unreachable(&self) -> &BTreeSet<NodeId> {
        &self.decisions.ejected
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
        let topology = Topology::of(desired, self.node.me, shared, &self.node.manager_aliases);
        let (key, choices) = (&self.config.private_key, &self.decisions.choices);
        let (spec, mut problems) = plan::spec(key, desired, &keys, shared, &topology, choices);
        let relayed = plan::relayed_spec(&spec, tunnels, &topology, choices);
        let targets = Targets::of(desired, &keys, tunnels, shared, &topology);
        self.open().await?;
        let tunnel = self.tunnel.as_mut().ok_or(EncryptionError::Unprepared)?;
        let netlink = tunnel.netlink.clone();
        let rules = filter::rules(tunnels, shared, &topology);
        tunnel.filter.sync(netlink.netns(), rules).await.map_err(EncryptionError::Filter)?;
        let stale = std::mem::take(&mut tunnel.stale);
        let layout = Layout { tunnels: tunnels.clone(), topology };
        if stale {
            (tunnel.connected, tunnel.routed) = (None, None);
        }
        let wg0 = self.reconcile_direct(spec, &layout, shared, &mut problems).await?;
        // Direct paths work without these.
        let relayed = self.reconcile_relayed(relayed, layout).await;
        let probed = self.finder.set_targets(netlink.netns(), wg0, targets);
        problems.extend(
            [relayed, probed].iter().filter_map(|it| it.as_ref().err()).map(|it| error_chain(it)),
        );
        Ok((netlink, problems))
    }

    /// Sets up `wg0`, and returns its index.
    async fn reconcile_direct(
        &mut self,
        spec: DeviceSpec,
        layout: &Layout,
        shared: &SharedNetworks,
        problems: &mut Vec<String>,
    ) -> Result<LinkIndex, EncryptionError> {
        let tunnel = self.tunnel.as_mut().ok_or(EncryptionError::Unprepared)?;
        let Some(device) = &mut tunnel.direct else {
            let why = self.config.with.as_ref().err().cloned();
            return Err(EncryptionError::Unable(why.unwrap_or_default()));
        };
        let stale = match &tunnel.connected {
            Some((known, index)) if known == layout && device.has(&spec) => return Ok(*index),
            connected => connected.is_none(),
        };
        tunnel.connected = None;
        let Layout { tunnels, topology } = layout;
        let (host, inside) = (&self.node.host, &tunnel.netlink);
        let listen = self.node.listen_addr(tunnels.port, &spec);
        let link = device.ensure_link(host, inside, listen, tunnels.mtu, &spec).await?;
        links::connect(&link, tunnels, topology).await.map_err(|cause| match cause.errno() {
            // The kernel binds the UDP socket when the link goes up.
            Some(errno) if Errno::from_raw(errno) == Errno::EADDRINUSE => {
                EncryptionError::Taken(listen)
            }
            Some(_) | None => cause.into(),
        })?;
        if topology.own_carrier.is_some() {
            problems.extend(links::forward(inside.netns()).err().map(|it| error_chain(&it)));
        }
        // A new link has lost the routes of `wg1`, whose source was on the old one.
        tunnel.routed = None;
        let absent = device.configure(spec, stale, &plan::needed(tunnels, shared)).await?;
        if !absent.is_empty() {
            let absent: Vec<_> = absent.iter().map(ToString::to_string).collect();
            problems.push(format!(
                "no manager has sent keys for the nodes with tunnel addresses {} yet: nothing is \
                 sent to them",
                absent.join(", ")
            ));
        }
        tunnel.connected = Some((layout.clone(), link.index()));
        Ok(link.index())
    }

    /// Sets up `wg1` with its routes, or removes it if there is no `spec`.
    async fn reconcile_relayed(
        &mut self,
        spec: Option<DeviceSpec>,
        layout: Layout,
    ) -> Result<(), EncryptionError> {
        let process = self.process(Underlay::Tunnel);
        let kind = self.config.with.clone().map_err(EncryptionError::Unable)?;
        let tunnel = self.tunnel.as_mut().ok_or(EncryptionError::Unprepared)?;
        let wanted = (layout, self.decisions.choices.clone());
        let is_configured = tunnel.relayed.iter().zip(&spec).all(|(device, spec)| device.has(spec));
        let routed = tunnel.routed.take();
        let inside = &tunnel.netlink;
        match spec {
            _ if is_configured && routed.as_ref() == Some(&wanted) => {}
            None => {
                let started = tunnel.relayed.take().and_then(WireguardDevice::into_process);
                device::remove(started.unwrap_or(process), inside).await?;
            }
            Some(spec) => {
                let device = match &mut tunnel.relayed {
                    Some(device) => device,
                    none => none.insert(WireguardDevice::open(kind, process, inside).await?),
                };
                let (Layout { tunnels, topology }, choices) = &wanted;
                let listen = SocketAddr::from((Ipv4Addr::UNSPECIFIED, RELAYED_PORT));
                let link = device.ensure_link(inside, inside, listen, tunnels.mtu, &spec).await?;
                links::allow_asymmetry(inside.netns())?;
                device.configure(spec, routed.is_none(), &BTreeSet::new()).await?;
                links::route_relayed(&link, tunnels, topology, choices).await?;
            }
        }
        tunnel.routed = Some(wanted);
        Ok(())
    }

    /// Returns true if a round is needed even if the desired state is the same: there are new keys,
    /// or a WireGuard process is gone.
    pub fn needs_round(&self) -> bool {
        let mut devices = self.tunnel.iter().flat_map(|it| it.direct.iter().chain(&it.relayed));
        devices.any(|device| !device.is_running())
            || self.config.keys.has_changed().unwrap_or(false)
    }

    /// Marks the configuration as stale, so that the next round applies it again. The kernel does
    /// not notify when another program removes a peer: that node just becomes unresponsive.
    pub fn invalidate(&mut self) {
        if let Some(tunnel) = &mut self.tunnel {
            tunnel.stale = true;
        }
    }

    /// Returns when the tunnel must be reconciled: keys or paths have changed, or a WireGuard
    /// process has exited.
    pub async fn changed(&mut self) {
        let keys_changed = async {
            // Without an agent the keys never change.
            if self.config.keys.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        };
        tokio::select! {
            () = keys_changed => {}
            () = self.finder.changed() => {}
            () = self.process_ended.notified() => {}
        }
    }

    /// Removes the tunnel and its namespace. Idempotent.
    ///
    /// # Errors
    /// Fails if a part cannot be removed.
    pub async fn clear(&mut self) -> Result<(), EncryptionError> {
        let path = self.netns_path();
        self.finder.stop();
        let (direct, relayed) = self.tunnel.take().map(|it| (it.direct, it.relayed)).unzip();
        for (device, underlay) in [(relayed, Underlay::Tunnel), (direct, Underlay::Network)] {
            let started = device.flatten().and_then(WireguardDevice::into_process);
            started.unwrap_or_else(|| self.process(underlay)).end().await?;
        }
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
        // Its socket is in the namespace that is gone.
        self.finder.stop();
        let netlink = Netlink::open(&netns)?;
        let process = self.process(Underlay::Network);
        let direct = match self.config.with {
            Ok(kind) => Some(WireguardDevice::open(kind, process, &netlink).await?),
            Err(_) => {
                device::remove(self.process(Underlay::Tunnel), &netlink).await?;
                device::remove(process, &netlink).await?;
                None
            }
        };
        self.tunnel = Some(TunnelNetns {
            id,
            netlink,
            filter: TableSync::default(),
            direct,
            relayed: None,
            connected: None,
            routed: None,
            stale: false,
        });
        Ok(())
    }

    fn process(&self, underlay: Underlay) -> WireguardProcess {
        WireguardProcess::new(
            encryptor::process_dir(&self.node.run_dir, underlay),
            self.netns_path(),
            underlay,
            &self.config,
            Arc::clone(&self.process_ended),
        )
    }

    fn netns_path(&self) -> PathBuf {
        netns_path(&self.node.run_dir)
    }
}
