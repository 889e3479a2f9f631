//! Implements the data plane's reconcile loop.

mod cleanup;
mod invalidate;
mod settled;
mod tunnel;

use crate::dataplane::config::{DataPlaneConfig, OpenError};
use crate::dataplane::handles::{OverlayHandle, TaskNetHandle, attach, update_vips};
use crate::dataplane::ingress::{IngressPlane, MeshUnderlay};
use crate::dataplane::retained::RetainedTasks;
use crate::dataplane::{Network, ReconcileOutcome};
use crate::dns::{NamesOfTasks, Upstreams};
use crate::drift::DriftMonitor;
use crate::encryption::{Encryption, LocalNode, PathReports, tunnel_mtu, tunnels};
use crate::error::NetworkError;
use crate::lost_tasks::{LostTasks, PendingResets, RestartedTasks};
use crate::netns_paths::NetnsPaths;
use crate::node_networks::{NodeNetworks, NotReady, TaskNet};
use crate::peers::{OwnTasks, PeerHealth, Prober};
use crate::service_view::ViewCache;
use crate::{node_networks, overlay, peers, task};
use futures::StreamExt;
use settled::{Change, Request, Settled};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use tunnel::{needs_encryption, tunnel};
use weft_desired::Desired;
use weft_kernel::netlink::{AddressCache, Family, Netlink, vxlan_overhead};
use weft_kernel::netns::Netns;
use weft_proto::error_chain::error_chain;
use weft_proto::object::{DataPorts, VipBackend};
use weft_proto::{NetworkId, NodeId, TaskId};

/// Minimum MTU for IPv6 in bytes (RFC 8200).
const IPV6_MIN_MTU: u32 = 1280;

/// Ethernet's MTU in bytes, assumed until the underlay's MTU is known.
const ETHERNET_MTU: u32 = 1500;

/// Number of tasks configured concurrently. Each takes a thread while its rules change.
const CONCURRENT_TASKS: usize = 8;

/// Manages the networks of this node's tasks. Adopts what an earlier daemon left.
#[derive(Debug)]
pub struct DataPlane<I> {
    me: NodeId,
    data_addr: IpAddr,
    paths: NetnsPaths,
    upstreams: Arc<Upstreams>,
    vip_backend: VipBackend,
    host: Netlink,
    addresses: AddressCache,
    encryption: Encryption,
    /// Detects unresponsive nodes.
    prober: Prober,
    /// Publishes the reachability of other nodes.
    peers: watch::Sender<PeerHealth>,
    /// Publishes the DNS data of the tasks' resolvers.
    names: watch::Sender<NamesOfTasks>,
    /// Detects configuration that other programs deleted.
    drift: DriftMonitor,
    /// Set to true when the MTU between nodes is too small for IPv6.
    ipv4_only: watch::Sender<bool>,
    /// MTU of the underlay in bytes, as it was known last.
    underlay_mtu: u32,
    ingress: I,
    retained: RetainedTasks,
    views: ViewCache,
    overlays: BTreeMap<NetworkId, OverlayHandle>,
    tasks: BTreeMap<TaskId, TaskNetHandle>,
    /// Interval of full resyncs with the kernel.
    check_every: Duration,
    /// Time of the next resync; `None` before the first round, which compares everything anyway.
    check_at: Option<Instant>,
    /// Time of the next round that the ingress has asked for.
    poll_at: Option<Instant>,
    /// Number of resyncs so far.
    checks: usize,
    /// The arguments of the last round.
    last_request: Request,
    /// The nodes that were unresponsive in the last round.
    unresponsive: Arc<BTreeSet<NodeId>>,
    own_tasks: OwnTasks,
    resets: PendingResets,
    restarted: RestartedTasks,
    /// `None` if the next round has to look at more than the routing mesh.
    settled: Option<Settled>,
}

