//! Sends HTTP requests to servers outside the cluster, with one trust store and one proxy rule.
//!
//! Each request has its own connection. Callers decide about timeouts, redirects, and which servers
//! may be reached without TLS.
#![forbid(unsafe_code)]

mod any_certificate;
mod client;
mod connection;
mod happy_eyeballs;
mod proxy;
mod user_agent;

pub use any_certificate::any_certificate;
pub use client::{HttpsClient, pem_roots, send_without_tls, system_roots};
pub use connection::{buffer, exchange, send};
pub use happy_eyeballs::race;
pub use proxy::{Environment, is_local};
pub use user_agent::{USER_AGENT, add_user_agent};
