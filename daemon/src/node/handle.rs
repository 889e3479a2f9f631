//! Holds this node's state (no cluster, worker, or manager), and starts and stops its components.

use crate::control_socket::ControlSwitch;
use crate::image_registry::resolver::ImageResolver;
use crate::node::addresses::LocalNetwork;
use crate::node::advertise_addr::AdvertiseAddr;
use crate::node::agent_key::AgentKey;
use crate::node::autolock::LockedNode;
use crate::node::join::PendingJoin;
use crate::node::node_file::NodeFile;
use crate::node::node_network::node_network;
use crate::node::paths::remove_dir;
use crate::node::update_addr::missing_address;
use crate::node::worker::Worker;
use crate::node::{DaemonConfig, address_book, force_new_cluster};
use crate::router_metrics::RouterMetrics;
use anyhow::{Context, bail};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::{Mutex, Notify, mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use weft_desired::DesiredView;
use weft_manager::acme::http_client;
use weft_manager::run::{Manager, ManagerConfig, Vault};
use weft_pki::{Keystore, LiveCredentials, NodeIdentity};
use weft_proto::metrics::{Registration, Registry};
use weft_proto::object::WireguardKind;
use weft_proto::time::{Clock, Timestamp};
use weft_proto::{NodeId, Role, wire};
use weft_worker::agent::Membership;
use weft_worker::attachments::Attachments;

/// Shutdown timeout, after which the process exits anyway.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// Interval between readiness checks.
const READY_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How long a port may stay in use after a manager of this process stopped.
const PORT_RELEASE_TIMEOUT: Duration = Duration::from_secs(2);

/// The node that this daemon runs. Changes to its state are serialized.
pub(crate) struct NodeHandle {
    pub(super) config: DaemonConfig,
    pub(super) clock: Arc<dyn Clock>,
    fatal: mpsc::Sender<String>,
    /// WireGuard implementation in use, or why there is none.
    pub(super) encrypts: Result<WireguardKind, String>,
    control: Arc<ControlSwitch>,
    /// Role that the cluster assigned to this node.
    pub(super) assigned_role: watch::Sender<Membership>,
    /// Makes the agent renew its certificate.
    pub(super) renew: Arc<Notify>,
    /// Current problem of this node, shown to users.
    note: watch::Sender<String>,
    pub(super) running: Mutex<Option<Running>>,
    /// Join request of this node that is pending approval.
    pub(super) pending_join: Mutex<Option<PendingJoin>>,
    /// This node, if it has joined but was not seen to work.
    pub(super) unfinished_join: Mutex<Option<NodeId>>,
    /// Set instead of `running` while this node is locked. Lock order: after `running`.
    pub(super) locked: Mutex<Option<LockedNode>>,
    /// Keys that encrypt this node's disk.
    pub(super) vault: Arc<Vault>,
    pub(super) keystore: Keystore,
    /// Key that encrypts the saved assignments.
    pub(super) agent_key: AgentKey,
    /// Resolves image digests for the manager.
    pub(super) images: Arc<ImageResolver>,
    /// The assignments of the running worker.
    pub(super) assignments: DesiredView,
    /// Connects standalone containers to overlay networks, while the worker runs.
    pub(super) attachments: Attachments,
    /// The components of this daemon that export metrics.
    pub(super) metrics: Registry,
    /// The peers across NAT that have just responded: from the data plane, for the manager.
    pub(super) answering: watch::Sender<BTreeSet<NodeId>>,
    _router_metrics: Registration,
}

impl std::fmt::Debug for NodeHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NodeHandle").field("config", &self.config).finish_non_exhaustive()
    }
}

/// Running member of a cluster.
pub(crate) struct Running {
    pub(super) identity: NodeIdentity,
    pub(super) file: NodeFile,
    pub(super) credentials: Arc<LiveCredentials>,
    pub(super) manager: Option<Manager>,
    pub(super) worker: Worker,
    stop: CancellationToken,
    /// Stops watching the manager when it is stopped on purpose.
    manager_stop: CancellationToken,
    watchers: Vec<JoinHandle<()>>,
}

