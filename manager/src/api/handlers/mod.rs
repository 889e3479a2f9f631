//! Handles the RPCs of the control API. A handler parses the request, calls the pure function in the
//! module of the same name in [`crate::api`], commits its changes, and builds the response.

pub(super) mod audit;
pub(super) mod autolock;
pub(super) mod backup;
pub(super) mod ca;
pub(super) mod certificates;
pub(super) mod cluster;
pub(super) mod dry_run;
pub(super) mod image;
pub(super) mod keys;
pub(super) mod network;
pub(super) mod node;
pub(super) mod receiver;
pub(super) mod registry_login;
pub(super) mod secret_or_config;
pub(super) mod service;
pub(super) mod stats;
pub(super) mod task;
pub(super) mod token;
pub(super) mod user;
pub(super) mod volume;
pub(super) mod volume_job;
pub(super) mod watch;
