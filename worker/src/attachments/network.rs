//! Adds the namespaces of standalone containers to those that the data plane connects.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use weft_desired::Desired;
use weft_kernel::netns::Netns;
use weft_proto::TaskId;
use weft_proto::error_chain::error_chain;
use weft_proto::object::Task;
use weft_worker_network::NetnsPaths;
use weft_worker_network::dataplane::{Network, OwnTasks, ReconcileOutcome};
use weft_worker_network::task::standalone;

/// Delay before a container that could not be connected is tried again.
const RETRY: Duration = Duration::from_secs(1);

/// The attachments that the last round worked on, each with its result.
pub(super) type Connected = BTreeMap<TaskId, (Task, Result<(), String>)>;

/// A data plane that also connects standalone containers. The reconciler never sees them, so a
/// container that cannot be connected delays no update of a service.
#[derive(Debug)]
pub struct WithContainers<N> {
    pub(super) inner: N,
    pub(super) paths: NetnsPaths,
    /// Namespaces of the containers that are being attached.
    pub(super) offered: watch::Receiver<BTreeMap<TaskId, Netns>>,
    pub(super) connected: watch::Sender<Connected>,
    pub(super) retry_at: Option<Instant>,
}

impl<N: Network> Network for WithContainers<N> {
    async fn reconcile(
        &mut self,
        desired: &Desired,
        active: &BTreeSet<TaskId>,
    ) -> ReconcileOutcome {
        let offered = self.offered.borrow_and_update().clone();
        let (mut active, mut connected) = (active.clone(), Connected::new());
        for task in desired.attachments.values().filter(|task| task.is_wanted()) {
            let borrowed = match offered.get(&task.id) {
                _ if Netns::exists(self.paths.task(task.id)) => Ok(()),
                Some(netns) => standalone::borrow(&self.paths, task.id, netns),
                // The machine has restarted. The attachment is about to be deleted.
                None => continue,
            };
            active.extend(borrowed.is_ok().then_some(task.id));
            connected.insert(task.id, (task.clone(), borrowed.map_err(|e| error_chain(&e))));
        }
        let mut outcome = self.inner.reconcile(desired, &active).await;
        for (id, (_, result)) in &mut connected {
            if let Some(Err(why)) = outcome.tasks.remove(id) {
                *result = Err(why);
            }
        }
        let failed = connected.values().any(|(_, result)| result.is_err());
        self.retry_at = failed.then(|| Instant::now() + RETRY);
        self.connected.send_replace(connected);
        outcome
    }

    fn set_own_tasks(&mut self, tasks: OwnTasks) {
        self.inner.set_own_tasks(tasks);
    }

    async fn changed(&mut self) {
        tokio::select! {
            () = self.inner.changed() => {}
            Ok(()) = self.offered.changed() => {}
            () = sleep_until(self.retry_at.unwrap_or_else(Instant::now)),
                if self.retry_at.is_some() => self.retry_at = None,
        }
    }

    async fn clear(&mut self) -> Vec<String> {
        self.inner.clear().await
    }
}
