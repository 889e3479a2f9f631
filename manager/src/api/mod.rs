//! Serves the control API, which the CLI and other clients use. Any manager can serve any call.
//!
//! `server` routes each RPC to the module of its object (`service`, `node`, ...). A handler reads a
//! state, computes changes with a pure function of [`weft_commands`], and proposes them. It
//! does not act on the cluster itself: the control loops reconcile toward the changed state.
//!
//! A call that failed because no leader responded may still have been committed. Retrying is safe:
//! with the same `request_id` it is idempotent. Without one, repeated updates and removals succeed
//! or report that the object is gone, and repeated creations are rejected because the name is
//! taken.

mod audit;
mod autolock;
mod backup_target;
mod blocking;
mod ca_rotation;
mod certificates;
mod check_change;
mod cluster;
pub(crate) mod control_service;
mod dry_run;
mod explain;
mod flow_control;
mod image;
mod issuer;
mod job;
mod join_token;
mod key_rotation;
mod login;
mod network;
mod node;
mod problem;
mod public_dns;
mod receiver;
mod registry_login;
mod release;
mod replica;
mod request_size;
mod secret_or_config;
mod server;
mod service;
mod stats;
mod task;
mod user;
mod volume;
mod volume_job;
mod volume_sizes;
mod watch;

#[cfg(test)]
pub(crate) mod tests;

pub use crate::api::autolock::ManagerLocks;
pub use control_service::ControlService;
pub use flow_control::FlowControl;
pub use replica::Replica;
pub(crate) use request_size::SizeLimited;
