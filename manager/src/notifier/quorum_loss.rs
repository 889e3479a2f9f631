//! Reports that this manager has no leader. Nothing can be stored then, so what was sent is only in
//! memory.

use crate::consensus::propose::ProposeError;
use crate::notifier::{CHECKS_PER_DELAY, Notifier, TICK};
use futures::future::join_all;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Channel;
use weft_core::notifications::delay_and_outbox::report;
use weft_core::notifications::{Destination, Message, retry_delay};
use weft_core::problems::no_majority;
use weft_proto::object::{Notification, NotificationStatus, Receiver};
use weft_proto::time::Timestamp;
use weft_proto::wire::FindSessionRequest;
use weft_proto::wire::peer_client::PeerClient;

/// How long another manager may take to show that it is there.
const PEER_TIMEOUT: Duration = Duration::from_secs(3);

/// Attempts for the recipients whose mail is deferred, while others wait for the next message: ten minutes.
const MAX_DEFERRALS: u32 = 15;

impl Notifier {
    /// Reports each loss of the majority, and its return.
    pub(super) async fn watch_majority(&self, receiver: &Receiver, destination: &Destination) {
        let interval = (receiver.delay / CHECKS_PER_DELAY).max(TICK);
        loop {
            let since = self.wait_for_loss(receiver.delay, interval).await;
            let problem = no_majority(&self.proposer.local_view(), self.me);
            let told = |at: Timestamp| report(self.new_id(), &problem, at);
            self.insist(receiver, destination, told(since)).await;

            let mut told_at = Instant::now();
            while self.lacks_leader().await {
                if receiver.options.remind.is_some_and(|remind| told_at.elapsed() >= remind) {
                    let reminder = Notification { is_reminder: true, ..told(since) };
                    self.insist(receiver, destination, reminder).await;
                    told_at = Instant::now();
                }
                sleep(interval).await;
            }
            let resolved = Notification {
                status: NotificationStatus::Resolved,
                text: String::new(),
                ..told(self.clock.timestamp())
            };
            self.insist(receiver, destination, resolved).await;
        }
    }

    /// Waits until there has been no leader for `delay`, and it is this manager's turn to say so.
    /// Returns when that began.
    async fn wait_for_loss(&self, delay: Duration, interval: Duration) -> Timestamp {
        let mut began: Option<Timestamp> = None;
        loop {
            sleep(interval).await;
            if !self.lacks_leader().await {
                began = None;
                continue;
            }
            let now = self.clock.timestamp();
            let since = *began.get_or_insert(now);
            if now.since(since) >= delay && self.is_first().await {
                return since;
            }
        }
    }

    /// Tries a read, since a follower may still believe in a leader that is gone.
    async fn lacks_leader(&self) -> bool {
        matches!(self.proposer.fresh_view().await, Err(ProposeError::NoLeader(_)))
    }

    /// Of the managers that reach each other, the one with the lowest ID speaks for all.
    async fn is_first(&self) -> bool {
        let mut asked = Vec::new();
        for (id, channel) in self.peers.channels() {
            if id < self.me {
                asked.push(responds(channel));
            }
        }
        !join_all(asked).await.contains(&true)
    }

    /// Sends a message until the receiver accepts it.
    async fn insist(&self, receiver: &Receiver, destination: &Destination, news: Notification) {
        let mut message = Message::new(&self.proposer.local_view(), news);
        let mut failures = 0_u32;
        while let Err(failure) = self.send_or_shorten(destination, &message).await {
            message.skipped.extend(&failure.finished);
            if !message.skipped.is_empty() && failures >= MAX_DEFERRALS {
                return;
            }
            if failures == 0 {
                let error = &failure.error;
                tracing::warn!(receiver = %receiver.name, %error, "cannot deliver a notification");
            }
            failures = failures.saturating_add(1);
            sleep(failure.pause(retry_delay(failures))).await;
        }
    }
}

/// Any call that needs no leader would do.
async fn responds(channel: Channel) -> bool {
    let mut peer = PeerClient::new(channel);
    matches!(
        timeout(PEER_TIMEOUT, peer.find_session(FindSessionRequest::default())).await,
        Ok(Ok(_))
    )
}
