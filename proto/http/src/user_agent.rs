//! Names Weft in its requests. The firewalls of some registries and APIs refuse a client without a name.

use http::{HeaderMap, HeaderValue, header};

/// The value of the header `User-Agent`.
pub const USER_AGENT: &str = concat!("weft/", env!("CARGO_PKG_VERSION"));

/// Adds [`USER_AGENT`] to a request that has none. This crate does so for all that it sends.
pub fn add_user_agent(headers: &mut HeaderMap) {
    headers.entry(header::USER_AGENT).or_insert(HeaderValue::from_static(USER_AGENT));
}
