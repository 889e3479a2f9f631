//! Serves services, tasks, networks, secrets and configs in Docker's format.

mod addresses;
mod concurrent_create;
mod import;
mod merge;
mod network;
mod network_handlers;
mod network_prune;
mod read_back;
mod registry_auth;
mod removal;
mod secret_or_config;
mod secret_or_config_handlers;
mod service;
mod service_handlers;
mod spec;
mod stopped;
mod task;
mod task_handlers;
mod task_list;
mod units;
mod unknown_fields;

pub use import::{ImportError, ImportOptions, Imported, Outcome, import_swarm};
pub(crate) use network::Network;

use crate::cluster::Cluster;
use axum::Router;

/// Returns a network in Docker's format.
pub(crate) fn network_json(network: weft_proto::wire::Network) -> serde_json::Value {
    serde_json::json!(network::Network::from(network))
}

pub(crate) fn routes() -> Router<Cluster> {
    Router::new()
        .merge(service_handlers::routes())
        .merge(task_handlers::routes())
        .merge(network_handlers::routes())
        .merge(secret_or_config_handlers::routes())
}
