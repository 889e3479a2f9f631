//! Delivers the outbox or the heartbeats of one receiver, while this manager is the leader.

use crate::consensus::propose::ProposeError;
use crate::consensus::propose::retry::transact;
use crate::notifier::Notifier;
use std::time::Duration;
use tokio::time::sleep;
use weft_core::notifications::{
    Destination, Failure, Message, Receipts, receiver, record_attempt, retry_delay, update,
};
use weft_core::store::{State, View};
use weft_core::transaction::Decision;
use weft_proto::SecretOrConfigId;
use weft_proto::object::{MessageFormat, Notification, NotificationStatus, Receiver};

/// A message to people waits for the rest of its burst, for this part of the delay: ten seconds.
/// That also keeps below the 20 messages a minute that Telegram allows in a group.
const BURSTS_PER_DELAY: u32 = 6;

impl Notifier {
    /// Sends the waiting messages in order. Each leaves the outbox only after the receiver has
    /// accepted it, so a leader that dies in between causes a duplicate, never a loss.
    pub(super) async fn empty_outbox(
        &self,
        id: SecretOrConfigId,
        settings: &Receiver,
        destination: &Destination,
    ) {
        let is_empty = |view: View| receiver(&view, id).is_none_or(|(_, it)| it.outbox.is_empty());
        let mut receipts = Receipts::default();
        let (mut failures, mut pause) = (0_u32, retry_delay(0));
        loop {
            sleep(std::mem::replace(&mut pause, retry_delay(0))).await;
            if !(self.is_leader)() || is_empty(self.proposer.local_view()) {
                failures = 0;
                continue;
            }
            if failures == 0 && settings.format != MessageFormat::Json {
                sleep(settings.delay / BURSTS_PER_DELAY).await;
            }
            let Some(view) = self.view_as_leader().await else { continue };
            let Some((_, current)) = receiver(&view, id) else { continue };
            let mut outcome = Ok(());
            for mut message in receipts.due(&view, current) {
                self.add_last_lines(settings, &mut message).await;
                let sent = self.send_or_shorten(destination, &message).await;
                receipts.add(current, &message, sent.as_ref().err(), self.clock.timestamp());
                outcome = outcome.and(sent);
            }
            failures = if outcome.is_ok() { 0 } else { failures.saturating_add(1) };
            if let Err(failure) = &outcome {
                pause = failure.pause(retry_delay(failures));
            }
            // If only recording it fails, the receipts keep it from being sent again.
            let finished = receipts.finished(current, self.clock.timestamp());
            self.record(id, &finished, &outcome.map_err(|failure| failure.error)).await;
        }
    }

    /// A message that a content filter refuses must not hold up those behind it.
    pub(super) async fn send_or_shorten(
        &self,
        destination: &Destination,
        message: &Message,
    ) -> Result<(), Failure> {
        let mut outcome = self.send(destination, message).await;
        for shorter in message.fallbacks() {
            if outcome.as_ref().is_err_and(|failure| failure.is_about_content) {
                outcome = self.send(destination, &shorter).await;
            }
        }
        outcome
    }

    /// Sends a heartbeat at each interval. One that is missed is worthless, so none is stored.
    pub(super) async fn send_heartbeats(
        &self,
        id: SecretOrConfigId,
        destination: &Destination,
        interval: Duration,
    ) {
        let mut failures = 0_u32;
        loop {
            let mut pause = retry_delay(0);
            if let Some(view) = self.view_as_leader().await {
                let (title, now) = ("The cluster is alive".to_owned(), self.clock.timestamp());
                let beat =
                    Notification::new(self.new_id(), NotificationStatus::Heartbeat, title, now);
                let outcome = self.send(destination, &Message::new(&view, beat)).await;
                failures = if outcome.is_ok() { 0 } else { failures.saturating_add(1) };
                pause = match &outcome {
                    Ok(()) => interval,
                    Err(failure) => failure.pause(retry_delay(failures).min(interval)),
                };
                self.record(id, &[], &outcome.map_err(|failure| failure.error)).await;
            }
            sleep(pause).await;
        }
    }

    /// Returns a state that has everything which former leaders recorded; `None` unless this manager
    /// leads a majority.
    async fn view_as_leader(&self) -> Option<View> {
        if !(self.is_leader)() {
            return None;
        }
        self.proposer.fresh_view().await.ok().filter(|_| (self.is_leader)())
    }

    async fn record(&self, id: SecretOrConfigId, sent: &[String], outcome: &Result<(), String>) {
        let now = self.clock.timestamp();
        let decide = |state: &State| -> Result<Decision<Option<String>>, ProposeError> {
            let Some((secret, known)) = receiver(state, id) else {
                return Ok(Decision { changes: Vec::new(), outcome: None });
            };
            let next = record_attempt(known, secret.meta.updated_at, sent, outcome, now);
            let changed = next.is_some().then(|| known.name.to_string());
            let changes = next.into_iter().map(|next| update(secret, next)).collect();
            Ok(Decision { changes, outcome: changed })
        };
        match transact(&*self.proposer, decide).await {
            Ok(committed) => {
                if let (Some(name), Err(error)) = (committed.outcome, outcome) {
                    tracing::warn!(receiver = %name, %error, "cannot deliver a notification");
                }
            }
            Err(error) => {
                tracing::debug!(%error, "cannot record the delivery of a notification");
            }
        }
    }
}
