//! Holds the per-client state that all threads share.

use crate::filter::basic_auth::PasswordCache;
use crate::filter::in_flight::InFlight;
use crate::filter::rate_limit::RateLimiter;
use std::sync::Arc;

/// Process-wide client state: request limits and verified passwords.
#[derive(Debug, Default)]
pub(crate) struct Clients {
    pub(crate) rate_limiter: RateLimiter,
    pub(crate) in_flight: Arc<InFlight>,
    pub(crate) passwords: PasswordCache,
}
