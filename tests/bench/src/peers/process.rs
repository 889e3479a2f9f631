//! Reads memory and CPU usage of processes.

use anyhow::Context;
use nix::time::{ClockId, clock_getcpuclockid};
use nix::unistd::Pid;
use std::fs;
use std::time::Duration;

/// Unit of the times in /proc (`USER_HZ`).
const TICK: Duration = Duration::from_millis(10);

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

/// Reads the CPU time of a process and of the children that it has waited for.
pub(crate) fn cpu_with_children(pid: i32) -> anyhow::Result<Duration> {
    let path = format!("/proc/{pid}/stat");
    let text = fs::read_to_string(&path).with_context(|| format!("read {path}"))?;
    let children = children_cpu(&text).with_context(|| format!("{path} has an unexpected format"));
    Ok(cpu(pid)? + children?)
}

/// Adds `cutime` and `cstime`, the fields 16 and 17 in proc_pid_stat(5).
fn children_cpu(stat: &str) -> Option<Duration> {
    // The second field is the name, which may contain anything.
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace().skip(13);
    let mut ticks = || fields.next()?.parse::<u32>().ok();
    Some(TICK * (ticks()? + ticks()?))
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
    fn the_time_of_children_is_found_whatever_the_name_of_the_process() {
        let stat = "7 (a) b) S 1 7 7 0 -1 4194560 90 80 0 0 50 60 3 4 20 0 1 0 99";
        assert_eq!(children_cpu(stat), Some(Duration::from_millis(70)));
    }

    #[test]
    fn memory_is_read_in_bytes() {
        let text = "5580-7ffd ---p 00000000 00:00 0   [rollup]\nRss:     2048 kB\nPss:     1024 kB\nPss_Dirty: 3 kB\n";
        let memory = parse(text).unwrap();
        assert_eq!((memory.resident, memory.proportional), (2 << 20, 1 << 20));
        assert_eq!(parse("Rss: 1 kB"), None);
    }
}
