//! Builds, starts and stops the worker of this daemon.

use crate::image_registry;
use crate::node::handle::NodeHandle;
use crate::node::node_file::NodeFile;
use anyhow::Context;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use weft_desired::{Desired, DesiredView};
use weft_kernel::netns::Netns;
use weft_pki::{LiveCredentials, NodeIdentity};
use weft_proto::finding::Finding;
use weft_proto::object::{NodeDescription, PeerPaths};
use weft_proto::spec::Protocol;
use weft_proto::time::{Clock, SystemClock};
use weft_runtime::engine::{
    DiskSpace, EngineChoice, EngineConfig, EngineRuntime, ImageLink, ImageSupport,
};
use weft_runtime::{ProcessRuntime, ProcessRuntimeConfig, Runtime, Runtimes};
use weft_worker::db::Db;
use weft_worker::describe::describe;
use weft_worker::keys::own_key;
use weft_worker::node::{NodeDataPlane, clear_node, open_data_plane, run_node};
use weft_worker::reconciler::MachineStop;
use weft_worker::run::WorkerConfig;
use weft_worker_network::dataplane::{CHECK_EVERY, DataPlaneConfig};
use weft_worker_network::dns::NodeResolvers;
use weft_worker_network::encryption::EncryptionConfig;

const RESOLV_CONF: &str = "/etc/resolv.conf";

/// Running worker. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Worker {
    stop: CancellationToken,
    machine_stop: MachineStop,
    ended: watch::Receiver<Option<Result<(), String>>>,
    runtime: Arc<dyn Runtime>,
    engine: Option<Arc<EngineRuntime>>,
    data_plane: DataPlaneFactory,
    db: Db,
    desired: DesiredView,
    known: Vec<SocketAddr>,
    paths: watch::Receiver<PeerPaths>,
}

/// Configuration for opening the data plane, which is also needed to remove it.
#[derive(Clone, Debug)]
struct DataPlaneFactory {
    state_dir: PathBuf,
    plane: DataPlaneConfig,
    left_ports: watch::Sender<BTreeSet<(Protocol, u16)>>,
}

impl DataPlaneFactory {
    async fn open(&self) -> anyhow::Result<NodeDataPlane> {
        Ok(open_data_plane(self.plane.clone(), &self.state_dir, self.left_ports.clone()).await?)
    }
}

impl NodeHandle {
    /// Describes this node to the managers.
    pub(super) fn description(&self, file: &NodeFile) -> NodeDescription {
        let mut description = describe(self.config.hostname.clone());
        description.generic = self.config.generic.clone();
        description.vip_backend = Some(self.config.vip_backend);
        description.docker_port = self.config.docker_port.as_ref().map(|port| port.addr.port());
        description.wireguard = self.encrypts.as_ref().ok().copied();
        description.encrypts = description.wireguard.is_some();
        description.external.public = file.public();
        description
    }

    /// Opens this node's task runtimes: processes, and containers if there is an engine.
    async fn open_runtimes(
        &self,
        identity: &NodeIdentity,
    ) -> anyhow::Result<(Arc<dyn Runtime>, Option<Arc<EngineRuntime>>)> {
        let paths = &self.config.paths;
        let mut runtime = ProcessRuntimeConfig::new(
            paths.state_dir.join("tasks"),
            self.config.cgroup_parent.clone(),
            || SystemClock.now(),
        );
        // Launch records name programs, services and networks, and may contain passwords, so keep
        // them off the disk.
        runtime.launch_records_dir = Some(paths.run_dir.join("tasks"));
        let runtime =
            ProcessRuntime::open(runtime).await.context("cannot start the task runtime")?;
        let engine = self.open_engine(identity)?;
        self.images.0.send_replace(engine.clone());
        let runtime: Arc<dyn Runtime> = match &engine {
            Some(engine) => Arc::new(Runtimes::new(Arc::new(runtime), engine.clone())),
            None => Arc::new(runtime),
        };
        Ok((runtime, engine))
    }

