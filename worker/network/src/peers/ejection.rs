//! Ejects backends on unresponsive nodes from load balancing (as Envoy's outlier ejection). Pure.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;
use weft_desired::Desired;
use weft_proto::{NodeId, TaskId};

/// Lists the nodes that this one may open connections to: those with tasks on its networks, and
/// those with tasks behind published ports and HTTP routes.
pub fn backend_nodes(desired: &Desired) -> BTreeSet<NodeId> {
    let slices = slices(desired);
    let endpoints = desired.endpoints.values().map(|endpoint| endpoint.node);
    let on_mesh = desired.mesh_backends().filter_map(|(_, addr)| slices.get(&slice(addr)).copied());
    endpoints.chain(on_mesh).collect()
}

/// Returns `desired` without new connections to backends on `unresponsive` nodes. A service, published
/// port or route that would have no backend left keeps all of them: this node may be the one that
/// is partitioned.
pub fn eject<'a>(desired: &'a Desired, unresponsive: &BTreeSet<NodeId>) -> Cow<'a, Desired> {
    if unresponsive.is_empty() {
        return Cow::Borrowed(desired);
    }
    let mut next = desired.clone();
    let served: BTreeSet<_> = desired
        .endpoints
        .values()
        .filter(|endpoint| endpoint.ready && !unresponsive.contains(&endpoint.node))
        .map(|endpoint| (endpoint.network, endpoint.service))
        .collect();
    for endpoint in next.endpoints.values_mut() {
        let spare = served.contains(&(endpoint.network, endpoint.service));
        if spare && unresponsive.contains(&endpoint.node) {
            endpoint.ready = false;
        }
    }
    let slices = slices(desired);
    let answers = |addr| {
        let node = slices.get(&slice(addr));
        node.is_none_or(|node| !unresponsive.contains(node))
    };
    for port in next.published.values_mut() {
        if port.backends.iter().any(|to| answers(to.addr)) {
            port.backends.retain(|to| answers(to.addr));
        }
    }
    for service in next.http_services.values_mut() {
        let answering = service.backends.iter().filter(|to| answers(to.addr));
        if (1..service.backends.len()).contains(&answering.count()) {
            let backends = &mut Arc::make_mut(service).backends;
            backends.retain(|to| answers(to.addr));
        }
    }
    Cow::Owned(next)
}

/// Returns `desired` without new connections to tasks that their own nodes call dead. They count as
/// starting, since the members of a database cluster have to reach each other to become ready again.
pub fn without_dead_tasks<'a>(
    desired: &'a Desired,
    dead: &BTreeSet<(NodeId, TaskId)>,
) -> Cow<'a, Desired> {
    if dead.is_empty() {
        return Cow::Borrowed(desired);
    }
    let mut next = desired.clone();
    for endpoint in next.endpoints.values_mut() {
        if endpoint.ready && dead.contains(&(endpoint.node, endpoint.task)) {
            (endpoint.ready, endpoint.starting) = (false, true);
        }
    }
    let slices = slices(desired);
    let is_dead =
        |task, addr| slices.get(&slice(addr)).is_some_and(|node| dead.contains(&(*node, task)));
    for port in next.published.values_mut() {
        port.backends.retain(|to| !is_dead(to.task, to.addr));
    }
    for service in next.http_services.values_mut() {
        if service.backends.iter().any(|to| is_dead(to.task, to.addr)) {
            Arc::make_mut(service).backends.retain(|to| !is_dead(to.task, to.addr));
        }
    }
    Cow::Owned(next)
}

/// Maps the first address of each node's slices of the routing mesh to the node.
pub(super) fn slices(desired: &Desired) -> BTreeMap<Ipv4Addr, NodeId> {
    desired
        .peers
        .values()
        .flat_map(|peer| peer.slices().map(|slice| (slice.net().network(), peer.node)))
        .collect()
}

