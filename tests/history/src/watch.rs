//! Checks watch streams: complete, correct, in order, and without duplicates.

use crate::change_log::ChangeLog;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A watcher's number, unique in one recording.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct WatcherId(pub u32);

/// A change of one object. The recorder chooses the text of the value; equal states must have equal
/// texts. The whole object is best; its version is the minimum.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Change {
    /// Object key.
    pub key: String,
    /// New value; `None`: deleted.
    pub value: Option<String>,
}

/// An event of a watch stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WatchEvent {
    /// The watcher started, or resumed after a disconnect, from after this revision.
    Began {
        /// Last revision it has; 0 at first.
        after: u64,
    },
    /// It received a snapshot of the complete state instead of changes.
    Snapshot {
        /// The revision of the state.
        revision: u64,
        /// All objects.
        state: BTreeMap<String, String>,
    },
    /// It received all changes of one revision.
    Changes {
        /// The revision.
        revision: u64,
        /// Changes in the order received.
        changes: Vec<Change>,
    },
    /// It was notified that it has everything up to this revision.
    Progress {
        /// The revision.
        revision: u64,
    },
}

/// All events of one watcher, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stream {
    /// Watcher.
    pub watcher: WatcherId,
    /// Events.
    pub seen: Vec<WatchEvent>,
}

/// Reason for rejecting a stream. All revisions are those of the state.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StreamProblem {
    /// A revision at or before one that the watcher already had.
    #[error("watcher {watcher:?}: revision {revision} was received after revision {position}", watcher = watcher.0)]
    OutOfOrder {
        /// Watcher.
        watcher: WatcherId,
        /// Revision received.
        revision: u64,
        /// Revision it already had.
        position: u64,
    },
    /// A duplicate revision.
    #[error("watcher {watcher:?}: revision {revision} was received twice", watcher = watcher.0)]
    Duplicate {
        /// Watcher.
        watcher: WatcherId,
        /// Revision.
        revision: u64,
    },
    /// A missing revision.
    #[error("watcher {watcher:?}: revision {missing} is missing before {revision}", watcher = watcher.0)]
    Gap {
        /// Watcher.
        watcher: WatcherId,
        /// The first one missing.
        missing: u64,
        /// Revision received instead.
        revision: u64,
    },
    /// It resumed from after its last revision, which skips changes.
    #[error("watcher {watcher:?}: resumed after {after} although it had only {position}", watcher = watcher.0)]
    ResumedAhead {
        /// Watcher.
        watcher: WatcherId,
        /// Revision it resumed from.
        after: u64,
        /// Last revision it had.
        position: u64,
    },
    /// A revision that is not in the history, or with other changes.
    #[error("watcher {watcher:?}: revision {revision} was received as {received:?}, expected {expected:?}", watcher = watcher.0)]
    Differs {
        /// Watcher.
        watcher: WatcherId,
        /// Revision.
        revision: u64,
        /// Received.
        received: Vec<Change>,
        /// Expected, by the log.
        expected: Vec<Change>,
    },
    /// A snapshot that is not the state of its revision.
    #[error("watcher {watcher:?}: the snapshot of revision {revision} has {key} as {received:?}, expected \
         {expected:?}", watcher = watcher.0)]
    SnapshotDiffers {
        /// Watcher.
        watcher: WatcherId,
        /// Revision.
        revision: u64,
        /// The first object that differs.
        key: String,
        /// Received.
        received: Option<String>,
        /// Expected, by the log.
        expected: Option<String>,
    },
    /// An event before the start of the stream.
    #[error("watcher {watcher:?}: received revision {revision} before it started", watcher = watcher.0)]
    NotStarted {
        /// Watcher.
        watcher: WatcherId,
        /// Revision.
        revision: u64,
    },
}

/// Checks a watch stream against the log: in order, without gaps, duplicates or invented changes.
/// Returns the last revision of the watcher.
///
/// # Errors
/// The first violation.
pub fn check_stream(stream: &Stream, expected: &ChangeLog) -> Result<u64, StreamProblem> {
    let mut reader = Reader { watcher: stream.watcher, expected, position: None, received: None };
    for seen in &stream.seen {
        reader.take(seen)?;
    }
    Ok(reader.position.unwrap_or(0))
}

