//! Parses HTTP routes from service labels, and matches requests against them. Performs no I/O.
//!
//! Labels are the only stored form of a route: managers validate them, and each node's router
//! parses them again. Both use this crate, which knows nothing about the cluster or the network.
#![forbid(unsafe_code)]
#![allow(
    clippy::mutable_key_type,
    reason = "expressions have caches, but are compared by their text"
)]

mod acme;
mod address_lists;
mod condition;
mod conflict_index;
mod conflicts;
mod context;
mod describe;
mod explain;
#[cfg(test)]
mod fixture;
#[cfg(test)]
mod fixture_cluster;
mod forward_auth;
mod host_match;
mod host_ownership;
mod host_routes;
mod https;
mod labels;
mod lookup;
pub mod normalize;
mod path_ambiguity;
mod path_match;
mod regexes;
mod route;
mod rule_precedence;
pub mod shared;
mod step;
mod substitution;
mod table;
mod traefik_priority;
mod trusted_proxy;

pub use crate::regexes::Expression;
pub use crate::traefik_priority::{Guard, Rank};
pub use acme::{
    ACME_SECRET_PREFIX, acme_orders, acme_secret_name, certificate_name, covering_names,
    key_secret_name,
};
pub use condition::Condition;
pub use conflict_index::claimed_hosts;
pub use conflicts::{Conflict, conflict};
pub use context::{Context, EntryPoint, EntryPointError, Owner, PLACEHOLDER_PORT};
pub use explain::{Explanation, Reason, Target, explain};
pub use forward_auth::{AuthAddress, ForwardAuth, Forwarded, SignInPage};
pub use host_ownership::{HostOverlap, RoutedHost, host_overlaps, host_patterns};
pub use https::{DEFAULT_SECRET_NAME, DefaultCertificate, HttpsSettings};
pub use labels::{
    Problem, Reading, check_middlewares, is_misspelling, is_route_label, is_traefik_enabled, ports,
    read, secrets,
};
pub use route::*;
pub use step::*;
pub use substitution::{Substitution, TooLong};
pub use table::{Entry, Request, Table};
