//! Defines the errors of this crate, and whether and where a failed call can be retried.

use crate::config::ConfigError;
use crate::member::{Member, RaftId};
use crate::records::RecordError;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

/// Retry policy for a failed call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retry {
    /// Do not retry: the same call can never succeed.
    Never,
    /// Retry at this member, which is the last known leader.
    At(Member),
    /// Retry here or at another member, after a short backoff with jitter.
    Later,
}

/// Errors of starting a member. It stays stopped until an operator acts: a member with a damaged or
/// foreign directory must not vote.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The settings contradict each other.
    #[error("invalid consensus settings")]
    Config(#[source] ConfigError),
    /// The log cannot be opened: missing permissions, or in use by another process.
    #[error("failed to open the log in {dir}", dir = dir.display())]
    OpenLog {
        /// The log's directory.
        dir: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The log cannot be read.
    #[error("failed to read the log")]
    ReadLog {
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The log is corrupt in a place that had been synced, and so may have been acknowledged. A
    /// torn tail, which a crash leaves, is not corruption.
    #[error("the log is damaged in {file} at byte {at}")]
    Damaged {
        /// The damaged file.
        file: String,
        /// Offset of the damage, in bytes.
        at: u64,
        /// Kind of the damage.
        #[source]
        source: Damage,
    },
    /// A record of the log is corrupt, or was written by a newer release.
    #[error("the log's record of {record} is invalid")]
    Record {
        /// Name of the record.
        record: String,
        /// The cause.
        #[source]
        source: RecordError,
    },
    /// An entry is missing between others.
    #[error("entry {index} is missing from the log")]
    MissingEntry {
        /// The missing entry.
        index: u64,
    },
    /// The directory belongs to another cluster or member.
    #[error(
        "the directory belongs to member {found_id} of cluster {found_cluster}, not to member \
         {id} of cluster {cluster}"
    )]
    OtherOwner {
        /// The expected cluster.
        cluster: String,
        /// The expected Raft ID.
        id: RaftId,
        /// The cluster found in the directory.
        found_cluster: String,
        /// The Raft ID found in the directory.
        found_id: RaftId,
    },
    /// The log could not be written.
    #[error("failed to write the log")]
    WriteLog {
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The snapshot cannot be read or written.
    #[error("failed to open the snapshot {path}", path = path.display())]
    OpenSnapshot {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The log starts after its snapshot, or there is no snapshot.
    #[error("the log starts after entry {purged}, and no snapshot covers the earlier entries")]
    MissingSnapshot {
        /// Last purged entry, which only a snapshot can contain.
        purged: u64,
    },
    /// The snapshot is corrupt, or was written by a newer release.
    #[error("the snapshot {path} is invalid", path = path.display())]
    Snapshot {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: RecordError,
    },
    /// The state could not be rebuilt from snapshot and log.
    #[error("failed to rebuild the state from snapshot and log: {reason}")]
    Recover {
        /// openraft's message.
        reason: String,
    },
    /// The directory holds no log or snapshot to recover from.
    #[error("the directory holds no cluster to recover")]
    NothingToRecover,
}

/// Errors of bootstrapping a cluster.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BootstrapError {
    /// The member already has a log or a vote.
    #[error("this member already belongs to a cluster")]
    AlreadyInitialised,
    /// The member has stopped or failed.
    #[error("this member has stopped: {reason}")]
    Stopped {
        /// Reason.
        reason: String,
    },
}

impl StartError {
    /// Reports whether acknowledged entries are lost. If so, the member must not return under its
    /// old ID; it must be removed and join again.
    pub fn is_damage(&self) -> bool {
        match self {
            StartError::Damaged { source, .. } => source.is_lasting(),
            StartError::Record { source, .. } | StartError::Snapshot { source, .. } => {
                source.is_lasting()
            }
            StartError::MissingEntry { .. } | StartError::MissingSnapshot { .. } => true,
            StartError::Config(_)
            | StartError::OpenLog { .. }
            | StartError::ReadLog { .. }
            | StartError::OtherOwner { .. }
            | StartError::WriteLog { .. }
            | StartError::OpenSnapshot { .. }
            | StartError::NothingToRecover
            | StartError::Recover { .. } => false,
        }
    }
}

/// Kinds of damage of a log file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Damage {
    /// The data is unreadable, and later writes prove that it had been synced.
    #[error("data that was synced is no longer readable")]
    Unreadable,
    /// The data is valid, but belongs elsewhere.
    #[error("the data is out of order")]
    Order,
    /// A segment is missing.
    #[error("the file is missing")]
    MissingFile,
    /// The file belongs to another log of this member.
    #[error("the file belongs to another log")]
    OtherLog,
    /// The disk was rolled back to an earlier state (log reversion), which another member noticed.
    #[error("this manager's disk was rolled back: acknowledged log entries are missing")]
    LogReverted,
    /// The leader lacks entries that this member has committed, so a rolled-back disk has helped to elect it.
    #[error(
        "the other managers have gone on without changes that this one has committed, as after one of \
         their disks was rolled back"
    )]
    LogDiverged,
    /// A record cannot be decoded.
    #[error("the record is invalid")]
    Record(#[source] RecordError),
}