struct Reader<'a> {
    watcher: WatcherId,
    expected: &'a ChangeLog,
    /// Last revision of the watcher; `None` before it started.
    position: Option<u64>,
    /// The last revision with changes that it received.
    received: Option<u64>,
}

impl Reader<'_> {
    fn take(&mut self, seen: &WatchEvent) -> Result<(), StreamProblem> {
        match seen {
            WatchEvent::Began { after } => self.begin(*after),
            WatchEvent::Snapshot { revision, state } => {
                let position = self.begun(*revision)?;
                if *revision < position {
                    return Err(self.out_of_order(*revision, position));
                }
                self.compare(*revision, state)?;
                self.position = Some(*revision);
                Ok(())
            }
            WatchEvent::Changes { revision, changes } => self.changes(*revision, changes),
            WatchEvent::Progress { revision } => {
                let position = self.begun(*revision)?;
                if *revision < position {
                    return Err(self.out_of_order(*revision, position));
                }
                self.no_gap(position, *revision)?;
                let left_out = self.expected.at(*revision).is_some() && *revision > position;
                if left_out {
                    return Err(self.gap(*revision, *revision));
                }
                self.position = Some(*revision);
                Ok(())
            }
        }
    }

    fn begin(&mut self, after: u64) -> Result<(), StreamProblem> {
        let watcher = self.watcher;
        match self.position {
            Some(position) if after > position => {
                Err(StreamProblem::ResumedAhead { watcher, after, position })
            }
            // Resuming earlier is allowed: the watcher then receives the same changes again.
            _ => {
                self.position = Some(after);
                self.received = None;
                Ok(())
            }
        }
    }

    fn changes(&mut self, revision: u64, changes: &[Change]) -> Result<(), StreamProblem> {
        let watcher = self.watcher;
        let position = self.begun(revision)?;
        if self.received == Some(revision) {
            return Err(StreamProblem::Duplicate { watcher, revision });
        }
        if revision <= position {
            return Err(self.out_of_order(revision, position));
        }
        self.no_gap(position, revision)?;
        let expected = self.expected.at(revision).unwrap_or_default();
        if expected != changes {
            return Err(StreamProblem::Differs {
                watcher,
                revision,
                received: changes.to_vec(),
                expected: expected.to_vec(),
            });
        }
        self.position = Some(revision);
        self.received = Some(revision);
        Ok(())
    }

    fn begun(&self, revision: u64) -> Result<u64, StreamProblem> {
        let watcher = self.watcher;
        self.position.ok_or(StreamProblem::NotStarted { watcher, revision })
    }

    /// Checks that the log has no revision between two others (exclusive).
    fn no_gap(&self, position: u64, revision: u64) -> Result<(), StreamProblem> {
        match self.expected.first_between(position, revision) {
            Some(missing) => Err(self.gap(missing, revision)),
            None => Ok(()),
        }
    }

    fn gap(&self, missing: u64, revision: u64) -> StreamProblem {
        StreamProblem::Gap { watcher: self.watcher, missing, revision }
    }

    fn out_of_order(&self, revision: u64, position: u64) -> StreamProblem {
        StreamProblem::OutOfOrder { watcher: self.watcher, revision, position }
    }

    fn compare(
        &self,
        revision: u64,
        received: &BTreeMap<String, String>,
    ) -> Result<(), StreamProblem> {
        let expected = self.expected.state(revision);
        let differs = |key: &&String| received.get(*key) != expected.get(*key);
        match received.keys().chain(expected.keys()).find(differs) {
            None => Ok(()),
            Some(key) => Err(StreamProblem::SnapshotDiffers {
                watcher: self.watcher,
                revision,
                key: key.clone(),
                received: received.get(key).cloned(),
                expected: expected.get(key).cloned(),
            }),
        }
    }
}
