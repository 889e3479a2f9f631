//! Connects this node's tasks to overlay networks (VXLAN).
//!
//! - [`node_networks`] (pure): computes what this node's networks and tasks need from
//!   [`Desired`](crate::desired::Desired).
//! - [`overlay`]: one namespace per network, with a bridge, the VXLAN device and the anti-spoofing
//!   rules.
//! - [`task`]: one namespace per task, with its links, its virtual IPs and its DNS resolver.
//!
//! Their nftables tables are synchronized by [`rules`](crate::network::rules).

pub mod dataplane;
pub mod diff;
pub mod dns;
mod dns_records;
pub mod dns_standby;
pub mod drift;
pub mod encryption;
mod error;
mod etc_files;
#[cfg(test)]
pub(crate) mod fixture;
pub mod ingress;
mod mac;
mod netns_paths;
pub mod node_networks;
pub mod overlay;
pub mod peers;
pub mod rules;
mod service_view;
pub mod task;

pub use error::NetworkError;
pub use etc_files::{TaskFiles, hosts_file, task_files};
pub use mac::mac_of;
pub use netns_paths::NetnsPaths;
pub use service_view::{addresses, derived_ipv6, virtual_addresses};
