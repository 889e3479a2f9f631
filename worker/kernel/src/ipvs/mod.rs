//! Configures IPVS, the kernel's layer-4 load balancer, in one network namespace: services that are
//! selected by a firewall mark, and their backends. The small generic netlink codec is implemented
//! here because no crate provides one.

mod codec;
mod error;
mod handle;

pub use error::IpvsError;
pub use handle::Ipvs;

use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use crate::netlink::Family;

/// Key of a service: it balances packets of one address family with this firewall mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ServiceKey {
    /// Address family of the packets.
    pub family: Family,
    /// Firewall mark of the packets; never 0.
    pub mark: u32,
}

/// Scheduler that picks a backend for a new connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Scheduler {
    /// Round-robin (`rr`).
    RoundRobin,
    /// Weighted round-robin (`wrr`).
    WeightedRoundRobin,
    /// Least connections (`lc`).
    LeastConnections,
    /// Source hashing (`sh`); falls back to another backend if the selected one has weight 0.
    SourceHash,
}

impl Scheduler {
    const ALL: [Self; 4] =
        [Self::RoundRobin, Self::WeightedRoundRobin, Self::LeastConnections, Self::SourceHash];

    /// Returns the kernel's name of the scheduler.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::RoundRobin => "rr",
            Self::WeightedRoundRobin => "wrr",
            Self::LeastConnections => "lc",
            Self::SourceHash => "sh",
        }
    }

    /// Returns the scheduler with this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|known| known.name() == name)
    }

    /// Returns the flags that the scheduler needs.
    fn flags(self) -> u32 {
        match self {
            // IP_VS_SVC_F_SCHED_SH_FALLBACK
            Self::SourceHash => 0x8,
            Self::RoundRobin | Self::WeightedRoundRobin | Self::LeastConnections => 0,
        }
    }
}

/// Installed service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Service {
    /// Key of the service.
    pub key: ServiceKey,
    /// Scheduler; `None` if another program set one that we never use.
    pub scheduler: Option<Scheduler>,
}

/// Backend of a service (a real server). Packets to it are rewritten to its address (masquerading)
/// and keep their port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backend {
    /// Address of the backend.
    pub addr: IpAddr,
    /// Relative weight. With weight 0 the backend gets no new connections but keeps existing ones.
    pub weight: u32,
    /// Number of its connections, including those that are closing.
    pub connections: u32,
}

/// Idle timeouts of connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// An open TCP connection.
    pub tcp: Duration,
    /// A TCP connection that one side has closed.
    pub tcp_fin: Duration,
    /// A UDP flow.
    pub udp: Duration,
}

/// Change of the IPVS configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// Adds a service.
    AddService(ServiceKey, Scheduler),
    /// Changes the scheduler of a service.
    SetService(ServiceKey, Scheduler),
    /// Removes a service with all its backends.
    DeleteService(ServiceKey),
    /// Adds a backend with a weight.
    AddBackend(ServiceKey, IpAddr, u32),
    /// Changes the weight of a backend.
    SetBackend(ServiceKey, IpAddr, u32),
    /// Deletes a backend. Its TCP connections hang from then on.
    DeleteBackend(ServiceKey, IpAddr),
    /// Sets the idle timeouts.
    SetTimeouts(Timeouts),
}

impl fmt::Display for ServiceKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} mark {:#x}", self.family, self.mark)
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AddService(key, how) => write!(f, "add service {key} ({})", how.name()),
            Self::SetService(key, how) => write!(f, "set service {key} to {}", how.name()),
            Self::DeleteService(key) => write!(f, "delete service {key}"),
            Self::AddBackend(key, to, weight) => {
                write!(f, "add backend {to} with weight {weight} to service {key}")
            }
            Self::SetBackend(key, to, weight) => {
                write!(f, "set backend {to} of service {key} to weight {weight}")
            }
            Self::DeleteBackend(key, to) => write!(f, "delete backend {to} of service {key}"),
            Self::SetTimeouts(_) => f.write_str("set timeouts"),
        }
    }
}
