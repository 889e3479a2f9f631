//! Decides what receivers of notifications are told, and in which words. Pure, except `sender`.
//!
//! ```text
//! state ─► problems ─► lasted long enough? ─► outbox, in the state ─► request
//! ```
//!
//! A receiver is an internal secret: its data is the URL, and its record has the problems that were
//! reported and the messages that wait. A message enters the outbox in the transaction that marks its
//! problem as reported, so a new leader neither repeats nor loses one.

mod outbox;
mod problems;
mod request;
pub(crate) mod sender;
mod services;
mod stored;
#[cfg(test)]
mod tests;
mod text;
mod timeline;

pub(crate) use outbox::{enqueue, record_attempt, retry_delay};
pub(crate) use problems::problems;
#[cfg(test)]
pub(crate) use problems::reported_titles;
pub(crate) use request::{Webhook, check_url};
pub(crate) use stored::{MAX_NAME, new_secret, receiver, receivers, update};
pub(crate) use timeline::Timeline;

use std::time::Duration;

/// How long a problem, or its end, must last before it is reported: longer than a restart or a
/// failover takes.
pub(crate) const DELAY: Duration = Duration::from_secs(60);
