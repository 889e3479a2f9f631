//! Reads the counters of the machine and the tasks at one instant.

use nix::sched::sched_getaffinity;
use nix::unistd::Pid;
use std::cmp::Reverse;
use std::fs;
use std::path::PathBuf;
use tokio::time::Instant;
use weft_proto::TaskId;
use weft_runtime::Runtime;
use weft_runtime::cgroup::Usage;
use weft_runtime::engine::DiskSpace;

/// Nano-CPUs in one CPU.
pub(super) const NANO: u64 = 1_000_000_000;

/// The counters at one instant. A node keeps many, so tasks are in a sorted slice instead of a map.
#[derive(Debug)]
pub(super) struct Reading {
    pub(super) at: Instant,
    pub(super) cpu: CpuTicks,
    pub(super) memory_bytes: Option<u64>,
    /// By directory.
    pub(super) disks: Vec<(String, DiskSpace)>,
    pub(super) tasks: Box<[(TaskId, Usage)]>,
}

impl Reading {
    pub(super) fn empty(at: Instant) -> Self {
        let cpu = CpuTicks::default();
        Reading { at, cpu, memory_bytes: None, disks: Vec::new(), tasks: Box::default() }
    }

    /// Reads a node that offers `capacity` nano-CPUs, and has data in `dirs` and in its runtime.
    pub(super) fn take(runtime: &dyn Runtime, dirs: &[PathBuf], capacity: u64) -> Self {
        // Timed here, since a busy machine starts this thread late.
        let started = Instant::now();
        let tasks = runtime.usage();
        let at = started + started.elapsed() / 2;
        let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
        let allowed = sched_getaffinity(Pid::this()).ok();
        let is_allowed = |core: usize| allowed.is_none_or(|set| set.is_set(core) == Ok(true));
        let disk = |dir: PathBuf| Some((dir.display().to_string(), DiskSpace::of(&dir)?));
        Reading {
            at,
            cpu: CpuTicks::parse(&read("/proc/stat"), capacity, is_allowed),
            memory_bytes: used_memory(&read("/proc/meminfo")),
            disks: dirs.iter().cloned().chain(runtime.data_dirs()).filter_map(disk).collect(),
            tasks: tasks.into_iter().collect(),
        }
    }

    pub(super) fn task(&self, id: TaskId) -> Usage {
        let index = self.tasks.binary_search_by_key(&id, |(id, _)| *id).ok();
        index.and_then(|index| self.tasks.get(index)).map(|(_, usage)| *usage).unwrap_or_default()
    }

    pub(super) fn fullest_disk(&self) -> Option<&(String, DiskSpace)> {
        self.disks.iter().min_by_key(|(_, space)| Reverse(space.used_percent()))
    }
}

/// How the node's cores have spent their time.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct CpuTicks {
    busy: u64,
    idle: u64,
    cores: u64,
    /// In nano-CPUs; less than the cores if the daemon has a quota.
    capacity: u64,
}

impl CpuTicks {
    /// Parses `/proc/stat`. If it has more cores than the node offers, only the allowed ones count.
    fn parse(stat: &str, capacity: u64, is_allowed: impl Fn(usize) -> bool) -> Self {
        let core = |line: &str| -> Option<(usize, u64, u64)> {
            let (number, fields) = line.strip_prefix("cpu")?.split_once(' ')?;
            let ticks: Vec<u64> =
                fields.split_whitespace().map_while(|it| it.parse().ok()).collect();
            let [user, nice, system, idle, iowait, irq, softirq, steal, ..] = ticks.as_slice()
            else {
                return None;
            };
            Some((
                number.parse().ok()?,
                user + nice + system + irq + softirq,
                idle + iowait + steal,
            ))
        };
        let mut cores: Vec<_> = stat.lines().filter_map(core).collect();
        if cores.len() as u64 * NANO > capacity {
            cores.retain(|(number, ..)| is_allowed(*number));
        }
        CpuTicks {
            busy: cores.iter().map(|(_, busy, _)| busy).sum(),
            idle: cores.iter().map(|(.., idle)| idle).sum(),
            cores: cores.len() as u64,
            capacity,
        }
    }

    /// Returns the nano-CPUs in use. Ticks are compared with ticks, because no clock can be read at
    /// the same instant as they.
    pub(super) fn since(self, before: CpuTicks) -> Option<u64> {
        let busy = u128::from(self.busy.checked_sub(before.busy)?);
        let all = busy + u128::from(self.idle.saturating_sub(before.idle));
        let used = (busy * u128::from(self.cores * NANO)).checked_div(all)?;
        Some(u64::try_from(used).ok()?.min(self.capacity))
    }
}

/// Returns the memory that is not available to new programs, from `/proc/meminfo`.
fn used_memory(meminfo: &str) -> Option<u64> {
    let kib = |key: &str| -> Option<u64> {
        let rest = meminfo.lines().find_map(|line| line.strip_prefix(key))?;
        rest.split_whitespace().next()?.parse().ok()
    };
    Some(kib("MemTotal:")?.saturating_sub(kib("MemAvailable:")?) * 1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reclaimable_memory_does_not_count_as_use() {
        let meminfo = "MemTotal:  1000 kB\nMemFree:  100 kB\nMemAvailable:  700 kB\n";
        assert_eq!(used_memory(meminfo), Some(300 * 1024));
        assert_eq!(used_memory(""), None);
    }

    #[test]
    fn a_node_never_uses_more_cpus_than_it_has() {
        let stat =
            "cpu  9 9 9 9 9 9 9 9 0 0\ncpu0 100 20 4 0 0 4 4 0 0 0\ncpu1 66 0 0 50 10 0 0 6 0 0\n";
        let used = |capacity: u64, allowed: &[usize]| {
            CpuTicks::parse(stat, capacity, |core| allowed.contains(&core))
                .since(CpuTicks::default())
        };
        assert_eq!(used(2 * NANO, &[0, 1]), Some(NANO * 3 / 2));
        assert_eq!(used(NANO, &[1]), Some(NANO / 2), "pinned to a core");
        assert_eq!(used(NANO, &[0, 1]), Some(NANO), "with a quota");
        assert_eq!(CpuTicks::default().since(CpuTicks::default()), None);
    }
}
