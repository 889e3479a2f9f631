//! Implements cgroup v2: one unified hierarchy for all controllers.

use super::{
    CPU_PERIOD_US, CgroupError, Hierarchy, Usage, cpu_quota_us, io_error, kill_listed, make_dir,
    read_counter, read_processes, remove_dir, write,
};
use crate::Limits;
use serde::{Deserialize, Serialize};
use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};
use tracing::debug;

/// Controllers that are delegated to the tasks' groups.
const CONTROLLERS: [&str; 3] = ["cpu", "memory", "pids"];

/// Group for the processes that systemd started in the tasks' unit.
const LEAF_GROUP: &str = "unit";

/// The base group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CgroupsV2 {
    root: PathBuf,
    base: PathBuf,
}

impl CgroupsV2 {
    pub(super) fn new(root: PathBuf, base: &str) -> Self {
        let base = root.join(base);
        Self { root, base }
    }

    /// Enables the available controllers for the children of `dir`. The kernel may reject one that
    /// it lists, such as `cpu` while a realtime process is in another group. Like a missing
    /// controller, that is reported only when a limit needs it.
    fn delegate_controllers(dir: &Path) -> Result<(), CgroupError> {
        let path = dir.join("cgroup.controllers");
        let available = fs::read_to_string(&path).map_err(io_error("read", &path))?;
        let available: Vec<&str> = available.split_whitespace().collect();
        for controller in CONTROLLERS.iter().filter(|c| available.contains(c)) {
            let path = dir.join("cgroup.subtree_control");
            if let Err(error) = write(&path, &format!("+{controller}")) {
                debug!(
                    controller,
                    error = &error as &(dyn Error + 'static),
                    "controller not available for tasks"
                );
            }
        }
        Ok(())
    }

    /// Moves the processes of the tasks' unit into a leaf group, because the kernel enables
    /// controllers only for the children of a group without processes. The root of the hierarchy is
    /// exempt from that rule, and has no type.
    fn move_processes_to_leaf(&self) -> Result<(), CgroupError> {
        if !self.root.join("cgroup.type").exists() {
            return Ok(());
        }
        let holders = read_processes(&self.root)?;
        let group = self.root.join(LEAF_GROUP);
        if !holders.is_empty() {
            make_dir(&group)?;
        }
        for pid in holders {
            // A process that has exited no longer needs moving.
            if let Err(error) = write(&group.join("cgroup.procs"), &pid.to_string()) {
                debug!(pid, %error, "cannot move a process of the tasks' unit");
            }
        }
        Ok(())
    }

    fn limit(
        dir: &Path,
        controller: &'static str,
        file: &str,
        value: &str,
    ) -> Result<(), CgroupError> {
        let path = dir.join(file);
        if !path.exists() {
            return Err(CgroupError::MissingController { controller });
        }
        write(&path, value)
    }
}

impl Hierarchy for CgroupsV2 {
    fn create(&self, group: &str, limits: &Limits) -> Result<(), CgroupError> {
        make_dir(&self.base)?;
        self.move_processes_to_leaf()?;
        Self::delegate_controllers(&self.root)?;
        Self::delegate_controllers(&self.base)?;
        let dir = self.base.join(group);
        make_dir(&dir)?;
        if let Some(cpu) = limits.cpu {
            let value = format!("{} {CPU_PERIOD_US}", cpu_quota_us(cpu));
            Self::limit(&dir, "cpu", "cpu.max", &value)?;
        }
        if let Some(bytes) = limits.memory_bytes {
            Self::limit(&dir, "memory", "memory.max", &bytes.to_string())?;
            let swap = dir.join("memory.swap.max");
            if swap.exists() {
                write(&swap, "0")?;
            }
        }
        if let Some(pids) = limits.pids {
            Self::limit(&dir, "pids", "pids.max", &pids.to_string())?;
        }
        Ok(())
    }

    fn add(&self, group: &str, pid: u32) -> Result<(), CgroupError> {
        write(&self.base.join(group).join("cgroup.procs"), &pid.to_string())
    }

    fn processes(&self, group: &str) -> Result<Vec<u32>, CgroupError> {
        read_processes(&self.base.join(group))
    }

    fn oom_kills(&self, group: &str) -> Result<u64, CgroupError> {
        let path = self.base.join(group).join("memory.events");
        if path.exists() { read_counter(&path, "oom_kill") } else { Ok(0) }
    }

    fn usage(&self, group: &str) -> Usage {
        Usage::read_v2(&self.base.join(group))
    }

    fn kill(&self, group: &str) -> Result<(), CgroupError> {
        let switch = self.base.join(group).join("cgroup.kill");
        if switch.exists() {
            write(&switch, "1")
        } else {
            // Before Linux 5.14.
            kill_listed(|| self.processes(group))
        }
    }

    fn remove(&self, group: &str) -> Result<(), CgroupError> {
        remove_dir(&self.base.join(group))
    }

    fn remove_base(&self) -> Result<(), CgroupError> {
        remove_dir(&self.base)
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Cgroups, Group, detect};
    use super::*;
    use crate::NanoCpus;
    use std::os::unix::process::ExitStatusExt;
    use std::process::Command;

