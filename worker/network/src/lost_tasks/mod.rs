//! Resets the TCP connections with tasks that are gone for good, and could not close them. Their peers
//! would retransmit for a quarter of an hour, or wait for ever.
//!
//! Each connection gets a mark, and a rule answers its next segment with a reset. So a later task may
//! take the address at once. A [challenge](tcp_challenge) gets that segment from an end that only waits.
//!
//! Where a task already runs at the address again, a mark could hit its connections. The challenge alone
//! does it there: that task's kernel resets the connections from before, and knows the others.

mod pending;
mod restarted;

pub(crate) use pending::PendingResets;
pub(crate) use restarted::RestartedTasks;

use ipnet::Ipv4Net;
use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::time::Duration;
use tracing::{info, warn};
use weft_kernel::conntrack::{list_connections, mark_connections};
use weft_kernel::ipvs::{Change, Ipvs, IpvsError};
use weft_kernel::netns::Netns;
use weft_kernel::nft::{Expr, Field, Reject, Value};
use weft_kernel::tcp_challenge::Connection;
use weft_kernel::{tcp_challenge, tcp_listeners};
use weft_proto::NetworkId;
use weft_proto::error_chain::error_chain;
use weft_proto::ipv6::of_mesh;
use weft_proto::object::VipBackend;

/// Mark of the connections to reset. It has no bit in common with those of the routing mesh.
const MARK: u32 = 0x5740_0000;

/// Challenges are repeated: one may be lost, IPVS drops the first segment for a deleted backend, and a
/// socket answers only two in a second.
const CHALLENGES: usize = 3;
const CHALLENGE_INTERVAL: Duration = Duration::from_millis(600);
/// Time that the challenges and their answers may take on a busy machine.
pub(crate) const RESET_WITHIN: Duration = Duration::from_secs(5);

/// Returns the rule that resets marked connections. It lets challenges and the reset itself pass.
pub(crate) fn reset_rule() -> Vec<Expr> {
    const SYN_OR_RST: u8 = 0x06;
    vec![
        Expr::is(Field::CtMark, Value::Number(MARK)),
        Expr::tcp(),
        Expr::tcp_flags(SYN_OR_RST, 0),
        Expr::Reject(Reject::TcpReset),
    ]
}

/// The addresses of tasks that have just been lost.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct LostTasks {
    pub(crate) networks: BTreeSet<NetworkId>,
    /// On those networks.
    addresses: BTreeSet<IpAddr>,
    /// Those of their services.
    vips: BTreeSet<IpAddr>,
    /// In the routing mesh.
    ingress: Vec<Ipv4Net>,
    /// The addresses of both kinds at which a task runs again.
    reused: BTreeSet<IpAddr>,
}

impl LostTasks {
    /// Resets the connections that pass the `mesh`, and those of local `tasks`. New ones must lead
    /// elsewhere by now. Blocks for over a second.
    pub(crate) fn reset(&self, mesh: Option<Netns>, tasks: Vec<Netns>, balancer: VipBackend) {
        let in_mesh = mesh.map(|netns| (self.mark_in_mesh(&netns), netns));
        let in_tasks = tasks.into_iter().map(|netns| (self.mark_in_task(&netns, balancer), netns));
        let mut marked = Vec::new();
        for (connections, netns) in in_mesh.into_iter().chain(in_tasks) {
            match connections {
                Ok(connections) if connections.is_empty() => {}
                Ok(connections) => marked.push((netns, connections)),
                Err(error) => {
                    warn!(error = error_chain(&error), "cannot reset the connections to lost tasks")
                }
            }
        }
        if marked.is_empty() {
            return;
        }
        info!("resetting the connections to tasks that were lost with their node");
        for _ in 0..CHALLENGES {
            for (netns, connections) in &marked {
                // A client may have no route any more, and a firewall may refuse the segment.
                drop(tcp_challenge::send(netns, connections));
            }
            std::thread::sleep(CHALLENGE_INTERVAL);
        }
    }

    fn mark_in_mesh(&self, netns: &Netns) -> io::Result<Vec<Connection>> {
        // `None` if the address is not of these tasks.
        let is_reused = |addr| {
            let addr = match addr {
                IpAddr::V4(addr) => addr,
                IpAddr::V6(addr) => of_mesh(addr)?,
            };
            let is_lost = self.ingress.iter().any(|net| net.contains(&addr));
            is_lost.then(|| self.reused.contains(&addr.into()))
        };
        let mut connections = mark_connections(netns, MARK, |addr| is_reused(addr) == Some(false))
            .map_err(io::Error::other)?;
        if !self.reused.is_empty() {
            let reused = list_connections(netns, |addr| is_reused(addr) == Some(true));
            connections.extend(reused.map_err(io::Error::other)?);
        }
        Ok(connections)
    }

    /// Also returns connections to other replicas: a socket shows only the virtual IP.
    fn mark_in_task(&self, netns: &Netns, balancer: VipBackend) -> io::Result<Vec<Connection>> {
        mark_connections(netns, MARK, |addr| self.is_vacant(addr)).map_err(io::Error::other)?;
        if balancer == VipBackend::Ipvs {
            self.end_draining(netns).map_err(io::Error::other)?;
        }
        let mut connections = tcp_listeners::connections(netns)?;
        connections.retain(|it| {
            self.addresses.contains(&it.peer.ip()) || self.vips.contains(&it.peer.ip())
        });
        Ok(connections)
    }

    fn is_vacant(&self, addr: IpAddr) -> bool {
        self.addresses.contains(&addr) && !self.reused.contains(&addr)
    }

    /// IPVS tracks connections itself, and forgets them with their backend. Their segments are then
    /// refused like those for a service without tasks.
    fn end_draining(&self, netns: &Netns) -> Result<(), IpvsError> {
        let mut ipvs = Ipvs::open(netns)?;
        for service in ipvs.services()? {
            // The balancer deletes idle services and backends at the same time.
            for backend in ipvs.backends(service.key).unwrap_or_default() {
                if backend.weight == 0 && backend.connections > 0 && self.is_vacant(backend.addr) {
                    ipvs.apply(&Change::DeleteBackend(service.key, backend.addr))?;
                }
            }
        }
        Ok(())
    }
}
