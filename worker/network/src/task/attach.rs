//! Attaches a task's namespace to its networks: veth pairs, addresses and load balancing rules.

use super::gateway::{Gateway, GatewayPlan};
use super::vip::{Balancer, Vips};
use super::{bound_servers, subnet_routes, untracked_dns, vip};
use crate::error::NetworkError;
use crate::links::{disable_ipv6, ensure_veth, wait_for_carrier};
use crate::netns_paths::NetnsPaths;
use crate::node_networks::{TaskLink, TaskNet};
use crate::overlay::{OverlayDevices, alias, port_name};
use crate::{EXT0, kernel_settings};
use ipnet::{IpNet, Ipv4Net};
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use weft_kernel::netlink::{
    AddressOptions, Device, IfName, Link, Netlink, NetlinkError, OperState, PortFlags, Route,
    VethEnd,
};
use weft_kernel::netns::Netns;
use weft_kernel::sysctl;
use weft_proto::object::VipBackend;
use weft_proto::{NetworkId, TaskId};

/// Broadcast and multicast, which would otherwise take the default route out of the cluster.
const TO_ALL: [Ipv4Net; 2] = [
    Ipv4Net::new_assert(Ipv4Addr::BROADCAST, 32),
    Ipv4Net::new_assert(Ipv4Addr::new(224, 0, 0, 0), 4),
];

/// Creates or adopts a task's namespace, and its gateway if it has one. Once the namespace has a link,
/// its sysctls belong to the task.
///
/// # Errors
/// Fails if they cannot be created or set up.
pub fn ensure_netns(
    paths: &NetnsPaths,
    net: &TaskNet,
) -> Result<(Netns, Option<Gateway>), NetworkError> {
    let failed = |cause| NetworkError::Namespace { of: format!("task {}", net.id), cause };
    let is_new = !Netns::exists(paths.task(net.id));
    if is_new && net.gateway.is_some() {
        // It would remember that the task has got its default route.
        Netns::delete(paths.gateway(net.id)).map_err(failed)?;
    }
    let netns = Netns::ensure(paths.task(net.id)).map_err(failed)?;
    let has = |link| has_link(&netns, link);
    if !has(EXT0) && !has("eth0") {
        set_sysctls(&netns, net)?;
    }
    // A running program depends on its links, so they stay as they were made.
    let needs_gateway = net.gateway.is_some() && !has(EXT0);
    let gateway = needs_gateway.then(|| Gateway::ensure(paths, net.id)).transpose()?;
    Ok((netns, gateway))
}

/// Opens the namespace that has the link of a task to the routing mesh, without changing anything.
pub(crate) fn open_mesh_netns(paths: &NetnsPaths, task: TaskId) -> Option<Netns> {
    let own = Netns::open(paths.task(task)).ok()?;
    let gateway = Netns::open(paths.gateway(task)).ok().filter(|_| !has_link(&own, EXT0));
    Some(gateway.unwrap_or(own))
}

fn has_link(netns: &Netns, name: &str) -> bool {
    sysctl::get(netns, &format!("net/ipv4/conf/{name}/forwarding")).is_ok()
}

fn set_sysctls(netns: &Netns, net: &TaskNet) -> Result<(), NetworkError> {
    let of = || format!("task {}", net.id);
    kernel_settings::keep_half_closed_connections(netns);
    // A new namespace inherits the node's setting; a task on two networks must not route between
    // them.
    let mut settings = vec![("net/ipv4/ip_forward", if net.own_firewall { "1" } else { "0" })];
    if sysctl::has_ipv6() {
        settings.push(("net/ipv6/conf/default/disable_ipv6", "0"));
        settings.push(("net/ipv6/conf/all/forwarding", "0"));
        // No endpoint of a network is its router, whatever it advertises.
        settings.push(("net/ipv6/conf/default/accept_ra", "0"));
    }
    for (key, value) in settings {
        sysctl::set(netns, key, value).map_err(|cause| NetworkError::Sysctl { of: of(), cause })?;
    }
    Ok(())
}

/// Synchronizes the namespace's links, addresses and rules.
///
/// # Errors
/// Fails if one of its networks is not there, or the kernel rejects the request.
pub async fn attach(
    netns: &Netns,
    gateway: Option<&Gateway>,
    balancer: &mut Balancer,
    net: &TaskNet,
    overlays: &BTreeMap<NetworkId, OverlayDevices>,
    backend: VipBackend,
) -> Result<(), NetworkError> {
    let of = || format!("task {}", net.id);
    subnet_routes::add_to_running(netns, net).await?;
    untracked_dns::sync(netns, net).await?;
    let gateway = gateway.zip(net.gateway.as_ref());
    if gateway.is_none() {
        bound_servers::sync(netns, net).await;
    }
    // Load balancing first, so that the first packet already reaches a backend.
    balancer.sync(net).await?;
    let failed = |cause| NetworkError::Link { of: of(), cause: Box::new(cause) };
    let inside = Netlink::open(netns).map_err(failed)?;
    for link in &net.links {
        let network = link.network;
        let devices = overlays.get(&network).ok_or(NetworkError::NoOverlay { network })?;
        attach_link(&inside, net, link, devices, gateway).await?;
    }
    if let Some((gateway, plan)) = gateway {
        gateway.route(&inside, plan).await?;
    }
    // The source addresses exist by now. Routes of another balancer are removed.
    let none = Vips::new();
    let routed = match backend {
        VipBackend::Nftables => vip::sync_local_routes(&inside, &none, &net.links).await,
        VipBackend::Ipvs => {
            // Otherwise the task could not masquerade what it forwards to a virtual IP.
            if net.own_firewall && !net.standalone {
                sysctl::set(netns, "net/ipv4/vs/conntrack", "1")
                    .map_err(|cause| NetworkError::Sysctl { of: of(), cause })?;
            }
            vip::sync_local_routes(&inside, &net.services.vips.shared, &net.links).await
        }
    };
    routed.map_err(|cause| NetworkError::Balancer { of: of(), cause: Box::new(cause) })
}

