//! Implements route filters: authentication, rate limits, redirects, path and header rewrites, and
//! compression.

mod clients;
mod gzip;
mod headers;
mod hop;
mod password;
mod path;
mod rate;
mod redirect;
mod turns;
mod users;

pub(crate) use clients::Clients;
pub(crate) use gzip::{Gzip, compresses};
pub(crate) use headers::Change;
pub(crate) use hop::{for_task, one_line, strip_response, upgrade};
pub(crate) use path::rewritten;
pub(crate) use redirect::{location, to_https};
pub(crate) use users::{Refusal, Users};
