//! Sends notifications. Runs on every manager: the leader empties the outboxes and sends
//! heartbeats, and a manager without a leader reports that.

mod attempt;
mod delivery;
mod last_lines;
mod quorum_loss;
mod smtp;

pub(crate) use attempt::send;

use crate::acme::http_client::AuthorityClients;
use crate::agents::Peers;
use crate::agents::logs::LogSource;
use crate::consensus::propose::Proposer;
use crate::judge::Judge;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use weft_core::entropy::Entropy;
use weft_core::notifications::{Destination, Failure, Message, receivers};
use weft_core::store::View;
use weft_proto::object::Receiver;
use weft_proto::time::Clock;
use weft_proto::{CommandId, NodeId, SecretOrConfigId};

/// Shortest interval at which the list of receivers is read.
const TICK: Duration = Duration::from_secs(1);
/// How often conditions are checked within a receiver's delay: every five seconds.
const CHECKS_PER_DELAY: u32 = 12;

/// Holds what sending needs.
pub(crate) struct Notifier {
    pub(crate) me: NodeId,
    pub(crate) proposer: Arc<dyn Proposer>,
    /// A hint: a leader that is cut off keeps believing it.
    pub(crate) is_leader: Box<dyn Fn() -> bool + Send + Sync>,
    pub(crate) judge: Arc<Judge>,
    pub(crate) logs: Arc<dyn LogSource>,
    pub(crate) peers: Arc<dyn Peers>,
    pub(crate) clients: Arc<dyn AuthorityClients>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) entropy: Arc<dyn Entropy>,
}

impl Notifier {
    /// Runs until `stop`.
    pub(crate) async fn run(self, views: watch::Receiver<View>, stop: CancellationToken) {
        stop.run_until_cancelled(Arc::new(self).follow_receivers(views)).await;
    }

    /// Keeps one task for each receiver, so that one that is away delays no other.
    async fn follow_receivers(self: &Arc<Self>, mut views: watch::Receiver<View>) {
        let mut tasks: BTreeMap<SecretOrConfigId, AbortOnDropHandle<()>> = BTreeMap::new();
        views.mark_changed();
        while views.changed().await.is_ok() {
            sleep(TICK).await;
            let view = views.borrow_and_update().clone();
            tasks.retain(|id, _| view.secret_or_config(*id).is_some());
            for (secret, receiver) in receivers(&view) {
                if let Some(destination) = Destination::of(secret) {
                    tasks.entry(secret.id).or_insert_with(|| {
                        let serve =
                            Arc::clone(self).serve(secret.id, receiver.clone(), destination);
                        AbortOnDropHandle::new(tokio::spawn(serve))
                    });
                }
            }
        }
    }

    /// Serves one receiver, whose settings never change.
    async fn serve(
        self: Arc<Self>,
        id: SecretOrConfigId,
        receiver: Receiver,
        destination: Destination,
    ) {
        if let Some(interval) = receiver.heartbeat {
            self.send_heartbeats(id, &destination, interval).await;
        } else if receiver.stack.is_some() {
            self.empty_outbox(id, &receiver, &destination).await;
        } else {
            tokio::join!(
                self.empty_outbox(id, &receiver, &destination),
                self.watch_majority(&receiver, &destination)
            );
        }
    }

    fn new_id(&self) -> String {
        CommandId::from_entropy(self.entropy.bits()).to_string()
    }

    async fn send(&self, destination: &Destination, message: &Message) -> Result<(), Failure> {
        send(&self.clients, destination, message, self.clock.timestamp()).await
    }
}
