//! Serves the control API, which the CLI and other clients use. Any manager can serve any call.
//!
//! `server` routes each RPC to the `handlers` of its object (`service`, `node`, ...). A handler reads
//! a state, computes changes with a pure function in that object's module, and proposes them. It
//! does not act on the cluster itself: the control loops reconcile toward the changed state.
//!
//! A call that failed because no leader responded may still have been committed. Retrying is safe:
//! with the same `request_id` it is idempotent. Without one, repeated updates and removals succeed
//! or report that the object is gone, and repeated creations are rejected because the name is
//! taken.

mod audit;
mod blocking;
mod cluster;
mod control_service;
mod dry_run;
pub(crate) mod error;
mod explain;
mod feature_gate;
mod flow_control;
mod http_routes;
mod idempotency;
mod image;
mod lookup;
mod network;
mod node;
mod problem;
mod public_dns;
mod receiver;
mod redact;
mod release;
mod replica;
mod secret_or_config;
mod server;
mod service;
mod size_limit;
mod stats;
mod task;
mod user;
mod volume;
mod watch;

#[cfg(test)]
mod tests;

pub use crate::api::cluster::autolock::handlers::ManagerLocks;
pub use crate::api::image::digest::{FoundImage, ImageRegistries, RegistryError};
pub use crate::api::node::members::Members;
pub use control_service::ControlService;
pub use flow_control::FlowControl;
pub use replica::Replica;
