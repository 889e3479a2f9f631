//! Orders certificates for HTTP routes from a certificate authority (ACME, RFC 8555).
//!
//! `plan` decides what to order and when, and `record` stores the outcome; both are pure. The
//! leader executes the orders one at a time.

mod backoff;
mod error;
mod http_client;
mod plan;
mod protocol;
mod record;

#[cfg(test)]
mod tests;

pub use error::{Challenge, OrderError};
pub use http_client::{AuthorityClients, HttpsClients, NoAuthorities};
pub use plan::{Plan, awaited, plan};
pub use protocol::{AcmeClient, Issued, Order};
pub use record::{account_change, begin, directory, end};
