//! Holds the per-client state that all threads share.

use crate::filter::basic_auth::PasswordCache;
use crate::filter::rate_limit::RateLimiter;

/// Process-wide client state: rate limits and verified passwords.
#[derive(Debug, Default)]
pub(crate) struct Clients {
    pub(crate) rate_limiter: RateLimiter,
    pub(crate) passwords: PasswordCache,
}
