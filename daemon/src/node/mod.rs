//! Runs the daemon, and manages the life cycle of its node: creating, joining and leaving a
//! cluster, role and address changes, autolock, and recovery.

mod address_book;
mod address_watcher;
mod addresses;
mod advertise_addr;
mod agent_key;
mod autolock;
mod expired_certificate;
mod force_new_cluster;
mod handle;
mod ingress_pool;
mod init;
mod join;
mod join_check;
mod leave;
mod local_api;
mod manager_failure;
mod node_file;
mod node_network;
mod paths;
mod rejoin;
mod restore;
mod role_change;
mod role_reconciler;
mod task_containers;
mod update_addr;
mod worker;

pub(crate) use address_book::install_address_book;
pub(crate) use node_file::NodeFile;
pub(crate) use paths::Paths;

use crate::docker_api::access::SocketGroup;
use crate::docker_api::socket::DockerSocket;
use crate::docker_api::tls_port::DockerPort;
use crate::node::handle::NodeHandle;
use crate::node::local_api::LocalService;
use crate::systemd::ServiceManager;
use crate::{console_socket, control_socket, open_files};
use anyhow::Context;
use std::sync::Arc;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use weft_proto::object::VipBackend;
use weft_proto::spec::GenericResources;
use weft_proto::time::SystemClock;
use weft_runtime::engine::{EngineChoice, ImageLimits};
use weft_worker_network::encryption::{WireguardChoice, probe};

/// Configuration of the daemon.
#[derive(Clone, Debug)]
pub(crate) struct DaemonConfig {
    /// State and runtime directories.
    pub(crate) paths: Paths,
    /// Hostname to report; defaults to the machine's.
    pub(crate) hostname: String,
    /// Generic resources of the node.
    pub(crate) generic: GenericResources,
    /// Parent cgroup of the tasks: daemons that share a machine need different ones.
    pub(crate) cgroup_parent: String,
    /// New advertised address, if it has changed since the node joined.
    pub(crate) advertise_addr: Option<String>,
    /// Listen address of the health checks; `None` if they are off.
    pub(crate) health_addr: Option<std::net::SocketAddr>,
    /// Listen address of the metrics, which may be the same; `None` if they are off.
    pub(crate) metrics_addr: Option<std::net::SocketAddr>,
    /// Load balancer for virtual IPs.
    pub(crate) vip_backend: VipBackend,
    /// WireGuard implementation to use.
    pub(crate) wireguard: WireguardChoice,
    /// The service manager that started the daemon, if any.
    pub(crate) service_manager: ServiceManager,
    /// Container engine to use.
    pub(crate) container_engine: EngineChoice,
    /// Thresholds for removing unused images.
    pub(crate) image_limits: ImageLimits,
    /// Who besides root can open the Docker socket.
    pub(crate) docker_group: SocketGroup,
    /// TLS port of the Docker API; `None` if it is off.
    pub(crate) docker_port: Option<DockerPort>,
}

/// Grace period for open requests when the daemon stops.
const SOCKET_GRACE_PERIOD: Duration = Duration::from_secs(1);

/// How long a manager waits for a quorum before the daemon reports readiness anyway. The other
/// managers may be down, or waiting for this one.
const READY_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs until SIGTERM or SIGINT. Tasks keep running, and the next daemon adopts them, unless the
/// machine is shutting down or Weft is being uninstalled.
pub(crate) async fn run(mut config: DaemonConfig) -> anyhow::Result<()> {
    // This process holds keys: no core dump, and no access to its memory except by root. The
    // setting is not inherited by programs that it starts.
    nix::sys::prctl::set_dumpable(false).context("cannot disable core dumps")?;
    open_files::raise_limit().context("cannot raise the open file limit")?;
    config.paths.prepare()?;
    config.paths = config.paths.resolved()?;
    let _lock = config.paths.lock().await?;
    // Managers schedule by the node's capabilities, so they are determined first.
    let encrypts = probe(config.wireguard, &config.paths.run_dir).await;
    match &encrypts {
        Ok(kind) => {
            tracing::info!(with = kind.as_str(), "encrypted networks are available on this node")
        }
        Err(why) => tracing::warn!(%why, "encrypted networks are unavailable on this node"),
    }
    let stop = CancellationToken::new();
    let (fatal, mut fatal_seen) = mpsc::channel(1);
    let node = Arc::new(NodeHandle::new(config.clone(), Arc::new(SystemClock), fatal, encrypts));
    tracing::info!(
        version = env!("CARGO_PKG_VERSION"),
        state = %config.paths.state_dir.display(),
        socket = %config.paths.socket().display(),
        hostname = config.hostname,
        vip_backend = %config.vip_backend,
        "starting the weft daemon"
    );
    // Tasks mount the sockets of Docker and of the console, so they exist before any starts. All
    // are served only after the node has resumed its state.
    let engine = config.container_engine.clone();
    let docker =
        DockerSocket::open(config.paths.docker_socket(), engine, config.docker_group).await;
    let console = console_socket::listen(&config.paths.run_dir)?;
    node.resume().await.context("cannot resume this node's cluster membership")?;
    let socket = control_socket::serve(
        &config.paths.socket(),
        LocalService::new(node.clone()),
        node.control(),
        stop.clone(),
    )?;
    tokio::spawn(console_socket::serve(console, node.control(), stop.clone()));
    let containers = node.task_containers();
    let docker = docker.serve(
        config.paths.socket(),
        containers,
        node.task_holder(),
        node.attachments.clone(),
        Arc::new(SystemClock),
        stop.clone(),
    );
    let roles = tokio::spawn(role_reconciler::follow(node.clone(), stop.clone()));
    let addresses = tokio::spawn(address_watcher::follow(node.clone(), stop.clone()));
    tracing::info!("ready");

    let mut terminate = signal(SignalKind::terminate()).context("cannot handle SIGTERM")?;
    let mut interrupt = signal(SignalKind::interrupt()).context("cannot handle SIGINT")?;
    let (answering, service_manager) = (node.clone(), config.service_manager.clone());
    tokio::spawn(async move {
        drop(tokio::time::timeout(READY_TIMEOUT, answering.wait_until_ready()).await);
        service_manager.ready();
    });
    let failure = tokio::select! {
        _ = terminate.recv() => None,
        _ = interrupt.recv() => None,
        failure = fatal_seen.recv() => failure,
    };
    if config.paths.take_stop_tasks_marker() || config.service_manager.is_shutting_down().await {
        tracing::info!("the machine is shutting down or weft is being removed: stopping all tasks");
        config.service_manager.stop_after(node.end_tasks()).await;
    } else {
        tracing::info!("stopping; tasks keep running");
    }
    stop.cancel();
    drop((roles.await, addresses.await));
    node.stop().await;
    // Clients that follow logs must not delay the shutdown.
    let sockets = futures::future::join(socket, docker);
    drop(tokio::time::timeout(SOCKET_GRACE_PERIOD, sockets).await);
    match failure {
        // The state on disk is unknown until a restart reads it.
        Some(why) => anyhow::bail!("{why}"),
        None => Ok(()),
    }
}
