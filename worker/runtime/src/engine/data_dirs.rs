//! Remembers where the engine keeps its data. Tasks without an image must not see those
//! directories, and after a reboot they may start before the engine can be asked.

use crate::engine::client::Engine;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use tracing::warn;
use weft_kernel::durable;

/// The directories of all engines that this node has used: an earlier one may still hold data.
#[derive(Debug)]
pub(super) struct DataDirs {
    path: PathBuf,
    known: Mutex<BTreeSet<PathBuf>>,
}

impl DataDirs {
    pub(super) fn open(path: PathBuf) -> Self {
        let text = fs::read(&path).unwrap_or_default();
        Self { path, known: Mutex::new(serde_json::from_slice(&text).unwrap_or_default()) }
    }

    /// Adds the directories of an engine.
    pub(super) fn note(&self, engine: &Engine) {
        self.add(engine.info.root.iter().chain(&engine.image_dir).cloned());
    }

    fn add(&self, dirs: impl Iterator<Item = PathBuf>) {
        let mut known = self.known.lock();
        let before = known.len();
        known.extend(dirs.filter(|dir| dir.is_absolute() && dir.parent().is_some()));
        if known.len() == before {
            return;
        }
        let text = serde_json::to_vec(&*known).map_err(std::io::Error::other);
        if let Err(error) = text.and_then(|text| durable::replace(&self.path, &text)) {
            warn!(%error, "cannot record where the container engine keeps its data");
        }
    }

    pub(super) fn all(&self) -> Vec<PathBuf> {
        self.known.lock().iter().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restarted_daemon_knows_the_directories_before_the_engine_is_up() {
        let dir = tempfile::tempdir().unwrap();
        let open = || DataDirs::open(dir.path().join("dirs.json"));
        open().add(["/srv/docker", "", "/"].into_iter().map(PathBuf::from));
        open().add(["/data/docker".into()].into_iter());
        assert_eq!(open().all(), ["/data/docker", "/srv/docker"].map(PathBuf::from));
    }
}
