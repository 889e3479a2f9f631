//! Decides what each request to a manager changes, and rolls out releases with the same functions.
//!
//! A command takes a state, the caller and the request, and returns a transaction. Nothing here does I/O.
#![forbid(unsafe_code)]

pub mod audit;
pub mod cluster;
pub mod controller;
mod docker_request;
pub mod dry_run;
pub mod enrollment;
pub mod error;
pub mod error_kind;
pub mod http_routes;
pub mod idempotency;
pub mod image;
pub mod in_use;
pub mod lookup;
pub mod network;
pub mod node;
pub mod offline;
pub mod port_validation;
pub mod problem;
pub mod public_dns;
pub mod receiver;
pub mod recovery;
pub mod redact;
pub mod release;
pub mod secret_or_config;
pub mod seen;
pub mod service;
mod size_limit;
pub mod task;
#[cfg(test)]
mod tests;
pub mod user;
pub mod viewers;
pub mod volume;
