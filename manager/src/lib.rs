//! Implements a manager: the Raft-replicated state, the control loops that reconcile it, and the
//! gRPC services for users and nodes.
#![forbid(unsafe_code)]

pub mod access;
pub mod acme;
pub mod admission;
pub mod agents;
pub mod allocator;
pub mod api;
pub mod attachments;
pub mod authz;
pub mod blobs;
pub mod ca;
mod compat;
pub mod consensus;
pub mod dispatcher;
pub mod drain;
pub mod entropy;
pub mod http_routing;
pub mod keys;
pub mod leader;
pub mod logs;
pub mod managers;
pub mod membership_service;
pub mod metrics;
mod nat;
mod notifications;
mod notifier;
pub mod orchestrator;
pub mod peer;
pub mod propose;
pub mod quorum;
pub mod recovery;
mod registry_logins;
pub mod request_context;
pub mod run;
pub mod scheduler;
pub mod secret_or_config;
pub mod sessions;
mod status;
pub mod store;
mod stored_images;
pub mod trace;
pub mod users;
pub mod vault;
pub mod volume_job_service;
pub mod volume_jobs;
pub mod volumes;

#[cfg(test)]
mod fixture;
