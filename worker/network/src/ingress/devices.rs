//! Creates the routing mesh's network devices: the veth pair between the host and the ingress
//! namespace, and the VXLAN device between the ingress namespaces of all nodes.

use std::net::IpAddr;

use ipnet::IpNet;
use weft_kernel::netlink::{
    AddressCache, Alias, Device, Family, IfName, Netlink, NetlinkError, VethEnd, Vni, VxlanSpec,
    vxlan_overhead,
};
use weft_kernel::sysctl;
use weft_proto::addr::NodeNumber;

use crate::kernel_settings::{Need, SYSCTLS, enable_forwarding};
use crate::links::{self, ensure_up, set_only_address};

use super::error::MeshError;
use super::mesh::Mesh;
use super::names::{HOST0, VXI, WEFT0, host_macs, node_mac};
use super::routes::derived_ipv6;

/// Largest IP packet in bytes, for an underlay that is a loopback.
const MAX_PACKET: u32 = 65535;

/// Network devices of the routing mesh.
#[derive(Clone, Debug)]
pub(super) struct IngressDevices {
    /// The host's end of the pair.
    pub(super) weft0: Device,
    /// The ingress namespace's end.
    pub(super) host0: Device,
    /// The VXLAN device, in the ingress namespace.
    pub(super) vxi: Device,
    /// MTU of all interfaces of the mesh, in bytes. One value for all: where a smaller MTU follows
    /// a larger one, the first large packet of each path is lost.
    pub(super) mtu: u32,
}

/// Underlay that carries the VXLAN device's outer packets.
#[derive(Debug)]
pub(super) struct VxlanUnderlay {
    /// Namespace of the VXLAN device's UDP socket.
    pub(super) netlink: Netlink,
    /// Source address of outer packets.
    pub(super) local: IpAddr,
    /// UDP port of outer packets.
    pub(super) port: u16,
    /// Largest inner packet, in bytes.
    pub(super) mtu: u32,
}

/// Returns the unencrypted underlay at this address and port of the host.
pub(super) async fn host_underlay(
    host: &Netlink,
    addresses: &mut AddressCache,
    data_addr: IpAddr,
    port: u16,
) -> Result<VxlanUnderlay, MeshError> {
    let mtu = addresses.mtu_at(data_addr).await?.ok_or(MeshError::NoUnderlay(data_addr))?;
    let overhead = vxlan_overhead(Family::of(data_addr));
    Ok(VxlanUnderlay {
        netlink: host.clone(),
        local: data_addr,
        port,
        mtu: mtu.min(MAX_PACKET).saturating_sub(overhead),
    })
}

/// Returns the settings of the host that this mesh needs.
pub(super) fn need(mesh: &Mesh) -> Need {
    if mesh.has_ipv6() && mesh.reached_by_ipv6 { Need::MeshIpv6 } else { Need::Mesh }
}

/// Creates or adopts all devices and waits until they carry packets.
pub(super) async fn ensure(
    host: &Netlink,
    inner: &Netlink,
    mesh: &Mesh,
    underlay: &VxlanUnderlay,
) -> Result<IngressDevices, MeshError> {
    let mtu = underlay.mtu;
    let (weft0, host0) = ensure_host_veth(host, inner, mesh.number, mtu).await?;
    let vxi = ensure_vxlan(underlay, inner, mesh).await?;
    if mesh.has_ipv6() {
        // Many hosts disable IPv6 for all links; this link is ours.
        let off = format!("net/ipv6/conf/{WEFT0}/disable_ipv6");
        sysctl::set(host.netns(), &off, "0")?;
    }
    let (here, there) = (mesh.slice.host(), mesh.slice.router());
    for (device, ip) in [(&weft0, here), (&host0, there)] {
        set_only_address(device, IpNet::from(IpAddr::V4(ip))).await?;
        if mesh.has_ipv6() {
            set_only_address(device, IpNet::from(derived_ipv6(ip.into()))).await?;
        }
    }
    crate::kernel_settings::keep_half_closed_connections(inner.netns());
    let need = need(mesh);
    let enabled = host.netns().run_in(|| enable_forwarding(SYSCTLS.as_ref(), need));
    enabled.map_err(std::io::Error::other).flatten().map_err(MeshError::Forwarding)?;
    for device in [&host0, &vxi, &weft0] {
        ensure_up(device).await?;
    }
    if mesh.has_ipv6() {
        // Static, so that no rule has to accept neighbour discovery.
        set_peer_neighbour(&weft0, derived_ipv6(there.into()), &host0).await?;
        set_peer_neighbour(&host0, derived_ipv6(here.into()), &weft0).await?;
    }
    wait_for_carrier(&weft0).await?;
    wait_for_carrier(&host0).await?;
    Ok(IngressDevices { weft0, host0, vxi, mtu })
}

