//! Records the changes of every revision, as the reference that watch streams are checked against.

use crate::watch::{Change, Stream, StreamProblem, WatchEvent};
use std::collections::BTreeMap;
use std::ops::Bound;

/// Every revision that changed something, with its changes in order. The state is empty before the
/// first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChangeLog {
    changes: BTreeMap<u64, Vec<Change>>,
}

impl ChangeLog {
    /// An empty log.
    pub fn new() -> ChangeLog {
        ChangeLog::default()
    }

    /// Records the changes of a revision. Idempotent; a revision without changes is not recorded.
    ///
    /// # Errors
    /// The changes recorded earlier, if they differ.
    pub fn enter(&mut self, revision: u64, changes: Vec<Change>) -> Result<(), Vec<Change>> {
        if changes.is_empty() {
            return Ok(());
        }
        match self.changes.get(&revision) {
            Some(known) if *known != changes => Err(known.clone()),
            Some(_) => Ok(()),
            None => {
                self.changes.insert(revision, changes);
                Ok(())
            }
        }
    }

    /// Merges the streams of several watchers into one log. It reveals changes that only some of
    /// them received, and differences between them.
    ///
    /// # Errors
    /// Two watchers received different changes for one revision.
    pub fn from_streams<'a>(
        streams: impl IntoIterator<Item = &'a Stream>,
    ) -> Result<ChangeLog, StreamProblem> {
        let mut log = ChangeLog::new();
        for stream in streams {
            for seen in &stream.seen {
                if let WatchEvent::Changes { revision, changes } = seen {
                    log.enter(*revision, changes.clone()).map_err(|expected| {
                        StreamProblem::Differs {
                            watcher: stream.watcher,
                            revision: *revision,
                            received: changes.clone(),
                            expected,
                        }
                    })?;
                }
            }
        }
        Ok(log)
    }

    /// The changes of a revision.
    pub fn at(&self, revision: u64) -> Option<&[Change]> {
        self.changes.get(&revision).map(Vec::as_slice)
    }

    /// The last revision that changed something.
    pub fn last(&self) -> Option<u64> {
        self.changes.keys().next_back().copied()
    }

    /// The state at a revision.
    pub fn state(&self, revision: u64) -> BTreeMap<String, String> {
        let mut state = BTreeMap::new();
        for change in self.changes.range(..=revision).flat_map(|(_, all)| all) {
            match &change.value {
                Some(value) => state.insert(change.key.clone(), value.clone()),
                None => state.remove(&change.key),
            };
        }
        state
    }

    /// The first revision between two, both excluded.
    pub(crate) fn first_between(&self, after: u64, before: u64) -> Option<u64> {
        if before <= after {
            return None;
        }
        let between = (Bound::Excluded(after), Bound::Excluded(before));
        self.changes.range(between).next().map(|(revision, _)| *revision)
    }
}
