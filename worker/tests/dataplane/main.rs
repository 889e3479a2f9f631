//! Tests the data plane with real packets between two nodes, each simulated by network namespaces.
#![allow(clippy::unwrap_used, reason = "a failed step of a test is a failed test")]

mod drift;
mod encryption;
mod external_changes;
mod guest;
mod ipv6;
mod isolation;
mod lifecycle;
mod peers;
mod resolver;
mod traffic;
mod vip;
mod vip_changes;
mod world;
