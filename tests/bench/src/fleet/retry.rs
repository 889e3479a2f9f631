//! Repeats calls that managers cannot serve at the moment.

use crate::peers::TIMEOUT;
use std::error::Error;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tonic::{Code, Status};
use weft_proto::reason::pushback;

/// Delay if the manager names none.
const DELAY: Duration = Duration::from_millis(100);

/// Checks for overload, an election, a race with another write, or a lost connection.
pub(crate) fn is_transient(status: &Status) -> bool {
    // Only errors of the transport have a source.
    matches!(status.code(), Code::Aborted | Code::Cancelled | Code::Unavailable)
        || status.source().is_some()
}

/// Repeats a call while its errors are transient, for up to [`TIMEOUT`].
pub(crate) async fn retried<T>(call: impl AsyncFn() -> Result<T, Status>) -> Result<T, Status> {
    let start = Instant::now();
    loop {
        match call().await {
            Err(status) if is_transient(&status) && start.elapsed() < TIMEOUT => {
                sleep(pushback(&status).unwrap_or(DELAY)).await;
            }
            done => return done,
        }
    }
}

/// Returns an ID with which a repeated write takes effect only once.
pub(crate) fn request_id() -> String {
    weft_proto::CommandId::from_entropy(rand::random()).to_string()
}
