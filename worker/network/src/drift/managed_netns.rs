//! Identifies the network namespaces that Weft manages, and which objects in them belong to it.
//! Pure.

use std::fmt;
use std::net::IpAddr;
use weft_kernel::monitor::KernelObject;
use weft_kernel::netlink::PROTOCOL_OURS;
use weft_proto::ipv6::MESH;
use weft_proto::{NetworkId, TaskId};

/// A network namespace that contains objects of Weft.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ManagedNetns {
    /// The host's namespace, shared with all other programs.
    Host,
    /// The namespace of the routing mesh.
    Ingress,
    /// The namespace of the encrypted tunnel.
    Encryption,
    /// The namespace of an overlay network.
    Network(NetworkId),
    /// The namespace of a task.
    Task(TaskId),
}

/// Names of Weft's link and nftables table in the host's namespace.
const HOST_LINK: &str = "weft0";
const HOST_TABLE: &str = "weft";

impl ManagedNetns {
    /// Returns true if an object may be Weft's. In the host's namespace other programs change
    /// theirs all the time.
    pub(super) fn concerns(self, object: &KernelObject) -> bool {
        if self != Self::Host {
            return true;
        }
        match object {
            KernelObject::Link(name) | KernelObject::Address(_, Some(name)) => name == HOST_LINK,
            KernelObject::Table(table)
            | KernelObject::Chain(table, _)
            | KernelObject::Set(table, _)
            | KernelObject::FilterRule(table, _)
            | KernelObject::Elements(table, _) => table == HOST_TABLE,
            KernelObject::Route(_, _, protocol) => *protocol == PROTOCOL_OURS,
            // The kernel drops them when the link gets another Ethernet address: then the other
            // end's entry is wrong too.
            KernelObject::Neighbour(IpAddr::V6(ip)) => MESH.contains(ip),
            KernelObject::Unknown => true,
            KernelObject::Address(_, None)
            | KernelObject::RoutingRule
            | KernelObject::Forwarding(_)
            | KernelObject::Neighbour(IpAddr::V4(_)) => false,
        }
    }
}

impl fmt::Display for ManagedNetns {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Host => f.write_str("host"),
            Self::Ingress => f.write_str("ingress"),
            Self::Encryption => f.write_str("encryption"),
            Self::Network(id) => write!(f, "network {id}"),
            Self::Task(id) => write!(f, "task {id}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_the_hosts_neighbours_only_those_in_the_mesh_are_ours() {
        let concerns = |ip: &str| {
            let neighbour = KernelObject::Neighbour(ip.parse().unwrap());
            ManagedNetns::Host.concerns(&neighbour)
        };
        assert!(concerns("fd78:4ae5:347b::aff:1fd"));
        assert!(!concerns("fe80::1") && !concerns("192.0.2.1"));
    }
}
