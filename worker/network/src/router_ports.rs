//! Records which ports the HTTP router has open, so that the routing mesh can tell it from other
//! programs. The record is a file, because the router outlives the daemon.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// File in the router's directory, with one port per line.
const FILE: &str = "open-ports";

/// Returns the directory of the router process below the daemon's runtime directory.
pub fn dir_below(run_dir: &Path) -> PathBuf {
    run_dir.join("http-router")
}

/// Replaces the record in the router's directory.
pub fn write(dir: &Path, ports: &BTreeSet<u16>) -> io::Result<()> {
    let lines: String = ports.iter().map(|port| format!("{port}\n")).collect();
    let new = dir.join(format!("{FILE}.new"));
    fs::write(&new, lines)?;
    fs::rename(new, dir.join(FILE))
}

/// Returns the recorded ports; none if no router has run.
pub fn read(run_dir: &Path) -> BTreeSet<u16> {
    let lines = fs::read_to_string(dir_below(run_dir).join(FILE)).unwrap_or_default();
    lines.lines().filter_map(|line| line.parse().ok()).collect()
}
