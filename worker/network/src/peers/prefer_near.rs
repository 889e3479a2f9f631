//! Keeps new connections on near tasks, for services that prefer them. Pure.
//!
//! Published ports lose their far backends here. Virtual IPs and HTTP routes only get them marked:
//! DNS lists all tasks, and the router needs them for sticky routes, weights and retries.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;
use weft_desired::Desired;
use weft_proto::addr::IngressSlice;
use weft_proto::assignment::{EndpointRecord, PeerRecord, Preference};
use weft_proto::{NetworkId, NodeId, ServiceId, TaskId};

/// Returns `desired` without new connections from node `me` to far tasks, wherever a near one is
/// ready. It comes after ejection, so that a far task is better than an unresponsive one. Copies
/// the state only if a task is left out.
pub fn prefer_near(mut desired: Cow<'_, Desired>, me: NodeId) -> Cow<'_, Desired> {
    for (key, far) in far_endpoints(&desired, me) {
        let service = desired.to_mut().services.get_mut(&key);
        mark(service.and_then(|service| service.prefer.as_mut()), far);
    }
    let ports = desired.published.iter().filter_map(|(key, port)| {
        let near = Near::of(&desired, me, port.prefer.as_ref()?)?;
        Some((*key, near.far_backends(port.backends.iter().map(|to| (to.task, to.addr)))?))
    });
    let ports: Vec<_> = ports.collect();
    for (key, far) in ports {
        if let Some(port) = desired.to_mut().published.get_mut(&key) {
            port.backends.retain(|to| !far.contains(&to.task));
        }
    }
    let routed = desired.http_services.iter().filter_map(|(id, service)| {
        let near = Near::of(&desired, me, service.prefer.as_ref()?)?;
        Some((*id, near.far_backends(service.backends.iter().map(|to| (to.task, to.addr)))?))
    });
    let routed: Vec<_> = routed.collect();
    for (id, far) in routed {
        let service = desired.to_mut().http_services.get_mut(&id);
        mark(service.and_then(|service| Arc::make_mut(service).prefer.as_mut()), far);
    }
    desired
}

fn mark(preference: Option<&mut Preference>, far: BTreeSet<TaskId>) {
    if let Some(preference) = preference {
        preference.far = far;
    }
}

type ServiceKey = (NetworkId, ServiceId);

/// Returns the tasks to leave out of each virtual IP that has any.
fn far_endpoints(desired: &Desired, me: NodeId) -> Vec<(ServiceKey, BTreeSet<TaskId>)> {
    let mut services: BTreeMap<ServiceKey, (Near<'_>, Vec<&EndpointRecord>)> = BTreeMap::new();
    for (key, service) in desired.services.iter().filter(|(_, service)| service.vip.is_some()) {
        let near = service.prefer.as_ref().and_then(|prefer| Near::of(desired, me, prefer));
        services.extend(near.map(|near| (*key, (near, Vec::new()))));
    }
    if services.is_empty() {
        return Vec::new();
    }
    for endpoint in desired.endpoints.values().filter(|endpoint| endpoint.ready) {
        if let Some((_, ready)) = services.get_mut(&(endpoint.network, endpoint.service)) {
            ready.push(endpoint);
        }
    }
    services
        .into_iter()
        .filter_map(|(key, (near, ready))| {
            let tasks = ready.iter().map(|one| (one.task, near.nodes.get(&one.node).copied()));
            Some((key, near.far(tasks)?))
        })
        .collect()
}

/// The nodes whose tasks of one service are near.
struct Near<'a> {
    me: &'a PeerRecord,
    /// Includes this node.
    nodes: BTreeMap<NodeId, &'a PeerRecord>,
}

impl<'a> Near<'a> {
    fn of(desired: &'a Desired, me: NodeId, prefer: &Preference) -> Option<Self> {
        let me = desired.peers.get(&me)?;
        let mut nodes = BTreeMap::from([(me.node, me)]);
        if let Some(zone) = prefer.zones.iter().find(|zone| zone.contains(&me.number)) {
            let peers = desired.peers.values().filter(|peer| zone.contains(&peer.number));
            nodes.extend(peers.map(|peer| (peer.node, peer)));
        }
        Some(Self { me, nodes })
    }

    /// Like [`Near::far`], for tasks with their addresses in the routing mesh.
    fn far_backends(
        &self,
        backends: impl Iterator<Item = (TaskId, Ipv4Addr)>,
    ) -> Option<BTreeSet<TaskId>> {
        let mut slices: BTreeMap<IngressSlice, &PeerRecord> = BTreeMap::new();
        for peer in self.nodes.values().copied() {
            slices.extend(peer.slices().map(|slice| (slice, peer)));
        }
        let node = |addr: Ipv4Addr| slices.get(&IngressSlice::around(addr)).copied();
        self.far(backends.map(|(task, addr)| (task, node(addr))))
    }

    /// Takes the ready tasks, each with its node if that is near. Returns the far ones; `None` if
    /// there are none, or if they are needed.
    fn far(
        &self,
        tasks: impl Iterator<Item = (TaskId, Option<&'a PeerRecord>)>,
    ) -> Option<BTreeSet<TaskId>> {
        let (mut served, mut far) = (false, BTreeSet::new());
        for (task, near) in tasks {
            match near {
                // Tasks without IPv6 alone would leave this node's IPv6 clients without a backend.
                Some(node) => served |= node.ipv6 || !self.me.ipv6,
                None => _ = far.insert(task),
            }
        }
        (served && !far.is_empty()).then_some(far)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Cluster, data_addr, node};
    use crate::peers::ejection::eject;
    use weft_proto::addr::NodeNumber;
    use weft_proto::assignment::{Backend, HttpBackend, HttpServiceRecord, PublishedRecord};
    use weft_proto::spec::Protocol;

    fn number(n: u8) -> NodeNumber {
        NodeNumber::try_from(u16::from(n)).unwrap()
    }

    /// The slot of a task, which is also the number of its node.
    fn slot(endpoint: &EndpointRecord) -> u8 {
        endpoint.name.trim_start_matches("web.").parse().unwrap()
    }

    /// Nodes 1 to 5. The first three have a task behind a virtual IP, a port and a route.
    fn desired(zones: Option<Vec<Vec<u8>>>) -> Desired {
        let mut cluster = Cluster::of(&[
            ("web.1", 1, &[(1, "10.5.1.11")]),
            ("web.2", 2, &[(1, "10.5.1.12")]),
            ("web.3", 3, &[(1, "10.5.1.13")]),
        ]);
        cluster.serve("web", 1, Some("10.5.1.100"));
        let mut desired = cluster.desired;
        for n in 1..=5 {
            let peer = PeerRecord::at(node(n), format!("n{n}"), number(n), data_addr(n));
            desired.peers.insert(peer.node, peer);
        }
        let prefer = zones.map(|zones| Preference {
            zones: zones.into_iter().map(|zone| zone.into_iter().map(number).collect()).collect(),
            far: BTreeSet::new(),
        });
        let backends: Vec<_> = desired
            .endpoints
            .values()
            .map(|one| Backend { task: one.task, addr: [10, 255, slot(one), 10].into(), port: 80 })
            .collect();
        let routed = |to: &Backend| HttpBackend {
            moved: None,
            task: to.task,
            name: String::new(),
            addr: to.addr,
        };
        let service = desired.services.values_mut().next().unwrap();
        service.prefer.clone_from(&prefer);
        let routes = HttpServiceRecord {
            service: service.service,
            name: service.name.clone(),
            labels: BTreeMap::new(),
            ports: Vec::new(),
            called_ports: Vec::new(),
            stopped: false,
            context: BTreeMap::new(),
            backends: backends.iter().map(routed).collect(),
            secrets: Vec::new(),
            prefer: prefer.clone(),
        };
        let port = PublishedRecord {
            protocol: Protocol::Tcp,
            port: 8000,
            service_name: service.name.clone(),
            target: Some(80),
            address: None,
            more_addresses: Vec::new(),
            backends,
            prefer,
            yields: false,
        };
        desired.http_services.insert(routes.service, Arc::new(routes));
        desired.published.insert((port.protocol, port.port), port);
        desired
    }

    /// Lists the nodes that `me` sends new connections to, which are the same for all three.
    #[track_caller]
    fn used(desired: &Desired, me: u8, unresponsive: &[u8]) -> Vec<u8> {
        let unresponsive = unresponsive.iter().copied().map(node).collect();
        let desired = prefer_near(eject(desired, &unresponsive), node(me));
        let is_near = |prefer: Option<&Preference>, task: TaskId| {
            prefer.is_none_or(|prefer| !prefer.far.contains(&task))
        };
        let service = desired.services.values().next().unwrap();
        let mut by_vip: Vec<u8> = desired
            .endpoints
            .values()
            .filter(|one| one.ready && is_near(service.prefer.as_ref(), one.task))
            .map(|one| slot(one))
            .collect();
        let port = desired.published.values().next().unwrap();
        assert_eq!(port.backends.iter().map(|to| to.addr.octets()[2]).collect::<Vec<_>>(), by_vip);
        let route = desired.http_services.values().next().unwrap();
        let routed = route.backends.iter().filter(|to| is_near(route.prefer.as_ref(), to.task));
        assert_eq!(routed.map(|to| to.addr.octets()[2]).collect::<Vec<_>>(), by_vip);
        by_vip.sort_unstable();
        by_vip
    }

    #[test]
    fn a_node_uses_its_own_task_and_all_tasks_if_it_has_none() {
        let desired = desired(Some(Vec::new()));
        assert_eq!(used(&desired, 2, &[]), [2]);
        assert_eq!(used(&desired, 4, &[]), [1, 2, 3]);
    }

    #[test]
    fn a_node_uses_the_tasks_of_its_zone_and_without_a_zone_its_own() {
        let desired = desired(Some(vec![vec![1, 2, 4]]));
        assert_eq!(used(&desired, 1, &[]), [1, 2]);
        assert_eq!(used(&desired, 4, &[]), [1, 2]);
        assert_eq!(used(&desired, 3, &[]), [3]);
        assert_eq!(used(&desired, 5, &[]), [1, 2, 3]);
    }

    #[test]
    fn far_tasks_take_over_from_unresponsive_near_ones() {
        let desired = desired(Some(vec![vec![1, 2, 4]]));
        assert_eq!(used(&desired, 4, &[1]), [2]);
        assert_eq!(used(&desired, 4, &[1, 2]), [3]);
    }

    #[test]
    fn far_tasks_stay_while_no_near_one_serves_ipv6() {
        let mut desired = desired(Some(vec![vec![1, 4]]));
        desired.peers.get_mut(&node(1)).unwrap().ipv6 = false;
        assert_eq!(used(&desired, 4, &[]), [1, 2, 3]);
        assert_eq!(used(&desired, 1, &[]), [1]);
    }

    #[test]
    fn the_state_is_not_copied_unless_a_task_is_left_out() {
        for (zones, me) in [(None, 1), (Some(Vec::new()), 4), (Some(vec![vec![1, 2, 3]]), 1)] {
            let desired = desired(zones);
            assert!(matches!(prefer_near(Cow::Borrowed(&desired), node(me)), Cow::Borrowed(_)));
        }
    }
}
