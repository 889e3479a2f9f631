//! Routing mesh (Swarm's ingress network) and tasks' egress: every node accepts connections on
//! published ports and load balances them to tasks, which see the client's own address. Tasks reach
//! the outside through masquerading.
//!
//! Each node has one ingress namespace. It is connected to the host by a veth pair, to the ingress
//! namespaces of other nodes by a routed VXLAN (inside the WireGuard tunnel if the mesh is
//! encrypted), and to each task by a veth pair of its own. The node that a client connects to
//! rewrites the destination only. The node of the task remembers, by the source MAC of the frame,
//! which node the connection came through, and sends the replies back there.
//!
//! Pure functions compute the wanted state (`mesh`, `host_rules`, `netns_rules`, `node_access`,
//! `routes`); the other modules apply the differences to the kernel. They read its state only after
//! a start, a failure or drift, and otherwise go by what they applied last (`applied`).

mod applied;
mod apply_routes;
mod devices;
mod error;
mod former_slices;
mod host_ports;
mod host_rules;
mod mesh;
mod names;
mod nat_keeper;
mod netns_rules;
mod node_access;
mod path_check;
mod port_conflicts;
mod port_status;
mod reply_routing;
mod routes;
mod stale_flows;
mod task_veths;
mod topology;
mod traffic;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::time::Duration;

use nix::errno::Errno;
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::warn;
use weft_kernel::monitor::KernelObject;
use weft_kernel::netlink::{AddressCache, IfName, Netlink};
use weft_kernel::netns::{Netns, NetnsId};
use weft_kernel::nft::{Batch, Nft, NftError};
use weft_proto::defaults::VXLAN_PORT;
use weft_proto::error_chain::error_chain;
use weft_proto::spec::Protocol;
use weft_proto::{NodeId, TaskId};

use crate::dataplane::{IngressPlane, MeshUnderlay, REPORT_TIME};
use crate::drift::ManagedNetns;
use crate::firewall::{FilteredPorts, PortsToFilter};
use crate::kernel_settings::{Need, set_router_sysctls};
use crate::router_ports;
use crate::rules::{Ruleset, TableChange, TableSync};
use weft_desired::Desired;

pub use error::OpenError;
pub use path_check::{MeshPath, PathEnd, check_path};
pub use port_status::{PortStatus, port_status};
pub use traffic::traffic;

use applied::{Applied, Paths};
use apply_routes::Forwarding;
use devices::VxlanUnderlay;
use error::MeshError;
use former_slices::FormerSlices;
use host_ports::HostPorts;
use mesh::Mesh;
use names::{WEFT0, netns_path};
use nat_keeper::NatKeeper;
use port_conflicts::PortConflicts;
use reply_routing::ReplyRouting;
use routes::MeshLinks;
use stale_flows::{FlowTargets, Stale};
use task_veths::TaskVeths;
use topology::Topology;

/// Interval at which a port that another program had first is checked.
const CONTESTED_INTERVAL: Duration = Duration::from_secs(1);

/// Configuration of the ingress.
#[derive(Clone, Debug)]
pub struct IngressConfig {
    /// The daemon's directory below `/run`; the namespace is `netns/ingress` in it.
    pub run_dir: PathBuf,
    /// This node.
    pub me: NodeId,
    /// Address at which this node receives VXLAN packets; it belongs to one of the node's
    /// interfaces.
    pub data_addr: IpAddr,
    /// Host's network namespace; `None` for that of the process.
    pub host: Option<Netns>,
}

/// The routing mesh on this node. Dropping it leaves everything in place.
#[derive(Debug)]
pub struct Ingress {
    config: IngressConfig,
    host: Netlink,
    addresses: AddressCache,
    host_rules: TableSync,
    nat_keeper: NatKeeper,
    host_ports: HostPorts,
    port_conflicts: PortConflicts,
    former_slices: FormerSlices,
    /// What the tracked flows were last checked against; `None` if they have to be checked.
    flow_targets: Option<FlowTargets>,
    /// `None` if the kernel may differ from what was applied last.
    applied: Option<Applied>,
    inner: Option<IngressNetns>,
    need: watch::Sender<Need>,
    filtered_ports: FilteredPorts,
    /// Why the last round has failed as a whole.
    failure: Option<String>,
}