    /// Starts the worker, which adopts existing tasks and networks.
    pub(super) async fn start_worker(
        &self,
        identity: NodeIdentity,
        file: &NodeFile,
        credentials: Option<Arc<LiveCredentials>>,
    ) -> anyhow::Result<Worker> {
        let paths = &self.config.paths;
        let (runtime, engine) = self.open_runtimes(&identity).await?;
        let resolvers = NodeResolvers::read(RESOLV_CONF);
        let tunnel_key =
            own_key(&paths.state_dir).context("cannot read the keys for encrypted networks")?;
        let keys = watch::Sender::default();
        let encryption = EncryptionConfig {
            with: self.encrypts.clone(),
            private_key: tunnel_key.expose().clone(),
            keys: keys.subscribe(),
            program: PathBuf::from("/proc/self/exe"),
            cgroup_base: Some(self.config.cgroup_parent.clone()),
        };
        let repairs = watch::Sender::default();
        let ipv4_only = watch::Sender::default();
        let peers = watch::Sender::default();
        let peer_paths = watch::Sender::default();
        let data_plane = DataPlaneFactory {
            state_dir: paths.state_dir.clone(),
            left_ports: watch::Sender::default(),
            plane: DataPlaneConfig {
                run_dir: paths.run_dir.clone(),
                me: identity.node,
                data_addr: file.data_addr,
                resolv_conf: resolvers.subscribe(),
                vip_backend: self.config.vip_backend,
                host: Netns::current().context("cannot open this node's network namespace")?,
                encryption,
                check_every: CHECK_EVERY,
                repairs: repairs.clone(),
                ipv4_only: ipv4_only.clone(),
                answering: self.answering.clone(),
                peers: peers.clone(),
                paths: peer_paths.clone(),
                manager_aliases: file.manager_aliases.clone(),
                names: watch::Sender::default(),
            },
        };
        let plane = data_plane.open().await?;
        let local_key = self.agent_key.load(&*self.vault)?;
        let db = Db::new(&paths.state_dir).sealed_with(local_key.clone());
        let machine_stop = MachineStop::open(&paths.state_dir);
        let config = WorkerConfig {
            state_dir: paths.state_dir.clone(),
            run_dir: paths.run_dir.clone(),
            me: identity.node,
            description: self.description(file),
            data_addr: file.data_addr,
            tunnel_key,
            keys,
            managers: file.managers.clone(),
            own_manager: file.raft_id.map(|_| file.advertise_addr),
            credentials,
            keystore: self.keystore.clone(),
            local_key,
            repairs: repairs.subscribe(),
            left_ports: data_plane.left_ports.subscribe(),
            rules_missing: watch::Sender::default(),
            forwarding_off: watch::Sender::default(),
            ipv4_only: ipv4_only.subscribe(),
            containers: support(engine.as_ref()),
            images: engine.as_ref().map_or_else(ImageLink::default, |engine| engine.image_link()),
            resolvers,
            program: own_program(),
            health_addr: self.config.health_addr,
            metrics_addr: self.config.metrics_addr,
            metrics: self.metrics.clone(),
            assignments: self.assignments.clone(),
            peers: peers.subscribe(),
            paths: peer_paths.subscribe(),
            membership: self.assigned_role.clone(),
            renew: self.renew.clone(),
            machine_stop: machine_stop.clone(),
            attachments: self.attachments.clone(),
            clock: self.clock.clone(),
            seed: rand::random(),
        };
        let stop = CancellationToken::new();
        let (tell, ended) = watch::channel(None);
        let running = run_node(config, runtime.clone(), plane, stop.clone());
        tokio::spawn(async move {
            let outcome = running.await.map_err(|err| format!("{:#}", anyhow::Error::from(err)));
            tell.send_replace(Some(outcome));
        });
        Ok(Worker {
            stop,
            machine_stop,
            ended,
            runtime,
            engine,
            data_plane,
            db,
            desired: self.assignments.clone(),
            known: file.managers.clone(),
            paths: peer_paths.subscribe(),
        })
    }
}

