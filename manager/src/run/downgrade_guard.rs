//! Marks this manager's log once the state uses a feature that the first release lacks: an older
//! binary would skip such entries, and lead the cluster without them.

use crate::store::Store;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use weft_proto::Role;

/// Minimum interval between checks, which scan all services and tasks.
const PAUSE: Duration = Duration::from_secs(1);

/// Returns when the log is marked, or at `stop`. Until then the binary can be downgraded.
pub(super) async fn follow(store: Arc<Store>, dir: PathBuf, stop: CancellationToken) {
    let mut views = store.subscribe();
    let work = async {
        loop {
            let view = views.borrow_and_update().clone();
            if let Some(feature) = view.missing_feature(&BTreeSet::new(), Role::Manager) {
                let dir = dir.clone();
                let marked =
                    tokio::task::spawn_blocking(move || weft_raft::refuse_older_releases(&dir));
                match marked.await {
                    Ok(Ok(())) => return,
                    Ok(Err(error)) => {
                        let what = feature.description();
                        tracing::warn!(%error, what, "cannot protect this log from older releases");
                    }
                    // The daemon is shutting down.
                    Err(_) => return,
                }
            }
            sleep(PAUSE).await;
            if views.changed().await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        () = stop.cancelled() => {}
        () = work => {}
    }
}
