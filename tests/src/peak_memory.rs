//! Measures the memory of a process.

use anyhow::Context;
use std::fs;

/// Peak resident memory of a process in megabytes, since this was last called for it.
pub fn peak_megabytes(pid: i32) -> anyhow::Result<u64> {
    Ok(peak_kilobytes(pid)? / 1000)
}

/// Like [`peak_megabytes`], in kilobytes.
pub fn peak_kilobytes(pid: i32) -> anyhow::Result<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).context("no peak")?;
    fs::write(format!("/proc/{pid}/clear_refs"), "5")?;
    Ok(line.trim().trim_end_matches(" kB").parse()?)
}
