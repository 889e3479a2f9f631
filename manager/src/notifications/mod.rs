//! Decides what receivers of notifications are told, and in which words. Pure, except `sender`.
//!
//! ```text
//! state ─► problems ─► lasted long enough? ─► outbox, in the state ─► request
//! ```
//!
//! A receiver is an internal secret: its data is the URL, and its record has the problems that were
//! reported and the messages that wait. A message enters the outbox in the transaction that marks its
//! problem as reported, so a new leader neither repeats nor loses one.

mod delay_and_outbox;
mod escape;
mod problem_times;
mod problems;
mod receivers;
mod request;
pub(crate) mod sender;
mod services;
#[cfg(test)]
mod tests;

pub(crate) use crate::notifications::delay_and_outbox::{enqueue, record_attempt, retry_delay};
pub(crate) use crate::notifications::problem_times::Timeline;
pub(crate) use crate::notifications::receivers::{
    MAX_NAME, new_secret, receiver, receivers, update,
};
pub(crate) use problems::problems;
#[cfg(test)]
pub(crate) use problems::reported_titles;
pub(crate) use request::{Webhook, check_url};

use std::time::Duration;

/// How long a problem, or its end, must last before it is reported: longer than a restart or a
/// failover takes.
pub(crate) const DELAY: Duration = Duration::from_secs(60);
