//! Sets the addresses, routes and sysctls of the tunnel's devices.

use super::EncryptionError;
use super::addresses::{POOL, WG0, WG1};
use super::paths::{Choices, Route as ChosenRoute};
use super::plan::Tunnels;
use super::topology::Topology;
use ipnet::{IpNet, Ipv4Net};
use std::collections::BTreeSet;
use std::net::IpAddr;
use weft_kernel::netlink::{AddressOptions, Device, NetlinkError, Route, RouteFilter};
use weft_kernel::netns::Netns;
use weft_kernel::sysctl;

/// Gives `wg0` this node's addresses, and the routes to all other nodes and to the carriers.
pub(super) async fn connect(
    wg0: &Device,
    tunnels: &Tunnels,
    topology: &Topology,
) -> Result<(), NetlinkError> {
    let carriers = || topology.relays.values();
    let own = [tunnels.local].into_iter().chain(carriers().map(|it| it.address(tunnels.local)));
    let mut missing: BTreeSet<IpNet> = own.map(|addr| IpAddr::V4(addr).into()).collect();
    for found in wg0.addresses().await? {
        if !missing.remove(&found.net) && found.net.addr().is_ipv4() {
            wg0.delete_address(found.net).await?;
        }
    }
    for address in missing {
        wg0.add_address(address, AddressOptions::default()).await?;
    }
    set_up(wg0).await?;
    let route = |to: Ipv4Net| Route::to(to.into()).by(wg0);
    let from = |to, source| route(to).source(IpAddr::V4(source));
    let routes = [from(POOL, tunnels.local)]
        .into_iter()
        .chain(carriers().map(|it| from(it.net(), it.address(tunnels.local))))
        .chain(topology.own_carrier.map(|it| route(it.net())));
    sync_routes(wg0, routes.collect(), |_| false).await
}

/// Routes the relayed peers through `wg1`.
pub(super) async fn route_relayed(
    wg1: &Device,
    tunnels: &Tunnels,
    topology: &Topology,
    choices: &Choices,
) -> Result<(), NetlinkError> {
    set_up(wg1).await?;
    let (mut routes, mut undecided) = (Vec::new(), BTreeSet::new());
    for (node, address) in tunnels.nodes.iter().filter(|(it, _)| topology.peers.contains_key(it)) {
        let to = IpNet::from(IpAddr::V4(*address));
        match choices.get(node).and_then(|choice| choice.route) {
            Some(ChosenRoute::Direct) => {}
            Some(ChosenRoute::Relay(_)) => {
                routes.push(Route::to(to).by(wg1).source(tunnels.local.into()));
            }
            None => _ = undecided.insert(to),
        }
    }
    sync_routes(wg1, routes, |to| undecided.contains(to)).await
}

/// Lets a pair use different devices in its two directions, which reverse path filters forbid.
/// WireGuard checks the sources itself.
pub(super) fn allow_asymmetry(inside: &Netns) -> Result<(), EncryptionError> {
    for device in ["all", WG0, WG1] {
        sysctl::set(inside, &format!("net/ipv4/conf/{device}/rp_filter"), "0")?;
    }
    Ok(())
}

/// Turns on forwarding, which the packet filter limits to the carrier.
pub(super) fn forward(inside: &Netns) -> Result<(), EncryptionError> {
    // Packets leave where they came in.
    for device in ["all", WG0] {
        sysctl::set(inside, &format!("net/ipv4/conf/{device}/send_redirects"), "0")?;
    }
    sysctl::set(inside, &format!("net/ipv4/conf/{WG0}/forwarding"), "1")?;
    Ok(())
}

async fn set_up(device: &Device) -> Result<(), NetlinkError> {
    if !device.observe().await?.up {
        device.set_up().await?;
    }
    Ok(())
}

/// Makes `wanted` the routes of a device, apart from the destinations that it should `keep`.
async fn sync_routes(
    device: &Device,
    wanted: Vec<Route>,
    keep: impl Fn(&IpNet) -> bool,
) -> Result<(), NetlinkError> {
    let netlink = device.netlink();
    let by_device = RouteFilter { link: Some(device.index()), ..RouteFilter::default() };
    let found = netlink.routes(&by_device).await?;
    let is_same = |a: &Route, b: &Route| (a.destination, a.source) == (b.destination, b.source);
    for route in wanted.iter().filter(|route| !found.iter().any(|it| is_same(it, route))) {
        netlink.replace_route(route).await?;
    }
    let is_wanted = |to: &IpNet| keep(to) || wanted.iter().any(|it| it.destination == *to);
    for route in found.iter().filter(|route| !is_wanted(&route.destination)) {
        netlink.delete_route(route).await?;
    }
    Ok(())
}
