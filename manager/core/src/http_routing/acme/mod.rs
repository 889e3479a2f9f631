//! Orders certificates for HTTP routes from a certificate authority (ACME, RFC 8555).
//!
//! `plan` decides what to order and when, and `record` stores the outcome; both are pure. The
//! leader executes the orders one at a time.
//!
//! Each record stands for one set of names. If some of them fail, the same attempt orders the rest,
//! whose certificate gets a record of its own. The whole set is retried until it succeeds.

mod backoff;
pub mod error;
mod failed_names;
mod host_certificates;
mod plan;
mod rate_limits;
mod record;
mod schedule;

#[cfg(test)]
mod tests;

pub use crate::http_routing::acme::failed_names::Failure;
pub use crate::http_routing::acme::rate_limits::count_order;
pub use crate::http_routing::acme::record::Issued;
pub use error::{Challenge, OrderError, printable};
pub use host_certificates::{ACME_DISABLED, OVER_LIMIT, host_certificates};
pub use plan::{Plan, awaited, plan};
pub use record::{
    account_change, begin, certificate_record, directory, end, internal_secret, only_version,
    part_change, request_attempt,
};
pub use schedule::Schedule;
