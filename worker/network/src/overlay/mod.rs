//! Manages an overlay network on this node: a namespace with a bridge that connects the local
//! tasks, and a VXLAN device that connects other nodes. Forwarding and neighbour entries are
//! static, not learned, so only broadcast and multicast are flooded between nodes.

pub(crate) mod alias;
mod anti_spoofing;
mod apply;
mod observe;
mod path_check;
mod plan;
mod update;

pub(crate) use apply::disable_bridge_netfilter;
pub use apply::{OverlayDevices, delete_tunnel, ensure, remove, sync_forwarding};
pub use observe::{attached_tasks, open, traffic};
pub use path_check::{PathEnd, missing_path_elements};
pub use update::{needs, update};

use weft_kernel::netlink::{BadName, IfName};
use weft_proto::TaskId;

/// Name of the bridge, the same in every network's namespace.
pub(crate) const BRIDGE: &str = "br0";

/// Name of the VXLAN device. The anti-spoofing rules accept everything that comes from it.
const TUNNEL: &str = "vx0";

/// Returns the name of a task's bridge port, from the end of its identifier: 14 of 25 characters
/// hold 72 bits.
pub(crate) fn port_name(task: TaskId) -> Result<IfName, BadName> {
    let tail = task.as_str().get(11..).unwrap_or_default();
    IfName::new(format!("t{tail}"))
}