    /// Creates a directory with the files of a cgroup.
    fn fake_cgroup(dir: &Path, files: &[&str]) {
        fs::create_dir_all(dir).unwrap();
        for file in files {
            fs::write(dir.join(file), "").unwrap();
        }
        fs::write(dir.join("cgroup.controllers"), "cpu memory pids io").unwrap();
        fs::write(dir.join("cgroup.subtree_control"), "").unwrap();
    }

    #[test]
    fn limits_are_written_to_the_files_of_the_group() {
        let root = tempfile::tempdir().unwrap();
        fake_cgroup(root.path(), &[]);
        fake_cgroup(&root.path().join("weft-x"), &[]);
        let group = root.path().join("weft-x/g");
        fake_cgroup(&group, &["cpu.max", "memory.max", "memory.swap.max", "pids.max"]);
        let limits =
            Limits { cpu: Some(NanoCpus(250_000_000)), memory_bytes: Some(1 << 20), pids: Some(7) };
        CgroupsV2::new(root.path().to_owned(), "weft-x").create("g", &limits).unwrap();
        let read = |file: &str| fs::read_to_string(group.join(file)).unwrap();
        assert_eq!(read("cpu.max"), "25000 100000");
        assert_eq!(read("memory.max"), "1048576");
        assert_eq!(read("memory.swap.max"), "0");
        assert_eq!(read("pids.max"), "7");
    }

    #[test]
    fn the_processes_of_the_tasks_unit_are_moved_to_a_leaf_group() {
        let root = tempfile::tempdir().unwrap();
        let unit = root.path().join("unit");
        fake_cgroup(root.path(), &["cgroup.type"]);
        fake_cgroup(&root.path().join("weft-x"), &[]);
        fake_cgroup(&unit, &["cgroup.procs"]);
        fs::write(root.path().join("cgroup.procs"), "41\n").unwrap();
        let cgroups = CgroupsV2::new(root.path().to_owned(), "weft-x");
        cgroups.create("g", &Limits::default()).unwrap();
        let moved = fs::read_to_string(unit.join("cgroup.procs")).unwrap();
        assert_eq!(moved, "41");
    }

    #[test]
    fn a_limit_without_its_controller_is_rejected() {
        let root = tempfile::tempdir().unwrap();
        fake_cgroup(root.path(), &[]);
        fake_cgroup(&root.path().join("weft-x"), &[]);
        let limits = Limits { pids: Some(7), ..Limits::default() };
        let refused = CgroupsV2::new(root.path().to_owned(), "weft-x").create("g", &limits);
        assert!(matches!(refused, Err(CgroupError::MissingController { controller: "pids" })));
    }

    #[test]
    fn a_controller_that_the_kernel_rejects_affects_only_tasks_with_its_limit() {
        let root = tempfile::tempdir().unwrap();
        fake_cgroup(root.path(), &[]);
        fake_cgroup(&root.path().join("weft-x"), &[]);
        for dir in [root.path(), &root.path().join("weft-x")] {
            // Writing to a directory fails even for root.
            fs::remove_file(dir.join("cgroup.subtree_control")).unwrap();
            fs::create_dir(dir.join("cgroup.subtree_control")).unwrap();
        }
        let cgroups = CgroupsV2::new(root.path().to_owned(), "weft-x");
        cgroups.create("g", &Limits::default()).unwrap();
        let limits = Limits { cpu: Some(NanoCpus(250_000_000)), ..Limits::default() };
        let refused = cgroups.create("g", &limits);
        assert!(matches!(refused, Err(CgroupError::MissingController { controller: "cpu" })));
    }

    /// Returns the mount point of the unified hierarchy on this machine, with or without
    /// controllers.
    fn unified() -> PathBuf {
        let mountinfo = fs::read_to_string("/proc/self/mountinfo").unwrap();
        detect::parse(&mountinfo).v2.expect("cgroup2 is mounted")
    }

    #[test]
    fn a_group_is_killed_as_a_whole_and_removed() {
        let name = format!("weft-test-v2-{}", std::process::id());
        let cgroups = Cgroups::V2(CgroupsV2::new(unified(), &name));
        let group = Group::Supervisors;
        cgroups.create(group, &Limits::default()).unwrap();
        let Cgroups::V2(v2) = &cgroups else { unreachable!() };
        let dir = v2.base.join("supervisors");
        let mut children: Vec<_> =
            (0..3).map(|_| Command::new("sleep").arg("1000").spawn().unwrap()).collect();
        for child in &children {
            fs::write(dir.join("cgroup.procs"), child.id().to_string()).unwrap();
        }
        assert_eq!(v2.processes("supervisors").unwrap().len(), 3);
        cgroups.kill_all(group).unwrap();
        for child in &mut children {
            let status = child.wait().unwrap();
            assert_eq!(status.signal(), Some(9));
        }
        assert_eq!(cgroups.oom_kills(group).unwrap(), 0);
        cgroups.remove_base().unwrap();
        assert!(!v2.base.exists());
    }
}
