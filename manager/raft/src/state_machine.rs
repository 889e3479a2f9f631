//! Applies committed commands to the application's state machine, and adapts it to openraft.

use crate::blocking::blocking;
use crate::log::reversion::{WatermarkTracker, Watermarks};
use crate::snapshot::{SnapshotFile, SnapshotStore};
use crate::types::{LogId, Payload, Snapshot, SnapshotMeta, StoredMembership, TypeConfig};
use futures::{Stream, StreamExt};
use openraft::entry::RaftEntry;
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{OptionalSend, RaftSnapshotBuilder};
use parking_lot::Mutex;
use std::error::Error;
use std::io::{Read, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::{fmt, io};
use tokio::sync::watch;

/// A captured state that serializes itself when called, piece by piece.
pub type Capture = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send>;

/// The replicated state machine. Kept in memory: after a restart it is rebuilt from the last
/// snapshot and the commands after it.
///
/// Every replica gets the same commands in the same order and must reach the same state, so it must
/// be deterministic: independent of clock, randomness, environment and hash order. A panic in any
/// of these methods is a fault of the member.
pub trait StateMachine: Send + Sync + 'static {
    /// Applies the committed command at `index`; the result is returned to the proposer, if it is
    /// on this member. A command can only be rejected in the result. Called with rising indices by
    /// one thread at a time; must not block.
    fn apply(&self, index: u64, command: &[u8]) -> Vec<u8>;

    /// Returns true if applying this command may take a noticeable part of a heartbeat interval. It
    /// is then applied on another thread.
    fn may_be_slow(&self, _command: &[u8]) -> bool {
        false
    }

    /// Called when a committed entry without a command is passed (a new leader's first entry, a
    /// membership change), for callers that wait until an index is applied.
    fn advance(&self, index: u64);

    /// Captures the current state in constant time. The returned function serializes it on another
    /// thread while commands continue to be applied. Its bytes need not all be in memory at the
    /// same time.
    fn snapshot(&self) -> Capture;

    /// Replaces the whole state with a snapshot from [`StateMachine::snapshot`], of this or another
    /// member, which includes the entry at `index`. Called on a dedicated thread, while nothing is
    /// applied. May leave the old state in place if it fails; the member then stops.
    fn restore(&self, index: u64, bytes: &mut dyn Read) -> Result<(), RestoreError>;
}

