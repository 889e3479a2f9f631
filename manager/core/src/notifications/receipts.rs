//! Tracks which recipients have the messages of an outbox, so that one whose mail is deferred neither
//! misses them nor holds up the others. Any receiver but a mail server has a single recipient.

use crate::notifications::delay_and_outbox::MAX_WAITING;
use crate::notifications::{Failure, Message, next_message};
use crate::store::State;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;
use weft_proto::object::Receiver;
use weft_proto::time::Timestamp;

/// How long a message waits for some recipients after others have it. Greylisting takes minutes.
const MAX_DEFERRAL: Duration = Duration::from_secs(60 * 60);

/// Who has which message, by its ID. It is not stored: a new leader sends to all recipients again.
#[derive(Debug, Default)]
pub struct Receipts(BTreeMap<String, Receipt>);

#[derive(Debug)]
struct Receipt {
    first_at: Timestamp,
    recipients: BTreeSet<usize>,
}

fn recipients(receiver: &Receiver) -> Range<usize> {
    0..receiver.options.to.len().max(1)
}

impl Receipts {
    /// Returns the next message of each recipient. Those with the same one share it.
    pub fn due(&self, state: &State, receiver: &Receiver) -> Vec<Message> {
        let mut messages: BTreeMap<Vec<String>, Message> = BTreeMap::new();
        for recipient in recipients(receiver) {
            let mut own = receiver.clone();
            own.outbox.retain(|news| {
                self.0.get(&news.id).is_none_or(|it| !it.recipients.contains(&recipient))
            });
            let Some(next) = next_message(state, &own) else { continue };
            let ids = next.all().map(|news| news.id.clone()).collect();
            let shared = messages
                .entry(ids)
                .or_insert(Message { skipped: recipients(receiver).collect(), ..next });
            shared.skipped.remove(&recipient);
        }
        messages.into_values().collect()
    }

    /// Records an attempt.
    pub fn add(
        &mut self,
        receiver: &Receiver,
        message: &Message,
        failure: Option<&Failure>,
        now: Timestamp,
    ) {
        let addressed = recipients(receiver).filter(|it| !message.skipped.contains(it));
        for recipient in
            addressed.filter(|it| failure.is_none_or(|failure| failure.finished.contains(it)))
        {
            for news in message.all() {
                let first = Receipt { first_at: now, recipients: BTreeSet::new() };
                self.0.entry(news.id.clone()).or_insert(first).recipients.insert(recipient);
            }
        }
    }

    /// Returns the IDs of the messages that may leave the outbox, and forgets those that have left it.
    pub fn finished(&mut self, receiver: &Receiver, now: Timestamp) -> Vec<String> {
        self.0.retain(|id, _| receiver.outbox.iter().any(|news| news.id == *id));
        let finished = self.0.iter().filter(|(_, it)| {
            it.recipients.len() == recipients(receiver).len()
                || now.since(it.first_at) >= MAX_DEFERRAL
                || receiver.outbox.len() >= MAX_WAITING
        });
        finished.map(|(id, _)| id.clone()).collect()
    }
}
