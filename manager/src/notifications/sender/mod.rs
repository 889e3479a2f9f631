//! Sends notifications. Runs on every manager: the leader reports the problems in the state and sends
//! heartbeats, and a manager without a leader reports that.

mod delivery;
mod post;
mod quorum_loss;

pub(crate) use post::post;

use crate::agents::Peers;
use crate::consensus::propose::Proposer;
use crate::entropy::Entropy;
use crate::http_routing::acme::AuthorityClients;
use crate::notifications::{Timeline, Webhook, enqueue, problems, receivers, update};
use crate::store::State;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use weft_proto::object::{Notification, NotificationStatus, Receiver};
use weft_proto::time::Clock;
use weft_proto::{CommandId, NodeId, SecretOrConfigId};

/// Interval at which the list of receivers is read.
const TICK: Duration = Duration::from_secs(1);
/// How often conditions are checked within a receiver's delay: every five seconds.
const CHECKS_PER_DELAY: u32 = 12;

/// Holds what sending needs.
pub(crate) struct Notifier {
    pub(crate) me: NodeId,
    pub(crate) proposer: Arc<dyn Proposer>,
    /// A hint: a leader that is cut off keeps believing it.
    pub(crate) is_leader: Box<dyn Fn() -> bool + Send + Sync>,
    pub(crate) peers: Arc<dyn Peers>,
    pub(crate) clients: Arc<dyn AuthorityClients>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) entropy: Arc<dyn Entropy>,
}

impl Notifier {
    /// Runs until `stop`.
    pub(crate) async fn run(self, stop: CancellationToken) {
        let this = Arc::new(self);
        let both = async { tokio::join!(this.follow_receivers(), this.find_problems()) };
        stop.run_until_cancelled(both).await;
    }

    /// Keeps one task for each receiver, so that one that is away delays no other.
    async fn follow_receivers(self: &Arc<Self>) {
        let mut tasks: BTreeMap<SecretOrConfigId, AbortOnDropHandle<()>> = BTreeMap::new();
        loop {
            sleep(TICK).await;
            let view = self.proposer.local_view();
            tasks.retain(|id, _| view.secret_or_config(*id).is_some());
            for (secret, receiver) in receivers(&view) {
                let webhook = view.cluster().and_then(|cluster| Webhook::of(secret, cluster.id));
                if let Some(webhook) = webhook {
                    tasks.entry(secret.id).or_insert_with(|| {
                        let serve = Arc::clone(self).serve(secret.id, receiver.clone(), webhook);
                        AbortOnDropHandle::new(tokio::spawn(serve))
                    });
                }
            }
        }
    }

    /// Serves one receiver, whose settings never change.
    async fn serve(self: Arc<Self>, id: SecretOrConfigId, receiver: Receiver, webhook: Webhook) {
        if let Some(interval) = receiver.heartbeat {
            self.send_heartbeats(id, &webhook, interval).await;
        } else if receiver.stack.is_some() {
            self.empty_outbox(id, &webhook).await;
        } else {
            tokio::join!(self.empty_outbox(id, &webhook), self.watch_majority(&receiver, &webhook));
        }
    }

    /// Fills the outboxes while this manager is the leader.
    async fn find_problems(&self) {
        let (mut timeline, mut checked): (Option<Timeline>, _) = (None, Instant::now());
        loop {
            sleep(TICK).await;
            let view = self.proposer.local_view();
            let Some(delay) = shortest_delay(&view).filter(|_| (self.is_leader)()) else {
                timeline = None;
                continue;
            };
            if checked.elapsed() < delay / CHECKS_PER_DELAY {
                continue;
            }
            checked = Instant::now();
            let now = self.clock.timestamp();
            let timeline = timeline.get_or_insert_with(|| Timeline::new(now));
            timeline.observe(problems(&view, now), now);
            let mut changes = Vec::new();
            for (secret, receiver) in receivers(&view) {
                let next = enqueue(receiver, timeline, now, &mut || self.new_id());
                changes.extend(next.map(|next| update(secret, next)));
            }
            drop(view);
            for change in changes {
                // The next round decides again.
                if let Err(error) = self.proposer.propose(vec![change]).await {
                    tracing::debug!(%error, "a notification has to wait");
                }
            }
        }
    }

    fn new_id(&self) -> String {
        CommandId::from_entropy(self.entropy.bits()).to_string()
    }

    /// Returns a message that is not stored.
    fn message(&self, status: NotificationStatus, title: String) -> Notification {
        let (id, at) = (self.new_id(), self.clock.timestamp());
        Notification { id, status, key: String::new(), title, text: String::new(), at }
    }
}

/// Returns `None` if no receiver wants to hear of problems.
fn shortest_delay(state: &State) -> Option<Duration> {
    receivers(state).filter(|(_, it)| it.heartbeat.is_none()).map(|(_, it)| it.delay).min()
}
