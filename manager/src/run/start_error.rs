//! Explains why a manager does not start.

use std::error::Error;
use std::io;
use std::io::ErrorKind;
use std::path::PathBuf;
use weft_proto::NodeId;

/// Explains why a manager did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The log is corrupt: votes and entries that it had acknowledged may be missing.
    #[error(
        "the Raft log in {dir} is corrupt; this manager can no longer vote. To make it a manager \
         again, run \"weft node demote {node}\" and then \"weft node promote {node}\" on another \
         manager; its tasks keep running. If it was the only manager, restore a backup"
    )]
    Damaged {
        /// Log directory.
        dir: PathBuf,
        /// This node.
        node: NodeId,
        /// The cause.
        #[source]
        source: Box<weft_raft::StartError>,
    },
    /// The log's keys are not usable.
    #[error(
        "cannot decrypt the Raft log in {dir}. If its key is lost, run \"weft node demote {node}\" \
         and then \"weft node promote {node}\" on another manager to make this node a manager \
         again; its tasks keep running. If it was the only manager, restore a backup"
    )]
    Keys {
        /// Log directory.
        dir: PathBuf,
        /// This node.
        node: NodeId,
        /// The cause.
        #[source]
        source: weft_raft::KeyFileError,
    },
    /// The system has no threads or file descriptors left.
    #[error("cannot start the manager's threads")]
    Threads(#[source] io::Error),
    /// The log is not usable.
    #[error("the log in {dir} cannot be used")]
    Raft {
        /// Log directory.
        dir: PathBuf,
        /// The cause.
        #[source]
        source: Box<weft_raft::StartError>,
    },
}

impl StartError {
    /// Returns true if this node can only come back as a new manager. It can continue as a worker.
    pub fn must_rejoin(&self) -> bool {
        match self {
            StartError::Damaged { .. } => true,
            StartError::Keys { source, .. } => {
                matches!(source, weft_raft::KeyFileError::Missing { .. })
            }
            StartError::Threads(_) | StartError::Raft { .. } => false,
        }
    }

    /// Returns true if the disk takes no writes. The manager can start once it does.
    pub fn is_unwritable(&self) -> bool {
        let causes = std::iter::successors(self.source(), |error| (*error).source());
        causes.filter_map(|error| error.downcast_ref::<io::Error>()).any(|error| {
            [ErrorKind::StorageFull, ErrorKind::QuotaExceeded, ErrorKind::ReadOnlyFilesystem]
                .contains(&error.kind())
        })
    }
}