impl<I: IngressPlane> DataPlane<I> {
    /// Opens the data plane, and changes nothing yet: the first round reconciles it.
    ///
    /// # Errors
    /// Fails if network namespaces or netlink are not available.
    pub async fn open(config: DataPlaneConfig, ingress: I) -> Result<Self, OpenError> {
        let paths = NetnsPaths::below(&config.run_dir);
        let dir = paths.dir().to_owned();
        tokio::fs::create_dir_all(&dir)
            .await
            .map_err(|cause| OpenError::Directory { dir, cause })?;
        let host = Netlink::open(&config.host).map_err(|cause| OpenError::Host { cause })?;
        let place = LocalNode {
            run_dir: config.run_dir,
            me: config.me,
            listen: config.data_addr,
            host: host.clone(),
            manager_aliases: config.manager_aliases,
        };
        let reports = PathReports { paths: config.paths, answering: config.answering };
        let mut plane = Self {
            encryption: Encryption::new(config.encryption, place, reports),
            me: config.me,
            data_addr: config.data_addr,
            paths,
            upstreams: Arc::new(Upstreams::new(config.resolv_conf)),
            vip_backend: config.vip_backend,
            addresses: AddressCache::new(host.clone()),
            host,
            prober: Prober::new(config.peers.clone()),
            peers: config.peers,
            names: config.names,
            drift: DriftMonitor::new(config.repairs),
            ipv4_only: config.ipv4_only,
            underlay_mtu: ETHERNET_MTU,
            ingress,
            retained: RetainedTasks::default(),
            views: ViewCache::default(),
            overlays: BTreeMap::new(),
            tasks: BTreeMap::new(),
            check_every: config.check_every,
            check_at: None,
            poll_at: None,
            checks: 0,
            last_request: Request::default(),
            unresponsive: Arc::default(),
            own_tasks: OwnTasks::default(),
            restarted: RestartedTasks::default(),
            resets: PendingResets::default(),
            settled: None,
        };
        // Every round repeats this, and reports its errors.
        plane.update_underlay_mtu(&mut Vec::new()).await;
        Ok(plane)
    }

    /// Updates the MTU of the underlay, and `ipv4_only`. If it cannot be read, the last one stays:
    /// packets that are suddenly too large for the underlay would vanish.
    async fn update_underlay_mtu(&mut self, problems: &mut Vec<String>) {
        let mtu = match self.addresses.mtu_at(self.data_addr).await {
            Ok(Some(mtu)) => mtu,
            Ok(None) => {
                let addr = self.data_addr;
                problems.push(format!("no link of this node has address {addr}"));
                return;
            }
            Err(error) => {
                problems.push(error_chain(&error));
                return;
            }
        };
        // Networks are encrypted by default.
        let inside = tunnel_mtu(mtu, self.data_addr).saturating_sub(vxlan_overhead(Family::V4));
        let ipv4_only = inside < IPV6_MIN_MTU;
        self.ipv4_only
            .send_if_modified(|previous| std::mem::replace(previous, ipv4_only) != ipv4_only);
        if std::mem::replace(&mut self.underlay_mtu, mtu) != mtu {
            self.settled = None;
        }
    }