/// The ingress namespace while it is open.
#[derive(Debug)]
struct IngressNetns {
    id: NetnsId,
    netlink: Netlink,
    rules: TableSync,
    reply_rules: TableSync,
    veths: TaskVeths,
}

impl Ingress {
    /// Prepares for the first [`reconcile`](IngressPlane::reconcile), which adopts what an earlier
    /// daemon left and interrupts no connection. Does not change the network.
    ///
    /// # Errors
    /// Fails if the run directory or the host's namespace cannot be used.
    pub fn open(config: IngressConfig) -> Result<Ingress, OpenError> {
        let path = netns_path(&config.run_dir);
        if let Some(dir) = path.parent() {
            std::fs::create_dir_all(dir)
                .map_err(|cause| OpenError::Directory { path: dir.to_owned(), cause })?;
        }
        let netns = config
            .host
            .clone()
            .map_or_else(Netns::current, Ok)
            .map_err(|cause| OpenError::Host { cause })?;
        let host = Netlink::open(&netns).map_err(|cause| OpenError::Connect { cause })?;
        Ok(Ingress {
            config,
            addresses: AddressCache::new(host.clone()),
            host,
            host_rules: TableSync::default(),
            nat_keeper: NatKeeper::default(),
            host_ports: HostPorts::default(),
            port_conflicts: PortConflicts::default(),
            former_slices: FormerSlices::default(),
            flow_targets: None,
            applied: None,
            inner: None,
            need: watch::Sender::default(),
            filtered_ports: FilteredPorts::default(),
            failure: None,
        })
    }

    /// From now on, a new port is published only when the receiver has filtered it.
    pub fn ports_to_filter(&self) -> PortsToFilter {
        self.filtered_ports.subscribe()
    }

    /// Follows which settings of the host's kernel the mesh needs.
    pub fn need(&self) -> watch::Receiver<Need> {
        self.need.subscribe()
    }

    /// Reports in `left` which published ports are left to other programs, and remembers them in a
    /// `file` that outlasts a reboot.
    pub fn report_left_ports(
        &mut self,
        left: watch::Sender<BTreeSet<(Protocol, u16)>>,
        file: PathBuf,
    ) {
        self.port_conflicts.left = left;
        self.port_conflicts.file = Some(file);
    }

    /// Removes the ports from a mesh that other programs have, and returns whether any of them is new.
    /// A published port takes precedence over the HTTP `router`.
    fn leave_ports(&mut self, mesh: &mut Mesh, desired: &Desired, router: &BTreeSet<u16>) -> bool {
        let host = self.host.netns();
        let now = Instant::now();
        if self.port_conflicts.is_new() {
            // There is no table after a reboot.
            let installed = Nft::open_in(host.as_fd())
                .and_then(|mut nft| {
                    nft.elements(&host_rules::table(), &host_rules::published_set())
                })
                .unwrap_or_default();
            let keys: BTreeSet<_> = installed.into_iter().map(|element| element.key).collect();
            let is_published = |port| keys.contains(&host_rules::service_key(port));
            self.port_conflicts.adopt(mesh, is_published, now);
        }
        let yields =
            |port: (Protocol, u16)| desired.published.get(&port).is_some_and(|it| it.yields);
        let in_use = |mesh: &Mesh, port: (Protocol, u16)| {
            let is_of_router = port.0 == Protocol::Tcp && router.contains(&port.1);
            !is_of_router && port_conflicts::is_taken(host, mesh, port)
        };
        self.port_conflicts.leave(mesh, yields, in_use, now)
    }

