//! Decides what enters and leaves the outbox of a receiver.

use crate::notifications::problem_times::Timeline;
use std::time::Duration;
use weft_proto::backoff::Backoff;
use weft_proto::object::{DeliveryFailure, Notification, NotificationStatus, Receiver};
use weft_proto::time::Timestamp;

/// Maximum number of waiting messages. Further ones are made when there is room, if they are still
/// true: dropping one would leave a problem without its end.
pub(super) const MAX_WAITING: usize = 50;
/// Maximum number of reported problems that are not over; it bounds the size of the record.
const MAX_OPEN: usize = 1_000;
/// Pause before each attempt. Slack takes one message a second.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(60));
/// Minimum age of a record whose error is replaced, so that alternating errors cause few writes.
const ERROR_REFRESH: Duration = Duration::from_secs(5 * 60);

/// Returns the receiver with the messages that are due; `None` if there are none.
pub(crate) fn enqueue(
    receiver: &Receiver,
    timeline: &Timeline,
    now: Timestamp,
    new_id: &mut dyn FnMut() -> String,
) -> Option<Receiver> {
    if receiver.heartbeat.is_some() {
        return None;
    }
    let mut next = receiver.clone();
    for (key, title) in &receiver.open {
        let at = timeline.last_seen(key);
        if now.since(at) >= receiver.delay && next.outbox.len() < MAX_WAITING {
            next.open.remove(key);
            next.outbox.push(Notification {
                id: new_id(),
                status: NotificationStatus::Resolved,
                key: key.clone(),
                title: title.clone(),
                text: String::new(),
                at,
            });
        }
    }
    for (problem, since) in timeline.active() {
        let is_due = now.since(since) >= receiver.delay
            && problem.concerns(receiver.stack.as_ref())
            && !next.open.contains_key(&problem.key);
        if is_due && next.outbox.len() < MAX_WAITING && next.open.len() < MAX_OPEN {
            next.open.insert(problem.key.clone(), problem.title.clone());
            next.outbox.push(Notification {
                id: new_id(),
                status: NotificationStatus::Problem,
                key: problem.key.clone(),
                title: problem.title.clone(),
                text: problem.text.clone(),
                at: since,
            });
        }
    }
    (next.outbox.len() > receiver.outbox.len()).then_some(next)
}

/// Returns the receiver after an attempt to deliver message `id`; `None` if that is not worth a
/// write. `written` is the time of its last change.
pub(crate) fn record_attempt(
    receiver: &Receiver,
    written: Timestamp,
    id: &str,
    outcome: &Result<(), String>,
    now: Timestamp,
) -> Option<Receiver> {
    let mut next = receiver.clone();
    match (outcome, &receiver.failure) {
        (Ok(()), _) => {
            next.outbox.retain(|message| message.id != id);
            next.failure = None;
        }
        (Err(_), Some(_)) if now.since(written) < ERROR_REFRESH => {}
        (Err(error), known) => {
            let since = known.as_ref().map_or(now, |known| known.since);
            next.failure = Some(DeliveryFailure { since, error: error.clone() });
        }
    }
    (next != *receiver).then_some(next)
}

/// Returns the pause before the next attempt, after so many failed ones in a row.
pub(crate) fn retry_delay(failures: u32) -> Duration {
    BACKOFF.delay(failures)
}
