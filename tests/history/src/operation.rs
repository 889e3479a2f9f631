//! Defines an operation on a register, with its invocation and its response.

use serde::{Deserialize, Serialize};
use std::fmt;

/// Client ID. A client has one operation in progress at a time, unless an earlier one timed out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClientId(pub u32);

/// An operation's number, unique in one recording.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct OpId(pub u64);

/// Value of a register; `None`: the object does not exist.
pub type Value = Option<String>;

/// Type of an operation, with its arguments.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Reads the value.
    Read,
    /// Writes this value unconditionally.
    Write(Value),
    /// Compare-and-set: writes `new` if the value is `expect`.
    Cas {
        /// Expected value.
        expect: Value,
        /// New value.
        new: Value,
    },
}

/// Result of an operation, as far as the client knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// A write, or a compare-and-set that found what it expected, was acknowledged.
    Done,
    /// A read returned this value.
    Read(Value),
    /// A compare-and-set found another value and changed nothing.
    Mismatch,
    /// Failed definitely: it never had and never will have an effect.
    Failed,
    /// No response: it may take effect at any time after its invocation, or never.
    Unknown,
}

/// An operation and its result. Times are from one monotonic clock for all clients, in a unit of
/// the recorder's choice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// Operation ID.
    pub id: OpId,
    /// Client.
    pub client: ClientId,
    /// Register.
    pub key: String,
    /// Type and arguments.
    pub action: Action,
    /// Time of the invocation, before it could take effect.
    pub invoked: u64,
    /// Time of the response, after it took effect; `None`: no response, and `outcome` is unknown.
    pub returned: Option<u64>,
    /// Result.
    pub outcome: Outcome,
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "op {} of client {}: ", self.id.0, self.client.0)?;
        match &self.action {
            Action::Read => write!(f, "read {}", self.key)?,
            Action::Write(value) => write!(f, "write {} := {}", self.key, Shown(value))?,
            Action::Cas { expect, new } => {
                let (expect, new) = (Shown(expect), Shown(new));
                write!(f, "cas {} {expect} -> {new}", self.key)?;
            }
        }
        match &self.outcome {
            Outcome::Done => write!(f, " done")?,
            Outcome::Read(value) => write!(f, " = {}", Shown(value))?,
            Outcome::Mismatch => write!(f, " mismatch")?,
            Outcome::Failed => write!(f, " failed")?,
            Outcome::Unknown => write!(f, " unknown")?,
        }
        match self.returned {
            Some(returned) => write!(f, " [{}..{returned}]", self.invoked),
            None => write!(f, " [{}..", self.invoked),
        }
    }
}

/// Formats a value for messages.
pub(crate) struct Shown<'a>(pub(crate) &'a Value);

impl fmt::Display for Shown<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(value) => write!(f, "{value:?}"),
            None => write!(f, "nothing"),
        }
    }
}
