//! Implements a manager: the Raft-replicated state, the control loops that reconcile it, and the
//! gRPC services for users and nodes.
#![forbid(unsafe_code)]

pub mod agents;
pub mod allocator;
pub mod api;
pub mod auth;
pub mod ca;
mod compat;
pub mod consensus;
pub mod dns_provider;
pub mod entropy;
mod error_kind;
mod grpc_status;
pub mod http_routing;
pub mod images;
pub mod leader;
pub mod membership;
pub mod metrics;
pub mod network;
mod notifications;
pub mod orchestrator;
mod problems;
mod public_dns;
pub mod run;
pub mod scheduler;
pub mod secret_or_config;
pub mod store;
pub mod volumes;

#[cfg(test)]
mod fixture;
