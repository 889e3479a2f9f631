use super::disk::config;
use crate::data_dir::{OpenedDir, open_dir};
use crate::fatal_error::Fault;
use crate::log::store::LogStore;
use crate::log::writer::Writer;
use crate::state_machine::{Adapter, Capture, RestoreError, StateMachine};
use crate::types::TypeConfig;
use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};
use std::io::Read;
use std::sync::Arc;
use std::thread::JoinHandle;
use tempfile::TempDir;
use tokio::sync::watch;

/// Applies nothing; the suite only checks indices.
pub(super) struct Nothing;

impl StateMachine for Nothing {
    fn apply(&self, _index: u64, _command: &[u8]) -> Vec<u8> {
        Vec::new()
    }
    fn advance(&self, _index: u64) {}
    fn snapshot(&self) -> Capture {
        Box::new(|_| Ok(()))
    }
    fn restore(&self, _index: u64, _bytes: &mut dyn Read) -> Result<(), RestoreError> {
        Ok(())
    }
}

struct OnFiles;

/// Keeps the directory alive until the writer has stopped.
struct Guard {
    writer: Writer,
    thread: Option<JoinHandle<()>>,
    _dir: TempDir,
}

impl Drop for Guard {
    fn drop(&mut self) {
        self.writer.stop();
        if let Some(thread) = self.thread.take() {
            thread.join().unwrap();
        }
    }
}

impl StoreBuilder<TypeConfig, LogStore, Adapter, Guard> for OnFiles {
    async fn build(&self) -> Result<(Guard, LogStore, Adapter), StorageError<TypeConfig>> {
        let dir = tempfile::tempdir().unwrap();
        let OpenedDir { engine, loaded, snapshots } = open_dir(&config(dir.path())).unwrap();
        let (writer, thread) = Writer::start(engine, Fault::new()).unwrap();
        let adapter = Adapter::new(
            Arc::new(Nothing),
            snapshots,
            Arc::default(),
            Arc::new(watch::Sender::new(0)),
        );
        let log = LogStore::new(loaded, None, writer.clone(), Arc::default());
        let guard = Guard { writer, thread, _dir: dir };
        Ok((guard, log, adapter))
    }
}

#[tokio::test]
async fn the_storage_suite_of_openraft_passes_on_our_log() {
    Suite::test_all(OnFiles).await.unwrap();
}
