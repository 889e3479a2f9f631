//! Saves the last assignments on disk, so that a node that starts without a reachable manager keeps
//! its tasks and its data plane. Secret data is never written to this node's disk.
//!
//! The file is a journal: eight bytes of magic, a snapshot, and one delta per change. When the
//! deltas outgrow the snapshot, it is compacted into a new file. A crash or power failure leaves
//! the state before or after a change.

mod journal;
mod legacy_format;

use journal::Next;
use parking_lot::Mutex;
use prost::Message;
use std::fs::{DirBuilder, File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};
use tracing::warn;
use weft_desired::Desired;
use weft_kernel::durable;
use weft_pki::LocalKey;
use weft_proto::assignment::{Assignment, Assignments};
use weft_proto::convert::ConvertError;
use weft_proto::spec::SecretOrConfigKind;
use weft_proto::wire;

const PLAIN: [u8; 8] = *b"weft-as3";
const SEALED: [u8; 8] = *b"weft-as4";
/// Size of deltas, in bytes, below which the file is never compacted: a few hundred changes.
const MIN_DELTA_BYTES: usize = 64 << 10;

/// The last assignments of one node. One process uses them at a time, through clones of one value.
#[derive(Clone, Debug)]
pub struct Db {
    dir: PathBuf,
    key: Option<LocalKey>,
    writer: Arc<Mutex<Option<Writer>>>,
}

/// The journal file that this process created and appends to.
#[derive(Debug)]
struct Writer {
    file: File,
    /// The state stored in the file.
    saved: Arc<Desired>,
    /// The last bytes of the file, to which the next frame is chained.
    context: Vec<u8>,
    /// Bytes left for deltas.
    remaining: usize,
}

/// Errors of saving or loading the assignments.
#[derive(Debug, thiserror::Error)]
pub enum DbError {
    /// The file could not be read.
    #[error("cannot read the last assignments in {}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The underlying error.
        #[source]
        source: io::Error,
    },
    /// The file is corrupt.
    #[error("the last assignments in {} are damaged; a manager will resend them", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
    },
    /// The file is encrypted, and its key is not available.
    #[error("the last assignments in {} are sealed, and their key is locked", path.display())]
    Sealed {
        /// The file.
        path: PathBuf,
    },
    /// The file is intact, but this version cannot decode it.
    #[error("cannot decode the last assignments in {}; a manager will resend them", path.display())]
    Content {
        /// The file.
        path: PathBuf,
        /// The underlying error.
        #[source]
        source: ConvertError,
    },
    /// The file could not be written.
    #[error("cannot write the assignments to {}: check free space", path.display())]
    Write {
        /// The file.
        path: PathBuf,
        /// The underlying error.
        #[source]
        source: io::Error,
    },
    /// The file could not be removed.
    #[error("cannot remove {}", path.display())]
    Remove {
        /// The directory.
        path: PathBuf,
        /// The underlying error.
        #[source]
        source: io::Error,
    },
}

impl Db {
    /// Uses a file in `<state_dir>/agent`, which [`Db::save`] creates.
    pub fn new(state_dir: &Path) -> Self {
        Db { dir: state_dir.join("agent"), key: None, writer: Arc::default() }
    }

    /// Encrypts what it writes with `key`.
    #[must_use]
    pub fn sealed_with(self, key: Option<LocalKey>) -> Self {
        let writer = Arc::default();
        Db { key, writer, ..self }
    }

    fn file(&self) -> PathBuf {
        self.dir.join("assignments.pb")
    }

