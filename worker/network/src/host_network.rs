//! Reads the machine's own addresses and routes, without those of the routing mesh.

use ipnet::IpNet;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use weft_kernel::netlink::{
    Family, Netlink, NetlinkError, RouteFilter, RouteKind, TABLE_LOCAL, TABLE_MAIN,
};

/// Link between the host and the routing mesh.
pub const MESH_LINK: &str = "weft0";

/// Routes with a shorter prefix stand for the default route: VPNs add `0.0.0.0/1` and `128.0.0.0/1`.
const SHORTEST_NETWORK_PREFIX: u8 = 8;

/// The addresses and routes of a machine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostNetwork {
    /// Addresses that other machines can reach, with their prefix lengths, in the order of the links.
    pub addresses: Vec<OnLink>,
    /// Destinations of routes; those of the main table first.
    pub routes: Vec<OnLink>,
}

/// An address or a network, and the link that has it or leads to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OnLink {
    /// The address or network.
    pub net: IpNet,
    /// Name of the link.
    pub link: String,
}

impl fmt::Display for OnLink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} on {}", self.net, self.link)
    }
}

impl HostNetwork {
    /// Reads the network namespace of this process.
    ///
    /// # Errors
    /// Fails if the kernel cannot be read.
    pub async fn read() -> Result<HostNetwork, NetlinkError> {
        let netlink = Netlink::current()?;
        let links = netlink.links().await?.into_iter();
        let names: BTreeMap<_, _> = links.map(|link| (link.index, link.name)).collect();
        let on_link = |net, index| {
            let link = names.get(&index)?.as_str();
            (link != MESH_LINK && is_routable(net)).then(|| OnLink { net, link: link.to_owned() })
        };
        let mut addresses = netlink.addresses().await?;
        addresses.sort_by_key(|address| address.link);
        let all = RouteFilter { foreign: true, ..RouteFilter::default() };
        let mut routes = netlink.routes(&all).await?;
        routes.retain(|route| route.kind == RouteKind::Unicast && route.table != TABLE_LOCAL);
        routes.sort_by_key(|route| (route.table != TABLE_MAIN, route.metric));
        Ok(HostNetwork {
            addresses: addresses.iter().filter_map(|one| on_link(one.net, one.link)).collect(),
            routes: routes.iter().filter_map(|one| on_link(one.destination, one.link?)).collect(),
        })
    }

    /// Lists the machine's networks that share addresses with `net`, each once.
    pub fn overlaps(&self, net: IpNet) -> Vec<&OnLink> {
        let mut found: Vec<&OnLink> = Vec::new();
        for own in self.addresses.iter().chain(&self.routes) {
            let is_new = found.iter().all(|known| known.net.trunc() != own.net.trunc());
            if own.net.prefix_len() >= SHORTEST_NETWORK_PREFIX && overlap(own.net, net) && is_new {
                found.push(own);
            }
        }
        found
    }

    /// Returns the address at which packets from `source` arrive: on the link that leads back
    /// there, or else on the first one that has an address of that family.
    pub fn facing(&self, source: IpAddr) -> Option<&OnLink> {
        let mut routes: Vec<_> =
            self.routes.iter().filter(|route| route.net.contains(&source)).collect();
        routes.sort_by_key(|route| std::cmp::Reverse(route.net.prefix_len()));
        let of_family = || {
            let all = self.addresses.iter();
            all.filter(|own| Family::of(own.net.addr()) == Family::of(source))
        };
        routes
            .iter()
            .find_map(|route| of_family().find(|own| own.link == route.link))
            .or_else(|| of_family().next())
    }
}

/// Returns true if two networks share addresses.
pub fn overlap(one: IpNet, other: IpNet) -> bool {
    one.contains(&other) || other.contains(&one)
}

/// Returns false for networks that mean nothing beyond the machine or its link.
pub(crate) fn is_routable(net: IpNet) -> bool {
    let link_local = match net.addr() {
        IpAddr::V4(addr) => addr.is_link_local(),
        IpAddr::V6(addr) => addr.is_unicast_link_local(),
    };
    !(link_local || net.addr().is_loopback() || net.addr().is_multicast())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn on(link: &str, nets: &[&str]) -> Vec<OnLink> {
        nets.iter().map(|net| OnLink { net: net.parse().unwrap(), link: link.to_owned() }).collect()
    }

    fn with_vpn() -> HostNetwork {
        HostNetwork {
            addresses: [on("tun0", &["10.255.77.2/24"]), on("eth0", &["192.0.2.1/24"])].concat(),
            routes: [
                on("eth0", &["0.0.0.0/0", "0.0.0.0/1", "192.0.2.0/24"]),
                on("tun0", &["10.255.77.0/24", "10.0.0.0/8"]),
            ]
            .concat(),
        }
    }

    #[test]
    fn addresses_and_routes_overlap_but_default_routes_do_not() {
        let host = with_vpn();
        let found = host.overlaps("10.255.0.0/16".parse().unwrap());
        let found: Vec<_> = found.iter().map(ToString::to_string).collect();
        assert_eq!(found, ["10.255.77.2/24 on tun0", "10.0.0.0/8 on tun0"]);
        assert!(host.overlaps("100.64.0.0/16".parse().unwrap()).is_empty());
    }

    #[test]
    fn packets_arrive_on_the_link_that_leads_back_to_their_source() {
        let host = with_vpn();
        let link = |source: &str| host.facing(source.parse().unwrap()).map(|own| &*own.link);
        assert_eq!(link("203.0.113.9"), Some("eth0"));
        assert_eq!(link("10.1.2.3"), Some("tun0"));
        assert_eq!(link("2001:db8::1"), None);
    }
}
