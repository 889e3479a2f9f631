//! Exposes the log's writer without consensus, to benchmark the disk.
#![doc(hidden)]

use crate::disk::{Directory, Disk};
use crate::encryption::seal::Sealing;
use crate::fatal_error::Fault;
use crate::log::engine::Op;
use crate::log::wal::{Sizes, Wal};
use crate::log::writer::{Completion, Writer};
use crate::records;
use crate::records::Kind;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::thread::JoinHandle;
use tokio::sync::oneshot;
use weft_proto::wire;

/// A log that is only written.
#[derive(Debug)]
pub struct BenchLog {
    writer: Writer,
    thread: Option<JoinHandle<()>>,
    next: u64,
}

/// A write in flight.
#[derive(Debug)]
pub struct Pending(oneshot::Receiver<io::Result<()>>);

impl Pending {
    /// Blocks until the write has reached the disk.
    pub fn wait(self) -> io::Result<()> {
        let gone = |_| io::Error::other("the writer has stopped");
        self.0.blocking_recv().map_err(gone)?
    }
}

impl BenchLog {
    /// Creates a log in the empty directory `dir`.
    pub fn open(dir: &Path, sealing: &Sealing) -> io::Result<BenchLog> {
        let disk: Arc<dyn Disk> = Arc::new(Directory::open(dir)?);
        let owner = wire::RaftIdentity { cluster: "probe".to_owned(), raft_id: 1 };
        let (wal, _) = Wal::open(disk, &owner, sealing, Sizes::default(), Some([1; 16]))
            .map_err(io::Error::other)?;
        let (writer, thread) = Writer::start(Box::new(wal), Fault::new())?;
        Ok(BenchLog { writer, thread, next: 0 })
    }

    /// Queues one command; commands that are queued together share one fsync (group commit).
    pub fn append(&mut self, command: Vec<u8>) -> Pending {
        let index = self.next;
        self.next += 1;
        let entry = wire::RaftEntry {
            log_id: None,
            payload: Some(wire::raft_entry::Payload::Command(command.into())),
            marks: Vec::new(),
        };
        let record = records::encode(Kind::Entry, index, &entry);
        let (reply, result) = oneshot::channel();
        let entry = Op::Entry { index, record };
        self.writer.submit(vec![entry], Completion::Reply(reply));
        Pending(result)
    }
}

impl Drop for BenchLog {
    fn drop(&mut self) {
        self.writer.stop();
        if let Some(thread) = self.thread.take() {
            // The thread has reported its panic itself.
            drop(thread.join());
        }
    }
}
