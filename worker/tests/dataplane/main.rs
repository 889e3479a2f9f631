//! Tests the data plane with real packets between two nodes, each simulated by network namespaces.
#![allow(clippy::unwrap_used, reason = "a failed step of a test is a failed test")]

mod change;
mod drift;
mod encryption;
mod guest;
mod ipv6;
mod lifetime;
mod peers;
mod resolver;
mod separation;
mod traffic;
mod vip;
mod world;
