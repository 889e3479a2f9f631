//! Waits for this manager's replica of the state to catch up with a revision.

use crate::store::Store;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use weft_commands::error::ApiError;
use weft_core::store::View;

/// Gives access to this manager's replica of the state, which may lag behind the leader's.
#[derive(Clone, Debug)]
pub struct Replica {
    /// The replica.
    pub store: Arc<Store>,
    /// Cancelled when the manager stops: watchers have to reconnect elsewhere.
    pub stop: CancellationToken,
}

/// Timeout for catching up with a revision that the client saw on another manager. Healthy managers
/// need milliseconds; after this, the client should try another one.
const CATCH_UP: Duration = Duration::from_millis(if cfg!(test) { 200 } else { 2_000 });

impl Replica {
    /// Creates a handle to the replica in `store`.
    pub fn new(store: &Arc<Store>, stop: &CancellationToken) -> Self {
        Replica { store: store.clone(), stop: stop.clone() }
    }

    /// Returns the state once it has reached `revision`; 0 returns it immediately.
    pub(super) async fn wait_for_revision(&self, revision: u64) -> Result<View, ApiError> {
        timeout(CATCH_UP, self.store.wait_for(revision))
            .await
            .map_err(|_| ApiError::Behind { wanted: revision, found: self.store.view().revision() })
    }
}
