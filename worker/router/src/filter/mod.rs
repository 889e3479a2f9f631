//! Implements route filters: authentication, rate limits, redirects, path and header rewrites, and
//! compression.

mod basic_auth;
mod client_address;
mod client_state;
mod cors;
mod fair_semaphore;
mod gzip;
mod headers;
mod hop_by_hop;
mod htpasswd;
mod in_flight;
mod path_rewrite;
mod rate_limit;
mod redirect;

pub(crate) use basic_auth::{AuthError, Users};
pub(crate) use client_address::client_address;
pub(crate) use client_state::Clients;
pub(crate) use cors::{add_cors_headers, preflight};
pub(crate) use gzip::{Gzip, negotiate_gzip};
pub(crate) use headers::{HeaderOp, remove_header, remove_headers};
pub(crate) use hop_by_hop::{end_to_end_headers, join_values, strip_response, upgrade};
pub(crate) use in_flight::InFlightRequest;
pub(crate) use path_rewrite::{InvalidPath, changed_path, rewritten};
pub(crate) use redirect::{changed_url, location, to_https};