/// Returns the first address of the slice that contains an address.
pub(super) fn slice(addr: Ipv4Addr) -> Ipv4Addr {
    let [a, b, c, _] = addr.octets();
    Ipv4Addr::new(a, b, c, 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::assignment::{
        Backend, EndpointRecord, HttpBackend, HttpServiceRecord, PeerRecord, PublishedRecord,
    };
    use weft_proto::spec::Protocol;
    use weft_proto::{NetworkId, ServiceId, TaskId};

    fn node(n: u8) -> NodeId {
        NodeId::from_entropy(n.into())
    }

    /// Builds a service per row, with a task on each of these nodes, a published port and a route.
    fn desired(services: &[&[u8]]) -> Desired {
        let mut desired = Desired::default();
        for n in 1..=5_u8 {
            let peer = PeerRecord {
                encrypted: true,
                ipv6: false,
                ..PeerRecord::at(
                    node(n),
                    format!("n{n}"),
                    u16::from(n).try_into().unwrap(),
                    [192, 0, 2, n].into(),
                )
            };
            desired.peers.insert(peer.node, peer);
        }
        let network = NetworkId::from_entropy(1);
        for (service, nodes) in (1_u8..).zip(services) {
            let mut backends = Vec::new();
            for n in *nodes {
                let task = TaskId::from_entropy(u128::from(service) << 8 | u128::from(*n));
                let endpoint = EndpointRecord {
                    network,
                    task,
                    service: ServiceId::from_entropy(service.into()),
                    name: format!("s{service}.{n}"),
                    hostname: None,
                    addr: [10, 5, service, *n].into(),
                    node: node(*n),
                    node_data_addr: [192, 0, 2, *n].into(),
                    ready: true,
                    starting: false,
                };
                desired.endpoints.insert((network, task), endpoint.into());
                backends.push(Backend { task, addr: [10, 255, *n, 10 + service].into(), port: 80 });
            }
            let routed = backends.iter().map(|to| HttpBackend {
                moved: None,
                task: to.task,
                name: String::new(),
                addr: to.addr,
            });
            let routes = HttpServiceRecord {
                service: ServiceId::from_entropy(service.into()),
                name: format!("s{service}").parse().unwrap(),
                labels: BTreeMap::new(),
                ports: Vec::new(),
                called_ports: Vec::new(),
                stopped: false,
                context: Default::default(),
                backends: routed.collect(),
                secrets: Vec::new(),
                prefer: None,
            };
            desired.http_services.insert(routes.service, Arc::new(routes));
            let port = PublishedRecord {
                protocol: Protocol::Tcp,
                port: 8000 + u16::from(service),
                service_name: format!("s{service}").parse().unwrap(),
                target: Some(80),
                address: None,
                more_addresses: Vec::new(),
                backends,
                prefer: None,
                yields: false,
            };
            desired.published.insert((port.protocol, port.port), port);
        }
        desired
    }

    /// Lists, for each service, the nodes whose tasks accept connections: on the network, and
    /// behind its port.
    fn ready_nodes(desired: &Desired) -> Vec<(Vec<u8>, Vec<u8>)> {
        (1_u8..)
            .zip(desired.published.values())
            .map(|(service, port)| {
                let id = ServiceId::from_entropy(service.into());
                let ready = desired
                    .endpoints
                    .values()
                    .filter(|endpoint| endpoint.service == id && endpoint.ready);
                let of = |node: NodeId| (1..=5).find(|n| self::node(*n) == node).unwrap();
                let ready = ready.map(|endpoint| of(endpoint.node)).collect();
                let behind = port.backends.iter().map(|to| to.addr.octets()[2]);
                (ready, behind.collect())
            })
            .collect()
    }

    #[test]
    fn unresponsive_nodes_are_ejected_unless_no_other_backend_is_left() {
        let desired = desired(&[&[1, 2, 3], &[2], &[2, 3]]);
        let unresponsive = BTreeSet::from([node(2), node(3)]);
        let ejected = eject(&desired, &unresponsive);
        let expected = [vec![1], vec![2], vec![2, 3]];
        assert_eq!(ready_nodes(&ejected), expected.map(|nodes| (nodes.clone(), nodes)));
        assert_eq!(*eject(&desired, &BTreeSet::new()), desired);
        assert_eq!(ejected.endpoints.len(), desired.endpoints.len());
        let routed = ejected.http_services.values().map(|service| service.backends.len());
        assert_eq!(routed.collect::<Vec<_>>(), [1, 1, 2]);
    }

    #[test]
    fn only_nodes_with_tasks_are_probed() {
        let mut desired = desired(&[&[2], &[4]]);
        assert_eq!(backend_nodes(&desired), BTreeSet::from([node(2), node(4)]));
        desired.endpoints.clear();
        assert_eq!(backend_nodes(&desired), BTreeSet::from([node(2), node(4)]));
        desired.published.clear();
        assert_eq!(backend_nodes(&desired), BTreeSet::from([node(2), node(4)]));
        desired.http_services.clear();
        assert_eq!(backend_nodes(&desired), BTreeSet::new());
    }
}
