//! Decides what enters and leaves the outbox of a receiver.

use crate::notifications::Message;
use crate::problems::{Problem, Timeline};
use crate::store::State;
use std::collections::BTreeSet;
use std::time::Duration;
use weft_proto::backoff::Backoff;
use weft_proto::object::{
    DeliveryFailure, Feature, MessageFormat, Notification, NotificationStatus, OpenProblem,
    Receiver,
};
use weft_proto::problem::{ObjectKind, Severity};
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

/// Returns the receiver with the messages that are due; `None` if nothing changes.
pub fn enqueue(
    state: &State,
    receiver: &Receiver,
    timeline: &Timeline,
    new_id: &mut dyn FnMut() -> String,
) -> Option<Receiver> {
    if receiver.heartbeat.is_some() {
        return None;
    }
    let now = timeline.judged_at();
    let mut next = receiver.clone();
    let last_seen = timeline.last_seen();
    for (key, open) in &receiver.open {
        let at = last_seen(key);
        if now.since(at) >= receiver.delay && next.outbox.len() < MAX_WAITING {
            next.open.remove(key);
            next.outbox.push(Notification {
                key: key.clone(),
                severity: open.severity,
                ..Notification::new(new_id(), NotificationStatus::Resolved, open.title.clone(), at)
            });
        }
    }
    for (problem, since) in timeline.active() {
        // By the time that it could hear of its own failure, that is over.
        let is_own = problem.object.kind.parse() == Ok(ObjectKind::Receiver)
            && problem.object.name == receiver.name.as_str();
        if is_own || now.since(since) < receiver.delay || !problem.concerns(receiver.stack.as_ref())
        {
            continue;
        }
        let told =
            next.open.get_mut(&problem.key).map(|it| *it.severity.get_or_insert(problem.severity));
        let is_news = match told {
            None => next.open.len() < MAX_OPEN,
            Some(told) => (told, problem.severity) == (Severity::Warning, Severity::Critical),
        };
        if (is_news || needs_reminder(&next, &problem.key, now)) && next.outbox.len() < MAX_WAITING
        {
            let open = OpenProblem {
                title: problem.title.clone(),
                // It stays critical, so that one which wavers is reported once.
                severity: if is_news { Some(problem.severity) } else { told },
                told_at: receiver.options.remind.map(|_| now),
            };
            next.open.insert(problem.key.clone(), open);
            next.outbox
                .push(Notification { is_reminder: !is_news, ..report(new_id(), problem, since) });
        }
    }
    // An older manager would drop the severities, and its state would differ.
    if state.manager_without(Feature::ReceiverOptions).is_some() {
        next.open.values_mut().for_each(|open| open.severity = None);
        next.outbox.iter_mut().for_each(|waiting| waiting.severity = None);
    }
    (next != *receiver).then_some(next)
}

/// Reminders do not pile up for a receiver that is away.
fn needs_reminder(receiver: &Receiver, key: &str, now: Timestamp) -> bool {
    let told_at = receiver.open.get(key).and_then(|open| open.told_at);
    told_at.zip(receiver.options.remind).is_some_and(|(at, interval)| now.since(at) >= interval)
        && receiver.outbox.iter().all(|waiting| waiting.key != key)
}

/// Returns the notification that a problem has begun.
pub fn report(id: String, problem: &Problem, since: Timestamp) -> Notification {
    Notification {
        key: problem.key.clone(),
        text: problem.text(),
        severity: Some(problem.severity),
        ..Notification::new(id, NotificationStatus::Problem, problem.title.clone(), since)
    }
}

/// Returns what a receiver gets next. Programs get one notification at a time. People get all at
/// once, except that a problem and its end stay in order.
pub fn next_message(state: &State, receiver: &Receiver) -> Option<Message> {
    let mut keys = BTreeSet::new();
    let mut group: Vec<Notification> = receiver
        .outbox
        .iter()
        .take_while(|waiting| keys.insert(waiting.key.clone()))
        .take(if receiver.format == MessageFormat::Json { 1 } else { MAX_WAITING })
        .cloned()
        .collect();
    // The most urgent come first, since the rest may be cut off.
    group.sort_by_key(|it| (it.status, it.is_reminder, it.severity == Some(Severity::Warning)));
    let mut group = group.into_iter();
    let message = Message::new(state, group.next()?);
    Some(Message { others: group.collect(), ..message })
}

/// Returns the receiver after an attempt to deliver these `ids`; `None` if that is not worth a
/// write. `written` is the time of its last change.
pub fn record_attempt(
    receiver: &Receiver,
    written: Timestamp,
    ids: &[String],
    outcome: &Result<(), String>,
    now: Timestamp,
) -> Option<Receiver> {
    let mut next = receiver.clone();
    match (outcome, &receiver.failure) {
        (Ok(()), _) => {
            next.outbox.retain(|message| !ids.contains(&message.id));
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
pub fn retry_delay(failures: u32) -> Duration {
    BACKOFF.delay(failures)
}
