//! Detects and repairs configuration drift: links, routes, neighbour entries and firewall rules
//! that another program deleted.
//!
//! The kernel reports every deletion over netlink. One that happens while the daemon is not
//! reconciling was made by another program, so the next round checks that namespace again. What it
//! then restores is a repair: logged and counted.
//!
//! - `managed_netns` (pure): the namespaces that Weft manages, and which objects in them belong to
//!   it.
//! - `repair_tracker` (pure): decides when to check a namespace, and what counts as a repair.
//! - `monitor`: listens to netlink notifications, and invalidates nftables tables that were
//!   changed.

mod managed_netns;
mod monitor;
mod repair_tracker;

pub use managed_netns::ManagedNetns;
pub use monitor::DriftMonitor;
