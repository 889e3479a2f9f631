//! Delivers the outbox or the heartbeats of one receiver, while this manager is the leader.

use crate::consensus::propose::ProposeError;
use crate::consensus::propose::retry::{Decision, transact};
use crate::notifications::sender::{Notifier, post};
use crate::notifications::{Webhook, receiver, record_attempt, retry_delay, update};
use crate::store::{State, View};
use std::time::Duration;
use tokio::time::sleep;
use weft_proto::SecretOrConfigId;
use weft_proto::object::{Notification, NotificationStatus};

impl Notifier {
    /// Sends the waiting messages in order. Each leaves the outbox only after the receiver has
    /// accepted it, so a leader that dies in between causes a duplicate, never a loss.
    pub(super) async fn empty_outbox(&self, id: SecretOrConfigId, webhook: &Webhook) {
        let (mut failures, mut accepted) = (0_u32, None::<String>);
        loop {
            sleep(retry_delay(failures)).await;
            if oldest(&self.proposer.local_view(), id).is_none() {
                failures = 0;
                continue;
            }
            let Some(message) = self.view_as_leader().await.and_then(|view| oldest(&view, id))
            else {
                failures = 0;
                continue;
            };
            // If only recording it has failed, it is not sent again.
            let outcome = if accepted.as_ref() == Some(&message.id) {
                Ok(())
            } else {
                post(&self.clients, webhook, &message).await
            };
            self.record(id, &message.id, &outcome).await;
            failures = if outcome.is_ok() { 0 } else { failures.saturating_add(1) };
            accepted = outcome.is_ok().then_some(message.id);
        }
    }

    /// Sends a heartbeat at each interval. One that is missed is worthless, so none is stored.
    pub(super) async fn send_heartbeats(
        &self,
        id: SecretOrConfigId,
        webhook: &Webhook,
        interval: Duration,
    ) {
        let mut failures = 0_u32;
        loop {
            let mut pause = retry_delay(0);
            if self.view_as_leader().await.is_some() {
                let title = "The cluster is alive".to_owned();
                let message = self.message(NotificationStatus::Heartbeat, title);
                let outcome = post(&self.clients, webhook, &message).await;
                self.record(id, &message.id, &outcome).await;
                failures = if outcome.is_ok() { 0 } else { failures.saturating_add(1) };
                pause =
                    if outcome.is_ok() { interval } else { retry_delay(failures).min(interval) };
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

    async fn record(&self, id: SecretOrConfigId, message: &str, outcome: &Result<(), String>) {
        let now = self.clock.timestamp();
        let decide = |state: &State| -> Result<Decision<Option<String>>, ProposeError> {
            let Some((secret, known)) = receiver(state, id) else {
                return Ok(Decision { changes: Vec::new(), outcome: None });
            };
            let next = record_attempt(known, secret.meta.updated_at, message, outcome, now);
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
            Err(error) => tracing::debug!(%error, "cannot record the delivery of a notification"),
        }
    }
}

fn oldest(state: &State, id: SecretOrConfigId) -> Option<Notification> {
    receiver(state, id)?.1.outbox.first().cloned()
}