    async fn try_reconcile(
        &mut self,
        desired: &Desired,
        tasks: &BTreeMap<TaskId, Netns>,
        underlay_kind: &MeshUnderlay,
    ) -> Result<BTreeMap<TaskId, String>, MeshError> {
        let addresses = self.addresses.addresses().await?;
        let own: Vec<_> = addresses
            .iter()
            .map(|address| address.net.addr())
            .filter(|ip| !ip.is_loopback())
            .collect();
        let active = tasks.keys().copied().collect();
        let (mut mesh, mut problems) =
            Mesh::of(desired, self.config.me, &own, &active).map_err(MeshError::NoMesh)?;
        let router = router_ports::read(&self.config.run_dir);
        let taken = self.host_ports.conflicts(desired, &active, self.host.netns(), &own, &router);
        let has_news = self.leave_ports(&mut mesh, desired, &router);
        let former = self.former_slices.update(&mesh.slices, Instant::now());
        mesh.slices.extend(former);
        mesh.reserve_router_ports(desired, &router);
        mesh.publish_host_ports(desired, &active, &taken);
        let underlay = self.underlay(underlay_kind, mesh.vxlan_port).await?;
        if let MeshUnderlay::Tunnel(tunnel) = underlay_kind {
            mesh.reach_through_tunnel(desired, &tunnel.nodes);
        }
        self.nat_keeper.ensure(self.host.netns());
        problems.extend(taken);
        problems.extend(self.apply(mesh, &underlay, tasks).await?);
        if has_news {
            tokio::time::sleep(REPORT_TIME).await;
        }
        Ok(problems)
    }

    /// Applies a mesh. Returns the problems of tasks whose veth pair is not finished.
    async fn apply(
        &mut self,
        mesh: Mesh,
        underlay: &VxlanUnderlay,
        tasks: &BTreeMap<TaskId, Netns>,
    ) -> Result<BTreeMap<TaskId, String>, MeshError> {
        self.need.send_replace(devices::need(&mesh));
        self.filtered_ports.announce(mesh.ports.keys().copied()).await;
        let applied = self.applied.take();
        let inner = self.ensure_netns().await?;
        let topology = Topology::of(&mesh, inner.id, underlay).map_err(MeshError::Namespace)?;
        let mut applied = applied.filter(|applied| applied.topology == topology);
        let change = applied.as_ref().and_then(|applied| applied.mesh.differences(&mesh));
        let change = change.as_ref();
        // Install the filter before the rules and devices that let packets in.
        sync_rules(&mut inner.rules, &inner.netlink, netns_rules::rules, change, &mesh)
            .await
            .map_err(MeshError::NetnsRules)?;
        // A node and its first backend can arrive together, and the rules must not lead nowhere.
        if let Some(Applied { paths, .. }) = &mut applied
            && change.is_none_or(|[_, new]| !new.slices.is_empty())
        {
            let wanted =
                Forwarding::of(&paths.devices, &mesh, &paths.links, paths.replies, underlay.local);
            paths.forwarding.add_missing(&paths.devices, wanted).await?;
        }
        let changed =
            sync_rules(&mut self.host_rules, &self.host, host_rules::rules, change, &mesh)
                .await
                .map_err(MeshError::HostRules)?;
        self.drop_stale_flows(changed, FlowTargets::of(&mesh)).await;
        let before = applied.map(|applied| applied.paths);
        let (paths, unfinished) = self.apply_paths(before, change, &mesh, underlay, tasks).await?;
        self.applied = unfinished.is_empty().then_some(Applied { mesh, topology, paths });
        Ok(unfinished)
    }

    /// Applies devices, veth pairs and routes, in place of those applied `before` if they are known.
    async fn apply_paths(
        &mut self,
        before: Option<Paths>,
        change: Option<&[Mesh; 2]>,
        mesh: &Mesh,
        underlay: &VxlanUnderlay,
        tasks: &BTreeMap<TaskId, Netns>,
    ) -> Result<(Paths, BTreeMap<TaskId, String>), MeshError> {
        let host = self.host.clone();
        let inner = self.ensure_netns().await?;
        let netlink = inner.netlink.clone();
        let devices = match &before {
            Some(before) => before.devices.clone(),
            None => {
                // Their chain goes with the VXLAN device, which nftables counts as no transaction.
                inner.reply_rules = TableSync::default();
                devices::ensure(&host, &netlink, mesh, underlay).await?
            }
        };
        let rerouted = change.is_none_or(|both| both.iter().any(Mesh::has_routed_members));
        let replies = match &before {
            Some(before) if !rerouted => before.replies,
            Some(_) | None => inner.sync_reply_rules(change, mesh).await?,
        };
        let intact = before.is_some();
        let unfinished = inner.veths.sync(&netlink, mesh, devices.mtu, tasks, intact).await?;
        let links = MeshLinks {
            host0: devices.host0.index(),
            vxi: devices.vxi.index(),
            ports: inner.veths.links(),
        };
        let found = match before {
            Some(before) if !rerouted && before.links == links => return Ok((before, unfinished)),
            Some(before) => before.forwarding,
            None => Forwarding::read(&devices).await?,
        };
        let forwarding = Forwarding::of(&devices, mesh, &links, replies, underlay.local);
        forwarding.apply(&devices, &found).await?;
        Ok((Paths { devices, replies, links, forwarding }, unfinished))
    }

