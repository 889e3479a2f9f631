//! Reads memory and CPU usage of processes.

use anyhow::Context;
use nix::time::{ClockId, clock_getcpuclockid};
use nix::unistd::Pid;
use std::fs;
use std::time::Duration;

/// Memory usage of a process in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Memory {
    /// Resident set size (RSS).
    pub(crate) resident: u64,
    /// Proportional set size (PSS).
    pub(crate) proportional: u64,
}

/// Reads the current memory usage of a process.
pub(crate) fn memory(pid: i32) -> anyhow::Result<Memory> {
    let path = format!("/proc/{pid}/smaps_rollup");
    let text = fs::read_to_string(&path).with_context(|| format!("read {path}"))?;
    parse(&text).with_context(|| format!("{path} has an unexpected format"))
}

/// Reads the CPU time of a process, in user and kernel mode.
pub(crate) fn cpu(pid: i32) -> anyhow::Result<Duration> {
    Ok(clock_getcpuclockid(Pid::from_raw(pid))
        .and_then(ClockId::now)
        .with_context(|| format!("read the clock of process {pid}"))?
        .into())
}

fn parse(text: &str) -> Option<Memory> {
    let field = |name: &str| {
        let line = text.lines().find_map(|line| line.strip_prefix(name))?;
        let kilobytes: u64 = line.split_whitespace().next()?.parse().ok()?;
        Some(kilobytes * 1024)
    };
    Some(Memory { resident: field("Rss:")?, proportional: field("Pss:")? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_read_in_bytes() {
        let text = "5580-7ffd ---p 00000000 00:00 0   [rollup]\nRss:     2048 kB\nPss:     1024 kB\nPss_Dirty: 3 kB\n";
        let memory = parse(text).unwrap();
        assert_eq!((memory.resident, memory.proportional), (2 << 20, 1 << 20));
        assert_eq!(parse("Rss: 1 kB"), None);
    }
}
