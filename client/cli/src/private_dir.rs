//! Creates temporary directories for sockets and downloads.

use anyhow::Context;
use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

/// Directory that only this user can access, removed on drop.
#[derive(Debug)]
pub(crate) struct PrivateDir(PathBuf);

impl PrivateDir {
    pub(crate) fn create() -> anyhow::Result<Self> {
        // Short, since the path of a socket is limited to about 100 bytes.
        let dir = std::env::temp_dir().join(format!("weft-{:016x}", rand::random::<u64>()));
        DirBuilder::new()
            .mode(0o700)
            .create(&dir)
            .with_context(|| format!("cannot create {}", dir.display()))?;
        Ok(PrivateDir(dir))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for PrivateDir {
    fn drop(&mut self) {
        // Best effort: at worst unused files are left behind.
        drop(std::fs::remove_dir_all(&self.0));
    }
}
