//! Lists the tasks that a connection may reach, with their locations, from the desired state. Pure.

use std::collections::BTreeSet;
use std::net::IpAddr;
use weft_desired::{Desired, KeyTable};
use weft_kernel::netlink::Mac;
use weft_proto::assignment::EndpointRecord;
use weft_proto::trace::Tunnel;
use weft_proto::{NetworkId, NodeId, TaskId};
use weft_worker_network::{encryption, mac_of};

/// A task that the connection may reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Target {
    /// The task's address.
    pub(super) to: IpAddr,
    /// The MAC address derived from it.
    pub(super) mac: Mac,
    /// The client's own address on the same network, of the same family.
    pub(super) from: IpAddr,
    pub(super) network: NetworkId,
    pub(super) location: Location,
}

/// The location of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Location {
    /// On this node.
    Local(TaskId),
    /// On a node that receives VXLAN packets at this address.
    Direct(IpAddr),
    /// On a node with this address in the encrypted tunnel.
    Tunnel(NodeId, IpAddr),
}

impl Location {
    pub(super) fn is_encrypted(&self) -> bool {
        matches!(self, Location::Tunnel(..))
    }

    /// Returns the tunnel between the two nodes, if there are two.
    pub(super) fn tunnel(&self, keys: &KeyTable) -> Option<Tunnel> {
        match *self {
            Location::Local(_) => None,
            Location::Direct(node_addr) => Some(Tunnel { node_addr, epoch: None }),
            Location::Tunnel(node, node_addr) => Some(Tunnel {
                node_addr,
                epoch: Some(keys.active(node).map_or(0, |_| keys.epochs.active)),
            }),
        }
    }
}

/// Lists the client's own addresses by network.
fn own(desired: &Desired, task: TaskId) -> impl Iterator<Item = (NetworkId, IpAddr)> {
    let task = desired.tasks.get(&task);
    task.into_iter().flat_map(|task| &task.addresses).map(|(network, addr)| (*network, *addr))
}

/// Returns those of `addrs` that are service VIPs on the client's networks.
pub(super) fn virtual_addresses(
    desired: &Desired,
    task: TaskId,
    addrs: &[IpAddr],
) -> BTreeSet<IpAddr> {
    let networks: BTreeSet<_> = own(desired, task).map(|(network, _)| network).collect();
    desired
        .services
        .values()
        .filter(|service| networks.contains(&service.network))
        .flat_map(|service| weft_worker_network::virtual_addresses(&desired.networks, service))
        .filter(|vip| addrs.contains(vip))
        .collect()
}

/// Lists the tasks that a connection from `task` to one of `addrs` may reach: the ready backends of
/// a VIP, and those that the kernel balances to regardless (`balanced`). IPv4 and IPv6 addresses
/// are separate targets.
pub(super) fn targets(
    desired: &Desired,
    me: NodeId,
    task: TaskId,
    addrs: &[IpAddr],
    balanced: &BTreeSet<IpAddr>,
) -> Vec<Target> {
    let mut targets = Vec::new();
    for (id, own) in own(desired, task) {
        let Some(record) = desired.networks.get(&id) else {
            continue;
        };
        let meant: BTreeSet<_> = desired
            .services
            .values()
            .filter(|service| service.network == id)
            .flat_map(|service| {
                let vips = weft_worker_network::virtual_addresses(&desired.networks, service);
                vips.filter(|vip| addrs.contains(vip)).map(|vip| (service.service, vip.is_ipv6()))
            })
            .collect();
        let own6 = weft_worker_network::derived_ipv6(desired, record, me, own).map(IpAddr::V6);
        let on = desired.endpoints.values();
        for endpoint in on.filter(|endpoint| endpoint.network == id) {
            let Some(location) = location(desired, me, endpoint) else {
                continue;
            };
            let mac = mac_of(endpoint.addr);
            let ways = weft_worker_network::addresses(desired, record, endpoint).filter_map(|to| {
                let ready_backend =
                    endpoint.ready && meant.contains(&(endpoint.service, to.is_ipv6()));
                let named = addrs.contains(&to) || balanced.contains(&to);
                let from = if to == endpoint.addr { Some(own) } else { own6 };
                (ready_backend || named).then_some(Target {
                    to,
                    mac,
                    from: from?,
                    network: id,
                    location,
                })
            });
            targets.extend(ways);
        }
    }
    targets
}