    /// Loads the assignments saved last; `None` if there are none. Blocks on disk I/O.
    pub fn load(&self) -> Result<Option<Desired>, DbError> {
        let path = self.file();
        let bytes = match fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(source) => return Err(DbError::Read { path, source }),
        };
        let key = self.key.as_ref();
        let messages = match bytes.first_chunk() {
            Some(&SEALED | &legacy_format::SEALED) if key.is_none() => {
                return Err(DbError::Sealed { path });
            }
            Some(&SEALED) => read(&bytes, key),
            Some(&PLAIN) => read(&bytes, None),
            _ => legacy_format::message(&bytes, key).map(|message| vec![message]),
        };
        let Some(messages) = messages else {
            return Err(DbError::Damaged { path });
        };
        let mut desired = Desired::default();
        for message in messages {
            let Ok(step) = wire::Assignments::decode(message.as_slice()) else {
                return Err(DbError::Damaged { path });
            };
            match Assignments::try_from(step) {
                Ok(step) => desired.apply(step),
                Err(source) => return Err(DbError::Content { path, source }),
            }
        }
        Ok(Some(desired))
    }

    /// Replaces the saved state with `desired`. After an error, either state may be on disk. Blocks
    /// on disk I/O.
    pub fn save(&self, desired: Arc<Desired>) -> Result<(), DbError> {
        // An error drops the writer, so that the next call starts a new file.
        let mut writer = self.writer.lock();
        let appended = match writer.take() {
            Some(writer) => self.append(writer, &desired),
            None => Ok(None),
        };
        let saved = appended.and_then(|appended| match appended {
            Some(appended) => Ok(appended),
            None => self.begin(desired),
        });
        let path = self.file();
        *writer = Some(saved.map_err(|source| DbError::Write { path, source })?);
        Ok(())
    }

    /// Appends a delta. Returns `None` if the file needs compaction.
    fn append(&self, mut writer: Writer, desired: &Arc<Desired>) -> io::Result<Option<Writer>> {
        let message = encode(desired.delta_since(&writer.saved));
        let frame = journal::frame(self.key.as_ref(), &writer.context, &message)?;
        let Some(remaining) = writer.remaining.checked_sub(frame.len()) else {
            return Ok(None);
        };
        writer.file.write_all(&frame)?;
        writer.file.sync_data()?;
        Ok(Some(Writer {
            saved: Arc::clone(desired),
            context: journal::context(&frame).to_vec(),
            remaining,
            ..writer
        }))
    }

    /// Replaces the file with a new one.
    fn begin(&self, desired: Arc<Desired>) -> io::Result<Writer> {
        // Owner-only: task environments may contain passwords.
        DirBuilder::new().recursive(true).mode(0o700).create(&self.dir)?;
        let key = self.key.as_ref();
        let magic = if key.is_some() { SEALED } else { PLAIN };
        let snapshot = journal::frame(key, &magic, &encode(desired.to_snapshot()))?;
        let path = self.file();
        durable::replace(&path, &[magic.as_slice(), &snapshot].concat())?;
        Ok(Writer {
            file: OpenOptions::new().append(true).open(path)?,
            saved: desired,
            context: journal::context(&snapshot).to_vec(),
            remaining: snapshot.len().max(MIN_DELTA_BYTES),
        })
    }

    /// Removes all files when the node leaves its cluster.
    pub fn remove(&self) -> Result<(), DbError> {
        *self.writer.lock() = None;
        match fs::remove_dir_all(&self.dir) {
            Err(source) if source.kind() != io::ErrorKind::NotFound => {
                Err(DbError::Remove { path: self.dir.clone(), source })
            }
            Ok(()) | Err(_) => Ok(()),
        }
    }
}

/// Encodes a snapshot or delta without the data of secrets. Configs stay, so that tasks without
/// secrets can start while no manager is reachable.
fn encode(mut step: Assignments) -> Vec<u8> {
    step.upserts.retain(|assignment| match assignment {
        Assignment::SecretOrConfig(record) => record.kind == SecretOrConfigKind::Config,
        Assignment::Task(_)
        | Assignment::Network(_)
        | Assignment::Endpoint(_)
        | Assignment::Service(_)
        | Assignment::Published(_)
        | Assignment::Peer(_)
        | Assignment::NodeAddresses(_)
        | Assignment::HttpRouter(_)
        | Assignment::HttpService(_) => true,
        Assignment::Tunnel(_) | Assignment::Epochs(_) => false,
    });
    wire::Assignments::from(&step).encode_to_vec()
}

/// Returns the snapshot and the deltas of a journal; `None` if it is damaged.
fn read(bytes: &[u8], key: Option<&LocalKey>) -> Option<Vec<Vec<u8>>> {
    let mut messages = Vec::new();
    let mut at = PLAIN.len();
    loop {
        match journal::next(key, bytes, at) {
            Next::Message(message, end) => {
                messages.push(message);
                at = end;
            }
            // The snapshot is complete before the file is renamed into place, so it cannot be torn.
            Next::End | Next::Torn if messages.is_empty() => return None,
            Next::End => return Some(messages),
            Next::Torn => {
                warn!(
                    "the last update of the assignments was only partially written; loading the \
                     previous state"
                );
                return Some(messages);
            }
            Next::Damaged => return None,
        }
    }
}

#[cfg(test)]
mod tests;
