//! Serves Docker's Engine API for a cluster, as a client of the cluster's own API.
//!
//! Each request becomes calls of `weft.v1.Control` and `weft.v1.Local`, so rights, stacks, audit and
//! "any manager serves" hold for Docker's tools as for every other client. Requests about single
//! containers go to the node's own container engine.
#![forbid(unsafe_code)]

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
mod objects;
mod query;
mod server;
mod swarm;
mod system;
#[cfg(test)]
mod tests;
mod time;
mod tls_info;
mod version;

pub use cluster::Cluster;
pub use engine::Engine;
pub use error::NOT_A_MANAGER;
pub use objects::{ImportError, ImportOptions, Imported, Outcome, import_swarm};
pub use server::{routes, serve, serve_connection};
