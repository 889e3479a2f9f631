//! Keeps on disk what the node remembers about its data.

use crate::volumes::record::Record;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};
use tokio::task::spawn_blocking;
use tracing::error;
use weft_kernel::durable;
use weft_proto::spec::DataSource;

/// The content of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Ledger {
    /// Number of the node's report.
    pub(super) number: u64,
    /// The sources that the managers last asked about.
    pub(super) requested: BTreeSet<DataSource>,
    /// No task starts on a bind mount that has lost its data.
    pub(super) guard_binds: bool,
    pub(super) records: BTreeMap<DataSource, Record>,
}

/// The file, and what it holds.
#[derive(Debug)]
pub(super) struct LedgerFile {
    path: PathBuf,
    saved: Ledger,
}

impl LedgerFile {
    /// Reads the file. Without one, all data is still found, but not that some is lost.
    pub(super) fn open(path: PathBuf) -> (Self, Ledger) {
        let saved = read(&path).unwrap_or_else(|error| {
            error!(path = %path.display(), %error, "cannot read which data this node had");
            Ledger::default()
        });
        (LedgerFile { path, saved: saved.clone() }, saved)
    }

    /// Writes and syncs the ledger if it has changed.
    pub(super) async fn save(&mut self, ledger: &Ledger) -> io::Result<()> {
        if *ledger != self.saved {
            let (path, bytes) = (self.path.clone(), serde_json::to_vec(ledger)?);
            spawn_blocking(move || durable::replace(&path, &bytes)).await??;
            self.saved = ledger.clone();
        }
        Ok(())
    }
}

fn read(path: &Path) -> io::Result<Ledger> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Ledger::default()),
        bytes => Ok(serde_json::from_slice(&bytes?)?),
    }
}