    async fn round(&mut self, desired: &Desired, active: &BTreeSet<TaskId>) -> ReconcileOutcome {
        let mut problems = Vec::new();
        let now = Instant::now();
        if self.check_at.is_none_or(|at| at <= now) {
            self.begin_periodic_check();
            self.check_at = Some(now + self.check_every);
        }
        let nodes = peers::backend_nodes(desired);
        if self.encryption.update_paths() {
            self.settled = None;
        }
        let unreachable = self.encryption.unreachable().intersection(&nodes);
        let unresponsive: Arc<BTreeSet<_>> =
            Arc::new(unreachable.chain(self.prober.unresponsive().iter()).copied().collect());
        if !unresponsive.is_subset(&self.unresponsive) {
            self.encryption.invalidate();
        }
        if unresponsive != self.unresponsive {
            (self.settled, self.unresponsive) = (None, Arc::clone(&unresponsive));
        }
        let alive = peers::without_dead_tasks(desired, &self.publish_news().dead_tasks);
        let desired = &*peers::prefer_near(peers::eject(&alive, &unresponsive), self.me);
        self.update_underlay_mtu(&mut problems).await;
        let holds = problems.is_empty() && !self.encryption.needs_round();
        if let Some(settled) = self.settled.take().filter(|_| holds) {
            return self.round_of_mesh(settled, desired, nodes).await;
        }
        // Before the tasks that have ended are forgotten.
        let known = self.retained.tasks.values().chain(desired.tasks.values());
        let shared: BTreeSet<TaskId> =
            known.filter(|task| task.spec.options.shares_network).map(|task| task.id).collect();
        self.retained.update(desired, active);
        let underlay_mtu = self.underlay_mtu;
        let tunnels = tunnels(desired, self.me, underlay_mtu, self.data_addr);
        let supported = self.encryption.supported();
        let me = desired.peers.get(&self.me);
        let mesh = me.is_some_and(|me| me.encrypted);
        let data_ports = me.map_or_else(DataPorts::default, |me| me.data_ports);
        let here = node_networks::LocalNode {
            node: self.me,
            data_addr: self.data_addr,
            mtu: underlay_mtu.saturating_sub(vxlan_overhead(Family::of(self.data_addr))),
            port: data_ports.vxlan,
            tunnel: supported.and(tunnels.as_ref().map(tunnel).map_err(Clone::clone)),
        };
        let wanted = node_networks::node_networks(
            &here,
            &self.retained.tasks,
            &self.retained.networks,
            desired,
            &mut self.views,
        );
        // Tasks that no manager has sent since the daemon started are left unchanged, and so are
        // their networks.
        let unknown: BTreeSet<TaskId> =
            active.iter().filter(|id| !wanted.tasks.contains_key(id)).copied().collect();
        let secure = self.apply_encryption(desired, &wanted, &tunnels, mesh, &mut problems).await;
        if let (Ok(tunnels), Ok(inside)) = (&tunnels, &secure) {
            self.probe_peers(nodes.clone(), &unresponsive, desired, tunnels, inside);
        }
        let broken = self.join_overlays(&wanted, &unknown, secure.as_ref(), &mut problems).await;
        let mut tasks = self.attach_tasks(&wanted, &unknown).await;
        fail_tasks_on(&broken, &wanted, &mut tasks);
        problems.extend(broken.into_values());
        self.fail_tasks_without_tunnel(&wanted, &secure, &mut tasks);
        let underlay_kind = self.mesh_underlay(mesh, &tunnels, &secure).await;
        let mesh_failure = match &underlay_kind {
            Ok(underlay_kind) => {
                self.publish(desired, underlay_kind, &mut tasks).await;
                self.ingress.failure()
            }
            // A task must not start without outbound connectivity.
            Err(problem) => {
                tasks.values_mut().for_each(|task| *task = Err(problem.clone()));
                Some(problem.clone())
            }
        };
        let uses_tunnel = (mesh || needs_encryption(&wanted)) && here.tunnel.is_ok();
        let is_behind = mesh_failure.is_some() || uses_tunnel && secure.is_err();
        problems.extend(mesh_failure);
        self.remove_unused_tasks(active, |id| shared.contains(&id), &mut problems).await;
        self.publish_names();
        self.remove_unused_overlays(&wanted, &unknown, &mut problems).await;
        if unknown.is_empty() && !mesh && !needs_encryption(&wanted) {
            self.remove_encryption(&mut problems).await;
        }
        let works = problems.is_empty() && unknown.is_empty() && tasks.values().all(Result::is_ok);
        if works && self.tasks.values().all(|task| task.balancer.is_settled()) {
            self.settled = underlay_kind.ok().map(|underlay_kind| Settled {
                tasks: tasks.clone(),
                underlay_kind,
                tunnel: tunnels.ok().zip(secure.ok()),
                probed: nodes,
            });
        }
        ReconcileOutcome { tasks, problems, is_behind }
    }

