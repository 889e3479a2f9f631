//! `weft daemon`.

use crate::docker_api::access::SocketGroup;
use crate::docker_api::tls_port::DockerPort;
use crate::node::{DaemonConfig, Paths};
use crate::systemd::ServiceManager;
use anyhow::{Context, ensure};
use clap::Args;
use std::fmt;
use std::net::{Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;
use weft_cli::environment;
use weft_cli::value::generic_resource::GenericResource;
use weft_kernel::netns::Netns;
use weft_proto::defaults;
use weft_runtime::engine::{EngineChoice, ImageLimits};
use weft_worker_network::encryption::WireguardChoice;
use weft_worker_network::task::vip::VipChoice;

/// Options of `weft daemon`.
#[derive(Debug, Args)]
pub(crate) struct DaemonArgs {
    /// Directory for persistent state (identity, Raft log, tasks)
    #[arg(long, value_name = "DIR", default_value = defaults::STATE_DIR)]
    pub(crate) state_dir: PathBuf,
    /// Directory for runtime state (socket, network namespaces)
    #[arg(long, value_name = "DIR", default_value = defaults::RUN_DIR)]
    pub(crate) run_dir: PathBuf,
    /// Name of this node [default: the machine's hostname]
    #[arg(long, value_name = "NAME")]
    pub(crate) hostname: Option<String>,
    /// Address advertised to other nodes, if it has changed since this node joined: IP[:PORT],
    /// which may be a public address that is forwarded to this node
    #[arg(long, value_name = "ADDR")]
    pub(crate) advertise_addr: Option<String>,
    /// Address to serve /healthz and /readyz on, for external load balancers: IP:PORT, or off
    #[arg(long, value_name = "ADDR", default_value_t = HealthAddr::default())]
    pub(crate) health_addr: HealthAddr,
    /// Address to serve Prometheus metrics (/metrics) on: IP:PORT, or off [default: same as
    /// --health-addr]
    #[arg(long, value_name = "ADDR")]
    pub(crate) metrics_addr: Option<HealthAddr>,
    /// Advertise a generic resource that services can reserve, e.g. license=2 (repeatable)
    #[arg(long, value_name = "NAME=COUNT")]
    pub(crate) generic_resource: Vec<GenericResource>,
    /// Load balancer for virtual IPs: ipvs, nftables, or auto (IPVS if the kernel supports it)
    #[arg(long, value_name = "BACKEND", default_value = "auto", value_parser = vip_choice)]
    pub(crate) vip_backend: VipChoice,
    /// WireGuard implementation for encrypted networks: kernel, userspace, auto (kernel if
    /// available), or none (disables encrypted networks on this node)
    #[arg(long, value_name = "auto|kernel|userspace|none", default_value = "auto")]
    pub(crate) wireguard: WireguardChoice,
    /// Container engine for services with an image: a socket path, auto (Docker, then Podman), or
    /// none
    #[arg(
        long,
        value_name = "auto|SOCKET|none",
        default_value = "auto",
        env = "WEFT_CONTAINER_ENGINE",
        hide_env = true,
        value_parser = engine_choice
    )]
    pub(crate) container_engine: EngineChoice,
    #[command(flatten)]
    images: ImageArgs,
    /// Group that can open the Docker socket, and so become root: a name or ID, auto (whoever can
    /// open the container engine's socket), or none
    #[arg(long, value_name = "auto|GROUP|none", default_value = "auto")]
    pub(crate) docker_group: SocketGroup,
    /// Address on which a manager serves the Docker API with TLS client authentication: IP:PORT,
    /// usually port 2376 [default: off]
    #[arg(long, value_name = "ADDR")]
    pub(crate) docker_addr: Option<SocketAddr>,
    /// Additional name for the Docker API's TLS certificate, besides this node's hostname and
    /// addresses (repeatable)
    #[arg(long, value_name = "NAME", requires = "docker_addr")]
    pub(crate) docker_name: Vec<String>,
    /// Parent cgroup for all tasks
    #[arg(long, value_name = "NAME", env = "WEFT_CGROUP_PARENT", hide = true)]
    pub(crate) cgroup_parent: Option<String>,
}

/// Garbage collection of unused images that were pulled for tasks. The names follow Kubernetes.
#[derive(Clone, Copy, Debug, Args)]
struct ImageArgs {
    /// Disk usage in percent at which unused images are removed (100 to disable)
    #[arg(long, value_name = "PERCENT", default_value_t = ImageLimits::default().high)]
    image_gc_high_threshold: u8,
    /// Disk usage in percent at which image removal stops
    #[arg(long, value_name = "PERCENT", default_value_t = ImageLimits::default().low)]
    image_gc_low_threshold: u8,
    /// Maximum time to keep an unused image, regardless of disk usage (0 for no limit)
    #[arg(long, value_name = "DURATION", default_value = "7d", value_parser = weft_units::duration)]
    image_gc_max_age: Duration,
}

