//! Encrypts the data directory at rest. The caller chooses the cipher; this crate provides
//! [`crate::DataKeys`].

use crate::records::RecordError;
use std::borrow::Cow;
use std::error::Error;
use std::sync::Arc;
use std::{fmt, io};
use weft_proto::wire;

/// Encrypts everything that is written to the disk, and decrypts it at startup: commands, votes,
/// log positions, snapshots. Only the identity of the directory's owner stays in plain text.
///
/// Sealed data must identify its key, so that keys can be rotated while old records remain. A
/// member with a sealer rejects unsealed data, and vice versa.
pub trait Sealer: Send + Sync + 'static {
    /// Encrypts `plain`, authenticated together with its context. Called by several threads.
    fn seal(&self, context: &EncryptionContext, plain: &[u8]) -> Result<Vec<u8>, SealError>;

    /// Decrypts what [`Sealer::seal`] encrypted; fails for another context.
    fn open(&self, context: &EncryptionContext, sealed: &[u8]) -> Result<Vec<u8>, SealError>;
}

/// Encryption context of sealed data: its owner, and its position in the data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncryptionContext {
    cluster: Arc<str>,
    raft_id: u64,
    part: Part,
}

/// A part of a member's data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    /// A frame of the log: its log, segment and sequence number.
    Frame { log: [u8; 16], segment: u64, sequence: u64 },
    /// A piece of a snapshot that ends at `index` of `term`; pieces count from 0.
    Snapshot { term: u64, index: u64, piece: u64 },
    /// The footer of a snapshot, which describes the pieces.
    SnapshotEnd,
}

impl EncryptionContext {
    /// Returns the context as associated data (AAD) for the cipher. No two contexts have the same.
    pub fn associated_data(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(96);
        match self.part {
            Part::Frame { log, segment, sequence } => {
                bytes.push(b'F');
                bytes.extend(log);
                bytes.extend(segment.to_be_bytes());
                bytes.extend(sequence.to_be_bytes());
            }
            Part::Snapshot { term, index, piece } => {
                bytes.push(b'S');
                bytes.extend(term.to_be_bytes());
                bytes.extend(index.to_be_bytes());
                bytes.extend(piece.to_be_bytes());
            }
            Part::SnapshotEnd => bytes.push(b'Z'),
        }
        bytes.extend(self.raft_id.to_be_bytes());
        bytes.extend(self.cluster.as_bytes());
        bytes
    }
}

/// Error of sealing or opening data.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct SealError(Arc<dyn Error + Send + Sync>);

impl SealError {
    /// Wraps the cipher's own error or a description.
    pub fn new(cause: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        SealError(Arc::from(cause.into()))
    }
}

impl PartialEq for SealError {
    fn eq(&self, other: &Self) -> bool {
        self.0.to_string() == other.0.to_string()
    }
}

impl Eq for SealError {}

/// An optional [`Sealer`]; without one, data is stored unencrypted.
#[derive(Clone, Default)]
pub struct Sealing {
    sealer: Option<Arc<dyn Sealer>>,
    cluster: Arc<str>,
    raft_id: u64,
}

impl Sealing {
    /// Seals everything with `sealer`.
    pub fn with(sealer: Arc<dyn Sealer>) -> Self {
        Sealing { sealer: Some(sealer), ..Sealing::default() }
    }

    /// Binds the encryption to this member's directory: data sealed by another member does not
    /// open.
    pub(crate) fn of(&self, owner: &wire::RaftIdentity) -> Self {
        Sealing {
            sealer: self.sealer.clone(),
            cluster: Arc::from(owner.cluster.as_str()),
            raft_id: owner.raft_id,
        }
    }

    pub(crate) fn is_on(&self) -> bool {
        self.sealer.is_some()
    }

    pub(crate) fn seal<'a>(&self, part: Part, plain: &'a [u8]) -> io::Result<Cow<'a, [u8]>> {
        match &self.sealer {
            Some(sealer) => {
                let sealed = sealer.seal(&self.context(part), plain);
                Ok(Cow::Owned(sealed.map_err(io::Error::other)?))
            }
            None => Ok(Cow::Borrowed(plain)),
        }
    }

    /// Decrypts bytes that are marked as `sealed`; passes on others if there is no sealer.
    pub(crate) fn open<'a>(
        &self,
        part: Part,
        sealed: bool,
        bytes: &'a [u8],
    ) -> Result<Cow<'a, [u8]>, RecordError> {
        match (&self.sealer, sealed) {
            (Some(sealer), true) => {
                let plain = sealer.open(&self.context(part), bytes);
                Ok(Cow::Owned(plain.map_err(RecordError::Unseal)?))
            }
            (None, false) => Ok(Cow::Borrowed(bytes)),
            (None, true) => Err(RecordError::NoKey),
            (Some(_), false) => Err(RecordError::NotSealed),
        }
    }

    fn context(&self, part: Part) -> EncryptionContext {
        EncryptionContext { cluster: Arc::clone(&self.cluster), raft_id: self.raft_id, part }
    }
}

impl fmt::Debug for Sealing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_on() { "Sealing(on)" } else { "Sealing(off)" })
    }
}