    /// Returns the errors of the networks that are not as they should be.
    async fn join_overlays(
        &mut self,
        wanted: &NodeNetworks,
        unknown: &BTreeSet<TaskId>,
        secure: Result<&Netlink, &String>,
        problems: &mut Vec<String>,
    ) -> BTreeMap<NetworkId, String> {
        let mut broken = BTreeMap::new();
        for (id, overlay) in &wanted.overlays {
            let held = self.overlays.get(id);
            if held.is_some_and(|held| held.applied.as_ref() == Some(overlay)) {
                continue;
            }
            // An encrypted network never uses another underlay. The reason is already reported.
            let under = match secure {
                _ if !overlay.encrypted => &self.host,
                Ok(secure) => secure,
                Err(_) => continue,
            };
            let exists = Netns::exists(self.paths.network(*id));
            if let Some(held) = self.overlays.get_mut(id).filter(|_| exists && unknown.is_empty())
                && held.update(overlay).await
            {
                continue;
            }
            if let Some(held) = self.overlays.get(id).filter(|_| !exists)
                && let Err(error) = overlay::delete_tunnel(&held.joined).await
            {
                problems.push(error_chain(&error));
            }
            let joined = match overlay::ensure(under, &self.paths, overlay, unknown).await {
                Ok(joined) => joined,
                Err(error) => {
                    self.overlays.remove(id);
                    broken.insert(*id, error_chain(&error));
                    continue;
                }
            };
            let applied = overlay::sync_forwarding(&joined, overlay, unknown)
                .await
                .map_err(|error| broken.insert(*id, error_chain(&error)))
                .ok()
                .map(|()| overlay.clone());
            self.overlays.insert(*id, OverlayHandle::new(joined, applied, !unknown.is_empty()));
        }
        broken
    }

    async fn attach_tasks(
        &mut self,
        wanted: &NodeNetworks,
        unknown: &BTreeSet<TaskId>,
    ) -> BTreeMap<TaskId, Result<PathBuf, String>> {
        let mut results = BTreeMap::new();
        for (id, net) in &wanted.tasks {
            let held = match net {
                Ok(net) => self.ensure_task_netns(net).map_err(|error| error_chain(&error)),
                Err(error) => Err(NotReady::to_string(error)),
            };
            results.insert(*id, held.map(|()| self.paths.task(*id)));
        }
        let joined: BTreeMap<_, _> =
            self.overlays.iter().map(|(id, held)| (*id, held.joined.clone())).collect();
        update_vips(&mut self.tasks, wanted).await;
        let mut work = Vec::new();
        for (id, held) in &mut self.tasks {
            if let (Some(Ok(net)), Some(Ok(_))) = (wanted.tasks.get(id), results.get(id)) {
                work.push(attach(held, net, &joined, &self.upstreams, self.vip_backend));
            }
        }
        // Most of the time is spent waiting for the kernel.
        let mut done = futures::stream::iter(work).buffer_unordered(CONCURRENT_TASKS);
        while let Some((id, result)) = done.next().await {
            if let Err(error) = result {
                results.insert(id, Err(error_chain(&error)));
            }
        }
        for id in unknown {
            let path = self.paths.task(*id);
            let answer = if Netns::exists(&path) {
                Ok(path)
            } else {
                Err("no manager has sent this task yet".to_owned())
            };
            results.insert(*id, answer);
        }
        results
    }

    fn reset_connections(&self, lost: LostTasks) {
        let is_concerned =
            |net: &TaskNet| net.links.iter().any(|link| lost.networks.contains(&link.network));
        let tasks =
            self.tasks.values().filter(|task| task.applied.as_ref().is_none_or(is_concerned));
        let tasks = tasks.map(|task| task.netns.clone()).collect();
        let (mesh, balancer) = (self.ingress.netns(), self.vip_backend);
        tokio::task::spawn_blocking(move || lost.reset(mesh, tasks, balancer));
    }

    /// Creates or adopts a task's network namespace.
    fn ensure_task_netns(&mut self, net: &TaskNet) -> Result<(), NetworkError> {
        let id = net.id;
        let held = self.tasks.get(&id);
        // A deleted namespace is noticed when its configuration is marked as stale.
        let held = held.filter(|held| held.applied.is_some() || Netns::exists(self.paths.task(id)));
        if held.is_none() {
            let (netns, gateway) = if net.standalone {
                let failed =
                    |cause| NetworkError::Namespace { of: format!("attachment {id}"), cause };
                (Netns::open(self.paths.task(id)).map_err(failed)?, None)
            } else {
                task::ensure_netns(&self.paths, net)?
            };
            self.tasks.insert(id, TaskNetHandle::new(netns, gateway, self.vip_backend));
        }
        Ok(())
    }