impl ImageArgs {
    fn limits(self) -> anyhow::Result<ImageLimits> {
        let (low, high) = (self.image_gc_low_threshold, self.image_gc_high_threshold);
        ensure!(
            high <= 100 && low < high,
            "invalid image GC thresholds, {low} and {high} percent: expected the low one below \
             the high one, and none above 100"
        );
        Ok(ImageLimits { max_age: self.image_gc_max_age, high, low })
    }
}

/// Listen address of the health checks or the metrics, or `off`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HealthAddr(Option<SocketAddr>);

impl Default for HealthAddr {
    /// The default port on all IPv6 and IPv4 addresses of the node.
    fn default() -> Self {
        HealthAddr(Some((Ipv6Addr::UNSPECIFIED, defaults::HEALTH_PORT).into()))
    }
}

impl fmt::Display for HealthAddr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(addr) => addr.fmt(f),
            None => f.write_str(OFF),
        }
    }
}

impl FromStr for HealthAddr {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == OFF {
            return Ok(HealthAddr(None));
        }
        let addr = text.parse().map_err(|_| {
            format!("expected IP:PORT, e.g. 0.0.0.0:{}, or {OFF}", defaults::HEALTH_PORT)
        })?;
        Ok(HealthAddr(Some(addr)))
    }
}

const OFF: &str = "off";

/// Default parent cgroup; daemons that share a machine need different ones.
const CGROUP_PARENT: &str = "weft";

fn vip_choice(text: &str) -> Result<VipChoice, String> {
    text.parse()
}

fn engine_choice(text: &str) -> Result<EngineChoice, String> {
    match text {
        "auto" => Ok(EngineChoice::Found),
        "none" => Ok(EngineChoice::Off),
        path if path.starts_with('/') => Ok(EngineChoice::Socket(path.into())),
        _ => Err("expected auto, none, or a path like /run/docker.sock".to_owned()),
    }
}

/// Runs the daemon until SIGTERM or SIGINT.
pub(crate) async fn run(args: DaemonArgs) -> anyhow::Result<()> {
    let hostname = match args.hostname {
        Some(hostname) => hostname,
        None => nix::unistd::gethostname()
            .context("cannot read this machine's host name")?
            .to_string_lossy()
            .into_owned(),
    };
    let host = Netns::current().context("cannot open this node's network namespace")?;
    crate::node::run(DaemonConfig {
        paths: Paths { state_dir: args.state_dir, run_dir: args.run_dir },
        hostname,
        generic: args
            .generic_resource
            .into_iter()
            .map(|resource| (resource.name.to_string(), resource.count))
            .collect(),
        cgroup_parent: args.cgroup_parent.unwrap_or_else(|| CGROUP_PARENT.to_owned()),
        advertise_addr: args.advertise_addr,
        health_addr: args.health_addr.0,
        metrics_addr: args.metrics_addr.unwrap_or(args.health_addr).0,
        vip_backend: args.vip_backend.decide(&host)?,
        wireguard: args.wireguard,
        service_manager: ServiceManager { socket: environment::notify_socket() },
        container_engine: args.container_engine,
        image_limits: args.images.limits()?,
        docker_group: args.docker_group,
        docker_port: args.docker_addr.map(|addr| DockerPort { addr, names: args.docker_name }),
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_low_image_gc_threshold_must_be_below_the_high_one() {
        let limits = |low, high| {
            let args = ImageArgs {
                image_gc_high_threshold: high,
                image_gc_low_threshold: low,
                image_gc_max_age: Duration::ZERO,
            };
            args.limits().map(|limits| (limits.low, limits.high))
        };
        assert_eq!(limits(80, 85).unwrap(), (80, 85));
        assert!(limits(85, 85).is_err() && limits(80, 101).is_err());
    }

    #[test]
    fn the_health_address_is_an_address_or_off() {
        let read = |text: &str| text.parse::<HealthAddr>();
        assert_eq!(read("off"), Ok(HealthAddr(None)));
        let default = HealthAddr::default();
        assert_eq!(read(&default.to_string()), Ok(default));
        let wrong = read("2378").unwrap_err();
        assert!(wrong.contains("expected IP:PORT"), "{wrong}");
    }
}
