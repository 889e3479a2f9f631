//! Creates the namespace, bridge and VXLAN device of an overlay network, and synchronizes its
//! forwarding entries.

use super::observe::{read_forwarding, tunnel_name};
use super::plan::{Step, plan, stale_ports};
use super::{BRIDGE, alias, anti_spoofing, observe};
use crate::error::NetworkError;
use crate::netns_paths::NetnsPaths;
use crate::node_networks::Overlay;
use crate::rules::TableSync;
use std::collections::BTreeSet;
use weft_kernel::netlink::{
    BadName, BridgeSpec, Device, IfName, Mac, Netlink, NetlinkError, PortFlags, Vni, VxlanSpec,
};
use weft_kernel::netns::Netns;
use weft_kernel::sysctl;
use weft_kernel::sysctl::SysctlError;
use weft_proto::{NetworkId, TaskId};

/// MAC address of the bridge. It is the same on every node, since no traffic is addressed to it,
/// and cannot collide with a task's derived address.
const BRIDGE_MAC: Mac = Mac([2, 0xfe, 0, 0, 0, 1]);

/// Devices of an overlay network on this node.
#[derive(Clone, Debug)]
pub struct OverlayDevices {
    /// Its namespace.
    pub netlink: Netlink,
    /// Bridge that connects the tasks.
    pub bridge: Device,
    /// VXLAN device to the other nodes.
    pub(super) tunnel: Device,
}

/// Creates or adopts the network's namespace, anti-spoofing rules and devices. Outer packets belong
/// to the namespace of `host`, which is the tunnel's for an encrypted network. Forwarding entries
/// are left to [`sync_forwarding`]. Tasks in `keep` may continue to send, even if no manager
/// describes them anymore.
///
/// # Errors
/// Fails if the kernel rejects a change. Earlier changes stay, and the next call resumes from
/// there.
pub async fn ensure(
    host: &Netlink,
    paths: &NetnsPaths,
    wanted: &Overlay,
    keep: &BTreeSet<TaskId>,
) -> Result<OverlayDevices, NetworkError> {
    let of = || format!("network {}", wanted.id);
    let failed = |cause| NetworkError::Link { of: of(), cause: Box::new(cause) };
    let named = |cause| NetworkError::Name { of: of(), cause };
    let netns = Netns::ensure(paths.network(wanted.id))
        .map_err(|cause| NetworkError::Namespace { of: of(), cause })?;
    disable_bridge_netfilter(&netns).map_err(|cause| NetworkError::Sysctl { of: of(), cause })?;
    let netlink = Netlink::open(&netns).map_err(failed)?;
    // Before the first port, so that a task can never send with a spoofed address.
    let guard = anti_spoofing::rules(wanted, keep).map_err(named)?;
    TableSync::default()
        .sync(&netns, guard)
        .await
        .map_err(|cause| NetworkError::Rules { of: of(), cause })?;
    let (bridge, tunnel) = specs(wanted).map_err(named)?;
    let flags =
        if wanted.flooded.is_empty() { PortFlags::REMOTE } else { PortFlags::REMOTE_FLOODING };
    ensure_devices(host, netlink, &bridge, &tunnel, flags).await.map_err(failed)
}

/// Disables `br_netfilter` in the namespace, which another program may have enabled by default.
/// No rule here is meant for bridged packets, and each would pay for it.
pub(crate) fn disable_bridge_netfilter(netns: &Netns) -> Result<(), SysctlError> {
    for kind in ["iptables", "ip6tables", "arptables"] {
        let key = format!("net/bridge/bridge-nf-call-{kind}");
        if sysctl::get(netns, &key).is_ok_and(|shown| shown != "0") {
            sysctl::set(netns, &key, "0")?;
        }
    }
    Ok(())
}

fn specs(wanted: &Overlay) -> Result<(BridgeSpec, VxlanSpec), BadName> {
    let alias = alias::network(wanted.id)?;
    let bridge = BridgeSpec { name: IfName::new(BRIDGE)?, alias: alias.clone(), mtu: wanted.mtu };
    let tunnel = VxlanSpec {
        name: tunnel_name()?,
        alias,
        vni: Vni::new(wanted.vni.get())?,
        local: wanted.local,
        port: wanted.port,
        mtu: wanted.mtu,
        mac: None,
    };
    Ok((bridge, tunnel))
}

