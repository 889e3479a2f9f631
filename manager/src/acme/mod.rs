//! Orders certificates for HTTP routes from a certificate authority (ACME, RFC 8555).
//!
//! `plan` decides what to order and when, and `record` writes down how it went; both are pure. The
//! leader acts on them, one order after another.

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
