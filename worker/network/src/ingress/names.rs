//! Defines names, numbers and addresses of the mesh's kernel objects.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use weft_kernel::netlink::{Alias, BadName, IfName, Mac};
use weft_kernel::nft::Value;
use weft_proto::TaskId;
use weft_proto::addr::NodeNumber;

/// Host's end of the veth pair to the ingress namespace.
pub(super) const WEFT0: &str = "weft0";
/// Ingress namespace's end of that pair.
pub(super) const HOST0: &str = "host0";
/// VXLAN device to the ingress namespaces of other nodes.
pub(super) const VXI: &str = "vxi";
/// Matches our ends of all tasks' veth pairs: no other name in the ingress namespace begins with
/// `t`.
pub(super) const TASKS: &str = "t*";
/// Name of our nftables tables, in the host's and in the ingress namespace.
pub(super) const TABLE: &str = "weft";

/// Mark bit of replies to connections that came over the mesh. The lower bits hold the number of
/// the node that they came from.
pub(super) const ORIGIN: u32 = 0x1_0000;
/// Routing table for replies to published ports, in the ingress namespace and in those of tasks,
/// where no other program has tables.
pub(super) const REPLY_TABLE: u32 = 100;
/// Priority of the policy routing rule for that table: before the main table.
pub(super) const REPLY_PRIORITY: u32 = 100;
/// Next hop of those replies. No host has this address: the destination MAC is rewritten at egress.
pub(super) const REPLY_NEXT_HOP: Ipv4Addr = Ipv4Addr::new(169, 254, 255, 254);
/// Ethernet address of that next hop.
pub(super) const REPLY_MAC: Mac = Mac([2, 0xff, 0xff, 0xff, 0xff, 0xff]);

/// Returns the path at which the ingress namespace is mounted.
pub(super) fn netns_path(run_dir: &Path) -> PathBuf {
    run_dir.join("netns").join("ingress")
}

/// Returns the firewall mark of replies to a node.
pub(super) fn mark_of(number: NodeNumber) -> u32 {
    ORIGIN + u32::from(number.get())
}

/// Returns the Ethernet address of a node's VXLAN device.
pub(super) fn node_mac(number: NodeNumber) -> Mac {
    let [high, low] = number.get().to_be_bytes();
    Mac([2, 0xff, 0, 0, high, low])
}

/// Returns the Ethernet addresses of the veth pair between the host and the ingress namespace: the
/// host's end, and the other.
pub(super) fn host_macs(number: NodeNumber) -> (Mac, Mac) {
    let [high, low] = number.get().to_be_bytes();
    let mac = |end| Mac([2, 0xff, end, high, low, 0]);
    (mac(3), mac(4))
}

/// Returns the Ethernet addresses of a task's veth pair: our end, and the task's.
pub(super) fn port_macs(number: NodeNumber, offset: u16) -> (Mac, Mac) {
    let ([high, low], [slice, host]) = (number.get().to_be_bytes(), offset.to_be_bytes());
    let mac = |end| Mac([2, 0xff, slice << 4 | end, high, low, host]);
    (mac(1), mac(2))
}

/// Returns the name of our end of a task's veth pair.
pub(super) fn port_name(offset: u16) -> Result<IfName, BadName> {
    IfName::new(format!("t{offset}"))
}

/// Returns that name as an element of an nftables set.
pub(super) fn task_link(offset: u16) -> Value {
    Value::Ifname(format!("t{offset}"))
}

/// Returns the link alias of both ends of a task's veth pair.
pub(super) fn port_alias(task: TaskId) -> Result<Alias, BadName> {
    Alias::new(format!("ingress {task}"))
}