/// The snapshot cannot be decoded. The member cannot continue without it.
#[derive(Debug, thiserror::Error)]
#[error("the snapshot cannot be decoded")]
pub struct RestoreError(#[source] pub Box<dyn Error + Send + Sync>);

/// Adapts a [`StateMachine`] to openraft.
pub(crate) struct Adapter {
    app: Arc<dyn StateMachine>,
    snapshots: Arc<SnapshotStore>,
    applied: Option<LogId>,
    membership: StoredMembership,
    marks: Arc<WatermarkTracker>,
    progress: Arc<watch::Sender<u64>>,
}

impl Adapter {
    /// Creates the adapter. `marks` and `progress` are updated with each applied entry.
    pub(crate) fn new(
        app: Arc<dyn StateMachine>,
        snapshots: Arc<SnapshotStore>,
        marks: Arc<WatermarkTracker>,
        progress: Arc<watch::Sender<u64>>,
    ) -> Self {
        Adapter {
            app,
            snapshots,
            applied: None,
            membership: StoredMembership::default(),
            marks,
            progress,
        }
    }

    async fn apply_one(&mut self, log_id: LogId, payload: Payload) -> io::Result<Vec<u8>> {
        let index = log_id.index;
        let response = match payload {
            Payload::Normal(command) => {
                self.marks.raise(command.marks.iter().map(|(&member, &index)| (member, index)));
                let (app, may_be_slow) =
                    (Arc::clone(&self.app), self.app.may_be_slow(&command.bytes));
                let apply = move || catch_panic("apply", || app.apply(index, &command.bytes));
                if may_be_slow { blocking(apply).await? } else { apply()? }
            }
            Payload::Blank => {
                catch_panic("advance", || self.app.advance(index))?;
                Vec::new()
            }
            Payload::Membership(membership) => {
                self.marks.retain(|member| membership.get_node(&member).is_some());
                self.membership = StoredMembership::new(Some(log_id), membership);
                catch_panic("advance", || self.app.advance(index))?;
                Vec::new()
            }
        };
        self.set_applied(Some(log_id));
        Ok(response)
    }

    fn set_applied(&mut self, log_id: Option<LogId>) {
        self.applied = log_id;
        if let Some(LogId { index, .. }) = log_id {
            self.progress.send_replace(index);
        }
    }
}

/// Turns a panic into an error, which stops the member cleanly. openraft would continue without
/// applying anything.
fn catch_panic<T>(what: &str, call: impl FnOnce() -> T) -> io::Result<T> {
    catch_unwind(AssertUnwindSafe(call))
        .map_err(|_| io::Error::other(format!("the state machine panicked in {what}")))
}

impl RaftStateMachine<TypeConfig> for Adapter {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let mut is_first = true;
        while let Some(next) = entries.next().await {
            if !std::mem::take(&mut is_first) {
                // Heartbeats must not wait until a backlog is applied.
                tokio::task::yield_now().await;
            }
            let (entry, responder) = next?;
            let response = self.apply_one(entry.log_id(), entry.payload).await?;
            if let Some(responder) = responder {
                responder.send(response);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder {
            capture: Mutex::new(Some(catch_panic("snapshot", || self.app.snapshot()))),
            meta: SnapshotMeta {
                last_log_id: self.applied,
                last_membership: self.membership.clone(),
            },
            marks: self.marks.all(),
            snapshots: Arc::clone(&self.snapshots),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotFile,
    ) -> io::Result<()> {
        let snapshots = Arc::clone(&self.snapshots);
        let app = Arc::clone(&self.app);
        let index = meta.last_log_id.map_or(0, |last| last.index);
        self.marks.raise(snapshot.marks.iter().map(|(&member, &index)| (member, index)));
        blocking(move || {
            // At startup, the snapshot is already the current file, and stays as it is.
            snapshots.install(&snapshot)?;
            let mut reader = snapshot.reader();
            catch_panic("restore", || app.restore(index, &mut reader))?
                .map_err(io::Error::other)?;
            // Reads to the end, where the checksum of the whole is verified.
            io::copy(&mut reader, &mut io::sink())
        })
        .await?;
        self.membership = meta.last_membership.clone();
        self.set_applied(meta.last_log_id);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        Ok(self.snapshots.current().map(Snapshot::from))
    }
}

/// Writes one captured state to a snapshot file, concurrently with further commands.
pub(crate) struct Builder {
    /// openraft requires builders to be `Sync`, which a capture alone is not.
    capture: Mutex<Option<io::Result<Capture>>>,
    meta: SnapshotMeta,
    marks: Arc<Watermarks>,
    snapshots: Arc<SnapshotStore>,
}

impl fmt::Debug for Builder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Builder").field("meta", &self.meta).finish_non_exhaustive()
    }
}

impl RaftSnapshotBuilder<TypeConfig> for Builder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let capture = self
            .capture
            .get_mut()
            .take()
            .unwrap_or_else(|| Err(io::Error::other("a snapshot is built once")))?;
        let (meta, marks) = (self.meta.clone(), Arc::clone(&self.marks));
        let snapshots = Arc::clone(&self.snapshots);
        blocking(move || {
            let mut writer = snapshots.begin(meta, marks)?;
            catch_panic("snapshot", || capture(&mut writer))??;
            // If an equally new snapshot was installed meanwhile, that one is used.
            snapshots.install(&writer.finish()?)?;
            snapshots
                .current()
                .map(Snapshot::from)
                .ok_or_else(|| io::Error::other("the snapshot just written is gone"))
        })
        .await
    }
}

impl From<SnapshotFile> for Snapshot {
    fn from(file: SnapshotFile) -> Self {
        Snapshot { meta: file.meta.clone(), snapshot: file }
    }
}
