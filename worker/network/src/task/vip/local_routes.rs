//! Makes the virtual IPs local addresses of a task, as IPVS needs.

use super::{IpvsFault, Vips};
use crate::kernel_settings::has_disabled_ipv6;
use crate::node_networks::TaskLink;
use ipnet::IpNet;
use nix::errno::Errno;
use std::collections::BTreeMap;
use std::net::IpAddr;
use weft_kernel::netlink::{
    Device, IfName, Netlink, NetlinkError, Route, RouteFilter, RouteKind, TABLE_LOCAL,
};
use weft_kernel::netns::Netns;

/// Synchronizes local routes for the virtual IPs. Without them, a connection that is balanced to
/// the calling task itself would leave its namespace. The routes carry the MTU of the network:
/// otherwise the loopback's would be learned, and large datagrams lost.
///
/// # Errors
/// Fails if the kernel rejects the request.
pub(in crate::task) async fn sync_local_routes(
    inside: &Netlink,
    vips: &Vips,
    links: &[TaskLink],
) -> Result<(), IpvsFault> {
    let filter = RouteFilter { table: Some(TABLE_LOCAL), ..RouteFilter::default() };
    let found = inside.routes(&filter).await?;
    if vips.is_empty() && found.is_empty() {
        return Ok(());
    }
    let loopback = inside.device(&IfName::new("lo")?).await?;
    let route = |vip: &IpAddr| Some((IpNet::from(*vip), local_route(*vip, links)?.by(&loopback)));
    let mut missing: BTreeMap<_, _> = vips.keys().filter_map(route).collect();
    let stale: Vec<_> =
        found.iter().filter(|route| !missing.contains_key(&route.destination)).collect();
    for route in &found {
        let of = |route: &Route| (route.source, route.mtu, route.link);
        if missing.get(&route.destination).is_some_and(|wanted| of(wanted) == of(route)) {
            missing.remove(&route.destination);
        }
    }
    for route in missing.values() {
        add(inside, route, links).await?;
    }
    for route in stale {
        inside.delete_route(route).await?;
    }
    Ok(())
}

/// Adds and deletes single local routes of a namespace, over a socket that stays open.
#[derive(Debug)]
pub(super) struct LocalRoutes {
    inside: Netlink,
    loopback: Device,
}

impl LocalRoutes {
    pub(super) async fn open(netns: &Netns) -> Result<Self, IpvsFault> {
        let inside = Netlink::open(netns)?;
        Ok(Self { loopback: inside.device(&IfName::new("lo")?).await?, inside })
    }

    /// Adds the route of a virtual IP if it `exists`, or else deletes it.
    pub(super) async fn set(
        &self,
        vip: IpAddr,
        exists: bool,
        links: &[TaskLink],
    ) -> Result<(), NetlinkError> {
        match local_route(vip, links).map(|route| route.by(&self.loopback)) {
            Some(route) if exists => add(&self.inside, &route, links).await,
            Some(route) => self.inside.delete_route(&route).await,
            None => Ok(()),
        }
    }
}

/// Adds a route, unless the task has made that impossible: the kernel takes no IPv6 route through a
/// loopback that is down, or where IPv6 is off. That concerns only this task, and the periodic check tries again.
async fn add(inside: &Netlink, route: &Route, links: &[TaskLink]) -> Result<(), NetlinkError> {
    let vip = route.destination.addr();
    let is_turned_off = || {
        let to_vip = links.iter().filter(|link| link.source_for(vip).is_some());
        let mut names = to_vip.map(|link| format!("eth{}", link.index)).chain(["lo".to_owned()]);
        names.any(|name| has_disabled_ipv6(inside.netns(), &name))
    };
    match inside.replace_route(route).await {
        Err(error) if error.errno() == Some(Errno::ENETDOWN as i32) => Ok(()),
        Err(_) if vip.is_ipv6() && is_turned_off() => Ok(()),
        result => result,
    }
}

fn local_route(vip: IpAddr, links: &[TaskLink]) -> Option<Route> {
    let (own, mtu) = links.iter().find_map(|link| Some((link.source_for(vip)?, link.mtu)))?;
    let route = Route::to(IpNet::from(vip)).kind(RouteKind::Local).table(TABLE_LOCAL);
    Some(route.source(own).mtu(mtu))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::network;
    use crate::node_networks::Port;
    use crate::task::vip::Vip;
    use std::process::Command;

    const LINK: &str = "ip link set lo up
        ip link add eth0 type veth peer name other
        ip address add 10.0.0.2/24 dev eth0
        ip address add fd00::2/64 dev eth0 nodad
        ip link set eth0 up
        ip link set other up";

    /// Returns the virtual IPs that become local after the task has run `script`.
    async fn routed_after(script: &str) -> Vec<String> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("netns");
        let netns = Netns::create(&path).unwrap();
        Netns::delete(&path).unwrap();
        let run = || Command::new("sh").args(["-ec", &format!("{LINK}\n{script}")]).status();
        assert!(netns.run_in(run).unwrap().unwrap().success());

        let addresses = vec!["10.0.0.2/24".parse().unwrap(), "fd00::2/64".parse().unwrap()];
        let ip = IpAddr::from([10, 0, 0, 2]);
        let port = Port { ip, ip6: None, mac: crate::mac_of(ip) };
        let other_subnets = Vec::new();
        let link =
            TaskLink { network: network(1), index: 0, addresses, other_subnets, port, mtu: 1390 };
        let vips = ["10.0.0.9", "fd00::9"].map(|vip| (vip.parse().unwrap(), Vip::default()));
        let inside = Netlink::open(&netns).unwrap();
        sync_local_routes(&inside, &Vips::from(vips), &[link]).await.unwrap();

        let filter = RouteFilter { table: Some(TABLE_LOCAL), ..RouteFilter::default() };
        let routes = inside.routes(&filter).await.unwrap();
        routes.iter().map(|route| route.destination.addr().to_string()).collect()
    }

    #[tokio::test]
    async fn a_task_that_has_turned_off_ipv6_or_its_loopback_keeps_the_routes_of_ipv4() {
        assert_eq!(routed_after("").await, ["10.0.0.9", "fd00::9"]);
        for script in [
            "ip link set lo down",
            "echo 1 >/proc/sys/net/ipv6/conf/all/disable_ipv6",
            "echo 1 >/proc/sys/net/ipv6/conf/eth0/disable_ipv6",
        ] {
            assert_eq!(routed_after(script).await, ["10.0.0.9"], "{script}");
        }
    }
}
