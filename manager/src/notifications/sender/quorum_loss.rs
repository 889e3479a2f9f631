//! Reports that this manager has no leader. Nothing can be stored then, so what was sent is only in
//! memory.

use crate::consensus::propose::ProposeError;
use crate::notifications::sender::{CHECKS_PER_DELAY, Notifier, TICK, post};
use crate::notifications::{Webhook, retry_delay};
use futures::future::join_all;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;
use weft_proto::object::{Notification, NotificationStatus, Receiver};
use weft_proto::time::Timestamp;
use weft_proto::wire::FindSessionRequest;
use weft_proto::wire::peer_client::PeerClient;

/// How long another manager may take to show that it is there.
const PEER_TIMEOUT: Duration = Duration::from_secs(3);

impl Notifier {
    /// Sends one message for each loss of the majority, and one for its return.
    pub(super) async fn watch_majority(&self, receiver: &Receiver, webhook: &Webhook) {
        let interval = (receiver.delay / CHECKS_PER_DELAY).max(TICK);
        loop {
            let since = self.wait_for_loss(receiver.delay, interval).await;
            let view = self.proposer.local_view();
            let host = view.node(self.me).map(|node| node.description.hostname.clone());
            drop(view);
            let host = host.unwrap_or_else(|| self.me.to_string());
            let title = format!("Manager {host} reaches no majority of the managers");
            let key = format!("no-majority/{}", self.me);
            let text = format!(
                "Services keep running, but without a majority nothing is changed or replaced.\n\
                 Run on {host}: weft node ls --stale"
            );
            let problem = self.message(NotificationStatus::Problem, title.clone());
            let problem = Notification { key: key.clone(), text, at: since, ..problem };
            self.insist(receiver, webhook, &problem).await;

            while self.lacks_leader().await {
                sleep(interval).await;
            }
            let resolved =
                Notification { key, ..self.message(NotificationStatus::Resolved, title) };
            self.insist(receiver, webhook, &resolved).await;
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
    async fn insist(&self, receiver: &Receiver, webhook: &Webhook, message: &Notification) {
        let mut failures = 0_u32;
        while let Err(error) = post(&self.clients, webhook, message).await {
            if failures == 0 {
                tracing::warn!(receiver = %receiver.name, %error, "cannot deliver a notification");
            }
            failures = failures.saturating_add(1);
            sleep(retry_delay(failures)).await;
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
