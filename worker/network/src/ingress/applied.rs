//! Records what a round has set up, so that the next one reads nothing from the kernel.

use std::net::IpAddr;

use weft_kernel::monitor::KernelObject;
use weft_kernel::netlink::{PROTOCOL_OURS, TABLE_MAIN};

use super::apply_routes::Forwarding;
use super::devices::IngressDevices;
use super::mesh::Mesh;
use super::names::{TASKS, port_name};
use super::reply_routing::ReplyRouting;
use super::routes::{MeshLinks, derived_ipv6};
use super::topology::Topology;

/// The state of the mesh after a round in which everything worked.
#[derive(Debug)]
pub(super) struct Applied {
    pub(super) mesh: Mesh,
    pub(super) topology: Topology,
    pub(super) paths: Paths,
}

/// The devices of the mesh, and the routes through them.
#[derive(Debug)]
pub(super) struct Paths {
    pub(super) devices: IngressDevices,
    pub(super) replies: ReplyRouting,
    pub(super) links: MeshLinks,
    pub(super) forwarding: Forwarding,
}

impl Applied {
    /// Returns false if an object of the host's namespace is certainly not part of the mesh.
    pub(super) fn host_needs(&self, object: &KernelObject) -> bool {
        let KernelObject::Route(table, to, _) = object else {
            return true;
        };
        self.paths.forwarding.host.contains_key(&(*table, *to))
    }

    /// The same for the ingress namespace.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others may be needed")]
    pub(super) fn inner_needs(&self, object: &KernelObject) -> bool {
        let Forwarding { inner, neighbours, fdb, .. } = &self.paths.forwarding;
        match object {
            KernelObject::Link(name) if name.starts_with(TASKS.trim_end_matches('*')) => {
                let mut offsets = self.mesh.tasks.keys();
                offsets.any(|offset| port_name(*offset).is_ok_and(|own| own.as_str() == name))
            }
            KernelObject::Route(table, to, protocol) => {
                *protocol == PROTOCOL_OURS && inner.contains_key(&(*table, *to))
            }
            KernelObject::Neighbour(ip) => {
                let host = IpAddr::V4(self.mesh.slice.host());
                let of_task = inner.contains_key(&(TABLE_MAIN, (*ip).into()));
                of_task || neighbours.contains_key(ip) || [host, derived_ipv6(host)].contains(ip)
            }
            KernelObject::Forwarding(mac) => fdb.contains_key(mac),
            _ => true,
        }
    }
}
