//! Signals that this member has failed and that its process must exit.

use std::sync::Arc;
use tokio::sync::watch;

/// Set once, by the first unrecoverable failure; never cleared. After a failed fsync the state of
/// the disk is unknown, so retrying could acknowledge data that is not there.
#[derive(Clone, Debug)]
pub(crate) struct Fault(Arc<watch::Sender<Option<String>>>);

impl Fault {
    pub(crate) fn new() -> Self {
        Fault(Arc::new(watch::Sender::new(None)))
    }

    /// Records the first failure; later ones are consequences and only logged.
    pub(crate) fn report(&self, what: impl Into<String>) {
        let what = what.into();
        tracing::error!(fault = %what, "consensus has failed: the process must exit");
        self.0.send_if_modified(|fault| {
            let first = fault.is_none();
            if first {
                *fault = Some(what);
            }
            first
        });
    }

    pub(crate) fn get(&self) -> Option<String> {
        self.0.borrow().clone()
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Option<String>> {
        self.0.subscribe()
    }

    /// Resolves with the first failure, or never.
    pub(crate) async fn reported(&self) -> String {
        let mut seen = self.subscribe();
        loop {
            if let Some(what) = seen.borrow_and_update().clone() {
                return what;
            }
            // `self` holds the sender, so the channel cannot close while we wait.
            if seen.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }
}
