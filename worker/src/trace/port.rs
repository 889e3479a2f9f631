//! Traces connections from outside to a published port: where this node sends them, and the path to
//! each task behind the port.

use super::firewall::trace_firewall;
use super::targets::Location;
use super::{CONCURRENT_TARGETS, KernelTracer, connect};
use crate::agent::NodeSnapshot;
use futures::{StreamExt, stream};
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr, SocketAddrV4};
use tracing::warn;
use weft_desired::Desired;
use weft_kernel::netns::Netns;
use weft_proto::addr::IngressSlice;
use weft_proto::error_chain::error_chain;
use weft_proto::object::PortSource;
use weft_proto::spec::Protocol;
use weft_proto::task_state::TaskState;
use weft_proto::trace::{NetworkPath, PathElement, PortQuery, PortTrace, ProbeResult};
use weft_proto::{NodeId, TaskId};
use weft_worker_network::ingress::PathEnd;
use weft_worker_network::{encryption, ingress};

/// A task behind the port, with its location.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct PortTarget {
    to: SocketAddrV4,
    location: Location,
}

impl KernelTracer {
    pub(super) async fn trace_published_port(
        &self,
        order: &PortQuery,
        known: &NodeSnapshot,
    ) -> PortTrace {
        let mut trace = PortTrace {
            applied: known.applied,
            intact: false,
            to: Vec::new(),
            dropped_by: None,
            ways: Vec::new(),
        };
        let host = match Netns::current() {
            Ok(host) => host,
            Err(error) => {
                warn!(error = error_chain(&error), "cannot open the host's namespace");
                return trace;
            }
        };
        let port = (order.protocol, order.port);
        match ingress::port_status(&host, &known.desired, self.me, port).await {
            Ok(lead) => {
                trace.intact = lead.intact;
                trace.to = lead.backends.into_iter().map(SocketAddr::V4).collect();
            }
            Err(error) => {
                warn!(error = error_chain(&error), "cannot read the backends of published ports")
            }
        }
        let port_targets = port_targets(&known.desired, self.me, order);
        if order.called {
            let target = port_targets.first().map(|task| task.to);
            trace_firewall(&mut trace, &known.desired, order, target).await;
        }
        let peers = self.peers(port_targets.iter().map(|task| &task.location)).await;
        let ways = port_targets
            .into_iter()
            .take(super::TARGETS_MAX)
            .map(|task| self.trace_target(task, order.protocol, known, &host, &peers));
        trace.ways = stream::iter(ways).buffered(CONCURRENT_TARGETS).collect().await;
        trace
    }

    async fn trace_target(
        &self,
        PortTarget { to, location }: PortTarget,
        protocol: Protocol,
        known: &NodeSnapshot,
        host: &Netns,
        peers: &BTreeSet<IpAddr>,
    ) -> NetworkPath {
        let end = match location {
            Location::Local(task) => PathEnd::Local(task),
            Location::Direct(node) | Location::Tunnel(_, node) => PathEnd::Remote(node),
        };
        let path = ingress::check_path(&self.run_dir, &known.desired, self.me, *to.ip(), end).await;
        let mut missing = path.missing;
        if let Location::Tunnel(_, node) = location
            && !peers.contains(&node)
        {
            missing.push(PathElement::TunnelPeer);
        }
        let reached = self.test_target(to, location, protocol, host).await;
        let to = IpAddr::V4(*to.ip());
        NetworkPath {
            to,
            mtu: path.mtu,
            lacks: missing,
            full_size_passes: connect::test_full_size(host, to, location, reached, path.mtu).await,
            reached,
            tunnel: location.tunnel(&known.keys),
        }
    }

    /// Tests whether the target accepts traffic. An empty UDP datagram gets no reply, and this
    /// node's kernel may not support SCTP. So for these the task's own node checks its open ports,
    /// and other nodes only test whether packets get there and back.
    async fn test_target(
        &self,
        to: SocketAddrV4,
        location: Location,
        protocol: Protocol,
        host: &Netns,
    ) -> ProbeResult {
        if let (Protocol::Udp | Protocol::Sctp, Location::Local(task)) = (protocol, location) {
            let open = self.runtime.open_ports(task);
            return if open.contains(&(protocol, to.port())) {
                ProbeResult::Answers
            } else {
                ProbeResult::Refuses
            };
        }
        let reached = connect::test_connection(host, (*to.ip()).into(), Some(to.port())).await;
        if reached == ProbeResult::Refuses && protocol != Protocol::Tcp {
            return ProbeResult::Answers;
        }
        reached
    }
}

