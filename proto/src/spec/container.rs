//! Defines the container options of a task, which match Docker's.

use crate::access::AttachedStreams;
use crate::label::KnownLabel;
use crate::name::Name;
use crate::spec::{GpuRequest, HostAddress, Labels, NodeAccess};
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// Label of one-off runs, set on the service and on its container. Volumes that the image declares
/// are removed with the container.
pub const RUN_LABEL: &str = KnownLabel::Run.key();

/// Checks whether container labels keep the plain engine on a mount of its socket.
///
/// # Errors
/// The label has an unknown value. Guessing could give the task more than its author meant.
pub fn keeps_engine_socket(labels: &Labels) -> Result<bool, String> {
    let key = KnownLabel::DockerSocket.key();
    match labels.get(key).map(String::as_str) {
        None | Some("cluster") => Ok(false),
        Some("engine") => Ok(true),
        Some(other) => {
            Err(format!("invalid container label {key}={other:?}: expected cluster or engine"))
        }
    }
}

/// Name of the network that a task shares with its node, as in Docker.
pub const HOST_NETWORK: &str = "host";

/// Options of a task beyond its command, image and resources.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ContainerOptions {
    /// Runs an init process that reaps zombies and forwards signals; `None`: the runtime's default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub init: Option<bool>,
    /// Allocates a terminal.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub tty: bool,
    /// Keeps its standard input open, for shells.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub open_stdin: bool,
    /// Its standard streams belong to a client, in place of `tty`, `open_stdin` and `log_driver`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attached: Option<AttachedStreams>,
    /// Uses the node's PID namespace, and so sees and can signal the node's processes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub host_pid: bool,
    /// Uses the node's IPC namespace and shared memory.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub host_ipc: bool,
    /// Its root file system is read-only; mounts are not.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub read_only: bool,
    /// Supplementary groups, by name or number.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<String>,
    /// Capabilities beyond the default ones: `CAP_NET_ADMIN`, or `ALL`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cap_add: Vec<String>,
    /// Default capabilities to drop.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cap_drop: Vec<String>,
    /// Security options, as Docker spells them: `no-new-privileges`, `seccomp=unconfined`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub security_opt: Vec<String>,
    /// Grants all capabilities and devices, and disables the node's other protections.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub privileged: bool,
    /// Resource limits of its processes; each name occurs once.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ulimits: Vec<Ulimit>,
    /// Kernel parameters of its own namespaces.
    #[serde(skip_serializing_if = "Labels::is_empty")]
    pub sysctls: Labels,
    /// Maximum number of processes and threads; zero: unlimited.
    #[serde(skip_serializing_if = "is_zero")]
    pub pids_limit: u32,
    /// Size of `/dev/shm` in bytes; zero: 64 MiB.
    #[serde(skip_serializing_if = "is_zero")]
    pub shm_bytes: u64,
    /// Devices of the node.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub devices: Vec<Device>,
    /// GPUs of the node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gpus: Option<GpuRequest>,
    /// OOM killer adjustment, from -1000 to 1000 (killed first).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oom_score_adj: Option<i32>,
    /// Additional entries of `/etc/hosts`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub extra_hosts: Vec<ExtraHost>,
    /// Access to nodes that holds without an allowance, because a user who is not limited to a stack
    /// asked for it. Only managers set it. In an assignment it is all the access that the task has.
    #[serde(skip_serializing_if = "NodeAccess::is_none")]
    pub granted_node_access: NodeAccess,
    /// Name resolution.
    #[serde(skip_serializing_if = "DnsOptions::is_default")]
    pub dns: DnsOptions,
    /// Log driver; `None`: the node's default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log_driver: Option<LogDriver>,
    /// Labels of the container.
    #[serde(skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
    /// Maximum size of its writes outside of mounts, in bytes; zero: the runtime's default.
    #[serde(skip_serializing_if = "is_zero")]
    pub disk_bytes: u64,
    /// Uses the node's network namespace instead of its own.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub host_network: bool,
    /// Uses the network namespace of this service's task instead of its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub network_owner: Option<NetworkOwner>,
    /// Other services of its stack may join its network namespace.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub shares_network: bool,
}

/// The service whose network namespace a task joins, as with Compose's `network_mode: service:NAME`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkOwner {
    /// Its name.
    pub service: Name,
    /// The task starts only once the owner's is healthy, and not as soon as that runs.
    pub healthy: bool,
}

impl ContainerOptions {
    /// Whether every option has its default value.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Whether the task owns or joins a network namespace that services share.
    pub fn is_in_shared_network(&self) -> bool {
        self.shares_network || self.network_owner.is_some()
    }
}

fn is_zero<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// A limit of getrlimit(2).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ulimit {
    /// Name, as in `nofile`.
    pub name: String,
    /// Limit that programs can raise up to `hard`; -1: unlimited.
    pub soft: i64,
    /// Limit that only root can raise; -1: unlimited.
    pub hard: i64,
}

/// A device of the node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Device {
    /// Path on the node, or a CDI name like `nvidia.com/gpu=0`.
    pub source: String,
    /// Path in the task.
    pub target: String,
    /// Any of `r` (read), `w` (write) and `m` (create).
    pub permissions: String,
}

/// An entry of `/etc/hosts`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExtraHost {
    /// Host name.
    pub name: String,
    /// Its address.
    pub addr: HostAddress,
}

/// Options of name resolution. Names of services are always resolved.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DnsOptions {
    /// Servers for names outside of the cluster; empty: the node's.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub servers: Vec<IpAddr>,
    /// Search domains.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub search: Vec<String>,
    /// Options of resolv.conf(5), as in `ndots:2`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub options: Vec<String>,
}

impl DnsOptions {
    /// Whether every option has its default value.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// A log driver of the engine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogDriver {
    /// Name, as in `journald`.
    pub name: String,
    /// Its options.
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub options: Labels,
}

impl LogDriver {
    /// Returns the port of the server to which it sends, if it has one.
    pub fn server_port(&self) -> Option<u16> {
        // The defaults are those of Docker's drivers.
        let default = match self.name.as_str() {
            "syslog" => 514,
            "fluentd" => 24224,
            "gelf" => 12201,
            _ => return None,
        };
        let address = match self.options.get(&format!("{}-address", self.name)) {
            Some(address) if address.starts_with("unix") => return None,
            Some(address) => address,
            None => return (self.name == "fluentd").then_some(default),
        };
        let port = address.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
        Some(port.unwrap_or(default))
    }
}