async fn ensure_devices(
    host: &Netlink,
    netlink: Netlink,
    bridge: &BridgeSpec,
    tunnel: &VxlanSpec,
    flags: PortFlags,
) -> Result<OverlayDevices, NetlinkError> {
    let bridge = netlink.ensure_bridge(bridge).await?;
    // Otherwise the bridge inherits the address of a port, and with each change the kernel flushes
    // all neighbours of the bridge, the permanent ones included.
    if bridge.observe().await?.mac != Some(BRIDGE_MAC) {
        bridge.set_mac(BRIDGE_MAC).await?;
    }
    let made = host.ensure_vxlan(tunnel, &netlink).await;
    let tunnel = match made {
        // Source address and VNI are fixed at creation; the node has another data address now.
        Err(error) if error.is_conflict() => {
            netlink.delete_link(&tunnel.name).await?;
            host.ensure_vxlan(tunnel, &netlink).await?
        }
        Ok(_) | Err(_) => made?,
    };
    let seen = tunnel.observe().await?;
    if seen.master != Some(bridge.index()) {
        tunnel.set_master(&bridge).await?;
    }
    if seen.port != Some(flags) {
        tunnel.set_port_flags(flags).await?;
    }
    for device in [&tunnel, &bridge] {
        if !device.observe().await?.up {
            device.set_up().await?;
        }
    }
    Ok(OverlayDevices { netlink, bridge, tunnel })
}

/// Synchronizes the forwarding and neighbour entries, and removes ports of departed tasks. Ports of
/// tasks in `keep` stay, even if no manager describes them anymore.
///
/// # Errors
/// Returns the first change that the kernel refused; all others were applied.
pub async fn sync_forwarding(
    devices: &OverlayDevices,
    wanted: &Overlay,
    keep: &BTreeSet<TaskId>,
) -> Result<(), NetworkError> {
    let failed =
        |cause| NetworkError::Link { of: format!("network {}", wanted.id), cause: Box::new(cause) };
    let seen = read_forwarding(devices).await.map_err(failed)?;
    apply_all(devices, stale_ports(&seen, wanted, keep), plan(&seen, wanted)).await.map_err(failed)
}

/// Deletes these ports and takes these steps. Continues after a failure, and returns the first.
pub(super) async fn apply_all(
    devices: &OverlayDevices,
    stale_ports: Vec<IfName>,
    steps: Vec<Step>,
) -> Result<(), NetlinkError> {
    let mut result = Ok(());
    for port in stale_ports {
        result = result.and(devices.netlink.delete_link(&port).await);
    }
    for step in steps {
        result = result.and(apply(devices, step).await);
    }
    result
}

async fn apply(devices: &OverlayDevices, step: Step) -> Result<(), NetlinkError> {
    match step {
        Step::DeleteNeighbour(ip) => devices.bridge.delete_neighbour(ip).await,
        Step::DeletePortEntry(mac) => devices.tunnel.delete_port_entry(mac).await,
        Step::DeleteTunnelEntry(mac) => devices.tunnel.delete_tunnel_entry(mac).await,
        Step::SetTunnelEntry(mac, node) => devices.tunnel.set_tunnel_entry(mac, node).await,
        Step::AddFloodEntry(node) => devices.tunnel.add_flood_entry(node).await,
        Step::DeleteFloodEntry(node) => devices.tunnel.delete_flood_entry(node).await,
        Step::SetPortEntry(mac) => devices.tunnel.set_port_entry(mac).await,
        Step::SetNeighbour(ip, mac) => devices.bridge.set_neighbour(ip, mac).await,
    }
}

/// Deletes the VXLAN device of a network whose namespace another program removed: the kernel must
/// release its VNI before the replacement can use it.
///
/// # Errors
/// Fails if the kernel rejects the request.
pub async fn delete_tunnel(devices: &OverlayDevices) -> Result<(), NetworkError> {
    devices.tunnel.delete().await.map_err(|cause| NetworkError::Link {
        of: devices.netlink.netns().location().to_string(),
        cause: Box::new(cause),
    })
}

/// Removes a network from this node. Idempotent.
///
/// # Errors
/// Fails if the kernel rejects a change. The next call resumes from there.
pub async fn remove(paths: &NetnsPaths, network: NetworkId) -> Result<(), NetworkError> {
    let of = || format!("network {network}");
    // The namespace is destroyed asynchronously, but its VNI must be released now.
    if let Some(netlink) = observe::open(paths, network)? {
        let failed = |cause| NetworkError::Link { of: of(), cause: Box::new(cause) };
        for link in netlink.links().await.map_err(failed)? {
            if link.purpose().is_some() {
                netlink.delete_link(&link.name).await.map_err(failed)?;
            }
        }
    }
    Netns::delete(paths.network(network))
        .map_err(|cause| NetworkError::Namespace { of: of(), cause })
}
