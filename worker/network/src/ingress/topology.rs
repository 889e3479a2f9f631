//! Records the topology that the mesh's devices were set up for. Most rounds only change its
//! members, and can skip them. Pure.

use std::net::IpAddr;

use weft_kernel::netns::{NetnsError, NetnsId};

use super::devices::VxlanUnderlay;
use super::mesh::Mesh;

/// Everything that the VXLAN device and the veth pair to the host depend on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Topology {
    inner: NetnsId,
    underlay: (NetnsId, IpAddr, u16, u32),
    mesh: Mesh,
}

impl Topology {
    /// Returns the topology of this mesh.
    pub(super) fn of(
        mesh: &Mesh,
        inner: NetnsId,
        underlay: &VxlanUnderlay,
    ) -> Result<Topology, NetnsError> {
        let outer = underlay.netlink.netns().id()?;
        Ok(Topology {
            inner,
            underlay: (outer, underlay.local, underlay.port, underlay.mtu),
            mesh: mesh.for_devices(),
        })
    }
}
