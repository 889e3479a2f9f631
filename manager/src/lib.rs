//! Implements a manager: the Raft-replicated state, the control loops that reconcile it, and the
//! gRPC services for users and nodes.
#![forbid(unsafe_code)]

pub mod acme;
pub mod agents;
pub mod api;
pub mod auth;
pub mod blobs;
pub mod ca;
pub mod consensus;
mod dns_provider;
mod grpc_status;
mod judge;
pub mod leader;
pub mod membership;
mod metrics;
mod notifier;
mod oidc;
mod peer;
mod rate_limit;
pub mod registries;
pub mod request_context;
pub mod run;
pub mod store;
mod volume_jobs;
