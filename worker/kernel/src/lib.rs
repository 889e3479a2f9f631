//! Safe bindings to the Linux kernel's networking: network namespaces, links, addresses, routes,
//! neighbours, forwarding entries, connection tracking, listening sockets, nftables, IPVS, WireGuard, ICMP echo,
//! sysctls and sysfs. Knows Linux and nothing about clusters.
#![forbid(unsafe_code)]

pub mod conntrack;
pub mod durable;
pub mod echo;
pub mod ipvs;
pub mod monitor;
pub mod netlink;
pub mod netns;
pub mod nft;
mod route_request;
pub mod sysctl;
pub mod sysfs;
pub mod tcp_listeners;
pub mod wireguard;
