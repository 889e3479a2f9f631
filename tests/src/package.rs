//! Builds the Debian package of the binary under test.

use crate::weft_binary;
use anyhow::{Context, ensure};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Builds the package in `dir`, and returns its path. It is not compressed, which would take a minute.
pub fn debian_package(dir: &Path) -> anyhow::Result<PathBuf> {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/package.sh");
    let output = Command::new(script)
        .arg(weft_binary()?)
        .arg(dir)
        .env("DPKG_DEB_COMPRESSOR_TYPE", "none")
        .output()
        .context("cannot run deploy/package.sh")?;
    ensure!(
        output.status.success(),
        "deploy/package.sh: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(String::from_utf8(output.stdout)?.trim().into())
}
