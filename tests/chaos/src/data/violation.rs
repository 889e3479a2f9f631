//! Names the promises that the model test checks.

use std::fmt;

/// What users can rely on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Promise {
    /// The data of a replica has one running task at any moment.
    OneWriter,
    /// A task starts on all of its data, or waits and names the command that chooses a copy.
    RightData,
    /// An update that cannot work leaves the old task running.
    PrepareThenStop,
    /// Commands succeed, and whatever has its data and a node runs.
    Liveness,
}

/// A promise that was not kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Violation {
    pub(super) promise: Promise,
    /// ID of the service in the model; `None` if a node is at fault.
    pub(super) service: Option<u32>,
    pub(super) text: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let promise = match self.promise {
            Promise::OneWriter => "one writer",
            Promise::RightData => "no start on the wrong data",
            Promise::PrepareThenStop => "prepare, then stop",
            Promise::Liveness => "liveness",
        };
        write!(f, "violated \"{promise}\": {}", self.text)
    }
}