impl Damage {
    fn is_lasting(&self) -> bool {
        match self {
            Damage::Record(source) => source.is_lasting(),
            Damage::Unreadable
            | Damage::Order
            | Damage::MissingFile
            | Damage::OtherLog
            | Damage::LogDiverged
            | Damage::LogReverted => true,
        }
    }
}

/// Errors of proposing a command.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// Nothing was written; retry at the leader, or later when there is none.
    #[error("this member is not the leader{}", known(.leader))]
    NotLeader {
        /// The last known leader.
        leader: Option<Member>,
    },
    /// The command may or may not be applied, now or later. Retry with the same command id.
    #[error("the outcome is unknown: {reason}")]
    Unknown {
        /// Reason.
        reason: String,
    },
    /// The command is too large. Nothing was written.
    #[error("the command is too large: {size} bytes (limit {limit})")]
    TooLarge {
        /// Size of the command, in bytes.
        size: usize,
        /// Configured limit, in bytes.
        limit: usize,
    },
    /// This member has been shut down; the outcome is unknown. Retry elsewhere with the same
    /// command id.
    #[error("this member has been shut down")]
    Stopped,
    /// This member has failed and its process must exit; the outcome is unknown. Retry elsewhere
    /// with the same command ID.
    #[error("this member has failed: {reason}")]
    Failed {
        /// The fault.
        reason: String,
    },
}

impl ProposeError {
    /// Returns the retry policy. Unless it is [`Retry::Never`], keep the command's id.
    pub fn retry(&self) -> Retry {
        match self {
            ProposeError::NotLeader { leader: Some(leader) } => Retry::At(*leader),
            ProposeError::NotLeader { leader: None }
            | ProposeError::Unknown { .. }
            | ProposeError::Stopped
            | ProposeError::Failed { .. } => Retry::Later,
            ProposeError::TooLarge { .. } => Retry::Never,
        }
    }
}

/// Errors of a linearizable read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// Retry at the leader, or later when there is none.
    #[error("this member is not the leader{}", known(.leader))]
    NotLeader {
        /// The last known leader.
        leader: Option<Member>,
    },
    /// No majority confirmed this leader in time.
    #[error("no majority of the voters responded")]
    NoQuorum,
    /// This member has stopped or failed.
    #[error("this member has stopped: {reason}")]
    Stopped {
        /// Reason.
        reason: String,
    },
}

/// Errors of changing the membership.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    /// Nothing was changed; retry at the leader, or later when there is none.
    #[error("this member is not the leader{}", known(.leader))]
    NotLeader {
        /// The last known leader.
        leader: Option<Member>,
    },
    /// No such member.
    #[error("there is no member {id}")]
    Unknown {
        /// The requested Raft ID.
        id: RaftId,
    },
    /// The id belongs to another machine.
    #[error("Raft ID {id} already belongs to {owner}; a machine that rejoins needs a new ID")]
    Taken {
        /// The requested Raft ID.
        id: RaftId,
        /// The member with this id.
        owner: Member,
    },
    /// The learner lags too far behind to vote.
    #[error("member {id} is {behind} entries behind after {waited:?}")]
    Behind {
        /// The learner.
        id: RaftId,
        /// Its lag, in entries.
        behind: u64,
        /// Time waited for it to catch up.
        waited: Duration,
    },
    /// The last voter cannot be removed.
    #[error("member {id} is the only voter")]
    LastVoter {
        /// The requested Raft ID.
        id: RaftId,
    },
    /// The member cannot become the leader now.
    #[error("member {id} cannot lead: {reason}")]
    NotEligible {
        /// The requested Raft ID.
        id: RaftId,
        /// Reason.
        reason: String,
    },
    /// The change may or may not take effect; check the status, then retry.
    #[error("the outcome is unknown: {reason}")]
    Unfinished {
        /// Reason.
        reason: String,
    },
    /// This member has stopped or failed.
    #[error("this member has stopped: {reason}")]
    Stopped {
        /// Reason.
        reason: String,
    },
}

/// Errors of waiting for an entry.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WaitError {
    /// The deadline passed.
    #[error("entry {index} was not applied in time: this member has applied {applied}")]
    Deadline {
        /// Index of the entry.
        index: u64,
        /// Index that was applied.
        applied: u64,
    },
    /// This member has stopped or failed.
    #[error("this member has stopped: {reason}")]
    Stopped {
        /// Reason.
        reason: String,
    },
}

fn known(leader: &Option<Member>) -> String {
    leader.map_or_else(|| ", and knows of none".to_owned(), |leader| format!(": {leader} is"))
}
