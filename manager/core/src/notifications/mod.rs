//! Decides what receivers of notifications are told, and in which words.
//!
//! ```text
//! problems ─► lasted long enough? ─► outbox, in the state ─► message ─► request or email
//! ```
//!
//! A receiver is an internal secret: its data is the URL, and its record has the problems that were
//! reported and the messages that wait. A message enters the outbox in the transaction that marks its
//! problem as reported, so a new leader neither repeats nor loses one.

mod console_link;
pub mod delay_and_outbox;
mod destination;
pub mod email;
pub mod escape;
pub mod message;
mod receipts;
mod receivers;
mod request;
pub mod response;
#[cfg(test)]
mod tests;

pub use console_link::parse_console_url;
pub use delay_and_outbox::{enqueue, next_message, record_attempt, retry_delay};
pub use destination::{Destination, check_url, parse_header, usual_format};
pub use email::{MailServer, is_mailbox};
pub use message::Message;
pub use receipts::Receipts;
pub use receivers::{MAX_NAME, new_secret, receiver, receivers, update};
pub use response::Failure;

use std::time::Duration;

/// How long a problem, or its end, must last before it is reported: longer than a restart or a
/// failover takes.
pub const DELAY: Duration = Duration::from_secs(60);
