//! Compatibility with released versions: the stored files of each release, and how today's answers are
//! compared with those that the released program gave.

mod objects;
mod script;
mod shape;

pub use objects::Objects;
pub use script::{Script, Shell};

use anyhow::{Context, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The files of one release: `tests/released/v1`.
#[derive(Clone, Debug)]
pub struct Release(PathBuf);

impl Release {
    /// The files in this directory.
    pub fn at(dir: &Path) -> Release {
        Release(dir.to_owned())
    }

    /// All that are stored, oldest first.
    ///
    /// # Errors
    /// There are none.
    pub fn all() -> anyhow::Result<Vec<Release>> {
        let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("released");
        let mut all = Vec::new();
        for entry in fs::read_dir(&dir)? {
            let path = entry?.path();
            if path.is_dir() {
                all.push(path);
            }
        }
        ensure!(!all.is_empty(), "no release in {}", dir.display());
        all.sort();
        Ok(all.into_iter().map(Release).collect())
    }

    /// One of its files.
    pub fn file(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// Stores a directory as an archive: git keeps neither modes nor empty directories.
    ///
    /// # Errors
    /// As [`Release::unpack`].
    pub fn pack(&self, name: &str, dir: &Path) -> anyhow::Result<()> {
        tar("-czf", &self.file(name), dir)
    }

    /// Puts an archived directory back.
    ///
    /// # Errors
    /// What `tar` said.
    pub fn unpack(&self, name: &str, dir: &Path) -> anyhow::Result<()> {
        fs::create_dir_all(dir)?;
        tar("-xpzf", &self.file(name), dir)
    }
}

/// The log's segments end in a megabyte of zeros, hence `--sparse`.
fn tar(verb: &str, archive: &Path, dir: &Path) -> anyhow::Result<()> {
    let mut tar = Command::new("tar");
    tar.args(["--sparse", "--numeric-owner", "--directory"]);
    tar.arg(dir).arg(verb).arg(archive);
    if verb.contains('c') {
        tar.arg(".");
    }
    let output = tar.output().context("start tar")?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{}: {said}", archive.display());
    Ok(())
}
