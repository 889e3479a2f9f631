//! Serves the control API, which the CLI and other clients use. Any manager can serve any call.
//!
//! `server` routes each RPC to a function in `handlers`. A handler reads a state, computes changes
//! with a pure function in the module of its object (`service`, `node`, ...), and proposes them. It
//! does not act on the cluster itself: the control loops reconcile toward the changed state.
//!
//! A call that failed because no leader responded may still have been committed. Retrying is safe:
//! with the same `request_id` it is idempotent. Without one, repeated updates and removals succeed
//! or report that the object is gone, and repeated creations are rejected because the name is
//! taken.

mod access;
mod applied_endpoints;
mod attached_run;
mod audit;
mod autolock;
mod backup;
mod backup_target;
mod blocking;
mod ca_rotation;
mod certificate_settings;
mod certificates;
mod cluster;
mod cluster_settings;
mod control_service;
mod data_choice;
mod data_copies;
mod dns_conflicts;
mod dry_run;
mod dump_author;
mod error;
mod explain;
mod feature_gate;
mod file_refs;
mod follow_tag;
mod handlers;
mod http_routes;
mod idempotency;
mod image;
mod image_digest;
mod image_push;
mod image_volumes;
mod ingress_ranges;
mod join_token;
mod key_rotation;
mod logs;
mod lookup;
mod members;
mod mode_validation;
mod mount_changes;
mod network;
mod node;
mod port_validation;
mod receiver;
mod redact;
mod registry_login;
mod registry_timeout;
mod relabel;
mod replica;
mod secret_or_config;
mod server;
mod service;
mod size_limit;
mod stats;
mod task;
mod unrunnable_specs;
mod update_order;
mod volume;
mod volume_job;
mod watch;
mod watch_filter;

#[cfg(test)]
mod tests;

pub use control_service::ControlService;
pub use handlers::autolock::ManagerLocks;
pub use image_digest::{FoundImage, ImageRegistries, RegistryError};
pub use members::Members;
pub use replica::Replica;
