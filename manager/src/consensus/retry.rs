//! Classifies the outcome of an attempt to reach the leader: done, retry, or fail.

use crate::consensus::propose::ProposeError;
use weft_raft::{ProposeError as RaftError, ReadError};

/// Holds the outcome of an attempt.
#[derive(Clone, Debug)]
pub(super) enum Attempt<T> {
    Done(T),
    /// No response; retry, possibly with another leader.
    Retry(String),
    Fail(ProposeError),
}

/// Holds the log index and result of a committed command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Logged {
    /// Log index.
    pub(super) index: u64,
    /// Encoded result.
    pub(super) result: Vec<u8>,
}

impl<T> From<RaftError> for Attempt<T> {
    fn from(error: RaftError) -> Self {
        match error {
            RaftError::TooLarge { .. } => Attempt::Fail(ProposeError::TooLarge(error.to_string())),
            RaftError::Stopped | RaftError::Failed { .. } => Attempt::Fail(ProposeError::Stopping),
            RaftError::NotLeader { .. } | RaftError::Unknown { .. } => {
                Attempt::Retry(error.to_string())
            }
        }
    }
}

impl<T> From<ReadError> for Attempt<T> {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Stopped { .. } => Attempt::Fail(ProposeError::Stopping),
            ReadError::NotLeader { .. } | ReadError::NoQuorum => Attempt::Retry(error.to_string()),
        }
    }
}