async fn attach_link(
    inside: &Netlink,
    net: &TaskNet,
    link: &TaskLink,
    devices: &OverlayDevices,
    gateway: Option<(&Gateway, &GatewayPlan)>,
) -> Result<(), NetworkError> {
    let (task, prefix) = (net.id, if net.standalone { "weft" } else { "eth" });
    let of = || format!("task {task} to network {}", link.network);
    let named = |cause| NetworkError::Name { of: of(), cause };
    let end = |name, alias, mac| VethEnd { name, alias, mtu: link.mtu, mac };
    let port = end(port_name(task).map_err(named)?, alias::port(task).map_err(named)?, None);
    let eth = end(
        IfName::new(format!("{prefix}{}", link.index)).map_err(named)?,
        alias::network(link.network).map_err(named)?,
        Some(link.port.mac),
    );
    let failed = |cause| NetworkError::Link { of: of(), cause: Box::new(cause) };
    let name = eth.name.clone();
    let (port, eth) = match gateway.filter(|(_, plan)| plan.is_on(link)) {
        Some((gateway, _)) => {
            gateway.connect(link.index, (&devices.netlink, &port), (inside, &eth)).await?
        }
        None => ensure_veth(&devices.netlink, &port, inside, &eth).await.map_err(failed)?,
    };
    // Reading links is the largest part of a full resync, so those that work are not read again.
    let port_seen = port.observe().await.map_err(failed)?;
    let eth_seen = eth.observe().await.map_err(failed)?;
    attach_to_bridge(&port, &port_seen, devices, link).await.map_err(failed)?;
    let has_ipv6 = || !kernel_settings::has_disabled_ipv6(inside.netns(), name.as_str());
    sync_addresses(&eth, link, net.own_firewall, has_ipv6).await.map_err(failed)?;
    if !eth_seen.up {
        if gateway.is_some() && link.port.ips().all(|ip| ip.is_ipv4()) {
            disable_ipv6(&eth).map_err(|cause| NetworkError::Sysctl { of: of(), cause })?;
        }
        eth.set_up().await.map_err(failed)?;
        // Only now: later on, the task may have chosen another link for them.
        if gateway.is_none() && !net.standalone && link.index == 0 && link.port.ip.is_ipv4() {
            for to in TO_ALL {
                inside.replace_route(&Route::to(IpNet::V4(to)).by(&eth)).await.map_err(failed)?;
            }
        }
    }
    subnet_routes::add(&eth, link).await.map_err(failed)?;
    let were_up = [port_seen, eth_seen].iter().all(|seen| seen.up && seen.oper == OperState::Up);
    for device in [port, eth] {
        if !were_up && !wait_for_carrier(&device).await.map_err(failed)? {
            return Err(NetworkError::NoCarrier { of: of() });
        }
    }
    Ok(())
}

async fn attach_to_bridge(
    port: &Device,
    seen: &Link,
    devices: &OverlayDevices,
    link: &TaskLink,
) -> Result<(), NetlinkError> {
    if seen.master != Some(devices.bridge.index()) {
        port.set_master(&devices.bridge).await?;
    }
    if seen.port != Some(PortFlags::LOCAL) {
        port.set_port_flags(PortFlags::LOCAL).await?;
    }
    port.set_port_entry(link.port.mac).await?;
    if !seen.up {
        port.set_up().await?;
    }
    Ok(())
}

/// With `keep_others`, the task may have added addresses of its own.
async fn sync_addresses(
    eth: &Device,
    link: &TaskLink,
    keep_others: bool,
    has_ipv6: impl Fn() -> bool,
) -> Result<(), NetlinkError> {
    let addresses = eth.addresses().await?;
    let found: Vec<_> = addresses.iter().map(|address| address.net).collect();
    let missing: Vec<_> = link.addresses.iter().filter(|net| !found.contains(net)).collect();
    // A prepared task takes over the address of the one that it replaces. Its first one would stay the
    // source of its packets, which the network then drops.
    let is_replaced = |old: &IpNet| missing.iter().any(|new| new.contains(&old.addr()));
    let is_stale =
        |net: &&IpNet| !link.addresses.contains(net) && (!keep_others || is_replaced(net));
    for stale in found.iter().filter(is_stale) {
        eth.delete_address(*stale).await?;
    }
    for missing in missing {
        if missing.addr().is_ipv6() && !has_ipv6() {
            continue;
        }
        let at_once = AddressOptions { nodad: true, no_prefix_route: false };
        eth.add_address(*missing, at_once).await?;
    }
    Ok(())
}
