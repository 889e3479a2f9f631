//! Allocates addresses, subnets, VXLAN identifiers, ports and node numbers.
//!
//! All choices are pure functions of a view. Two managers may make the same choice concurrently;
//! the store's unique claims let one of them win, and the other retries (optimistic concurrency).

mod address_need;
mod growth;
mod ipam;
mod number;
mod plan;
mod port;
mod removed_network;
mod replica_address;
mod service;
mod vip;

#[cfg(test)]
mod growth_tests;
#[cfg(test)]
mod tests;

pub use address_need::{Shortage, least_demand, network_demand, service_demand, shortage};
pub use growth::{Growth, GrowthError, MAX_ADDED_SUBNETS, check_growth};
pub use ipam::{check_address, choose_subnet, choose_subnet6};
pub use number::{choose_node_number, choose_vni, extra_slices};
pub use plan::{Allocator, plan, plan_services};
pub use port::{GivenPorts, check_host_ports, choose_ports};
pub use removed_network::unused_removed_networks;
pub use replica_address::left_addresses;
pub use vip::{Vips, choose_vips};

use ipnet::{IpNet, Ipv6Net};
use std::net::IpAddr;
use weft_proto::Name;
use weft_proto::spec::Protocol;

/// Reason why an allocation failed, for users.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AllocateError {
    /// Every address of a network is in use, and it does not grow.
    #[error("network {network} ({ranges}) has no free address left: {why}")]
    Addresses {
        /// The network's name.
        network: Name,
        /// Its subnets, or the range that addresses are allocated from.
        ranges: String,
        /// Why it does not grow.
        why: GrowthError,
    },
    /// The requested address is outside the ranges of the network.
    #[error("invalid address {addr} for network {network}: expected one {ranges}")]
    NoSuchAddress {
        /// The address.
        addr: IpAddr,
        /// The network's name.
        network: Name,
        /// The first and the last address of each subnet.
        ranges: String,
    },
    /// The requested address is in use.
    #[error(
        "{addr} on network {network} is in use by {holder}: choose another one, outside the \
         network's IP range if it has one"
    )]
    AddressTaken {
        /// The address.
        addr: IpAddr,
        /// The network's name.
        network: Name,
        /// Object that has it.
        holder: String,
    },
    /// The requested address was reserved when the network was created.
    #[error("{addr} on network {network} is reserved for {holder}: choose another one")]
    AddressReserved {
        /// The address.
        addr: IpAddr,
        /// The network's name.
        network: Name,
        /// Name that it is reserved for.
        holder: Name,
    },
    /// An address was requested for a service without a virtual IP.
    #[error("with --endpoint-mode dnsrr a service has no address of its own: omit ip={addr}")]
    NoVirtualAddress {
        /// The address.
        addr: IpAddr,
    },
    /// No subnet of this size is free.
    #[error(
        "no free /{prefix} is left in the cluster's address pools: specify a subnet outside them \
         (--subnet, or ipam in a stack file)"
    )]
    Subnets {
        /// Prefix length.
        prefix: u8,
    },
    /// No IPv6 subnet is free.
    #[error(
        "no IPv6 subnet is left in the cluster's address pools: specify one with --subnet, or \
         create the network with --ipv6=false"
    )]
    Subnets6,
    /// The two requested subnets do not match.
    #[error(
        "subnet {subnet6} is smaller than {subnet}, and each task has an address in both: choose a larger IPv6 --subnet, /64 is usual"
    )]
    SubnetTooSmall {
        /// IPv6 subnet.
        subnet6: Ipv6Net,
        /// IPv4 subnet.
        subnet: IpNet,
    },
    /// The requested subnet contains a node's address.
    #[error(
        "subnet {subnet} contains {addr}, the address of node {node}: tasks could not reach it; choose another --subnet"
    )]
    SubnetHoldsNode {
        /// The subnet.
        subnet: IpNet,
        /// The node's address.
        addr: IpAddr,
        /// The node's host name.
        node: String,
    },
    /// The requested subnet overlaps the ingress pool.
    #[error("subnet {subnet} overlaps the ingress pool {pool}: choose another --subnet")]
    SubnetInIngress {
        /// The subnet.
        subnet: IpNet,
        /// The pool.
        pool: IpNet,
    },
    /// All 16 million VXLAN identifiers are in use.
    #[error("no VXLAN identifier is left: remove networks")]
    Vnis,
    /// The requested port belongs to another service.
    #[error(
        "port {port}/{protocol} is published by service {holder} already: choose another one or remove it there"
    )]
    PortTaken {
        /// The port.
        port: u16,
        /// Its protocol.
        protocol: Protocol,
        /// Service that has it.
        holder: String,
    },
    /// All automatic ports are in use.
    #[error("no port out of 30000-32767 is left: specify one with --publish PORT:TARGET")]
    Ports,
    /// All slices of the ingress pool are in use.
    #[error(
        "the ingress pool has no free /24 for another node: add a range with \"weft cluster update \
         --ingress-addr-pool-add CIDR\", or remove unused nodes (weft node rm)"
    )]
    Nodes,
    /// Nothing can be allocated before the cluster exists.
    #[error("the cluster has no state yet")]
    NoCluster,
}
