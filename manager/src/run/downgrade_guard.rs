//! Marks this manager's log once the state uses a feature that an earlier release lacks: an older
//! binary would skip such entries, and lead the cluster without them.

use crate::store::{State, Store};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use weft_proto::Role;
use weft_proto::object::Feature;
use weft_raft::Generation;

/// Minimum interval between checks, which scan all services and tasks.
const PAUSE: Duration = Duration::from_secs(1);

/// Returns when the log has the newest mark, or at `stop`. Until then the binary can be downgraded.
pub(super) async fn follow(store: Arc<Store>, dir: PathBuf, stop: CancellationToken) {
    let mut views = store.subscribe();
    let work = async {
        let mut marked = None;
        loop {
            let view = views.borrow_and_update().clone();
            if let Some((generation, feature)) = next_mark(&view, marked) {
                let dir = dir.clone();
                let mark = move || weft_raft::refuse_older_releases(&dir, generation);
                match tokio::task::spawn_blocking(mark).await {
                    Ok(Ok(())) if generation == Generation::Third => return,
                    Ok(Ok(())) => marked = Some(generation),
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

/// Returns the mark that the state needs beyond `marked`, and the feature that needs it.
fn next_mark(state: &State, marked: Option<Generation>) -> Option<(Generation, Feature)> {
    if state.has_grown_network() {
        return Some((Generation::Third, Feature::NetworkGrowth));
    }
    let feature = marked.is_none().then(|| state.missing_feature(&BTreeSet::new(), Role::Manager));
    Some((Generation::Second, feature.flatten()?))
}