/// Locates a task; `None` if its node is not in the encrypted tunnel yet.
fn location(desired: &Desired, me: NodeId, endpoint: &EndpointRecord) -> Option<Location> {
    if endpoint.node == me {
        return Some(Location::Local(endpoint.task));
    }
    let encrypted = desired.networks.get(&endpoint.network)?.encrypted;
    if !encrypted {
        return Some(Location::Direct(endpoint.node_data_addr));
    }
    let peer = desired.peers.get(&endpoint.node)?;
    let addr = encryption::tunnel_address(peer.number);
    Some(Location::Tunnel(endpoint.node, addr.into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_worker_network::fixture::{Cluster, data_addr, ip, network, node};

    /// Returns a client and three tasks of a service. The client alone is on another network too.
    fn cluster() -> Cluster {
        let mut cluster = Cluster::of(&[
            ("ask.1", 1, &[(1, "10.5.1.2"), (2, "10.5.2.2")]),
            ("web.1", 1, &[(1, "10.5.1.3")]),
            ("web.2", 2, &[(1, "10.5.1.4")]),
            ("web.3", 3, &[(1, "10.5.1.5")]),
            ("far.1", 2, &[(3, "10.5.3.2")]),
        ]);
        cluster.serve("web", 1, Some("10.5.1.100"));
        cluster.serve("far", 3, Some("10.5.3.100"));
        cluster
    }

    fn targeted(cluster: &Cluster, addr: &str, balanced: &[&str]) -> Vec<(IpAddr, Location)> {
        let task = cluster.task("ask.1");
        let balanced = balanced.iter().map(|addr| ip(addr)).collect();
        let targets = targets(&cluster.desired, node(1), task, &[ip(addr)], &balanced);
        targets.iter().map(|target| (target.to, target.location)).collect()
    }

    #[test]
    fn vip_targets_are_the_ready_tasks_and_those_still_balanced_to() {
        let mut cluster = cluster();
        cluster.endpoint("web.2").ready = false;
        cluster.endpoint("web.3").ready = false;
        let here = (ip("10.5.1.3"), Location::Local(cluster.task("web.1")));
        assert_eq!(targeted(&cluster, "10.5.1.100", &[]), [here]);
        let there = (ip("10.5.1.5"), Location::Direct(data_addr(3)));
        assert_eq!(targeted(&cluster, "10.5.1.100", &["10.5.1.5"]), [here, there]);
        // A task that is addressed directly is listed whether it is ready or not.
        let named = (ip("10.5.1.4"), Location::Direct(data_addr(2)));
        assert_eq!(targeted(&cluster, "10.5.1.4", &[]), [named]);
    }

    #[test]
    fn an_ipv6_address_leads_to_those_of_the_same_tasks() {
        let mut cluster = cluster();
        let record = cluster.desired.networks.get_mut(&network(1)).unwrap();
        record.subnet6 = Some("fd00:5:1::/64".parse().unwrap());
        // The third task's node has no IPv6.
        cluster.with_ipv6(&[1, 2]);
        let targeted = |addr| -> Vec<IpAddr> {
            let targets = targeted(&cluster, addr, &[]);
            targets.into_iter().map(|(to, _)| to).collect()
        };
        assert_eq!(targeted("fd00:5:1::64"), [ip("fd00:5:1::3"), ip("fd00:5:1::4")]);
        assert_eq!(targeted("fd00:5:1::4"), [ip("fd00:5:1::4")]);
        assert_eq!(targeted("10.5.1.100").len(), 3);
    }

    #[test]
    fn tasks_on_other_networks_are_no_targets() {
        let cluster = cluster();
        let far = [ip("10.5.3.100"), ip("10.5.1.100")];
        let seen = virtual_addresses(&cluster.desired, cluster.task("ask.1"), &far);
        assert_eq!(seen, BTreeSet::from([ip("10.5.1.100")]));
        assert_eq!(targeted(&cluster, "10.5.3.100", &[]), []);
        assert_eq!(targeted(&cluster, "10.5.3.2", &[]), []);
    }

    #[test]
    fn a_node_outside_the_tunnel_is_no_target_on_an_encrypted_network() {
        let mut cluster = cluster();
        let record = cluster.desired.networks.get_mut(&network(1)).unwrap();
        record.encrypted = true;
        assert_eq!(targeted(&cluster, "10.5.1.4", &[]), []);
    }
}
