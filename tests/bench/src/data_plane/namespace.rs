//! Creates temporary network namespaces, and runs programs in them.

use anyhow::{Context, ensure};
use std::path::{Path, PathBuf};
use std::process::Command;
use weft_kernel::netns::Netns;

/// A network namespace that is removed when dropped.
#[derive(Debug)]
pub(crate) struct TempNetns {
    path: PathBuf,
    netns: Netns,
}

impl TempNetns {
    /// Creates a namespace at this path.
    pub(crate) fn new(path: PathBuf) -> anyhow::Result<TempNetns> {
        let netns = Netns::create(&path)?;
        Ok(TempNetns { path, netns })
    }

    /// The namespace itself.
    pub(crate) fn netns(&self) -> &Netns {
        &self.netns
    }

    /// Path of the namespace.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for TempNetns {
    fn drop(&mut self) {
        // Leftovers are removed with the directory.
        drop(Netns::delete(&self.path));
    }
}

/// Runs a command in a namespace, and returns its output; a non-zero exit status is an error.
pub(crate) fn run(netns: &Netns, words: &[&str]) -> anyhow::Result<String> {
    let (program, args) = words.split_first().context("no program")?;
    let output = netns
        .run_in(|| Command::new(program).args(args).output())?
        .with_context(|| format!("start {program}"))?;
    ensure!(
        output.status.success(),
        "{words:?}: {}{}",
        String::from_utf8_lossy(&output.stderr),
        String::from_utf8_lossy(&output.stdout)
    );
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
