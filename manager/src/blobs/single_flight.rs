//! Runs each transfer once, however many callers wait for it, and whether or not they keep waiting.

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use tonic::Status;

type Outcome = Shared<BoxFuture<'static, Result<(), Status>>>;

#[derive(Debug)]
pub(super) struct SingleFlight<K> {
    running: Arc<Mutex<BTreeMap<K, Outcome>>>,
    /// How long callers get an error instead of a new attempt.
    retry_delay: Duration,
    stop: CancellationToken,
}

impl<K: Clone + Ord + Send + 'static> SingleFlight<K> {
    pub(super) fn new(retry_delay: Duration, stop: CancellationToken) -> Self {
        SingleFlight { running: Arc::default(), retry_delay, stop }
    }

    /// Starts `work` unless that of `key` is running, and returns the outcome of either.
    pub(super) fn run(
        &self,
        key: K,
        work: impl Future<Output = Result<(), Status>> + Send + 'static,
    ) -> Outcome {
        let mut running = self.running.lock();
        if let Some(outcome) = running.get(&key) {
            return outcome.clone();
        }
        let (sender, receiver) = oneshot::channel();
        let stopping = || Err(Status::unavailable("this manager is stopping"));
        let outcome =
            receiver.map(move |sent| sent.unwrap_or_else(|_| stopping())).boxed().shared();
        running.insert(key.clone(), outcome.clone());
        let (running, delay) = (self.running.clone(), self.retry_delay);
        tokio::spawn(self.stop.clone().run_until_cancelled_owned(async move {
            let result = work.await;
            if result.is_ok() {
                running.lock().remove(&key);
                drop(sender.send(result));
            } else {
                drop(sender.send(result));
                tokio::time::sleep(delay).await;
                running.lock().remove(&key);
            }
        }));
        outcome
    }
}
