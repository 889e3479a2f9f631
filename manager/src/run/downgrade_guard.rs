//! Marks this manager's log once the state uses a feature that an earlier release lacks: an older
//! binary would skip such entries, and lead the cluster without them.

use crate::store::Store;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use weft_core::store::{ChangeSet, Item, State};
use weft_proto::feature::Release;
use weft_proto::object::{Feature, ObjectKey};
use weft_proto::requirement::{Requirement, Requires};

/// Minimum interval between checks.
const PAUSE: Duration = Duration::from_secs(1);

/// Returns when the log has the newest mark, or at `stop`. Until then the binary can be downgraded.
pub(super) async fn follow(store: Arc<Store>, dir: PathBuf, stop: CancellationToken) {
    let mut views = store.subscribe();
    let mut marked = None;
    // The last revision that needed no higher mark.
    let mut checked = None;
    // One more check follows the stop, since a downgrade begins with one.
    let mut is_last = false;
    loop {
        let view = views.borrow_and_update().clone();
        let changed = checked.and_then(|revision| store.changes_since(revision).ok());
        let needed = newer_feature(&view, changed.as_deref(), marked);
        checked = needed.is_none().then(|| view.revision());
        drop(view);
        if let Some(feature) = needed {
            let dir = dir.clone();
            let mark = move || weft_raft::refuse_older_releases(&dir, feature.release());
            match tokio::task::spawn_blocking(mark).await {
                Ok(Ok(())) => marked = Some(feature.release()),
                Ok(Err(error)) => {
                    let what = feature.description();
                    tracing::warn!(%error, what, "cannot protect this log from older releases");
                    views.mark_changed();
                }
                // The daemon is shutting down.
                Err(_) => return,
            }
        }
        if is_last || marked == Some(Release::CURRENT) {
            return;
        }
        let next = async {
            sleep(PAUSE).await;
            views.changed().await
        };
        is_last = !matches!(stop.run_until_cancelled(next).await, Some(Ok(())));
    }
}

/// Returns the feature that needs the highest mark beyond `marked`. `changed`: the changes since a
/// state without one, so that the other objects are not scanned again.
fn newer_feature(
    state: &State,
    changed: Option<&[Arc<ChangeSet>]>,
    marked: Option<Release>,
) -> Option<Feature> {
    let items: Vec<Item> = match changed {
        Some(sets) => {
            let keys: BTreeSet<ObjectKey> =
                sets.iter().flat_map(|set| &set.changed).copied().collect();
            keys.into_iter().filter_map(|key| state.item(key)).collect()
        }
        None => state.items().collect(),
    };
    items
        .iter()
        .flat_map(Requires::requirements)
        .filter(Requirement::marks_log)
        .map(|requirement| requirement.feature)
        .filter(|feature| Some(feature.release()) > marked)
        .max_by_key(|feature| feature.release())
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::{cluster, service, service_id, state, task, task_id};
    use weft_proto::object::{Cluster, FOLLOW_TAG_LABEL, Object, Service};
    use weft_proto::spec::Prefer;

    /// A cluster that the first release created.
    fn upgraded() -> Cluster {
        let mut cluster = cluster();
        (cluster.settings.strict_access, cluster.settings.strict_data) = (false, false);
        cluster.settings.defaults = weft_proto::Generation::FIRST;
        cluster
    }

    fn stopped() -> Service {
        Service { stopped: true, ..service(1, 1) }
    }

    #[test]
    fn only_changed_objects_are_checked_if_the_changes_are_known() {
        let state = state(vec![upgraded().into(), stopped().into(), service(2, 1).into()]);
        let after = |key| {
            let set = ChangeSet { revision: 1, changed: vec![key] };
            newer_feature(&state, Some(&[Arc::new(set)]), None)
        };
        let found = Some(Feature::StoppedServices);
        assert_eq!(after(ObjectKey::Service(service_id(2))), None);
        assert_eq!(after(ObjectKey::Service(service_id(1))), found);
        assert_eq!(after(ObjectKey::Cluster), None);
        assert_eq!(newer_feature(&state, None, None), found);
    }

    #[test]
    fn the_mark_is_that_of_the_newest_release_whose_state_a_downgrade_would_drop() {
        let mark = |cluster: Cluster, object: Object, marked| {
            let state = state(vec![cluster.into(), stopped().into(), object]);
            newer_feature(&state, None, marked).map(Feature::release)
        };
        let (plain, mut near, mut follows) = (service(2, 1), service(2, 1), service(2, 1));
        near.spec.prefer = Prefer::Node;
        follows.spec.labels.insert(FOLLOW_TAG_LABEL.to_owned(), "5m".to_owned());
        for service in [near, follows] {
            let marks = [None, Some(Release::V0_2), Some(Release::V0_3)]
                .map(|marked| mark(upgraded(), service.clone().into(), marked));
            assert_eq!(marks, [Some(Release::V0_3), Some(Release::V0_3), None]);
        }

        let mut strict = upgraded();
        strict.settings.strict_access = true;
        assert_eq!(mark(strict, plain.clone().into(), None), Some(Release::V0_3));

        let mut prepared = task(1, &plain);
        prepared.replaces = Some(task_id(2));
        assert_eq!(mark(upgraded(), prepared.into(), None), Some(Release::V0_2));
    }
}
