//! Holds what all threads know of clients.

use crate::filter::rate::Rates;
use crate::filter::users::Checked;

/// What all threads know of clients: how often they ask, and which passwords were right. One for the whole
/// process.
#[derive(Debug, Default)]
pub(crate) struct Clients {
    pub(crate) rates: Rates,
    pub(crate) checked: Checked,
}