impl NodeHandle {
    pub(crate) fn new(
        config: DaemonConfig,
        clock: Arc<dyn Clock>,
        fatal: mpsc::Sender<String>,
        encrypts: Result<WireguardKind, String>,
    ) -> Self {
        let control = Arc::new(ControlSwitch::default());
        control.refuse(|| NOT_A_MEMBER.to_owned());
        let vault = Arc::new(Vault::beside(&config.paths.log()));
        let metrics = Registry::default();
        let socket = config.paths.router_metrics();
        let router_metrics = metrics.add("router", Arc::new(RouterMetrics { socket }));
        NodeHandle {
            keystore: Keystore::new(config.paths.identity()).sealed_by(vault.clone()),
            vault,
            agent_key: AgentKey::new(&config.paths.state_dir, &config.paths.run_dir),
            config,
            clock,
            fatal,
            encrypts,
            control,
            assigned_role: watch::Sender::default(),
            renew: Arc::default(),
            note: watch::Sender::default(),
            running: Mutex::new(None),
            pending_join: Mutex::new(None),
            unfinished_join: Mutex::new(None),
            locked: Mutex::new(None),
            images: Arc::default(),
            assignments: DesiredView::default(),
            attachments: Attachments::default(),
            metrics,
            answering: watch::Sender::default(),
            _router_metrics: router_metrics,
        }
    }

    /// Returns the switch that routes cluster requests.
    pub(crate) fn control(&self) -> Arc<ControlSwitch> {
        self.control.clone()
    }

    /// Resumes the membership of an earlier daemon.
    pub(crate) async fn resume(&self) -> anyhow::Result<()> {
        let paths = &self.config.paths;
        let Some(mut file) = NodeFile::load(&paths.node_file())? else {
            return Ok(());
        };
        force_new_cluster::finish(paths, &mut file)?;
        if file.raft_id.is_none() {
            // A crash interrupted a demotion before the log was removed.
            remove_dir(&paths.log())?;
            if !self.keystore.is_sealed() {
                self.vault.destroy()?;
            }
        }
        self.apply_advertise_addr(&mut file)?;
        if let Some(why) = self.lock_reason().await? {
            return self.start_locked(file, why).await;
        }
        self.resume_membership(&mut *self.running.lock().await, file).await
    }

    /// Starts Raft and the control port, if this node is a manager. Every start of a member begins
    /// here, so this also sets the address book for all its connections.
    pub(super) async fn start_manager(
        &self,
        file: &NodeFile,
        credentials: Arc<LiveCredentials>,
    ) -> anyhow::Result<Option<Manager>> {
        address_book::install(&credentials, file.clone(), self.assignments.clone());
        let Some(raft_id) = file.raft_id else {
            return Ok(None);
        };
        let port = SocketAddr::new(unspecified(file.advertise_addr), file.advertise_addr.port());
        let listener = listen(port).await.with_context(|| {
            format!("cannot listen on {port}: is another manager running on this machine?")
        })?;
        let identity = credentials.current().identity();
        let agent_key = self.agent_key.clone();
        let vault = self.vault.clone();
        let manager = Manager::start(ManagerConfig {
            node: identity.node,
            cluster: identity.cluster,
            raft_id,
            addr: file.advertise_addr,
            dir: self.config.paths.log(),
            vault: self.vault.clone(),
            credentials: credentials.clone(),
            listener,
            clock: self.clock.clone(),
            entropy: Arc::new(rand::random::<u128>),
            // Not loaded yet: that would store a new key before autolock protects it.
            local_key: Box::new(move || agent_key.load(&*vault).ok().flatten()),
            image_dir: self.config.paths.images(),
            images: Some(self.images.clone()),
            upstream: Some(self.images.clone()),
            authorities: Arc::new(http_client::HttpsClients(weft_cli::environment::variable)),
            metrics: self.metrics.clone(),
            answering: self.answering.subscribe(),
        })
        .await
        .context("cannot start the manager")?;
        self.keep_sealed(&manager);
        if let Some(port) = &self.config.docker_port {
            port.serve(manager.clone(), credentials, self.clock.clone());
        }
        Ok(Some(manager))
    }

    /// Starts the worker and the watchers.
    pub(super) async fn start(
        &self,
        file: NodeFile,
        live: Arc<LiveCredentials>,
        manager: Option<Manager>,
    ) -> anyhow::Result<Running> {
        let identity = live.current().identity();
        // Role assignments of an earlier membership are obsolete.
        self.assigned_role.send_replace(Membership::Unknown);
        let worker = self.start_worker(identity, &file, Some(live.clone())).await?;
        match &manager {
            Some(manager) => self.control.connect(manager),
            None => {
                let worker = worker.clone();
                self.control.refuse(move || not_a_manager(&worker.managers()));
            }
        }
        let stop = CancellationToken::new();
        let watcher = tokio::spawn(watch_worker(worker.clone(), stop.clone(), self.fatal.clone()));
        tracing::info!(node = %identity.node, role = %identity.role, cluster = %identity.cluster, "part of a cluster");
        let mut running = Running {
            identity,
            file,
            credentials: live,
            manager: None,
            worker,
            manager_stop: stop.child_token(),
            stop,
            watchers: vec![watcher],
        };
        if let Some(manager) = manager {
            running.put_manager(manager, self);
        }
        Ok(running)
    }

