//! Defines the spec of a service: its tasks, mode, rolling updates, and published ports.

use crate::name::Name;
use crate::named_enum::named_enum;
use crate::shared::Shared;
use crate::spec::{Labels, Mode, Prefer, RestartPolicy, Schedule, TaskSpec, UpdateConfig};
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

named_enum! {
    /// A transport protocol of a published port.
    Protocol {
        /// TCP.
        Tcp = "tcp",
        /// UDP.
        Udp = "udp",
        /// SCTP.
        Sctp = "sctp",
    }
}

impl Protocol {
    /// All of them.
    pub const ALL: [Protocol; 3] = [Protocol::Tcp, Protocol::Udp, Protocol::Sctp];
}

/// A port published in the routing mesh: every node accepts connections to it (ingress mode).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Port {
    /// Transport protocol.
    pub protocol: Protocol,
    /// Port that the tasks listen on.
    pub target: u16,
    /// Published port; `None`: chosen by the cluster out of 30000-32767.
    pub published: Option<u16>,
    /// Nodes publish the port only on their addresses in this network; `None`: on all of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<IpNet>,
}

/// A port published only on the node that runs the task (host mode).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct HostPort {
    /// Transport protocol.
    pub protocol: Protocol,
    /// Port that the task listens on.
    pub target: u16,
    /// Published port.
    pub published: u16,
    /// The node publishes the port only on its addresses in this network; `None`: on all of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<IpNet>,
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(address) = self.address {
            write!(f, "{}:", bracketed(address))?;
        }
        write!(f, "{}->{}/{}", self.published, self.target, self.protocol)
    }
}

/// Formats a network as the prefix of a port mapping: IPv6 in brackets, a single address without
/// its prefix length.
pub fn bracketed(address: IpNet) -> String {
    let text = if address.prefix_len() == address.max_prefix_len() {
        address.addr().to_string()
    } else {
        address.to_string()
    };
    match address {
        IpNet::V4(_) => text,
        IpNet::V6(_) => format!("[{text}]"),
    }
}

/// Service discovery for other tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EndpointMode {
    /// One virtual IP that is load balanced over its tasks.
    Vip,
    /// DNS round robin over the addresses of its tasks.
    Dnsrr,
}

named_enum! {
    /// Load balancing algorithm of a virtual IP, with the names of IPVS.
    #[derive(Default)]
    VipScheduler {
        /// Round robin.
        #[default]
        Rr = "rr",
        /// Weighted round robin; all weights are equal today.
        Wrr = "wrr",
        /// Least connections. Nodes that use nftables do not count connections, and fall back to round
        /// robin.
        Lc = "lc",
        /// Source hashing: session affinity by client address.
        Sh = "sh",
    }
}

/// Spec of a service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceSpec {
    /// Name, unique among services.
    pub name: Name,
    /// Labels.
    pub labels: Labels,
    /// Spec of each of its tasks.
    pub task: Shared<TaskSpec>,
    /// Mode and number of replicas.
    pub mode: Mode,
    /// Rolling update settings.
    pub update: UpdateConfig,
    /// Rollback settings.
    #[serde(default = "rollback")]
    pub rollback: UpdateConfig,
    /// Cron schedule; `None`: the job runs once. Jobs only.
    #[serde(default)]
    pub schedule: Option<Schedule>,
    /// Service discovery.
    pub endpoint_mode: EndpointMode,
    /// Load balancing algorithm of its virtual IP.
    #[serde(default)]
    pub vip_scheduler: VipScheduler,
    /// The tasks that a node prefers for new connections.
    #[serde(default, skip_serializing_if = "Prefer::is_none")]
    pub prefer: Prefer,
    /// Ports published in the routing mesh.
    pub ports: Vec<Port>,
}

fn rollback() -> UpdateConfig {
    crate::defaults::ROLLBACK
}

impl ServiceSpec {
    /// Returns the restart policy that applies to one of its tasks. The runs of a scheduled job always
    /// have a limit of attempts, since one that never ends would keep the next from starting.
    pub fn restart_policy(&self, task: &TaskSpec) -> RestartPolicy {
        if self.schedule.is_none() || task.restart.max_attempts > 0 {
            return task.restart;
        }
        let max_attempts = crate::defaults::SCHEDULED_RUN_RESTARTS;
        RestartPolicy { max_attempts, window: Duration::ZERO, ..task.restart }
    }

    /// Returns the distinct target ports that are published over TCP, in either mode. If there is
    /// only one, it is the default for HTTP routes.
    pub fn published_targets(&self) -> Vec<u16> {
        let mesh = self.ports.iter().map(|port| (port.protocol, port.target));
        let hosts = self.task.host_ports.iter().map(|port| (port.protocol, port.target));
        let mut targets = Vec::new();
        for (protocol, target) in mesh.chain(hosts) {
            if protocol == Protocol::Tcp && !targets.contains(&target) {
                targets.push(target);
            }
        }
        targets
    }
}
