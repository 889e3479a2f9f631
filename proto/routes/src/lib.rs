//! Parses HTTP routes from service labels, and matches requests against them. Performs no I/O.
//!
//! Labels are the only stored form of a route: managers validate them, and each node's router
//! parses them again. Both use this crate, which knows nothing about the cluster or the network.
#![forbid(unsafe_code)]

mod acme;
mod conflict_index;
mod conflicts;
mod context;
mod describe;
mod explain;
#[cfg(test)]
mod fixture;
mod host_match;
mod host_ownership;
mod host_routes;
mod labels;
pub mod normalize;
mod path_match;
mod precedence;
mod route;
mod table;

pub use acme::{acme_hosts, acme_secret_name};
pub use conflicts::{Conflict, conflict};
pub use context::{Context, EntryPoint, EntryPointError, Owner};
pub use explain::{Explanation, Reason, Target, explain};
pub use host_ownership::foreign_host;
pub use labels::{
    Problem, Reading, is_route_label, label_with_extended_units, ports, read, secrets,
};
pub use route::*;
pub use table::{Entry, Request, Table};
