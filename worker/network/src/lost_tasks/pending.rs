//! Decides when the connections to lost tasks are reset. Pure.
//!
//! A client that is reset while its service has no ready task is refused when it reconnects, and backs
//! off exponentially: gRPC returned 8 s after a server that took 6 s to start. So a reset waits for the
//! replacement.

use super::LostTasks;
use crate::diff::unlike;
use crate::service_view::{addresses, virtual_addresses};
use ipnet::Ipv4Net;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;
use tokio::time::Instant;
use weft_desired::Desired;
use weft_proto::assignment::{EndpointRecord, PeerRecord};
use weft_proto::spec::Protocol;
use weft_proto::{NodeId, ServiceId, TaskId};

type Port = (Protocol, u16);

/// The replacement may itself wait for a lock that a connection of the lost task holds.
const REPLACEMENT_TIMEOUT: Duration = Duration::from_secs(10);

/// The resets that wait for a replacement.
#[derive(Debug, Default)]
pub(crate) struct PendingResets {
    /// A published port of each task on a node that is down. Assignments no longer say.
    ports: BTreeMap<NodeId, BTreeMap<TaskId, Port>>,
    waiting: Vec<Reset>,
}

#[derive(Debug)]
struct Reset {
    task: TaskId,
    node: NodeId,
    /// `None` if this node has none of its networks.
    service: Option<ServiceId>,
    port: Option<Port>,
    deadline: Instant,
    lost: LostTasks,
}

impl Reset {
    fn is_due(&self, state: &Desired, now: Instant) -> bool {
        if now >= self.deadline {
            return true;
        }
        let others = || state.endpoints.values().filter(|it| it.task != self.task);
        // It may connect at any moment, so its kernel has to tell the connections apart once it is there.
        if let Some(heir) = others().find(|other| self.lost.has_address_of(other)) {
            return heir.ready;
        }
        // A node that is back reuses its ingress addresses.
        if !is_down(state, self.node) {
            return true;
        }
        if let Some(service) = self.service {
            return others().any(|other| other.service == service && other.ready);
        }
        let published = self.port.and_then(|port| state.published.get(&port));
        published.is_none_or(|it| !it.backends.is_empty())
    }
}

impl PendingResets {
    /// Takes in the tasks of other nodes that the managers have given up between two states, or whose
    /// node is no longer a peer, so that no packet reaches them. Returns what to reset now.
    pub(crate) fn update(
        &mut self,
        before: &Desired,
        after: &Desired,
        me: NodeId,
        now: Instant,
    ) -> Option<LostTasks> {
        let mut due = LostTasks::default();
        if before.peers != after.peers {
            for was in before.peers.values().filter(|peer| peer.node != me) {
                if let Some(peer) = after.peers.get(&was.node) {
                    self.add(before, was, peer, now);
                } else {
                    // Without a quorum, nobody has marked it as down before.
                    due.ingress.extend(was.slices().map(|slice| slice.net()));
                    for endpoint in before.endpoints.values().filter(|it| it.node == was.node) {
                        let mut lost = LostTasks::default();
                        lost.add_endpoint(before, endpoint);
                        self.waiting.push(Reset {
                            task: endpoint.task,
                            node: was.node,
                            service: Some(endpoint.service),
                            port: None,
                            deadline: now + REPLACEMENT_TIMEOUT,
                            lost,
                        });
                    }
                }
            }
            self.ports.retain(|node, _| is_down(after, *node));
        }
        for reset in self.waiting.extract_if(.., |reset| reset.is_due(after, now)) {
            due.extend(reset.lost);
        }
        (due != LostTasks::default()).then(|| due.with_reuse_in(after))
    }

    /// Returns when to update again, if the state does not change.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.waiting.first().map(|reset| reset.deadline)
    }

    fn add(&mut self, before: &Desired, was: &PeerRecord, peer: &PeerRecord, now: Instant) {
        if peer.down && !was.down {
            self.ports.insert(peer.node, published_by(before, was));
        }
        for (&task, addr) in unlike(&peer.lost_tasks, &was.lost_tasks) {
            let (mut lost, mut service) = (LostTasks::default(), None);
            lost.ingress.extend(addr.map(Ipv4Net::from));
            for endpoint in
                before.networks.keys().filter_map(|it| before.endpoints.get(&(*it, task)))
            {
                lost.add_endpoint(before, endpoint);
                service = Some(endpoint.service);
            }
            let port = self.ports.get(&peer.node).and_then(|ports| ports.get(&task)).copied();
            let deadline = now + REPLACEMENT_TIMEOUT;
            self.waiting.push(Reset { task, node: peer.node, service, port, deadline, lost });
        }
    }
}

fn is_down(state: &Desired, node: NodeId) -> bool {
    state.peers.get(&node).is_some_and(|peer| peer.down)
}

fn published_by(state: &Desired, peer: &PeerRecord) -> BTreeMap<TaskId, Port> {
    let mut ports = BTreeMap::new();
    for (port, published) in state.published.iter() {
        for backend in &published.backends {
            if peer.slices().any(|slice| slice.net().contains(&backend.addr)) {
                ports.insert(backend.task, *port);
            }
        }
    }
    ports
}

impl LostTasks {
    fn has_address_of(&self, endpoint: &EndpointRecord) -> bool {
        self.networks.contains(&endpoint.network) && self.addresses.contains(&endpoint.addr)
    }

