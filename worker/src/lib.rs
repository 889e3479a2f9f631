//! Implements a worker node: the agent, and the reconcilers that turn its assignments into kernel
//! state.
#![forbid(unsafe_code)]

pub mod agent;
pub mod dataplane;
pub mod db;
pub mod describe;
pub mod desired;
pub mod diff;
pub mod dns;
pub mod dns_standby;
pub mod drift;
pub mod encryption;
#[cfg(test)]
mod fixture;
pub mod health;
pub mod http_router;
pub mod ingress;
pub mod keys;
pub mod metrics;
pub mod network;
pub mod node;
pub mod observed;
pub mod peers;
pub mod reconciler;
pub mod rules;
pub mod run;
pub mod task;
pub mod trace;
pub mod volumes;
