//! Records the operations of clients and their results.

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::io;
use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// An operation on a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Creates it with this value.
    Create(u64),
    /// Writes this value unconditionally.
    Write(u64),
    /// Compare-and-swap: writes `value` if its version is `version`, at which it had the value
    /// `expect`.
    Swap {
        /// Expected version.
        version: u64,
        /// The value of that version.
        expect: u64,
        /// New value.
        value: u64,
    },
    /// Reads the value.
    Read,
}

impl Action {
    /// The value it writes. Values are unique in a run, so a value identifies its writer.
    pub fn value(&self) -> Option<u64> {
        match *self {
            Action::Create(value) | Action::Write(value) | Action::Swap { value, .. } => {
                Some(value)
            }
            Action::Read => None,
        }
    }
}

/// A value with its version in the store, which is the index of its log entry: versions increase in
/// the order of writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionedValue {
    /// The value.
    pub value: u64,
    /// Its version.
    pub version: u64,
}

/// Result of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// A write was acknowledged.
    Done,
    /// A read returned this value.
    Read(VersionedValue),
    /// A compare-and-swap was rejected because of another version.
    Mismatch,
    /// Definitely without effect: rejected, or never sent.
    Failed,
    /// Unknown: no response, or an ambiguous one.
    Unknown,
}

/// An operation and its result. Times are nanoseconds since the start of the run, on one clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    /// Client.
    pub client: u32,
    /// Index of the manager.
    pub node: usize,
    /// Number of the register.
    pub key: u32,
    /// Operation.
    pub action: Action,
    /// Time of the invocation, before it was sent.
    pub invoked: u64,
    /// Time of the response, after it arrived.
    pub returned: u64,
    /// Result.
    pub outcome: Outcome,
    /// The revision of the state that a read shows; 0 for everything else.
    #[serde(default)]
    pub revision: u64,
    /// Number of attempts.
    #[serde(default)]
    pub sent: u32,
}

/// Recorder of a run, with its clock. Clones share it.
#[derive(Clone, Debug)]
pub struct Recorder(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    start: Instant,
    operations: Mutex<Vec<Operation>>,
    acknowledged: AtomicU64,
    waited: Mutex<FirstWriteAfter>,
}

/// The first acknowledged write that was invoked after a point in time.
#[derive(Debug, Default)]
struct FirstWriteAfter {
    since: u64,
    first: Option<u64>,
}

impl Default for Recorder {
    fn default() -> Self {
        Recorder(Arc::new(Inner {
            start: Instant::now(),
            operations: Mutex::default(),
            acknowledged: AtomicU64::new(0),
            waited: Mutex::default(),
        }))
    }
}

impl Recorder {
    /// Nanoseconds since the start.
    pub fn now(&self) -> u64 {
        u64::try_from(self.0.start.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    /// Records an operation.
    pub fn add(&self, operation: Operation) {
        if operation.outcome == Outcome::Done {
            self.0.acknowledged.fetch_add(1, Ordering::Relaxed);
            let mut waited = self.0.waited.lock();
            if operation.invoked >= waited.since {
                let first = waited.first.unwrap_or(u64::MAX);
                waited.first = Some(first.min(operation.returned));
            }
        }
        self.0.operations.lock().push(operation);
    }

    /// Number of acknowledged writes so far.
    pub fn acknowledged(&self) -> u64 {
        self.0.acknowledged.load(Ordering::Relaxed)
    }

    /// Starts to look for the first acknowledged write that was invoked at `since` or later.
    pub fn mark(&self, since: u64) {
        *self.0.waited.lock() = FirstWriteAfter { since, first: None };
    }

    /// Time from the mark to the acknowledgement of the first write that was invoked after it.
    pub fn first_after_mark(&self) -> Option<Duration> {
        let waited = self.0.waited.lock();
        let first = waited.first?;
        Some(Duration::from_nanos(first.saturating_sub(waited.since)))
    }

    /// All operations recorded so far.
    pub fn operations(&self) -> Vec<Operation> {
        self.0.operations.lock().clone()
    }
}

/// Writes operations as lines of JSON.
///
/// # Errors
/// The file cannot be written.
pub fn write_lines(operations: &[Operation], to: &mut dyn Write) -> io::Result<()> {
    for operation in operations {
        serde_json::to_writer(&mut *to, operation)?;
        to.write_all(b"\n")?;
    }
    to.flush()
}
