//! Drains connections before a task stops: decides when no node sends traffic to it any more. Pure.
//!
//! A task that takes traffic is stopped only after every node that could send to it has removed it
//! from load balancing. Heartbeats carry the revision of the state that a node's kernel is
//! programmed with, so the leader only compares revisions, without requests or sleeps.

mod connection_draining;
mod traffic_sources;

#[cfg(test)]
mod tests;

pub use connection_draining::{Plan, plan};
pub use traffic_sources::TrafficSources;
