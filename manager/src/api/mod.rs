//! Serves the control API, which the command line and other programs use; any manager answers.
//!
//! Each handler reads a state, decides in a pure function in the file of its object, and proposes
//! the changes. It carries nothing out itself: the control loops reconcile towards the changed
//! state.
//!
//! A call that failed because no leader answered may still have been committed. Retrying is safe:
//! with the same `request_id` it is idempotent. Without one, updates and removals that were done
//! already succeed or say that the object is gone, and creations are refused because the name is
//! taken.

mod access;
mod applied_endpoints;
mod audit;
mod autolock;
mod backup;
mod blocking;
mod ca;
mod cluster;
mod container;
mod control_service;
mod error;
mod explain;
mod feasible;
mod feature_gate;
mod files;
mod handlers;
mod http_routes;
mod idempotency;
mod image;
mod keys;
mod logs;
mod lookup;
mod members;
mod mode;
mod network;
mod node;
mod port;
mod relabel;
mod replica;
mod secret_or_config;
mod server;
mod service;
mod silent_registries;
mod size;
mod taken_names;
mod task;
mod to_api;
mod token;
mod volume;
mod watch;
mod watch_filter;

#[cfg(test)]
mod tests;

pub use control_service::ControlService;
pub use handlers::autolock::ManagerLocks;
pub use image::{FoundImage, ImageRegistries};
pub use members::Members;
pub use replica::Replica;
