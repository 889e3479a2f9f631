//! Implements a worker node: the agent, and the reconcilers that turn its assignments into kernel
//! state.
#![forbid(unsafe_code)]

pub mod agent;
pub mod db;
pub mod describe;
pub mod desired;
#[cfg(test)]
mod fixture;
pub mod health;
pub mod http_router;
pub mod keys;
pub mod metrics;
pub mod network;
pub mod node;
pub mod observed;
pub mod reconciler;
pub mod run;
pub mod task;
pub mod trace;
pub mod volumes;
