//! Applies the routes, neighbours and VXLAN forwarding entries (FDB) of the routing mesh.

use std::collections::BTreeMap;
use std::net::IpAddr;

use weft_kernel::netlink::{FdbVia, Mac, Netlink, NetlinkError, RouteFilter, Rule};

use crate::diff::diff;

use super::devices::IngressDevices;
use super::mesh::Mesh;
use super::reply_routing::ReplyRouting;
use super::routes;
use super::routes::{MeshLinks, Routes, by_destination};

/// Everything that directs the mesh's packets to a link or a node.
#[derive(Debug)]
pub(super) struct Forwarding {
    /// Routes of the host's namespace.
    pub(super) host: Routes,
    /// Routes of the ingress namespace.
    pub(super) inner: Routes,
    /// Neighbours of the VXLAN device.
    pub(super) neighbours: BTreeMap<IpAddr, Mac>,
    /// Forwarding entries of the VXLAN device.
    pub(super) fdb: BTreeMap<Mac, IpAddr>,
    /// Policy routing rules of the ingress namespace.
    rules: Vec<Rule>,
}

impl Forwarding {
    /// Computes the wanted state.
    pub(super) fn of(
        devices: &IngressDevices,
        mesh: &Mesh,
        links: &MeshLinks,
        replies: ReplyRouting,
        data_addr: IpAddr,
    ) -> Self {
        Self {
            host: routes::host_routes(mesh, devices.weft0.index()),
            inner: routes::inner_routes(mesh, links, replies),
            neighbours: routes::neighbours(mesh),
            fdb: routes::fdb(mesh, data_addr),
            rules: replies.rules(mesh),
        }
    }

    /// Reads the installed state, without the policy routing rules: adding one twice has no effect.
    pub(super) async fn read(devices: &IngressDevices) -> Result<Self, NetlinkError> {
        let by_weft0 = RouteFilter { link: Some(devices.weft0.index()), ..RouteFilter::default() };
        let neighbours = devices.vxi.neighbours().await?;
        let permanent = neighbours
            .iter()
            .filter(|neighbour| neighbour.permanent)
            .filter_map(|neighbour| Some((neighbour.ip, neighbour.mac?)));
        let fdb = devices.vxi.fdb().await?;
        let tunnel_entries = fdb.iter().filter_map(|entry| match entry.via {
            FdbVia::Tunnel(to) => Some((entry.mac, to)),
            FdbVia::Flood(_) | FdbVia::Port | FdbVia::Learnt | FdbVia::Own => None,
        });
        Ok(Self {
            neighbours: permanent.collect(),
            fdb: tunnel_entries.collect(),
            host: by_destination(devices.weft0.netlink().routes(&by_weft0).await?),
            inner: by_destination(devices.vxi.netlink().routes(&RouteFilter::default()).await?),
            rules: Vec::new(),
        })
    }

    /// Adds what this installed state lacks of the `wanted` one, and changes nothing else.
    pub(super) async fn add_missing(
        &mut self,
        devices: &IngressDevices,
        mut wanted: Forwarding,
    ) -> Result<(), NetlinkError> {
        wanted.host.extend(self.host.clone());
        wanted.inner.extend(self.inner.clone());
        wanted.neighbours.extend(self.neighbours.clone());
        wanted.fdb.extend(self.fdb.clone());
        wanted.apply(devices, self).await?;
        *self = wanted;
        Ok(())
    }

    /// Installs this state in place of the one `found`.
    pub(super) async fn apply(
        &self,
        devices: &IngressDevices,
        found: &Forwarding,
    ) -> Result<(), NetlinkError> {
        let (host, vxi) = (devices.weft0.netlink(), &devices.vxi);
        let neighbours = diff(&self.neighbours, &found.neighbours);
        for ip in neighbours.removed {
            vxi.delete_neighbour(ip).await?;
        }
        for (ip, mac) in neighbours.changed {
            vxi.set_neighbour(ip, mac).await?;
        }
        let fdb = diff(&self.fdb, &found.fdb);
        for mac in fdb.removed {
            vxi.delete_tunnel_entry(mac).await?;
        }
        for (mac, to) in fdb.changed {
            vxi.set_tunnel_entry(mac, to).await?;
        }
        sync_routes(vxi.netlink(), &self.inner, &found.inner).await?;
        for rule in &self.rules {
            if !found.rules.contains(rule) {
                vxi.netlink().add_rule(rule).await?;
            }
        }
        sync_routes(host, &self.host, &found.host).await
    }
}

async fn sync_routes(
    netlink: &Netlink,
    wanted: &Routes,
    found: &Routes,
) -> Result<(), NetlinkError> {
    let diff = diff(wanted, found);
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
