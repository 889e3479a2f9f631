//! Takes an overlay network from one applied state to the next, without reading it from the kernel.

use super::apply::{OverlayDevices, apply_all};
use super::observe::ForwardingState;
use super::plan::{differences, plan};
use super::{BRIDGE, TUNNEL, anti_spoofing, port_name};
use crate::error::NetworkError;
use crate::node_networks::Overlay;
use crate::rules::TableSync;
use std::collections::BTreeSet;
use weft_kernel::monitor::KernelObject;
use weft_kernel::netlink::PROTOCOL_OURS;

/// Applies the endpoints that differ between `applied` and `wanted`. Returns false, and
/// changes nothing, if more than endpoints differs. `guard` keeps the anti-spoofing rules.
///
/// # Errors
/// Fails if the kernel rejects a change; the state is unknown then.
pub async fn update(
    devices: &OverlayDevices,
    guard: &mut TableSync,
    applied: &Overlay,
    wanted: &Overlay,
) -> Result<bool, NetworkError> {
    let of = || format!("network {}", wanted.id);
    let named = |cause| NetworkError::Name { of: of(), cause };
    let Some([from, to]) = differences(applied, wanted) else {
        return Ok(false);
    };
    if from.ports != to.ports {
        let rules = anti_spoofing::rules(wanted, &BTreeSet::new()).map_err(named)?;
        let synced = guard.sync(devices.netlink.netns(), rules).await;
        synced.map_err(|cause| NetworkError::Rules { of: of(), cause })?;
    }
    let departed = from.ports.keys().filter(|task| !to.ports.contains_key(task));
    let ports = departed.map(|task| port_name(*task)).collect::<Result<_, _>>().map_err(named)?;
    apply_all(devices, ports, plan(&ForwardingState::of(&from), &to))
        .await
        .map_err(|cause| NetworkError::Link { of: of(), cause: Box::new(cause) })?;
    Ok(true)
}

/// Returns false if an object in the network's namespace is certainly not part of `overlay`.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others may be needed")]
pub fn needs(overlay: &Overlay, object: &KernelObject) -> bool {
    match object {
        KernelObject::Link(name) => {
            let is_port = |task| port_name(task).is_ok_and(|port| port.as_str() == name);
            [BRIDGE, TUNNEL].contains(&name.as_str()) || overlay.ports.keys().copied().any(is_port)
        }
        KernelObject::Neighbour(ip) => {
            let mut local = overlay.ports.values().flat_map(|port| port.ips());
            overlay.remotes.contains_key(ip) || local.any(|own| own == *ip)
        }
        KernelObject::Forwarding(mac) => {
            overlay.remotes.values().any(|remote| remote.mac == *mac)
                || overlay.ports.values().any(|port| port.mac == *mac)
        }
        // The kernel gives each link a route for multicast.
        KernelObject::Route(_, _, protocol) => *protocol == PROTOCOL_OURS,
        _ => true,
    }
}
