//! Implements a worker node: the agent, and the reconcilers that turn its assignments into running
//! tasks and kernel state. Processes and containers are run by the `weft_runtime` crate, and the data
//! plane is `weft_worker_network`.
//!
//! Assignments flow from the managers to the kernel, and task statuses flow back:
//!
//! - [`agent`]: holds the session with a manager, and publishes the desired state.
//! - [`reconciler`]: reconciles tasks and networks with that state, and reports what it has
//!   [`observed`].
//! - [`task`]: the lifecycle of one task: launch configuration, state machine and health checks.
//! - [`attachments`]: connects standalone containers to overlay networks.
//! - [`http_router`]: supervises the HTTP router process.
//! - [`volumes`]: reports the node's data, guards it when tasks start, and deletes removed volumes.
//!
//! State of the node:
//!
//! - [`storage`]: what survives a restart. [`db`] has the last assignments, for a start without managers.
//! - [`keys`]: WireGuard keys.
//! - [`describe`]: the node's resources, platform and addresses.
//!
//! Diagnostics:
//!
//! - [`health`]: the `/healthz`, `/readyz` and `/metrics` endpoints.
//! - [`metrics`]: the metrics of the agent, the tasks and the networks.
//! - [`stats`]: the use of CPU, memory and disk in the last week, for `weft stats`.
//! - [`trace`]: traces a connection through the kernel, for `weft explain`.
//!
//! [`assembly`] wires the parts that decide, for the daemon and the simulation. [`run`] adds the rest for
//! any data plane, and [`node`] does so for the kernel's.
#![forbid(unsafe_code)]

pub mod agent;
pub mod assembly;
pub mod attachments;
mod cluster_images;
pub mod components;
pub mod db;
pub mod describe;
#[cfg(test)]
pub mod fixture;
pub mod health;
pub mod http_router;
pub mod keys;
mod log_owners;
pub mod metrics;
pub mod node;
pub mod observed;
pub mod reconciler;
pub mod run;
pub mod stats;
pub mod storage;
pub mod task;
pub mod trace;
mod volume_jobs;
pub mod volumes;
