//! Sets up the links of tasks, their gateways and the routing mesh.

use ipnet::IpNet;
use std::time::Duration;
use weft_kernel::netlink::{AddressOptions, Device, Netlink, NetlinkError, OperState, VethEnd};
use weft_kernel::sysctl::{self, SysctlError};

/// Polls of a link's carrier, for three seconds in total: the kernel's link watcher reports up to
/// one second late.
const CARRIER_POLLS: u32 = 600;
const CARRIER_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Waits until a link has a carrier; false after the timeout. The kernel reports it shortly after
/// both ends are up, and silently drops packets sent before.
pub(crate) async fn wait_for_carrier(device: &Device) -> Result<bool, NetlinkError> {
    for _ in 0..CARRIER_POLLS {
        if device.observe().await?.oper == OperState::Up {
            return Ok(true);
        }
        tokio::time::sleep(CARRIER_POLL_INTERVAL).await;
    }
    Ok(false)
}

/// Creates or adopts a veth pair. An incomplete or mismatched pair is recreated.
pub(crate) async fn ensure_veth(
    outside: &Netlink,
    port: &VethEnd,
    inside: &Netlink,
    eth: &VethEnd,
) -> Result<(Device, Device), NetlinkError> {
    let made = outside.ensure_veth(port, inside, eth).await;
    match made {
        Err(error) if error.is_conflict() => {
            outside.delete_link(&port.name).await?;
            inside.delete_link(&eth.name).await?;
            outside.ensure_veth(port, inside, eth).await
        }
        Ok(_) | Err(_) => made,
    }
}

/// Turns IPv6 off for a link. It would otherwise have a multicast route, and VPN clients take any
/// route of IPv6 as a way to their servers.
pub(crate) fn disable_ipv6(eth: &Device) -> Result<(), SysctlError> {
    let (netns, key) =
        (eth.netlink().netns(), format!("net/ipv6/conf/{}/disable_ipv6", eth.name()));
    // The setting is missing where the kernel has no IPv6, or the link's MTU is too small for it.
    if sysctl::get(netns, &key).is_ok() {
        sysctl::set(netns, &key, "1")?;
    }
    Ok(())
}

/// Sets a link up, unless it is up already.
pub(crate) async fn ensure_up(device: &Device) -> Result<(), NetlinkError> {
    if device.observe().await?.up {
        return Ok(());
    }
    device.set_up().await
}

/// Sets the only address of a link within the address's family.
pub(crate) async fn set_only_address(device: &Device, wanted: IpNet) -> Result<(), NetlinkError> {
    let mut there = false;
    for found in device.addresses().await? {
        if found.net == wanted {
            there = true;
        } else if found.net.addr().is_ipv4() == wanted.addr().is_ipv4() {
            device.delete_address(found.net).await?;
        }
    }
    if there {
        return Ok(());
    }
    // No other host can have the address, so skip duplicate address detection.
    let at_once = AddressOptions { nodad: true, ..AddressOptions::default() };
    device.add_address(wanted, at_once).await
}