impl NodeHandle {
    /// Looks for a container engine in the background, unless containers are disabled.
    fn open_engine(&self, identity: &NodeIdentity) -> anyhow::Result<Option<Arc<EngineRuntime>>> {
        let (paths, choice) = (&self.config.paths, &self.config.container_engine);
        if *choice == EngineChoice::Off {
            return Ok(None);
        }
        let program = std::env::current_exe().context("cannot find the weft binary")?;
        let engine = EngineRuntime::open(EngineConfig {
            choice: choice.clone(),
            api_socket: paths.docker_socket(),
            files_dir: paths.run_dir.join("containers"),
            record: paths.state_dir.join("container-engine.json"),
            images: paths.state_dir.join("pulled-images.json"),
            image_limits: self.config.image_limits,
            registries: image_registry::config(),
            disk_space: DiskSpace::of,
            node: identity.node.to_string(),
            // If the binary was replaced while running, the new one is at the same path.
            program: program.to_string_lossy().trim_end_matches(" (deleted)").into(),
            now: || SystemClock.now(),
        });
        Ok(Some(Arc::new(engine.context("cannot start the container runtime")?)))
    }
}

impl Worker {
    /// Latest known addresses of the managers.
    pub(crate) fn managers(&self) -> Vec<SocketAddr> {
        // This is called every two seconds, and the saved assignments may have megabytes.
        let desired = self.desired.current().or_else(|| self.assignments().map(Arc::new));
        let named = desired.map(|desired| desired.managers.clone());
        named.filter(|managers| !managers.is_empty()).unwrap_or_else(|| self.known.clone())
    }

    /// Subscribes to the paths to the peers of the tunnel.
    pub(crate) fn paths(&self) -> watch::Receiver<PeerPaths> {
        self.data_plane.plane.paths.subscribe()
    }

    /// Reports whether this node can run containers; `None` if they are disabled.
    pub(crate) fn container_finding(&self) -> Option<Finding> {
        self.engine.as_ref().map(|engine| engine.finding())
    }

    /// The socket of the Docker that runs this node's tasks.
    pub(crate) fn docker_socket(&self) -> Option<PathBuf> {
        self.engine.as_ref()?.docker_socket()
    }

    /// The paths to the peers that this node probes.
    pub(crate) fn peer_paths(&self) -> PeerPaths {
        self.paths.borrow().clone()
    }

    /// The last assignments that were saved, if any.
    pub(crate) fn assignments(&self) -> Option<Desired> {
        self.db.load().ok().flatten()
    }

    /// Waits until the worker fails, and returns the reason.
    pub(crate) async fn failed(&self) -> String {
        let mut ended = self.ended.clone();
        let failed = ended.wait_for(|ended| matches!(ended, Some(Err(_)))).await;
        match failed.map(|why| why.clone()) {
            Ok(Some(Err(why))) => why,
            Ok(Some(Ok(())) | None) | Err(_) => std::future::pending().await,
        }
    }

    /// Stops all tasks gracefully, because the machine is shutting down.
    pub(crate) async fn end_tasks(&self) {
        let mut ended = self.ended.clone();
        tokio::select! {
            () = self.machine_stop.end_tasks(&*self.runtime) => {}
            // The worker has failed; systemd stops the remaining tasks.
            _ = ended.wait_for(Option::is_some) => {}
        }
    }

    /// Stops the worker; tasks and networks stay.
    pub(crate) async fn stop(&self) {
        self.stop.cancel();
        // An error means that it has stopped.
        drop(self.ended.clone().wait_for(Option::is_some).await);
    }

    /// Stops the worker and removes all tasks and networks. Returns what could not be removed.
    pub(crate) async fn clear(&self) -> Vec<String> {
        self.stop().await;
        let runtime = self.runtime.clone();
        let mut problems = match self.data_plane.open().await {
            Ok(mut plane) => clear_node(&self.data_plane.state_dir, runtime, &mut plane).await,
            Err(err) => vec![format!("{err:#}")],
        };
        if let Some(engine) = &self.engine
            && let Err(err) = engine.undo_setup().await
        {
            problems.push(format!("the container engine's configuration: {err}"));
        }
        problems
    }
}

/// Returns the capabilities of the container engine.
fn support(engine: Option<&Arc<EngineRuntime>>) -> watch::Receiver<ImageSupport> {
    match engine {
        Some(engine) => engine.support(),
        None => watch::channel(ImageSupport::off()).1,
    }
}

/// Returns the path of this binary; `None` if it was replaced while running.
fn own_program() -> Option<PathBuf> {
    std::env::current_exe().ok().filter(|program| program.exists())
}
