//! Holds the per-client state that all threads share.

use crate::filter::basic_auth::Checked;
use crate::filter::rate_limit::Rates;

/// Process-wide client state: rate limits and verified passwords.
#[derive(Debug, Default)]
pub(crate) struct Clients {
    pub(crate) rates: Rates,
    pub(crate) checked: Checked,
}
