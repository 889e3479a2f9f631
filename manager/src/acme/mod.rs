//! Talks to certificate authorities (ACME, RFC 8555). DNS providers and webhooks use its HTTP client too.

pub mod http_client;
pub(crate) mod protocol;
pub(crate) mod renewal_info;
#[cfg(test)]
mod renewal_tests;
pub(crate) mod retry_after;
