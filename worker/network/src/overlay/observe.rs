//! Reads the installed state of an overlay network, which an earlier daemon may have created.

use super::apply::OverlayDevices;
use super::{TUNNEL, alias};
use crate::error::NetworkError;
use crate::netns_paths::NetnsPaths;
use crate::node_networks::Overlay;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use weft_kernel::netlink::{Counters, FdbVia, IfName, Mac, Netlink, NetlinkError};
use weft_kernel::netns::Netns;
use weft_proto::{NetworkId, TaskId};

/// Forwarding state of a network, as the kernel has it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ForwardingState {
    /// VXLAN forwarding entries: the node that has an Ethernet address.
    pub(super) tunnels: BTreeMap<Mac, IpAddr>,
    /// Ethernet addresses that the bridge forwards to the VXLAN device.
    pub(super) behind_tunnel: BTreeSet<Mac>,
    /// Neighbour entries from which the bridge answers ARP and neighbour discovery.
    pub(super) neighbours: BTreeMap<IpAddr, Mac>,
    /// The nodes that get broadcast and multicast.
    pub(super) flooded: BTreeSet<IpAddr>,
    /// Bridge ports of tasks.
    pub(super) ports: BTreeMap<IfName, TaskId>,
}

impl ForwardingState {
    /// Returns the entries for the remote endpoints of an overlay.
    pub(super) fn of(overlay: &Overlay) -> Self {
        let remotes = &overlay.remotes;
        Self {
            tunnels: remotes.values().map(|remote| (remote.mac, remote.node)).collect(),
            behind_tunnel: remotes.values().map(|remote| remote.mac).collect(),
            neighbours: remotes.iter().map(|(ip, remote)| (*ip, remote.mac)).collect(),
            flooded: overlay.flooded.clone(),
            ports: BTreeMap::new(),
        }
    }
}

/// Reads the forwarding state.
pub(super) async fn read_forwarding(
    devices: &OverlayDevices,
) -> Result<ForwardingState, NetlinkError> {
    let mut known = ForwardingState {
        ports: task_ports(&devices.netlink).await?,
        ..ForwardingState::default()
    };
    for entry in devices.tunnel.fdb().await? {
        match entry.via {
            FdbVia::Tunnel(to) => _ = known.tunnels.insert(entry.mac, to),
            FdbVia::Flood(to) => _ = known.flooded.insert(to),
            FdbVia::Port => _ = known.behind_tunnel.insert(entry.mac),
            FdbVia::Learnt | FdbVia::Own => {}
        }
    }
    let permanent =
        devices.bridge.neighbours().await?.into_iter().filter(|neighbour| neighbour.permanent);
    known.neighbours =
        permanent.filter_map(|neighbour| Some((neighbour.ip, neighbour.mac?))).collect();
    Ok(known)
}

/// Lists the bridge ports of tasks.
async fn task_ports(netlink: &Netlink) -> Result<BTreeMap<IfName, TaskId>, NetlinkError> {
    let links = netlink.links().await?;
    Ok(links.iter().filter_map(|link| Some((link.name.clone(), alias::task_of(link)?))).collect())
}

/// Opens the namespace of a network; `None` if it does not exist.
///
/// # Errors
/// Fails if it cannot be opened.
pub fn open(paths: &NetnsPaths, network: NetworkId) -> Result<Option<Netlink>, NetworkError> {
    let path = paths.network(network);
    if !Netns::exists(&path) {
        return Ok(None);
    }
    let of = || format!("network {network}");
    let netns = Netns::open(&path).map_err(|cause| NetworkError::Namespace { of: of(), cause })?;
    let netlink = Netlink::open(&netns)
        .map_err(|cause| NetworkError::Link { of: of(), cause: Box::new(cause) })?;
    Ok(Some(netlink))
}

/// Lists the tasks that are attached to a network.
///
/// # Errors
/// Fails if the kernel rejects the request.
pub async fn attached_tasks(netlink: &Netlink) -> Result<BTreeSet<TaskId>, NetlinkError> {
    Ok(task_ports(netlink).await?.into_values().collect())
}

/// Returns the traffic of a network with other nodes; `None` if it does not exist here.
///
/// # Errors
/// Fails if it cannot be read.
pub async fn traffic(
    paths: &NetnsPaths,
    network: NetworkId,
) -> Result<Option<Counters>, NetworkError> {
    let Some(netlink) = open(paths, network)? else {
        return Ok(None);
    };
    let of = || format!("network {network}");
    let name = tunnel_name().map_err(|cause| NetworkError::Name { of: of(), cause })?;
    let tunnel = netlink
        .link(&name)
        .await
        .map_err(|cause| NetworkError::Link { of: of(), cause: Box::new(cause) })?;
    Ok(tunnel.map(|tunnel| tunnel.counters))
}

/// Returns the name of the VXLAN device.
pub(super) fn tunnel_name() -> Result<IfName, weft_kernel::netlink::BadName> {
    IfName::new(TUNNEL)
}
