//! Applies the routes, neighbours and VXLAN forwarding entries (FDB) of the routing mesh.

use std::net::IpAddr;

use weft_kernel::netlink::{FdbVia, Netlink, NetlinkError, RouteFilter};

use crate::network::diff::diff;

use super::devices::IngressDevices;
use super::mesh::Mesh;
use super::reply_routing::ReplyRouting;
use super::routes;
use super::routes::{MeshLinks, Routes, by_destination};

/// Synchronizes the routes of the host's and of the ingress namespace.
pub(super) async fn apply(
    devices: &IngressDevices,
    mesh: &Mesh,
    links: &MeshLinks,
    replies: ReplyRouting,
    data_addr: IpAddr,
) -> Result<(), NetlinkError> {
    let (host, inner) = (devices.weft0.netlink(), devices.vxi.netlink());
    let by_weft0 = RouteFilter { link: Some(devices.weft0.index()), ..RouteFilter::default() };
    sync_neighbours(devices, mesh).await?;
    sync_fdb(devices, mesh, data_addr).await?;
    sync_routes(inner, &RouteFilter::default(), &routes::inner_routes(mesh, links, replies))
        .await?;
    for rule in replies.rules(mesh) {
        inner.add_rule(&rule).await?;
    }
    let wanted = routes::host_routes(mesh, devices.weft0.index());
    sync_routes(host, &by_weft0, &wanted).await
}

async fn sync_routes(
    netlink: &Netlink,
    of: &RouteFilter,
    wanted: &Routes,
) -> Result<(), NetlinkError> {
    let found = by_destination(netlink.routes(of).await?);
    let diff = diff(wanted, &found);
    let mut set: Vec<_> = diff.changed.into_iter().map(|(_, route)| route).collect();
    // Directly connected routes first: gateways of the others may be reached through them.
    set.sort_by_key(|route| route.gateway.is_some());
    for route in set {
        netlink.replace_route(&route).await?;
    }
    // Last, since an old route may cover the destinations of the new ones.
    for route in diff.removed.iter().filter_map(|key| found.get(key)) {
        netlink.delete_route(route).await?;
    }
    Ok(())
}

async fn sync_neighbours(devices: &IngressDevices, mesh: &Mesh) -> Result<(), NetlinkError> {
    let installed = devices.vxi.neighbours().await?;
    let permanent = installed
        .iter()
        .filter(|neighbour| neighbour.permanent)
        .filter_map(|neighbour| Some((neighbour.ip, neighbour.mac?)));
    let diff = diff(&routes::neighbours(mesh), &permanent.collect());
    for ip in diff.removed {
        devices.vxi.delete_neighbour(ip).await?;
    }
    for (ip, mac) in diff.changed {
        devices.vxi.set_neighbour(ip, mac).await?;
    }
    Ok(())
}

async fn sync_fdb(
    devices: &IngressDevices,
    mesh: &Mesh,
    data_addr: IpAddr,
) -> Result<(), NetlinkError> {
    let installed = devices.vxi.fdb().await?;
    let tunnel_entries = installed.iter().filter_map(|entry| match entry.via {
        FdbVia::Tunnel(to) => Some((entry.mac, to)),
        FdbVia::Port | FdbVia::Learnt | FdbVia::Own => None,
    });
    let diff = diff(&routes::fdb(mesh, data_addr), &tunnel_entries.collect());
    for mac in diff.removed {
        devices.vxi.delete_tunnel_entry(mac).await?;
    }
    for (mac, to) in diff.changed {
        devices.vxi.set_tunnel_entry(mac, to).await?;
    }
    Ok(())
}
