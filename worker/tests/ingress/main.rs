//! Tests the routing mesh with real packets: three hosts and an external client on one wire, tasks
//! behind the hosts, all in network namespaces.
#![allow(clippy::unwrap_used, reason = "a failed step of a test is a failed test")]

mod growth;
mod guest;
mod host_routes;
mod ipv6;
mod isolation;
mod lifecycle;
mod load_balancing;
mod node_access;
mod published_ports;
mod small_changes;
mod traffic;
mod world;
