//! Reads HTTP routes from the labels of services, and finds the route of a request. Pure.
//!
//! The labels of a service are its routes: managers check them, and each node's router reads them
//! again. So there is one reader for all, and it knows neither the cluster nor the network.
#![forbid(unsafe_code)]

mod claims;
mod conflicts;
mod explain;
#[cfg(test)]
mod fixture;
mod foreign_hosts;
mod host_routes;
mod hosts;
mod labels;
mod line;
pub mod normalize;
mod ordered;
mod paths;
mod route;
mod rule;
mod table;

pub use conflicts::{Conflict, conflict};
pub use explain::{Explanation, Reason, Target, explain};
pub use foreign_hosts::foreign_host;
pub use labels::{
    Problem, Reading, is_route_label, label_with_extended_units, ports, read, secrets,
};
pub use ordered::{ordered_hosts, ordered_name};
pub use route::*;
pub use table::{Entry, Request, Table};
