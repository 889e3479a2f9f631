//! Reads what a receiver has responded.

use crate::retry_after;
use http::Response;
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::Duration;
use weft_proto::object::MessageFormat;
use weft_proto::time::Timestamp;

/// The longest pause that a receiver can ask for, so that a wrong one does not silence it.
const MAX_PAUSE: Duration = Duration::from_secs(3600);

/// Why a receiver did not accept a message.
#[derive(Debug)]
pub struct Failure {
    /// Has no secret, and so nothing of the response's body, which may repeat one.
    pub error: String,
    /// The receiver may take the same news in other words.
    pub is_about_content: bool,
    /// The recipients of an email that need no further attempt.
    pub finished: BTreeSet<usize>,
    retry_after: Duration,
}

impl From<String> for Failure {
    fn from(error: String) -> Self {
        Failure {
            error,
            is_about_content: false,
            finished: BTreeSet::new(),
            retry_after: Duration::ZERO,
        }
    }
}

impl Failure {
    /// Returns the pause before the next attempt: the `usual` one, unless the receiver wants more.
    pub fn pause(&self, usual: Duration) -> Duration {
        self.retry_after.min(MAX_PAUSE).max(usual)
    }
}

/// Checks that a response accepts its message.
pub fn check(
    format: MessageFormat,
    response: &Response<Vec<u8>>,
    now: Timestamp,
) -> Result<(), Failure> {
    let status = response.status();
    let hint = match status.as_u16() {
        200..=299 => return Ok(()),
        300..=399 => "; redirects are not followed: use the final URL",
        400 | 403 if format == MessageFormat::Telegram => {
            ": check chat_id, and that the bot may write to that chat"
        }
        400 | 415 | 422 => ": check the receiver's format",
        401 | 403 => ": check the receiver's URL and headers",
        404 | 410 => ": check the receiver's URL",
        405 => ": a monitor may need --method GET",
        _ => "",
    };
    // The body comes first: Discord's header is in milliseconds for URLs without an API version.
    let body: Value = serde_json::from_slice(response.body()).unwrap_or_default();
    let retry_after = [
        (MessageFormat::Discord, "/retry_after"),
        (MessageFormat::Telegram, "/parameters/retry_after"),
    ]
    .into_iter()
    .find(|(its, _)| *its == format)
    .and_then(|(_, path)| Duration::try_from_secs_f64(body.pointer(path)?.as_f64()?).ok())
    .or_else(|| retry_after::parse(response.headers(), now))
    .unwrap_or_default();
    // Web application firewalls answer with 403 or 406.
    let is_about_content = matches!(status.as_u16(), 400 | 403 | 406 | 413 | 422 | 451);
    Err(Failure { is_about_content, retry_after, ..format!("status {status}{hint}").into() })
}