    /// Returns the underlay of the VXLAN device.
    async fn underlay(
        &mut self,
        underlay_kind: &MeshUnderlay,
        port: u16,
    ) -> Result<VxlanUnderlay, MeshError> {
        match underlay_kind {
            MeshUnderlay::Direct => {
                let data_addr = self.config.data_addr;
                devices::host_underlay(&self.host, &mut self.addresses, data_addr, port).await
            }
            MeshUnderlay::Tunnel(tunnel) => Ok(VxlanUnderlay {
                netlink: tunnel.netlink.clone(),
                local: tunnel.local,
                port: VXLAN_PORT,
                mtu: tunnel.mtu,
            }),
        }
    }

    /// Drops conntrack entries from before the last change. Runs after the rules are in place, so
    /// that the next packet picks a backend from the new ones. A failure only affects old flows.
    async fn drop_stale_flows(&mut self, changed: TableChange, targets: FlowTargets) {
        let before = self.flow_targets.take();
        let stale = before.map_or(Stale::Any, |before| before.stale_flows(changed, &targets));
        let dropped = stale_flows::drop_stale_flows(self.host.netns(), stale, &targets).await;
        self.flow_targets = match dropped {
            Ok(()) => Some(targets),
            Err(error) => {
                warn!(
                    problem = error_chain(&error),
                    "cannot delete stale flows; they keep their previous backends"
                );
                None
            }
        };
    }

    /// Opens the ingress namespace, or creates it.
    async fn ensure_netns(&mut self) -> Result<&mut IngressNetns, MeshError> {
        let netns =
            Netns::ensure(netns_path(&self.config.run_dir)).map_err(MeshError::Namespace)?;
        let id = netns.id().map_err(MeshError::Namespace)?;
        let open = self.inner.take().filter(|inner| inner.id == id);
        let inner = match open {
            Some(inner) => inner,
            None => {
                set_router_sysctls(&netns)?;
                IngressNetns {
                    id,
                    netlink: Netlink::open(&netns)?,
                    rules: TableSync::default(),
                    reply_rules: TableSync::default(),
                    veths: TaskVeths::default(),
                }
            }
        };
        Ok(self.inner.insert(inner))
    }

    /// Removes everything, continuing after each failure, and returns the failures.
    async fn remove(&mut self) -> Vec<MeshError> {
        (self.inner, self.applied) = (None, None);
        self.need.send_replace(Need::Machine);
        self.host_rules = TableSync::default();
        self.nat_keeper = NatKeeper::default();
        self.former_slices = FormerSlices::default();
        self.port_conflicts.clear();
        self.flow_targets = None;
        let mut failures = Vec::new();
        failures.extend(self.remove_from_host().await.err());
        failures.extend(self.remove_inner().await.err());
        failures
    }

    async fn remove_from_host(&self) -> Result<(), MeshError> {
        let table = host_rules::table();
        let remove = || {
            let mut nft = Nft::open_in(self.host.netns().as_fd())?;
            if nft.tables()?.contains(&table) {
                nft.commit(Batch::new().delete_table(&table))?;
            }
            Ok(())
        };
        let removed = remove().map_err(MeshError::HostRules);
        devices::delete_own_link(&self.host, &IfName::new(WEFT0)?).await?;
        removed
    }