    /// Returns the sender for fatal errors, which terminate the process.
    pub(super) fn fatal(&self) -> mpsc::Sender<String> {
        self.fatal.clone()
    }

    /// Terminates the process with a fatal error.
    pub(super) fn fail(&self, why: String) {
        // If the channel is full, another fatal error was already reported.
        drop(self.fatal.try_send(why));
    }

    /// Sets the problem to show to users; empty for none.
    pub(super) fn note(&self, note: String) {
        self.note.send_replace(note);
    }

    /// Applies the daemon's `--advertise-addr`, and warns if the advertised address no longer
    /// belongs to this machine.
    fn apply_advertise_addr(&self, file: &mut NodeFile) -> anyhow::Result<()> {
        // An address that is missing at boot must not be taken for a forwarded one.
        if let Some(given) = &self.config.advertise_addr
            && AdvertiseAddr::parse(given).ok() != Some(AdvertiseAddr(file.advertise_addr))
        {
            let moved = LocalNetwork::read()?.moved_node(file, given, "")?;
            if moved != *file {
                tracing::info!(was = %file.advertise_addr, now = %moved.advertise_addr, "this node has moved");
                *file = moved;
                file.store(&self.config.paths.node_file())?;
            }
        }
        if let Some(note) = missing_address(file) {
            tracing::warn!(note);
        }
        Ok(())
    }

    /// Waits until this node can serve cluster requests.
    pub(crate) async fn wait_until_ready(&self) {
        let manager = match &*self.running.lock().await {
            Some(running) => running.manager.clone(),
            None => None,
        };
        if let Some(manager) = manager {
            while !manager.has_quorum().await {
                tokio::time::sleep(READY_POLL_INTERVAL).await;
            }
        }
    }

    /// Stops all tasks gracefully, because the machine is shutting down.
    pub(crate) async fn end_tasks(&self) {
        let worker = match &*self.running.lock().await {
            Some(running) => Some(running.worker.clone()),
            None => self.locked_worker().await,
        };
        if let Some(worker) = worker {
            worker.end_tasks().await;
        }
    }

    /// Stops everything except the tasks.
    pub(crate) async fn stop(&self) {
        if let Some(running) = self.running.lock().await.take() {
            running.stop().await;
        }
        self.stop_locked().await;
    }

    /// Marks this node as not part of a cluster.
    pub(super) fn mark_left(&self) {
        self.control.refuse(|| NOT_A_MEMBER.to_owned());
    }

    /// Describes this node for `weft cluster info`.
    pub(crate) async fn info(&self) -> wire::InfoResponse {
        let mut info = wire::InfoResponse {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            hostname: self.config.hostname.clone(),
            vip_backend: self.config.vip_backend.to_string(),
            wireguard: self
                .encrypts
                .as_ref()
                .map_or_else(|_| String::new(), |kind| kind.as_str().to_owned()),
            why_no_wireguard: self.encrypts.as_ref().err().cloned().unwrap_or_default(),
            state_dir: self.config.paths.state_dir.display().to_string(),
            ..wire::InfoResponse::default()
        };
        // The lock is held only briefly, except during a membership change.
        let Ok(running) = timeout(INFO_LOCK_TIMEOUT, self.running.lock()).await else {
            let manages = self.control.is_connected();
            info.state = if manages { "manager" } else { "joining" }.to_owned();
            return info;
        };
        info.note = self.note.borrow().clone();
        let Some(running) = running.as_ref() else {
            if self.describe_locked(&mut info) {
                return info;
            }
            info.state = "none".to_owned();
            return info;
        };
        if info.note.is_empty() {
            info.note = missing_address(&running.file).unwrap_or_default();
        }
        if let Some(expired) = self.expired_note(running) {
            info.note = expired;
        }
        let not_after = running.credentials.current().not_after();
        info.certificate_not_after_ms = Timestamp::from(not_after).as_millis();
        info.data_addr = running.file.data_addr.to_string();
        info.state = running.role().to_string();
        info.node_id = running.identity.node.to_string();
        info.cluster_id = running.identity.cluster.to_string();
        info.manager_addrs = running.worker.managers().iter().map(ToString::to_string).collect();
        info.containers = running.worker.container_finding().map(|found| (&found).into());
        let socket = running.worker.docker_socket();
        info.docker_socket = socket.map(|path| path.display().to_string()).unwrap_or_default();
        if let Some(desired) = running.worker.assignments() {
            info.data_ports = desired.peers.values().next().map(|peer| peer.data_ports.into());
            let (me, paths) = (running.identity.node, running.worker.peer_paths());
            info.network = node_network(&desired, me, &paths, self.config.health_addr);
        }
        if let Some(leader) = running.manager.as_ref().and_then(Manager::leader) {
            info.leader_node_id = leader.node_id.to_string();
        }
        info
    }