/// Sets a permanent neighbour entry for the address at the other end of a veth pair.
async fn set_peer_neighbour(device: &Device, ip: IpAddr, other: &Device) -> Result<(), MeshError> {
    if let Some(mac) = other.observe().await?.mac {
        device.set_neighbour(ip, mac).await?;
    }
    Ok(())
}

async fn ensure_host_veth(
    host: &Netlink,
    inner: &Netlink,
    number: NodeNumber,
    mtu: u32,
) -> Result<(Device, Device), MeshError> {
    let end = async |netlink: &Netlink, name: &str, mac| -> Result<VethEnd, MeshError> {
        let name = IfName::new(name)?;
        // If a link is created without a MAC address, udev may replace it at any later time. An
        // existing link keeps its address, since its neighbours know it.
        let found = netlink.link(&name).await?;
        Ok(VethEnd {
            name,
            alias: Alias::new("ingress host")?,
            mtu,
            mac: found.and_then(|link| link.mac).or(Some(mac)),
        })
    };
    let (our_mac, their_mac) = host_macs(number);
    let here = end(host, WEFT0, our_mac).await?;
    let there = end(inner, HOST0, their_mac).await?;
    match host.ensure_veth(&here, inner, &there).await {
        Err(error) if error.is_conflict() => {
            // The other end was destroyed with an earlier ingress namespace.
            delete_own_link(host, &here.name).await?;
            delete_own_link(inner, &there.name).await?;
            Ok(host.ensure_veth(&here, inner, &there).await?)
        }
        attached => Ok(attached?),
    }
}

async fn ensure_vxlan(
    underlay: &VxlanUnderlay,
    inner: &Netlink,
    mesh: &Mesh,
) -> Result<Device, MeshError> {
    let spec = VxlanSpec {
        name: IfName::new(VXI)?,
        alias: Alias::new("ingress")?,
        vni: Vni::new(weft_proto::addr::Vni::INGRESS.get())?,
        local: underlay.local,
        port: underlay.port,
        mtu: underlay.mtu,
        mac: Some(node_mac(mesh.number)),
    };
    match underlay.netlink.ensure_vxlan(&spec, inner).await {
        Err(error) if error.is_conflict() => {
            // The source address or the underlay changed: both are fixed for the device's life.
            delete_own_link(inner, &spec.name).await?;
            Ok(underlay.netlink.ensure_vxlan(&spec, inner).await?)
        }
        attached => Ok(attached?),
    }
}

/// Deletes a link, unless another program created it.
pub(super) async fn delete_own_link(netlink: &Netlink, name: &IfName) -> Result<(), NetlinkError> {
    match netlink.link(name).await? {
        Some(link) if link.purpose().is_some() => netlink.delete_link(name).await,
        Some(_) | None => Ok(()),
    }
}

/// Waits until a link has a carrier. The kernel reports it shortly after both ends are up, and
/// silently drops packets sent before.
pub(super) async fn wait_for_carrier(device: &Device) -> Result<(), MeshError> {
    if links::wait_for_carrier(device).await? {
        return Ok(());
    }
    Err(MeshError::NoCarrier(device.name().clone()))
}
