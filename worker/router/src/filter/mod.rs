//! Implements route filters: authentication, rate limits, redirects, path and header rewrites, and
//! compression.

mod basic_auth;
mod client_state;
mod fair_semaphore;
mod gzip;
mod headers;
mod hop_by_hop;
mod htpasswd;
mod path_rewrite;
mod rate_limit;
mod redirect;

pub(crate) use basic_auth::{AuthError, Users};
pub(crate) use client_state::Clients;
pub(crate) use gzip::{Gzip, negotiate_gzip};
pub(crate) use headers::HeaderOp;
pub(crate) use hop_by_hop::{end_to_end_headers, join_values, strip_response, upgrade};
pub(crate) use path_rewrite::rewritten;
pub(crate) use redirect::{location, to_https};