/// Lists the ready tasks behind a port: all of them on the node that the client connects to, and
/// only local ones elsewhere. Pure.
fn port_targets(desired: &Desired, me: NodeId, order: &PortQuery) -> Vec<PortTarget> {
    let meshed = desired
        .published
        .get(&(order.protocol, order.port))
        .into_iter()
        .flat_map(|port| &port.backends)
        .map(|to| (to.task, SocketAddrV4::new(to.addr, to.port)));
    let own = desired.tasks.values().flat_map(|task| {
        let port = task
            .spec
            .host_ports
            .iter()
            .find(|port| (port.protocol, port.published) == (order.protocol, order.port));
        Some((task.id, SocketAddrV4::new(task.ingress_addr?, port?.target)))
    });
    // Only ingress nodes know the port. On the others, its tasks name it.
    let is_elsewhere = !order.called && desired.has_ingress_nodes() && desired.published.is_empty();
    let wanted = (order.protocol, PortSource::Published(Some(order.port)));
    let behind = desired
        .tasks
        .values()
        .filter(|task| is_elsewhere && task.status.state == TaskState::Running)
        .filter_map(|task| {
            let port = task.ports.iter().find(|port| (port.protocol, port.source) == wanted)?;
            Some((task.id, SocketAddrV4::new(task.ingress_addr?, port.target)))
        });
    let all = meshed.chain(own).chain(behind).filter_map(|(task, to)| {
        let location = location(desired, me, task, to)?;
        Some(PortTarget { to, location })
    });
    let here = |task: &PortTarget| matches!(task.location, Location::Local(_));
    all.filter(|task| order.called || here(task)).collect()
}

fn location(desired: &Desired, me: NodeId, task: TaskId, to: SocketAddrV4) -> Option<Location> {
    if desired.tasks.contains_key(&task) {
        return Some(Location::Local(task));
    }
    desired.peers.get(&me)?;
    let slice = IngressSlice::around(*to.ip());
    let peer = desired.peers.values().find(|peer| peer.slices().any(|own| own == slice))?;
    Some(if peer.encrypted {
        Location::Tunnel(peer.node, encryption::tunnel_address(peer.number).into())
    } else {
        Location::Direct(peer.data_addr)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{node_id, task_id};
    use weft_proto::assignment::{Backend, PeerRecord, PublishedRecord};
    use weft_proto::object::TaskPort;
    use weft_proto::spec::HostPort;

    /// Returns the state of node 1, which has one of the two tasks behind the port; the other is on
    /// node 2.
    fn desired(encrypted: bool) -> Desired {
        let mut own = crate::fixture::task(1);
        own.ingress_addr = Some([10, 255, 1, 10].into());
        own.spec.host_ports =
            vec![HostPort { protocol: Protocol::Udp, target: 53, published: 5353, address: None }];
        let mut desired = crate::fixture::desired(1, [own]);
        for (node, number) in [(node_id(), 1), (NodeId::from_entropy(9), 2)] {
            let peer = PeerRecord {
                encrypted,
                ..PeerRecord::at(
                    node,
                    format!("n{number}"),
                    number.try_into().unwrap(),
                    IpAddr::from([192, 0, 2, u8::try_from(number).unwrap()]),
                )
            };
            desired.peers.insert(node, peer);
        }
        let backend = |task, slice| Backend {
            task: task_id(task),
            addr: [10, 255, slice, 10].into(),
            port: 80,
        };
        let port = PublishedRecord {
            protocol: Protocol::Tcp,
            port: 8080,
            service_name: "web".parse().unwrap(),
            target: Some(80),
            address: None,
            more_addresses: Vec::new(),
            backends: vec![backend(1, 1), backend(2, 2)],
            prefer: None,
            yields: false,
        };
        desired.published.insert((Protocol::Tcp, 8080), port);
        desired
    }

    fn locations(
        desired: &Desired,
        protocol: Protocol,
        port: u16,
        called: bool,
    ) -> Vec<(String, Location)> {
        let order = PortQuery { protocol, port, called };
        port_targets(desired, node_id(), &order)
            .into_iter()
            .map(|task| (task.to.to_string(), task.location))
            .collect()
    }

    #[test]
    fn the_entry_node_checks_all_tasks_and_other_nodes_only_their_own() {
        let here = ("10.255.1.10:80".to_owned(), Location::Local(task_id(1)));
        for (encrypted, location) in [
            (false, Location::Direct([192, 0, 2, 2].into())),
            (true, Location::Tunnel(NodeId::from_entropy(9), [169, 254, 0, 2].into())),
        ] {
            let desired = desired(encrypted);
            let there = ("10.255.2.10:80".to_owned(), location);
            let of = |called| locations(&desired, Protocol::Tcp, 8080, called);
            assert_eq!(of(true), [here.clone(), there]);
            assert_eq!(of(false), std::slice::from_ref(&here));
        }
    }

    #[test]
    fn a_node_that_is_no_ingress_node_checks_its_own_tasks() {
        let mut desired = desired(true);
        desired.published.clear();
        desired.node_addresses.entry(0).or_default();
        let task = desired.tasks.get_mut(&task_id(1)).unwrap();
        let source = PortSource::Published(Some(8080));
        task.ports =
            vec![TaskPort { protocol: Protocol::Tcp, target: 80, source, required: false }];
        task.status.state = TaskState::Running;
        let here = ("10.255.1.10:80".to_owned(), Location::Local(task_id(1)));
        assert_eq!(locations(&desired, Protocol::Tcp, 8080, false), [here]);
    }

    #[test]
    fn a_host_mode_port_targets_the_local_task() {
        let own = ("10.255.1.10:53".to_owned(), Location::Local(task_id(1)));
        assert_eq!(locations(&desired(true), Protocol::Udp, 5353, true), [own]);
        assert_eq!(locations(&desired(true), Protocol::Tcp, 5353, true), []);
    }
}
