//! Gives a task that can change its own network the view that Docker gives a container.
//!
//! VPN images name `eth0` in their firewalls, admit what is routed directly there, and take a missing
//! IPv6 route as the end of IPv6. A second link to the outside would pass all of that by. So the link
//! to the routing mesh ends in a namespace of its own, which is the task's router:
//!
//! ```text
//! task           gateway
//! eth0 ──── task0 ─ br0 ─ net0 ──── the overlay network
//!                    │ NAT
//!                   ext0 ────────── the routing mesh
//! ```
//!
//! The task cannot touch that namespace. `plan` and `rules` are pure.

mod apply;
mod plan;
mod rules;

pub use apply::Gateway;
pub use plan::GatewayPlan;
pub(crate) use plan::LONE_ADDRESS;

use weft_desired::Desired;
use weft_proto::assignment::NetworkRecord;
use weft_proto::object::Task;

/// Checks whether a task gets a gateway. One without IPv6 needs it for the IPv6 clients of its ports. A
/// standalone container has its engine's.
pub(crate) fn has_gateway(task: &Task) -> bool {
    task.standalone.is_none() && (super::may_have_firewall(task) || disables_ipv6(task))
}

/// Checks whether a network gives a task with a gateway a way out by IPv6.
pub(crate) fn leads_out_by_ipv6(network: &NetworkRecord, task: &Task) -> bool {
    let has_ipv6 = network.subnets().all().any(|subnet| subnet.addr().is_ipv6());
    has_ipv6 && !network.internal && !disables_ipv6(task)
}

/// Checks whether a task may open connections by IPv6 through the routing mesh.
pub(crate) fn may_call_by_ipv6(task: &Task, desired: &Desired) -> bool {
    let mut networks = task.spec.networks.iter().filter_map(|it| desired.networks.get(&it.id));
    !has_gateway(task) || networks.any(|network| leads_out_by_ipv6(network, task))
}

/// Checks whether the sysctls of a task turn IPv6 off for all its links.
fn disables_ipv6(task: &Task) -> bool {
    let value = task.spec.options.sysctls.get("net.ipv6.conf.all.disable_ipv6");
    value.is_some_and(|value| value != "0")
}
