//! Serves Docker's Engine API for a cluster, as a client of the cluster's own API.
//!
//! Each request becomes calls to `weft.v1.Control` and `weft.v1.Local`, so Docker's tools get the
//! same permissions, stack restrictions and audit log as every other client, on any manager.
//! Requests about standalone containers go to the node's container engine.
#![forbid(unsafe_code)]

mod api_version;
mod body;
mod cluster;
mod engine;
mod error;
mod events;
mod filters;
mod logs;
mod loose_json;
mod node;
mod object_meta;
mod object_version;
mod objects;
mod query;
mod server;
mod swarm;
mod system;
#[cfg(test)]
mod tests;
mod time;
mod tls_info;
mod unread;

pub use cluster::Cluster;
pub use engine::{Attacher, Engine, TaskContainer, TaskContainers, TaskHolder, follow_containers};
pub use error::NOT_A_MANAGER;
pub use objects::{ImportError, ImportOptions, Imported, Outcome, import_swarm};
pub use server::{routes, serve, serve_connection, serve_each};
