//! Records the topology that the mesh's devices and routes were set up for. Most rounds only change
//! the backends of published ports, and can skip them. Pure.

use std::collections::BTreeMap;
use std::net::IpAddr;

use weft_kernel::netns::{Netns, NetnsId};
use weft_proto::TaskId;

use super::devices::VxlanUnderlay;
use super::mesh::Mesh;

/// Everything that devices, veth pairs and routes depend on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Topology {
    inner: NetnsId,
    underlay: (NetnsId, IpAddr, u16, u32),
    tasks: BTreeMap<TaskId, NetnsId>,
    /// The mesh without its published ports.
    mesh: Mesh,
}

impl Topology {
    /// Returns the topology of this mesh; `None` if a namespace cannot be identified, which then
    /// has to be checked in every round.
    pub(super) fn of(
        mesh: &Mesh,
        inner: NetnsId,
        underlay: &VxlanUnderlay,
        tasks: &BTreeMap<TaskId, Netns>,
    ) -> Option<Topology> {
        let outer = underlay.netlink.netns().id().ok()?;
        let tasks = tasks.iter().map(|(id, netns)| Some((*id, netns.id().ok()?)));
        Some(Topology {
            inner,
            underlay: (outer, underlay.local, underlay.port, underlay.mtu),
            tasks: tasks.collect::<Option<_>>()?,
            mesh: mesh.without_ports(),
        })
    }
}
