//! Reads the resource usage of a cgroup (v1 or v2), and finds the cgroups of containers.

use super::detect;
use super::detect::Mounted;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The resource usage of a cgroup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// CPU time since the cgroup was created; `None` if the kernel does not account for it.
    pub cpu: Option<Duration>,
    /// Memory in bytes, excluding inactive page cache, as in `docker stats`; `None` if the kernel
    /// does not account for it.
    pub memory_bytes: Option<u64>,
}

impl Usage {
    /// Reads the cgroup's directories in the hierarchies of these controllers (v1).
    pub(super) fn read_v1(cpuacct: Option<&Path>, memory: Option<&Path>) -> Usage {
        let cpu = cpuacct.and_then(|dir| number(&dir.join("cpuacct.usage")));
        let memory = memory.and_then(|dir| {
            let all = number(&dir.join("memory.usage_in_bytes"))?;
            let cached = field(&dir.join("memory.stat"), "total_inactive_file")?;
            Some(all.saturating_sub(cached))
        });
        Usage { cpu: cpu.map(Duration::from_nanos), memory_bytes: memory }
    }

    /// Reads the cgroup's directory in the unified hierarchy (v2).
    pub(super) fn read_v2(dir: &Path) -> Usage {
        let memory = number(&dir.join("memory.current")).and_then(|all| {
            let cached = field(&dir.join("memory.stat"), "inactive_file")?;
            Some(all.saturating_sub(cached))
        });
        Usage {
            cpu: field(&dir.join("cpu.stat"), "usage_usec").map(Duration::from_micros),
            memory_bytes: memory,
        }
    }
}

/// Reads a file with one number. The cgroup may have been removed meanwhile.
fn number(path: &Path) -> Option<u64> {
    fs::read_to_string(path).ok()?.trim().parse().ok()
}

/// Reads the value of `key` from a file of `key value` lines.
fn field(path: &Path, key: &str) -> Option<u64> {
    let text = fs::read_to_string(path).ok()?;
    let (_, value) =
        text.lines().filter_map(|line| line.split_once(' ')).find(|(name, _)| *name == key)?;
    value.trim().parse().ok()
}

/// Finds the cgroups that a container engine created.
#[derive(Debug)]
pub struct ContainerGroups(Mounted);

impl ContainerGroups {
    /// Reads where the hierarchies are mounted.
    pub fn find() -> Self {
        let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
        Self(detect::parse(&mounts))
    }

    /// Reads the resource usage of a container, given its ID and one of its processes.
    pub fn usage(&self, id: &str, pid: u32) -> Usage {
        let groups = fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
        let Mounted { v1, v2 } = &self.0;
        let dir = |root: Option<&PathBuf>, controller| {
            let group = group_of(&groups, controller, id)?;
            Some(root?.join(group))
        };
        if v1.contains_key("memory") {
            let dir = |controller| dir(v1.get(controller), controller);
            return Usage::read_v1(dir("cpuacct").as_deref(), dir("memory").as_deref());
        }
        let dir = dir(v2.as_ref(), "");
        dir.map_or_else(Usage::default, |dir| Usage::read_v2(&dir))
    }
}

/// Returns the container's cgroup relative to the root of a hierarchy, from `/proc/PID/cgroup`. A
/// program in the container, such as systemd, may have moved its processes into child groups.
pub(super) fn group_of<'a>(groups: &'a str, controller: &str, id: &str) -> Option<&'a str> {
    let path = groups.lines().find_map(|line| {
        let mut fields = line.splitn(3, ':');
        let (_, controllers, path) = (fields.next()?, fields.next()?, fields.next()?);
        let found = controllers.split(',').any(|one| one == controller);
        found.then_some(path)
    })?;
    let end = path.find(id).map(|at| {
        let rest = path.get(at..).unwrap_or_default();
        at + rest.find('/').unwrap_or(rest.len())
    });
    let path = end.and_then(|end| path.get(..end)).unwrap_or(path);
    Some(path.trim_start_matches('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(files: &[(&str, &str)]) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        for (name, text) in files {
            fs::write(dir.path().join(name), text).unwrap();
        }
        dir
    }

    #[test]
    fn both_versions_report_cpu_time_and_memory() {
        let expected = Usage { cpu: Some(Duration::from_millis(1500)), memory_bytes: Some(700) };
        let v1 = group(&[
            ("cpuacct.usage", "1500000000\n"),
            ("memory.usage_in_bytes", "1000\n"),
            ("memory.stat", "cache 500\ntotal_inactive_file 300\n"),
        ]);
        let dir = Some(v1.path());
        assert_eq!(Usage::read_v1(dir, dir), expected);
        let v2 = group(&[
            ("cpu.stat", "usage_usec 1500000\nuser_usec 1\n"),
            ("memory.current", "1000\n"),
            ("memory.stat", "anon 600\ninactive_file 300\n"),
        ]);
        assert_eq!(Usage::read_v2(v2.path()), expected);
    }

    #[test]
    fn a_removed_or_unaccounted_group_has_unknown_usage() {
        let dir = group(&[]);
        assert_eq!(Usage::read_v2(dir.path()), Usage::default());
        assert_eq!(Usage::read_v1(None, None), Usage::default());
    }

    #[test]
    fn a_container_is_found_by_its_id_when_its_processes_are_in_child_groups() {
        let v1 = "5:cpu,cpuacct:/docker/abc\n4:memory:/docker/abc/init.scope\n";
        assert_eq!(group_of(v1, "cpuacct", "abc"), Some("docker/abc"));
        assert_eq!(group_of(v1, "memory", "abc"), Some("docker/abc"));
        assert_eq!(group_of(v1, "pids", "abc"), None);
        let v2 = "0::/machine.slice/libpod-abc.scope/container\n";
        let found = group_of(v2, "", "abc");
        assert_eq!(found, Some("machine.slice/libpod-abc.scope"));
        let unknown = group_of(v2, "", "web.1");
        assert_eq!(unknown, Some("machine.slice/libpod-abc.scope/container"));
    }
}
