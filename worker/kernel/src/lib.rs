//! Provides safe bindings to the Linux kernel, mostly its networking. Independent of clusters.
//!
//! - [`netns`]: network namespaces.
//! - [`netlink`]: links, addresses, routes, rules, neighbours and forwarding entries.
//! - [`nft`], [`conntrack`]: nftables and connection tracking.
//! - [`ipvs`]: the kernel's layer-4 load balancer.
//! - [`wireguard`]: keys and peers of kernel WireGuard devices.
//! - [`monitor`]: notifications about network changes.
//! - [`echo`]: ICMP echo (ping).
//! - [`tcp_listeners`], [`tcp_challenge`]: list TCP sockets, and make idle ones send.
//! - [`sysctl`], [`sysfs`]: network settings.
//! - [`durable`]: atomic, crash-safe file writes.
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
pub mod socket_buffer;
pub mod sysctl;
pub mod sysfs;
pub mod tcp_challenge;
pub mod tcp_listeners;
pub mod wireguard;
