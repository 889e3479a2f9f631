//! Resets the TCP connections with tasks that are gone for good, and could not close them. Their peers
//! would retransmit for a quarter of an hour, or wait for ever.
//!
//! Each connection gets a mark, and a rule answers its next segment with a reset. So a later task may
//! take the address at once. A [challenge](tcp_challenge) gets that segment from an end that only waits.

use super::diff::unlike;
use super::service_view::{addresses, virtual_addresses};
use crate::desired::Desired;
use ipnet::Ipv4Net;
use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::time::Duration;
use tracing::{info, warn};
use weft_kernel::conntrack::mark_connections;
use weft_kernel::ipvs::{Change, Ipvs, IpvsError};
use weft_kernel::netns::Netns;
use weft_kernel::nft::{Base, Expr, Field, Reject, Value};
use weft_kernel::tcp_challenge::{self, Connection};
use weft_kernel::tcp_listeners;
use weft_proto::error_chain::error_chain;
use weft_proto::ipv6::of_mesh;
use weft_proto::object::VipBackend;
use weft_proto::{NetworkId, NodeId};

/// Mark of the connections to reset. It has no bit in common with those of the routing mesh.
const MARK: u32 = 0x5740_0000;

/// Challenges are repeated: one may be lost, IPVS drops the first segment for a deleted backend, and a
/// socket answers only two in a second.
const CHALLENGES: usize = 3;
const CHALLENGE_INTERVAL: Duration = Duration::from_millis(600);

/// Returns the rule that resets marked connections. It lets challenges and the reset itself pass.
pub(super) fn reset_rule() -> Vec<Expr> {
    const SYN_OR_RST: u8 = 0x06;
    let flags = Field::Raw { base: Base::Transport, offset: 13, length: 1 };
    vec![
        Expr::is(Field::CtMark, Value::Number(MARK)),
        Expr::tcp(),
        Expr::Compare {
            field: flags,
            mask: Some(vec![SYN_OR_RST]),
            differs: false,
            bytes: vec![0],
        },
        Expr::Reject(Reject::TcpReset),
    ]
}

/// The addresses of tasks that have just been lost.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct LostTasks {
    pub(super) networks: BTreeSet<NetworkId>,
    /// On those networks.
    addresses: BTreeSet<IpAddr>,
    /// Those of their services.
    vips: BTreeSet<IpAddr>,
    /// In the routing mesh.
    ingress: Vec<Ipv4Net>,
}

impl LostTasks {
    /// Finds the tasks of other nodes that the managers have given up between two states, or whose
    /// node they have removed while it was down. Pure.
    pub(super) fn between(before: &Desired, now: &Desired, me: NodeId) -> Option<Self> {
        if before.peers == now.peers {
            return None;
        }
        let (mut lost, mut tasks, mut nodes) = (Self::default(), BTreeSet::new(), BTreeSet::new());
        for was in before.peers.values().filter(|peer| peer.node != me) {
            if let Some(peer) = now.peers.get(&was.node) {
                for (task, addr) in unlike(&peer.lost_tasks, &was.lost_tasks) {
                    tasks.insert(*task);
                    lost.ingress.extend(addr.map(Ipv4Net::from));
                }
            } else if was.down {
                nodes.insert(was.node);
                lost.ingress.extend(was.slices().map(|slice| slice.net()));
            }
        }
        for endpoint in before.endpoints.values() {
            if (tasks.contains(&endpoint.task) || nodes.contains(&endpoint.node))
                && let Some(network) = before.networks.get(&endpoint.network)
            {
                lost.networks.insert(network.id);
                lost.addresses.extend(addresses(before, network, endpoint));
                let service = before.services.get(&(network.id, endpoint.service));
                lost.vips.extend(
                    service.into_iter().flat_map(|it| virtual_addresses(&before.networks, it)),
                );
            }
        }
        (lost != Self::default()).then_some(lost)
    }

