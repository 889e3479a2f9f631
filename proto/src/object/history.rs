//! Identifies the history of a cluster's state.
//!
//! A revision means something only within one history: a disk that is put back repeats revisions and
//! Raft terms. So each leader draws a random number, and the state keeps the recent ones.

use crate::wire;

/// Number of epochs that are kept. A node that has missed more elections is taken at its word.
const MAX_EPOCHS: usize = 64;

/// The recent epochs of a state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// Oldest first.
    pub epochs: Vec<HistoryEpoch>,
    /// How often the cluster was put on hold because it had been set back.
    pub setbacks: u64,
}

/// The revisions from one leader's start to the next one's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistoryEpoch {
    /// Random.
    pub id: u64,
    /// The last revision before it. `None` in a command: only the store knows it.
    pub after: Option<u64>,
}

impl History {
    /// Adds an epoch, which begins when this is committed.
    pub fn begin_epoch(&mut self, id: u64) {
        self.epochs.push(HistoryEpoch { id, after: None });
        self.epochs.drain(..self.epochs.len().saturating_sub(MAX_EPOCHS));
    }

    /// Checks whether a `revision` of an `epoch` is part of this history, or comes before all that it keeps.
    /// The newest epoch has no end.
    pub fn includes(&self, epoch: u64, revision: u64) -> bool {
        let next = self.epochs.iter().position(|it| it.id == epoch).map_or(0, |own| own + 1);
        self.epochs.get(next).and_then(|next| next.after).is_none_or(|last| revision <= last)
    }
}

impl From<&History> for wire::History {
    fn from(history: &History) -> Self {
        let epoch = |epoch: &HistoryEpoch| wire::HistoryEpoch {
            id: epoch.id,
            after_revision: epoch.after.unwrap_or(0),
        };
        wire::History {
            epochs: history.epochs.iter().map(epoch).collect(),
            setbacks: history.setbacks,
        }
    }
}

impl From<wire::History> for History {
    fn from(wire: wire::History) -> Self {
        let epoch = |epoch: wire::HistoryEpoch| HistoryEpoch {
            id: epoch.id,
            after: Some(epoch.after_revision).filter(|after| *after > 0),
        };
        History { epochs: wire.epochs.into_iter().map(epoch).collect(), setbacks: wire.setbacks }
    }
}