    /// Publishes the resolvers' DNS data for the standby resolver.
    fn publish_names(&self) {
        let names =
            self.tasks.iter().filter_map(|(id, held)| Some((*id, held.resolver.as_ref()?.names())));
        let names = Some(Arc::new(names.collect()));
        self.names.send_if_modified(|previous| {
            let news = *previous != names;
            *previous = names;
            news
        });
    }

    async fn publish(
        &mut self,
        desired: &Desired,
        underlay_kind: &MeshUnderlay,
        tasks: &mut BTreeMap<TaskId, Result<PathBuf, String>>,
    ) {
        // Include tasks with an error, so that it does not break what already works.
        let mut attached = BTreeMap::new();
        for id in tasks.keys() {
            let held = self.tasks.get(id).map(|held| held.mesh_netns().clone());
            // Tasks that stay as they are keep their outbound connectivity.
            let netns = held.or_else(|| task::open_mesh_netns(&self.paths, *id));
            attached.extend(netns.map(|netns| (*id, netns)));
        }
        let desired = self.retained.complete(desired);
        let mut problems = BTreeMap::new();
        for (id, held) in &mut self.tasks {
            if let Err(error) = held.relay_ports(&desired) {
                problems.insert(*id, error_chain(&error));
            }
        }
        problems.extend(self.ingress.reconcile(&desired, &attached, underlay_kind).await);
        for (id, problem) in problems {
            if let Some(answer @ Ok(_)) = tasks.get_mut(&id) {
                *answer = Err(problem);
            }
        }
    }
}

/// Gives the tasks on `broken` networks the errors of those.
fn fail_tasks_on(
    broken: &BTreeMap<NetworkId, String>,
    wanted: &NodeNetworks,
    tasks: &mut BTreeMap<TaskId, Result<PathBuf, String>>,
) {
    for net in wanted.tasks.values().flatten() {
        if let Some(error) = net.links.iter().find_map(|link| broken.get(&link.network)) {
            tasks.insert(net.id, Err(error.clone()));
        }
    }
}

impl<I: IngressPlane> Network for DataPlane<I> {
    async fn reconcile(
        &mut self,
        desired: &Desired,
        active: &BTreeSet<TaskId>,
    ) -> ReconcileOutcome {
        let missing = self.drift.begin().await;
        self.invalidate(&missing);
        let lost = self.resets.update(
            &self.last_request.desired,
            desired,
            self.me,
            tokio::time::Instant::now(),
        );
        let change = self.last_request.update(desired, active);
        // A deleted filter of the tunnel is restored at once, without waiting for its check.
        if change == Change::Networks || self.drift.is_pending() {
            self.settled = None;
        }
        let round = self.round(desired, active).await;
        self.poll_at = self.ingress.poll_interval().map(|interval| Instant::now() + interval);
        self.monitor_drift(change != Change::None);
        let restarted = self.peers.borrow().news.serving_after_restart(self.me);
        let restarted = self.restarted.update(desired, restarted);
        for lost in lost.into_iter().chain(restarted) {
            self.reset_connections(lost);
        }
        round
    }

    fn set_own_tasks(&mut self, tasks: OwnTasks) {
        self.own_tasks = tasks;
    }

    async fn changed(&mut self) {
        let check_at =
            self.check_at.into_iter().chain(self.poll_at).chain(self.resets.deadline()).min();
        let check = async {
            match check_at {
                Some(at) => tokio::time::sleep_until(at).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = check => {}
            () = self.encryption.changed() => self.settled = None,
            () = self.prober.changed() => {}
            () = self.drift.changed() => {}
            () = self.addresses.mtu_changed(self.data_addr, self.underlay_mtu) => {}
        }
    }

    async fn clear(&mut self) -> Vec<String> {
        let mut problems = Vec::new();
        self.settled = None;
        self.drift.end(BTreeMap::new(), true, |_, _| true);
        self.ingress.clear().await;
        self.retained = RetainedTasks::default();
        self.remove_unused_tasks(&BTreeSet::new(), |_| false, &mut problems).await;
        self.remove_unused_overlays(&NodeNetworks::default(), &BTreeSet::new(), &mut problems)
            .await;
        self.remove_encryption(&mut problems).await;
        problems
    }
}