    /// Notes the addresses at which other tasks run by now, as when this node hears of a loss late.
    fn with_reuse_in(mut self, state: &Desired) -> Self {
        for endpoint in state.endpoints.values().filter(|it| it.ready || it.starting) {
            if self.has_address_of(endpoint)
                && let Some(network) = state.networks.get(&endpoint.network)
            {
                self.reused.extend(addresses(state, network, endpoint));
            }
        }
        let is_lost = |addr: &Ipv4Addr| self.ingress.iter().any(|net| net.contains(addr));
        let in_mesh = state.mesh_backends().map(|(_, addr)| addr).filter(is_lost);
        self.reused.extend(in_mesh.map(IpAddr::V4));
        self
    }

    pub(super) fn add_endpoint(&mut self, state: &Desired, endpoint: &EndpointRecord) {
        let Some(network) = state.networks.get(&endpoint.network) else { return };
        self.networks.insert(network.id);
        self.addresses.extend(addresses(state, network, endpoint));
        if let Some(service) = state.services.get(&(network.id, endpoint.service)) {
            self.vips.extend(virtual_addresses(&state.networks, service));
        }
    }

    fn extend(&mut self, other: Self) {
        self.networks.extend(other.networks);
        self.addresses.extend(other.addresses);
        self.vips.extend(other.vips);
        self.ingress.extend(other.ingress);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Cluster, ip, node};
    use weft_proto::assignment::{Backend, PublishedRecord};

    /// Node 1, where `db.2` is starting while `db.1` runs on node 2.
    struct Node {
        cluster: Cluster,
        resets: PendingResets,
        now: Instant,
    }

    impl Node {
        fn new() -> Self {
            let mut cluster = Cluster::of(&[
                ("db.2", 1, &[(1, "10.5.1.3")]),
                ("db.1", 2, &[(1, "10.5.1.4")]),
                ("agent.1", 2, &[(1, "10.5.1.5")]),
            ]);
            cluster.serve("db", 1, Some("10.5.1.2"));
            cluster.with_ipv6(&[]);
            cluster.start("db.2");
            Self { cluster, resets: PendingResets::default(), now: Instant::now() }
        }

        fn after<T>(&mut self, change: impl FnOnce(&mut Self) -> T) -> Option<LostTasks> {
            let before = self.cluster.desired.clone();
            change(self);
            self.resets.update(&before, &self.cluster.desired, node(1), self.now)
        }

        fn peer(&mut self) -> &mut PeerRecord {
            self.cluster.desired.peers.get_mut(&node(2)).unwrap()
        }

        fn publish(&mut self, backends: Vec<Backend>) {
            let record = PublishedRecord {
                protocol: Protocol::Tcp,
                port: 80,
                service_name: "web".parse().unwrap(),
                target: None,
                address: None,
                more_addresses: Vec::new(),
                backends,
                prefer: None,
                yields: false,
            };
            self.cluster.desired.published.insert((Protocol::Tcp, 80), record);
        }
    }

    #[test]
    fn a_reset_waits_for_a_ready_task_its_deadline_or_the_return_of_its_node() {
        let events: [fn(&mut Node); 3] = [
            |it| it.cluster.endpoint("db.2").ready = true,
            |it| it.now = it.resets.deadline().unwrap(),
            |it| it.peer().down = false,
        ];
        for event in events {
            let mut node = Node::new();
            let db = node.cluster.endpoint("db.1").task;
            assert_eq!(node.after(|it| it.peer().down = true), None);
            assert_eq!(node.after(|it| it.peer().lost_tasks.insert(db, None)), None);
            let lost = node.after(event).unwrap();
            assert_eq!(lost.addresses, [ip("10.5.1.4")].into());
            assert_eq!(lost.vips, [ip("10.5.1.2")].into());
            assert_eq!(node.after(|it| it.peer().down = false), None, "only once");
        }
    }

    #[test]
    fn connections_are_not_marked_at_an_address_where_the_replacement_runs() {
        let mut node = Node::new();
        let (db, addr) = (node.cluster.endpoint("db.1").task, ip("10.5.1.4"));
        let lose = |it: &mut Node| {
            it.peer().lost_tasks.insert(db, None);
            it.cluster.endpoint("db.1").ready = false;
            it.cluster.endpoint("db.2").addr = addr;
        };
        assert_eq!(node.after(lose), None);
        let lost = node.after(|it| it.cluster.endpoint("db.2").ready = true).unwrap();
        assert!(lost.addresses.contains(&addr) && !lost.is_vacant(addr));
    }

    #[test]
    fn a_node_without_the_network_waits_for_a_backend_of_the_published_port() {
        let mut node = Node::new();
        let addr = node.peer().slices().next().unwrap().net().hosts().nth(2).unwrap();
        let [task, next] = [8, 9].map(weft_desired::fixture::task_id);
        node.publish(vec![Backend { port: 80, task, addr }]);
        node.after(|it| {
            it.peer().down = true;
            it.publish(Vec::new());
        });
        assert_eq!(node.after(|it| it.peer().lost_tasks.insert(task, Some(addr))), None);
        let replacement = Backend { port: 80, task: next, addr: [10, 0, 0, 9].into() };
        assert_eq!(node.after(|it| it.publish(vec![replacement])).unwrap().ingress, [addr.into()]);
    }

    #[test]
    fn all_tasks_of_a_removed_node_are_lost_whether_or_not_it_was_down() {
        for is_down in [false, true] {
            let mut it = Node::new();
            it.peer().down = is_down;
            let lost = it.after(|it| it.cluster.desired.peers.remove(&node(2))).unwrap();
            assert_eq!(lost.addresses, [ip("10.5.1.4"), ip("10.5.1.5")].into());
        }
    }
}
