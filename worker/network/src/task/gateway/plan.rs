//! Decides on which links a task's gateway is, and with which addresses. Pure.

use crate::node_networks::TaskLink;
use ipnet::{IpNet, Ipv4Net};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use weft_kernel::netlink::Mac;

/// Address of a task that has a gateway and no network with IPv4. Only these two see it, so all such
/// tasks have the same. The subnet is private, as programs expect, and far from the usual ones.
pub(crate) const LONE_ADDRESS: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(192, 168, 255, 254), 30);

/// Only the task sends to it, so all gateways have the same.
pub(super) const GATEWAY_MAC: Mac = Mac([2, 0xfe, 0, 0, 0, 2]);

/// The gateway of a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GatewayPlan {
    pub(super) ipv4: Exit,
    /// `None` unless a network that leads outside has IPv6.
    pub(super) ipv6: Option<Exit>,
    /// True if `ipv4` is a link that leads to no network.
    pub(super) is_lone: bool,
    /// The subnets of all the task's links.
    pub(super) subnets: Vec<IpNet>,
    /// The IPv4 subnets of the network that `ipv4` is on.
    pub(super) neighbors: Vec<IpNet>,
    /// The addresses of the routing mesh, from which HTTP routers and probes call.
    pub(super) mesh: Vec<Ipv4Net>,
}

/// The link that has a task's default route of one family.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Exit {
    /// `eth<index>`.
    pub(super) index: usize,
    /// The task's address.
    pub(super) task: IpNet,
    pub(super) mac: Mac,
    /// Largest packet in bytes.
    pub(super) mtu: u32,
}

impl GatewayPlan {
    /// Plans the gateway of a task with these links. `mtu` is that of a link without a network.
    pub(crate) fn new(
        links: &[TaskLink],
        may_leave_by_ipv6: impl Fn(&TaskLink) -> bool,
        mesh: Vec<Ipv4Net>,
        mtu: u32,
    ) -> Self {
        let exit = |link: &TaskLink, ipv6: bool| {
            let task = *link.addresses.iter().find(|net| net.addr().is_ipv6() == ipv6)?;
            Some(Exit { index: link.index, task, mac: link.port.mac, mtu: link.mtu })
        };
        // Published ports lead to the first network, also if it is internal.
        let ipv4 = links.iter().find_map(|link| exit(link, false));
        let mut external = links.iter().filter(|link| may_leave_by_ipv6(link));
        let lone = Exit {
            index: links.len(),
            task: LONE_ADDRESS.into(),
            mac: crate::mac_of(LONE_ADDRESS.addr().into()),
            mtu,
        };
        let of_lone = ipv4.is_none().then(|| lone.task.trunc());
        let first = links.iter().filter(|link| ipv4.is_some_and(|exit| exit.index == link.index));
        Self {
            subnets: links.iter().flat_map(subnets_of).chain(of_lone).collect(),
            neighbors: first.flat_map(subnets_of).filter(|net| net.addr().is_ipv4()).collect(),
            is_lone: ipv4.is_none(),
            ipv4: ipv4.unwrap_or(lone),
            ipv6: external.find_map(|link| exit(link, true)),
            mesh,
        }
    }

    pub(super) fn exits(&self) -> impl Iterator<Item = Exit> {
        [self.ipv4].into_iter().chain(self.ipv6)
    }

    /// Checks whether the task has a way out by IPv6.
    pub(crate) fn has_ipv6(&self) -> bool {
        self.ipv6.is_some()
    }

    /// Checks whether the gateway is on a link.
    pub(crate) fn is_on(&self, link: &TaskLink) -> bool {
        self.exits().any(|exit| exit.index == link.index)
    }

    /// Returns the address to which IPv6 clients are relayed, if the task cannot answer them itself.
    pub(super) fn relay_target(&self) -> Option<Ipv4Addr> {
        match (self.ipv4.task, self.ipv6) {
            (IpNet::V4(task), None) => Some(task.addr()),
            (IpNet::V4(_), Some(_)) | (IpNet::V6(_), _) => None,
        }
    }
}

fn subnets_of(link: &TaskLink) -> impl Iterator<Item = IpNet> {
    link.addresses.iter().chain(&link.other_subnets).map(IpNet::trunc)
}

impl Exit {
    /// Returns the gateway's address: the first of the subnet, which no task gets.
    pub(super) fn router(&self) -> IpAddr {
        match self.task.network() {
            IpAddr::V4(network) => Ipv4Addr::from_bits(network.to_bits() | 1).into(),
            IpAddr::V6(network) => Ipv6Addr::from_bits(network.to_bits() | 1).into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::network;
    use crate::node_networks::Port;

    /// Describes the exits of a task on networks with these addresses, of which one may be internal.
    fn exits(networks: &[&[&str]], internal: Option<usize>) -> Vec<String> {
        let link = |(index, addresses): (usize, &&[&str])| {
            let addresses: Vec<IpNet> = addresses.iter().map(|it| it.parse().unwrap()).collect();
            let ip = addresses[0].addr();
            let port = Port { ip, ip6: None, mac: crate::mac_of(ip) };
            let other_subnets = Vec::new();
            TaskLink { network: network(1), index, addresses, other_subnets, port, mtu: 1390 }
        };
        let links: Vec<_> = networks.iter().enumerate().map(link).collect();
        let plan = GatewayPlan::new(&links, |it| Some(it.index) != internal, Vec::new(), 1390);
        plan.exits().map(|exit| format!("eth{} via {}", exit.index, exit.router())).collect()
    }

    #[test]
    fn each_family_leaves_by_the_first_link_that_has_it() {
        let networks: [&[&str]; 2] = [&["10.0.1.7/24"], &["10.0.2.7/24", "fd00:2::7/64"]];
        assert_eq!(exits(&networks, None), ["eth0 via 10.0.1.1", "eth1 via fd00:2::1"]);
    }

    #[test]
    fn ipv6_has_no_default_route_unless_a_network_that_leads_outside_has_it() {
        assert_eq!(exits(&[&["10.0.1.7/24"]], None), ["eth0 via 10.0.1.1"]);
        let networks: [&[&str]; 2] = [&["10.0.1.7/24"], &["10.0.2.7/24", "fd00:2::7/64"]];
        assert_eq!(exits(&networks, Some(1)), ["eth0 via 10.0.1.1"]);
    }

    #[test]
    fn a_task_without_ipv4_on_its_networks_gets_a_link_of_its_own() {
        assert_eq!(exits(&[], None), ["eth0 via 192.168.255.253"]);
        let both = ["eth1 via 192.168.255.253", "eth0 via fd00:2::1"];
        assert_eq!(exits(&[&["fd00:2::7/64"]], None), both);
    }
}