    async fn remove_inner(&self) -> Result<(), MeshError> {
        let path = netns_path(&self.config.run_dir);
        if Netns::exists(&path) {
            let netns = Netns::open(&path).map_err(MeshError::Namespace)?;
            let inner = Netlink::open(&netns)?;
            // The kernel destroys a namespace asynchronously; the tasks' links and the VXLAN port
            // of the host must be released first.
            for link in inner.links().await? {
                devices::delete_own_link(&inner, &link.name).await?;
            }
        }
        Netns::delete(&path).map_err(MeshError::Namespace)
    }
}

impl IngressNetns {
    /// Applies the rules for replies if the kernel supports them, and returns how replies are routed.
    async fn sync_reply_rules(
        &mut self,
        change: Option<&[Mesh; 2]>,
        mesh: &Mesh,
    ) -> Result<ReplyRouting, MeshError> {
        let rules = netns_rules::reply_rules;
        match sync_rules(&mut self.reply_rules, &self.netlink, rules, change, mesh).await {
            Ok(_) => Ok(ReplyRouting::MacRewrite),
            Err(error) if error.errno() == Some(Errno::EOPNOTSUPP) => {
                Ok(ReplyRouting::PolicyRouting)
            }
            Err(error) => Err(MeshError::NetnsRules(error)),
        }
    }
}

/// Synchronizes a table with the `rules` of a mesh; of its `change` alone, if that is known.
async fn sync_rules(
    table: &mut TableSync,
    netlink: &Netlink,
    rules: fn(&Mesh) -> Ruleset,
    change: Option<&[Mesh; 2]>,
    mesh: &Mesh,
) -> Result<TableChange, NftError> {
    // Most rounds are for tasks on other nodes, which have no published port.
    if change.is_some_and(|[before, now]| before == now) && table.is_untouched(netlink.netns()) {
        return Ok(TableChange::None);
    }
    let change = change.map(|both| both.each_ref().map(rules));
    table.sync_change(netlink.netns(), change, || rules(mesh)).await
}

impl IngressPlane for Ingress {
    async fn reconcile(
        &mut self,
        desired: &Desired,
        tasks: &BTreeMap<TaskId, Netns>,
        underlay_kind: &MeshUnderlay,
    ) -> BTreeMap<TaskId, String> {
        self.failure = None;
        match self.try_reconcile(desired, tasks, underlay_kind).await {
            Ok(problems) => problems,
            Err(error) => {
                let problem = error_chain(&error);
                warn!(%problem, "cannot configure the routing mesh");
                // A node without a part of the pool has no mesh that could be out of date.
                if !matches!(error, MeshError::NoMesh(_)) {
                    self.failure = Some(format!("cannot configure the routing mesh: {problem}"));
                }
                let of_mesh = |id: &&TaskId| {
                    let task = desired.tasks.get(id);
                    task.is_some_and(|task| task.ingress_addr.is_some())
                };
                tasks.keys().filter(of_mesh).map(|id| (*id, problem.clone())).collect()
            }
        }
    }

    fn failure(&self) -> Option<String> {
        self.failure.clone()
    }

    fn invalidate(&mut self) {
        self.applied = None;
    }

    fn poll_interval(&self) -> Option<Duration> {
        self.port_conflicts.is_watching().then_some(CONTESTED_INTERVAL)
    }

    fn needs(&self, netns: ManagedNetns, object: &KernelObject) -> bool {
        self.applied.as_ref().is_none_or(|applied| match netns {
            ManagedNetns::Host => applied.host_needs(object),
            ManagedNetns::Ingress => applied.inner_needs(object),
            ManagedNetns::Encryption | ManagedNetns::Network(_) | ManagedNetns::Task(_) => true,
        })
    }

    fn netns(&self) -> Option<Netns> {
        let inner = self.inner.as_ref()?;
        Some(inner.netlink.netns().clone())
    }

    async fn clear(&mut self) {
        for failure in self.remove().await {
            warn!(problem = error_chain(&failure), "cannot remove a part of the routing mesh");
        }
    }
}
