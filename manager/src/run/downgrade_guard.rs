//! Marks this manager's log once the state uses a feature that an earlier release lacks: an older
//! binary would skip such entries, and lead the cluster without them.

use crate::store::{ChangeSet, State, Store};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use weft_proto::Role;
use weft_proto::object::{Feature, ObjectKey};
use weft_raft::Generation;

/// Features whose fields a manager of release 0.2.0 would drop from its state.
const THIRD_GENERATION: [Feature; 3] =
    [Feature::NetworkGrowth, Feature::IngressGrowth, Feature::DerivedKeys];

/// Minimum interval between checks.
const PAUSE: Duration = Duration::from_secs(1);

/// Returns when the log has the newest mark, or at `stop`. Until then the binary can be downgraded.
pub(super) async fn follow(store: Arc<Store>, dir: PathBuf, stop: CancellationToken) {
    let mut views = store.subscribe();
    let work = async {
        let mut marked = None;
        // The last revision that used no such feature.
        let mut checked = None;
        loop {
            let view = views.borrow_and_update().clone();
            let changed = checked.and_then(|revision| store.changes_since(revision).ok());
            let needed = next_mark(&view, changed.as_deref(), marked);
            checked = needed.is_none().then(|| view.revision());
            if let Some((generation, feature)) = needed {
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
fn next_mark(
    state: &State,
    changed: Option<&[Arc<ChangeSet>]>,
    marked: Option<Generation>,
) -> Option<(Generation, Feature)> {
    if let Some(feature) = THIRD_GENERATION.into_iter().find(|feature| state.uses(*feature)) {
        return Some((Generation::Third, feature));
    }
    let feature = marked.is_none().then(|| newer_feature(state, changed));
    Some((Generation::Second, feature.flatten()?))
}

/// Returns a feature in use that the first release lacks. `changed`: the changes since a state
/// without one. Most are of tasks, services and nodes, which need a feature by themselves or not at
/// all, so the others are not scanned again.
fn newer_feature(state: &State, changed: Option<&[Arc<ChangeSet>]>) -> Option<Feature> {
    let by_itself = |key: &ObjectKey| {
        matches!(key, ObjectKey::Task(_) | ObjectKey::Service(_) | ObjectKey::Node(_))
    };
    let keys: Option<BTreeSet<ObjectKey>> =
        changed.map(|sets| sets.iter().flat_map(|set| &set.changed).copied().collect());
    let excerpt = keys.filter(|keys| keys.iter().all(by_itself)).map(|keys| state.excerpt(keys));
    excerpt.as_ref().unwrap_or(state).missing_feature(&BTreeSet::new(), Role::Manager)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{cluster, service, service_id, state};

    #[test]
    fn only_changed_services_are_checked_unless_something_else_changed() {
        let mut stopped = service(1, 1);
        stopped.stopped = true;
        let state = state(vec![cluster().into(), stopped.into(), service(2, 1).into()]);
        let after = |key| {
            let set = ChangeSet { revision: 1, changed: vec![key] };
            newer_feature(&state, Some(&[Arc::new(set)]))
        };
        let found = Some(Feature::StoppedServices);
        assert_eq!(after(ObjectKey::Service(service_id(2))), None);
        assert_eq!(after(ObjectKey::Service(service_id(1))), found);
        assert_eq!(after(ObjectKey::Cluster), found);
        assert_eq!(newer_feature(&state, None), found);
    }
}
