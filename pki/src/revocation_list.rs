//! Tracks revoked identities, whose certificates are still valid (a revocation list).

use std::collections::HashSet;
use std::future::{Future, pending};

use tokio::sync::watch;

use crate::NodeIdentity;

/// The revoked identities; open connections subscribe to changes.
#[derive(Debug)]
pub(crate) struct Revoked(watch::Sender<HashSet<NodeIdentity>>);

impl Revoked {
    pub(crate) fn none() -> Self {
        Self(watch::Sender::new(HashSet::new()))
    }

    pub(crate) fn replace(&self, refused: HashSet<NodeIdentity>) {
        self.0.send_replace(refused);
    }

    pub(crate) fn contains(&self, identity: &NodeIdentity) -> bool {
        self.0.borrow().contains(identity)
    }

    /// Resolves when `identity` is revoked; immediately if it already is.
    pub(crate) fn wait_for(
        &self,
        identity: NodeIdentity,
    ) -> impl Future<Output = ()> + Send + 'static {
        let mut changes = self.0.subscribe();
        async move {
            let refused = changes.wait_for(|refused| refused.contains(&identity));
            if refused.await.is_err() {
                // The list was dropped, so the identity can no longer be revoked.
                pending().await
            }
        }
    }
}
