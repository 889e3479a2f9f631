//! Runs the worker of a real node, with the kernel as its data plane.
//!
//! The worker's parts are generic over the data plane, and the body of an async function is
//! compiled in the crate that polls it. Here both are compiled once, instead of in each binary that
//! runs a worker.

use crate::http_router;
use crate::metrics::TableMetrics;
use crate::reconciler::MachineStop;
use crate::run::{RunError, WorkerConfig, clear, run};
use async_recursion::async_recursion as boxed;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use weft_proto::spec::Protocol;
use weft_runtime::Runtime;
use weft_runtime::companion::CompanionConfig;
use weft_worker_network::dataplane::{DataPlane, DataPlaneConfig};
use weft_worker_network::dns::NamesOfTasks;
use weft_worker_network::firewall::PortsToFilter;
use weft_worker_network::ingress::{Ingress, IngressConfig};
use weft_worker_network::kernel_settings::{Need, SYSCTLS};
use weft_worker_network::kernel_tables::PROC;
use weft_worker_network::{
    dataplane, dns_standby, firewall, ingress, kernel_settings, router_ports,
};

/// File below the state directory with the published ports that other programs had first.
const PORTS_IN_USE: &str = "published-ports-in-use.json";

/// The data plane of a node: networks in its kernel, the routing mesh, and the processes beside the daemon.
#[derive(Debug)]
pub struct NodeDataPlane {
    kernel: DataPlane<Ingress>,
    http_router: CompanionConfig,
    dns_standby: CompanionConfig,
    names: watch::Receiver<NamesOfTasks>,
    need: watch::Receiver<Need>,
    ports_to_filter: PortsToFilter,
}

/// The data plane could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The routing mesh could not be opened.
    #[error("cannot start the routing mesh")]
    Ingress(#[source] ingress::OpenError),
    /// The networks could not be opened.
    #[error("cannot start the data plane")]
    DataPlane(#[source] dataplane::OpenError),
}

/// Opens the data plane with its routing mesh, and changes nothing yet. `left_ports` receives the
/// published ports that it leaves to other programs.
///
/// # Errors
/// Fails if either cannot use its directories or the kernel.
#[boxed]
pub async fn open_data_plane(
    config: DataPlaneConfig,
    state_dir: &Path,
    left_ports: watch::Sender<BTreeSet<(Protocol, u16)>>,
) -> Result<NodeDataPlane, OpenError> {
    let mut ingress = Ingress::open(IngressConfig {
        run_dir: config.run_dir.clone(),
        me: config.me,
        data_addr: config.data_addr,
        host: Some(config.host.clone()),
    })
    .map_err(OpenError::Ingress)?;
    ingress.report_left_ports(left_ports, state_dir.join(PORTS_IN_USE));
    let companion = |dir| CompanionConfig {
        program: config.encryption.program.clone(),
        dir,
        host: config.host.clone(),
        cgroup_base: config.encryption.cgroup_base.clone(),
    };
    let http_router = companion(router_ports::dir_below(&config.run_dir));
    let dns_standby = companion(dns_standby::dir_below(&config.run_dir));
    let names = config.names.subscribe();
    let need = ingress.need();
    let ports_to_filter = ingress.ports_to_filter();
    let kernel = DataPlane::open(config, ingress).await;
    Ok(NodeDataPlane {
        kernel: kernel.map_err(OpenError::DataPlane)?,
        http_router,
        dns_standby,
        names,
        need,
        ports_to_filter,
    })
}

/// Runs a worker as [`run`] does.
///
/// # Errors
/// Fails if a component of the worker exits unexpectedly.
#[boxed]
pub async fn run_node(
    config: WorkerConfig,
    runtime: Arc<dyn Runtime>,
    plane: NodeDataPlane,
    shutdown: CancellationToken,
) -> Result<(), RunError> {
    let end = shutdown.child_token();
    let standby = dns_standby::keep(plane.dns_standby, plane.names, end.clone());
    let firewall = firewall::keep_mesh_open(config.rules_missing.clone(), end.clone());
    let input_rules = firewall::obey_input_rules(plane.ports_to_filter, end.clone());
    let settings =
        kernel_settings::keep(SYSCTLS.as_ref(), plane.need, config.forwarding_off.clone());
    let _tables = config.metrics.add("kernel", Arc::new(TableMetrics(PROC.into())));
    let worker = async {
        let router = Some(plane.http_router);
        let outcome = run(config, runtime, plane.kernel, router, shutdown).await;
        end.cancel();
        outcome
    };
    tokio::join!(worker, standby, firewall, input_rules, end.run_until_cancelled(settings)).0
}

/// Removes a worker's tasks, networks and saved assignments as [`clear`] does.
#[boxed]
pub async fn clear_node(
    state_dir: &Path,
    runtime: Arc<dyn Runtime>,
    plane: &mut NodeDataPlane,
) -> Vec<String> {
    let mut problems = http_router::clear(plane.http_router.clone()).await;
    problems.extend(dns_standby::clear(&plane.dns_standby.dir).await);
    problems.extend(clear(state_dir, runtime, &mut plane.kernel).await);
    problems.extend(firewall::remove_mesh_rules().await);
    MachineStop::forget(state_dir);
    problems
}