    /// Fails if this node is part of a cluster.
    pub(super) async fn ensure_not_in_cluster(
        &self,
        running: Option<&Running>,
    ) -> anyhow::Result<()> {
        self.ensure_unlocked().await?;
        match running {
            None => Ok(()),
            Some(running) => bail!(
                "this node is already a {} of cluster {}: leave it first (weft cluster leave)",
                running.role(),
                running.identity.cluster.short()
            ),
        }
    }
}

/// How long to wait for concurrent readers of the membership, allowing for a busy machine.
const INFO_LOCK_TIMEOUT: Duration = Duration::from_secs(1);

const NOT_A_MEMBER: &str = "this node is not part of a cluster: create one with \"weft cluster \
                            init\", or join one with \"weft cluster join --token TOKEN \
                            MANAGER:2377\"";

/// Returns a worker's error for requests that need a manager.
pub(super) fn not_a_manager(managers: &[SocketAddr]) -> String {
    let addrs: Vec<String> = managers.iter().map(ToString::to_string).collect();
    format!(
        "this node is not a manager: run the command on a manager ({})",
        if addrs.is_empty() { "none is known on this node".to_owned() } else { addrs.join(", ") }
    )
}

fn unspecified(addr: SocketAddr) -> std::net::IpAddr {
    match addr {
        SocketAddr::V4(_) => std::net::Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => std::net::Ipv6Addr::UNSPECIFIED.into(),
    }
}

/// Binds a port that a manager of this process may just have released.
async fn listen(port: SocketAddr) -> std::io::Result<TcpListener> {
    /// Linux's default maximum. Beyond it, a manager's connection would be dropped among the agents'.
    const BACKLOG: u32 = 4096;
    let deadline = Instant::now() + PORT_RELEASE_TIMEOUT;
    loop {
        let socket = if port.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        socket.set_reuseaddr(true)?;
        match socket.bind(port).and_then(|()| socket.listen(BACKLOG)) {
            Err(busy)
                if busy.kind() == std::io::ErrorKind::AddrInUse && Instant::now() < deadline =>
            {
                tokio::time::sleep(PORT_RELEASE_TIMEOUT / 20).await;
            }
            bound => return bound,
        }
    }
}

impl Running {
    /// Stops everything except the tasks.
    pub(super) async fn stop(self) {
        self.stop.cancel();
        let parts = async {
            if let Some(manager) = &self.manager {
                manager.shutdown().await;
            }
            // Stop the worker last: tasks use it for DNS, and get no response until the next daemon
            // runs.
            self.worker.stop().await;
            for watcher in self.watchers {
                drop(watcher.await);
            }
        };
        if tokio::time::timeout(STOP_TIMEOUT, parts).await.is_err() {
            tracing::warn!("shutdown timed out; exiting anyway");
        }
    }

    pub(super) fn is_manager(&self) -> bool {
        self.file.raft_id.is_some()
    }

    fn role(&self) -> Role {
        if self.is_manager() { Role::Manager } else { Role::Worker }
    }

    /// Adds a started manager and watches it; a failure terminates the process.
    pub(super) fn put_manager(&mut self, manager: Manager, node: &NodeHandle) {
        self.manager_stop = self.stop.child_token();
        let watcher = node.watch_manager(manager.clone(), self.manager_stop.clone());
        self.watchers.push(tokio::spawn(watcher));
        self.manager = Some(manager);
    }

    /// Removes the manager, for the caller to stop.
    pub(super) fn take_manager(&mut self) -> Option<Manager> {
        self.manager_stop.cancel();
        self.manager.take()
    }
}

/// Reports a failure of the agent, which terminates the process.
pub(super) async fn watch_worker(
    worker: Worker,
    stop: CancellationToken,
    fatal: mpsc::Sender<String>,
) {
    let why = tokio::select! {
        () = stop.cancelled() => return,
        why = worker.failed() => format!("the agent failed: {why}"),
    };
    // If the channel is full, another fatal error was already reported.
    drop(fatal.try_send(why));
}
