//! Serves services, tasks, networks, secrets and configs in Docker's format.

mod addresses;
mod amount;
mod import;
mod login;
mod network;
mod network_calls;
mod overlay;
mod removal;
mod revision;
mod secret_or_config;
mod secret_or_config_calls;
mod service;
mod service_calls;
mod spec;
mod stopped;
mod task;
mod task_calls;
mod twin;
mod unknown;

pub use import::{ImportError, ImportOptions, Imported, Outcome, import_swarm};

use crate::cluster::Cluster;
use axum::Router;

pub(crate) fn routes() -> Router<Cluster> {
    Router::new()
        .merge(service_calls::routes())
        .merge(task_calls::routes())
        .merge(network_calls::routes())
        .merge(secret_or_config_calls::routes())
}
