//! Orders certificates for HTTP routes from a certificate authority (ACME, RFC 8555).
//!
//! `plan` decides what to order and when, and `record` stores the outcome; both are pure. The
//! leader executes the orders one at a time.

mod authority;
mod client;
mod plan;
mod reason;
mod record;

#[cfg(test)]
mod tests;

pub use authority::{Authority, Issued, Order};
pub use client::{AuthorityClients, HttpsClients, NoAuthorities};
pub use plan::{Plan, awaited, plan};
pub use reason::{OrderError, Proof};
pub use record::{account_change, begin, directory, end};
