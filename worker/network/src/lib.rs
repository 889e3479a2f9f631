//! Implements the node's data plane: everything that connects tasks to each other and to the
//! outside.
//!
//! [`dataplane`] is the entry point. Each of its rounds computes the networks that the
//! [`Desired`](weft_desired::Desired) state requires ([`node_networks`], pure), and applies them:
//!
//! - [`encryption`]: the WireGuard tunnel between nodes.
//! - [`overlay`]: one namespace per network, with a bridge, a VXLAN device and anti-spoofing rules.
//! - [`task`]: one namespace per task, with its links, its virtual IPs and its DNS resolver. A VPN
//!   gets a second one as its [gateway](task::gateway).
//! - [`ingress`]: the routing mesh for published ports, and the tasks' outbound traffic.
//!
//! Between rounds:
//!
//! - [`dns`]: serves the tasks' DNS queries (service discovery).
//! - [`dns_standby`]: the process that serves them while the daemon is down.
//! - [`peers`]: probes other nodes, and ejects unresponsive ones from load balancing.
//! - [`drift`]: detects configuration that other programs deleted, and triggers its repair.
//! - [`firewall`]: reads the firewalls of other programs, and lets the routing mesh through them.
//! - [`kernel_settings`], [`kernel_tables`]: keep the machine's sysctls, and watch what they limit.
//!
//! Shared building blocks:
//!
//! - [`rules`]: synchronizes nftables tables, and assigns load balancing slots.
//! - [`host_network`]: reads the machine's own addresses and routes.
//! - [`diff`]: computes the difference between installed and desired entries.
#![forbid(unsafe_code)]

pub mod dataplane;
pub mod diff;
pub mod dns;
mod dns_records;
pub mod dns_standby;
pub mod drift;
pub mod encryption;
mod endpoint_changes;
mod error;
mod etc_files;
pub mod firewall;
#[cfg(any(test, feature = "test-util"))]
pub mod fixture;
pub mod host_network;
pub mod ingress;
mod ipv6_relay;
pub mod kernel_settings;
pub mod kernel_tables;
mod links;
mod lost_tasks;
mod mac;
mod netns_paths;
pub mod node_networks;
pub mod overlay;
pub mod peers;
pub mod ping;
pub mod router_ports;
pub mod rules;
pub mod service_view;
mod stack_names;
pub mod task;

pub use error::NetworkError;
pub use etc_files::{TaskFiles, hosts_file, task_files};
pub use mac::mac_of;
pub use netns_paths::NetnsPaths;
pub use service_view::{addresses, derived_ipv6, virtual_addresses};

/// Interface for published ports and egress, in a task's namespace or in that of its gateway.
const EXT0: &str = "ext0";
