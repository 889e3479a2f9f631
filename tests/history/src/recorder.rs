//! Records the operations of concurrent clients.

use crate::history::History;
use crate::operation::{Action, ClientId, OpId, Operation, Outcome};
use crate::recording::Recording;
use parking_lot::Mutex;
use std::sync::Arc;

/// Records the operations of all clients of a run. Clones share one record.
///
/// The caller passes the time, so that a simulation can use its own clock. Timestamps are made
/// strictly increasing in the order of the calls, which is their real order. Otherwise operations
/// that followed each other within one clock tick would count as concurrent.
#[derive(Clone, Debug, Default)]
pub struct Recorder(Arc<Mutex<Record>>);

#[derive(Debug, Default)]
struct Record {
    operations: Vec<Operation>,
    last: u64,
}

impl Record {
    fn stamp(&mut self, now: u64) -> u64 {
        self.last = now.max(self.last + 1);
        self.last
    }
}

/// An operation in progress. If dropped without a response, its outcome is unknown.
#[derive(Debug)]
#[must_use = "an operation without a response is recorded with an unknown outcome"]
pub struct Pending {
    record: Arc<Mutex<Record>>,
    place: usize,
}

impl Recorder {
    /// An empty recorder.
    pub fn new() -> Recorder {
        Recorder::default()
    }

    /// Records an invocation. Must be called before the request is sent.
    pub fn invoke(&self, now: u64, client: ClientId, key: &str, action: Action) -> Pending {
        let mut record = self.0.lock();
        let invoked = record.stamp(now);
        let place = record.operations.len();
        record.operations.push(Operation {
            id: OpId(place as u64),
            client,
            key: key.to_owned(),
            action,
            invoked,
            returned: None,
            outcome: Outcome::Unknown,
        });
        let record = Arc::clone(&self.0);
        Pending { record, place }
    }

    /// The operations so far; those in progress have an unknown outcome.
    pub fn history(&self) -> History {
        History::new(self.0.lock().operations.clone())
    }

    /// Number of operations.
    pub fn len(&self) -> usize {
        self.0.lock().operations.len()
    }

    /// Checks whether there are none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the history as a recording that can be stored.
    pub fn recording(&self) -> Recording {
        Recording { history: self.history(), streams: Vec::new() }
    }
}

impl Pending {
    /// Records the response. Must be called after it has arrived.
    pub fn returned(self, now: u64, outcome: Outcome) {
        let mut record = self.record.lock();
        let returned = record.stamp(now);
        let operation = &mut record.operations[self.place];
        operation.returned = Some(returned);
        operation.outcome = outcome;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_within_one_tick_keep_their_order() {
        let record = Recorder::new();
        let first = record.invoke(5, ClientId(1), "a", Action::Read);
        first.returned(5, Outcome::Read(None));
        let second = record.invoke(5, ClientId(2), "a", Action::Read);
        drop(second);
        let history = record.history();
        let [first, second] = history.operations() else {
            panic!("two operations");
        };
        assert!(first.returned.unwrap() < second.invoked);
        assert_eq!(second.outcome, Outcome::Unknown);
        assert_eq!(second.returned, None);
    }
}
