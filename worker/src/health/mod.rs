//! Serves liveness and readiness of this node over HTTP, for load balancers outside the cluster, and
//! its metrics.
//!
//! `/healthz` answers as long as the daemon runs. `/readyz` answers 200 while the node can take
//! traffic: its data plane is programmed, and it is neither drained nor removed. Managers need not
//! be reachable: a node without them keeps carrying traffic.
//!
//! `/metrics` has the metrics for Prometheus. Whoever reaches the port may read them, so they contain
//! names and numbers, and never secrets, environments, commands or addresses of clients.

mod metrics_page;
mod server;

#[cfg(test)]
mod tests;

pub use metrics_page::MetricsPage;
pub use server::serve;

use crate::agent::Membership;
use std::net::SocketAddr;
use tokio::sync::watch;

/// The state that readiness depends on.
#[derive(Clone, Debug)]
pub struct Health {
    /// The revision applied to the kernel; 0 before the first one.
    pub applied: watch::Receiver<u64>,
    /// The node's membership, as managers report it.
    pub membership: watch::Receiver<Membership>,
}

/// Returns where to listen, and whether metrics are served there: on the address of the health checks,
/// on one of their own, or not at all.
pub fn listeners(
    health: Option<SocketAddr>,
    metrics: Option<SocketAddr>,
) -> impl Iterator<Item = (SocketAddr, bool)> {
    let alone = metrics.filter(|_| metrics != health);
    health
        .map(|addr| (addr, metrics == Some(addr)))
        .into_iter()
        .chain(alone.map(|addr| (addr, true)))
}

/// Reasons for a node to be not ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unready {
    /// The data plane is not programmed yet.
    #[error("its networks are not programmed yet")]
    Starting,
    /// A user has drained the node.
    #[error("it is drained")]
    Drained,
    /// The node was removed from the cluster.
    #[error("it was removed from its cluster")]
    Removed,
}

impl Health {
    /// Checks the readiness of this node for traffic.
    ///
    /// # Errors
    /// The node is not ready, for the returned reason.
    pub fn ready(&self) -> Result<(), Unready> {
        match &*self.membership.borrow() {
            Membership::Removed(_) => return Err(Unready::Removed),
            Membership::Member(standing) if standing.drained => return Err(Unready::Drained),
            Membership::Member(_) | Membership::Unknown => {}
        }
        if *self.applied.borrow() == 0 {
            return Err(Unready::Starting);
        }
        Ok(())
    }
}
