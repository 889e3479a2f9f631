//! Keeps the latest changes for watchers, in a bounded buffer.

use crate::store::apply::Step;
use crate::store::item::Item;
use std::collections::VecDeque;
use std::sync::Arc;
use weft_proto::object::ObjectKey;
use weft_proto::time::Timestamp;

/// Maximum number of transactions to keep: minutes of normal use, or a second of the highest load.
/// A watcher that lags further behind gets a new snapshot, which is smaller than so many changes.
const MAX_TRANSACTIONS: usize = 4096;
/// Maximum number of object versions in them, so that large transactions do not fill the memory: at
/// most some tens of MB.
const MAX_VERSIONS: usize = 32_768;
/// Encoded size of a usual object. A larger one counts as several versions.
const VERSION_BYTES: usize = 512;

/// Lists the objects that a revision changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeSet {
    /// The revision.
    pub revision: u64,
    /// The objects, in order.
    pub changed: Vec<ObjectKey>,
}

/// Holds the changes of a revision, with the objects as they were then.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delta {
    /// The revision.
    pub revision: u64,
    /// The revision of the change before this one.
    pub previous: u64,
    /// Time of the decision, by the proposer's clock.
    pub at: Timestamp,
    /// The changes, in order.
    pub steps: Vec<Step>,
    /// The updated objects as they were before.
    pub before: Vec<Item>,
}

/// The requested changes were dropped (etcd: compacted): take a view and continue from its
/// revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the changes since revision {0} are no longer kept")]
pub struct Lagged(pub u64);

#[derive(Debug)]
struct Kept {
    versions: usize,
    set: Arc<ChangeSet>,
    delta: Arc<Delta>,
}

/// Holds all changes since some revision, newest last.
#[derive(Debug, Default)]
pub struct History {
    complete_since: u64,
    last: u64,
    versions: usize,
    kept: VecDeque<Kept>,
}

impl History {
    /// Starts an empty history at `revision`.
    pub fn begin(revision: u64) -> Self {
        History { complete_since: revision, last: revision, ..History::default() }
    }

    /// Adds the changes of a transaction, which took about `bytes` in the log.
    pub fn push(
        &mut self,
        revision: u64,
        at: Timestamp,
        steps: Vec<Step>,
        before: Vec<Item>,
        bytes: usize,
    ) {
        let bytes = bytes + steps.iter().map(pointer_bytes).sum::<usize>();
        let versions = steps.len().max(bytes / VERSION_BYTES);
        self.versions += versions;
        let changed = steps.iter().map(Step::key).collect();
        self.kept.push_back(Kept {
            versions,
            set: Arc::new(ChangeSet { revision, changed }),
            delta: Arc::new(Delta {
                revision,
                previous: std::mem::replace(&mut self.last, revision),
                at,
                steps,
                before,
            }),
        });
        while self.kept.len() > MAX_TRANSACTIONS || self.versions > MAX_VERSIONS {
            let Some(oldest) = self.kept.pop_front() else {
                return;
            };
            self.complete_since = oldest.set.revision;
            self.versions -= oldest.versions;
        }
    }

    fn since(&self, revision: u64) -> Result<impl Iterator<Item = &Kept>, Lagged> {
        if revision < self.complete_since {
            return Err(Lagged(revision));
        }
        let first = self.kept.partition_point(|kept| kept.set.revision <= revision);
        Ok(self.kept.range(first..))
    }

    /// Returns all changes after a revision.
    pub fn sets(&self, revision: u64) -> Result<Vec<Arc<ChangeSet>>, Lagged> {
        Ok(self.since(revision)?.map(|kept| kept.set.clone()).collect())
    }

    /// Returns the revision of the last change before a time, as far back as changes are kept.
    pub fn revision_before(&self, at: Timestamp) -> u64 {
        self.kept
            .iter()
            .rev()
            .find(|kept| kept.delta.at < at)
            .map_or(self.complete_since, |kept| kept.set.revision)
    }

    /// Returns the next `limit` changes after a revision.
    pub fn deltas(&self, revision: u64, limit: usize) -> Result<Vec<Arc<Delta>>, Lagged> {
        Ok(self.since(revision)?.take(limit).map(|kept| kept.delta.clone()).collect())
    }
}

/// Returns the memory that a version of a release takes for its steps, even if it shares all of them.
fn pointer_bytes(step: &Step) -> usize {
    let Item::Release(release) = step.item() else { return 0 };
    (release.services.len() + release.undo.len()) * size_of::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fewer_transactions_are_kept_if_they_are_large() {
        let mut history = History::default();
        for revision in 1..=100 {
            history.push(revision, Timestamp::default(), Vec::new(), Vec::new(), 1 << 20);
        }
        assert_eq!(history.sets(84).unwrap().len(), 16);
        assert_eq!(history.sets(83), Err(Lagged(83)));
    }

    #[test]
    fn fewer_versions_of_a_release_are_kept_if_it_has_many_steps() {
        let release = Item::Release(Arc::new(crate::fixture::large_release(2048, 0)));
        let mut history = History::default();
        for revision in 1..=2000 {
            let steps = vec![Step::Put(release.clone())];
            history.push(revision, Timestamp::default(), steps, Vec::new(), 0);
        }
        assert_eq!(history.kept.len(), 1024);
    }
}
