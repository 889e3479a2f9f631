//! Holds the state of a cluster, and the rules by which managers act on it: orchestration, scheduling,
//! addresses, admission, volumes, routes, problems and notifications.
//!
//! Nothing here does I/O. Time and random bits are arguments.
#![forbid(unsafe_code)]

pub mod admission;
pub mod allocator;
pub mod caller;
pub mod entropy;
#[cfg(any(test, feature = "test-util"))]
pub mod fixture;
pub mod http_routing;
pub mod images;
pub mod job_overlap;
pub mod membership;
pub mod network;
pub mod notifications;
pub mod orchestrator;
pub mod planner;
pub mod problems;
pub mod public_dns;
pub mod releases;
pub mod retry_after;
pub mod scheduler;
pub mod secret_or_config;
pub mod shared_network;
pub mod store;
pub mod transaction;
pub mod upgrade;
pub mod volume_jobs;
pub mod volumes;
