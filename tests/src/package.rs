//! Builds the Debian package of the binary under test.

use crate::weft_binary;
use anyhow::{Context, ensure};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Builds the package in `dir`, and returns its path. It is not compressed, which would take a minute.
pub fn debian_package(dir: &Path) -> anyhow::Result<PathBuf> {
    debian_package_of(&weft_binary()?, dir)
}

/// Like [`debian_package`], for another binary.
pub fn debian_package_of(binary: &Path, dir: &Path) -> anyhow::Result<PathBuf> {
    // Stripped like a release build: symbols are half of what a guest would have to unpack.
    let work = tempfile::tempdir()?;
    let stripped = work.path().join("weft");
    let mut strip = Command::new("strip");
    strip.arg("--preserve-dates").arg("-o").arg(&stripped).arg(binary);
    ensure!(strip.status().context("binutils is missing")?.success(), "{strip:?} failed");
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/release/package.sh");
    let output = Command::new(script)
        .arg(&stripped)
        .arg(dir)
        .env("DPKG_DEB_COMPRESSOR_TYPE", "none")
        .output()
        .context("cannot run deploy/release/package.sh")?;
    ensure!(
        output.status.success(),
        "deploy/release/package.sh: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(String::from_utf8(output.stdout)?.trim().into())
}