    /// Resets the connections that pass the `mesh`, and those of local `tasks`. New ones must lead
    /// elsewhere by now. Blocks for over a second.
    pub(super) fn reset(&self, mesh: Option<Netns>, tasks: Vec<Netns>, balancer: VipBackend) {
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
        let is_lost = |addr| {
            let addr = match addr {
                IpAddr::V4(addr) => Some(addr),
                IpAddr::V6(addr) => of_mesh(addr),
            };
            addr.is_some_and(|addr| self.ingress.iter().any(|net| net.contains(&addr)))
        };
        mark_connections(netns, MARK, is_lost).map_err(io::Error::other)
    }

    /// Also returns connections to other replicas: a socket shows only the virtual IP.
    fn mark_in_task(&self, netns: &Netns, balancer: VipBackend) -> io::Result<Vec<Connection>> {
        mark_connections(netns, MARK, |addr| self.addresses.contains(&addr))
            .map_err(io::Error::other)?;
        if balancer == VipBackend::Ipvs {
            self.end_draining(netns).map_err(io::Error::other)?;
        }
        let mut connections = tcp_listeners::connections(netns)?;
        connections.retain(|it| {
            self.addresses.contains(&it.peer.ip()) || self.vips.contains(&it.peer.ip())
        });
        Ok(connections)
    }

    /// IPVS tracks connections itself, and forgets them with their backend. Their segments are then
    /// refused like those for a service without tasks.
    fn end_draining(&self, netns: &Netns) -> Result<(), IpvsError> {
        let mut ipvs = Ipvs::open(netns)?;
        for service in ipvs.services()? {
            // The balancer deletes idle services and backends at the same time.
            for backend in ipvs.backends(service.key).unwrap_or_default() {
                if backend.weight == 0
                    && backend.connections > 0
                    && self.addresses.contains(&backend.addr)
                {
                    ipvs.apply(&Change::DeleteBackend(service.key, backend.addr))?;
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::fixture::{Cluster, ip, node};

    /// Returns the state of node 1, and a task of node 2.
    fn state() -> (Desired, weft_proto::TaskId) {
        let mut cluster = Cluster::of(&[
            ("app.1", 1, &[(1, "10.5.1.3")]),
            ("db.1", 2, &[(1, "10.5.1.4")]),
            ("agent.1", 2, &[(1, "10.5.1.5")]),
        ]);
        cluster.serve("db", 1, Some("10.5.1.2"));
        cluster.with_ipv6(&[]);
        let db = cluster.endpoint("db.1").task;
        (cluster.desired, db)
    }

    #[test]
    fn only_a_task_that_was_given_up_is_lost_and_only_once() {
        let (up, db) = state();
        let mut down = up.clone();
        down.peers.get_mut(&node(2)).unwrap().down = true;
        assert_eq!(LostTasks::between(&up, &down, node(1)), None);

        let mut replaced = down.clone();
        replaced.peers.get_mut(&node(2)).unwrap().lost_tasks.insert(db, None);
        let lost = LostTasks::between(&down, &replaced, node(1)).unwrap();
        assert_eq!((lost.addresses, lost.vips), ([ip("10.5.1.4")].into(), [ip("10.5.1.2")].into()));

        let mut back = replaced.clone();
        back.peers.get_mut(&node(2)).unwrap().down = false;
        assert_eq!(LostTasks::between(&replaced, &back, node(1)), None);
    }

    #[test]
    fn all_tasks_of_a_node_are_lost_if_it_is_removed_while_down() {
        let (mut before, _) = state();
        let mut removed = before.clone();
        removed.peers.remove(&node(2));
        assert_eq!(LostTasks::between(&before, &removed, node(1)), None);

        before.peers.get_mut(&node(2)).unwrap().down = true;
        let lost = LostTasks::between(&before, &removed, node(1)).unwrap();
        assert_eq!(lost.addresses, [ip("10.5.1.4"), ip("10.5.1.5")].into());
    }
}
