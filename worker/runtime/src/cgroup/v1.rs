//! Implements cgroup v1: one hierarchy per controller.

use super::{
    CPU_PERIOD_US, CgroupError, Hierarchy, Usage, cpu_quota_us, kill_listed, make_dir,
    read_counter, read_processes, remove_dir, write,
};
use crate::Limits;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// The base group in every hierarchy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CgroupsV1 {
    /// Directories of the base group by controller.
    dirs: BTreeMap<String, PathBuf>,
}

impl CgroupsV1 {
    pub(super) fn new(dirs: BTreeMap<String, PathBuf>) -> Self {
        Self { dirs }
    }

    /// Returns the base group's directory in a controller's hierarchy, if that exists.
    pub fn dir(&self, controller: &str) -> Option<&Path> {
        self.dirs.get(controller).map(PathBuf::as_path)
    }

    fn needed(&self, controller: &'static str, group: &str) -> Result<PathBuf, CgroupError> {
        self.dir(controller)
            .map(|dir| dir.join(group))
            .ok_or(CgroupError::MissingController { controller })
    }

    /// Lists the base directories without duplicates: several controllers may be mounted together.
    fn bases(&self) -> BTreeSet<&Path> {
        self.dirs.values().map(PathBuf::as_path).collect()
    }
}

impl Hierarchy for CgroupsV1 {
    fn create(&self, group: &str, limits: &Limits) -> Result<(), CgroupError> {
        for base in self.bases() {
            make_dir(base)?;
            make_dir(&base.join(group))?;
        }
        if let Some(cpu) = limits.cpu {
            let dir = self.needed("cpu", group)?;
            write(&dir.join("cpu.cfs_period_us"), &CPU_PERIOD_US.to_string())?;
            write(&dir.join("cpu.cfs_quota_us"), &cpu_quota_us(cpu).to_string())?;
        }
        if let Some(bytes) = limits.memory_bytes {
            let dir = self.needed("memory", group)?;
            let memory = dir.join("memory.limit_in_bytes");
            let with_swap = dir.join("memory.memsw.limit_in_bytes");
            // The memory limit may never exceed the limit of memory plus swap: for an existing
            // group with a smaller limit the latter must be lifted first.
            if with_swap.exists() {
                write(&with_swap, "-1")?;
            }
            write(&memory, &bytes.to_string())?;
            if with_swap.exists() {
                write(&with_swap, &bytes.to_string())?;
            }
        }
        if let Some(pids) = limits.pids {
            let dir = self.needed("pids", group)?;
            write(&dir.join("pids.max"), &pids.to_string())?;
        }
        Ok(())
    }

    fn add(&self, group: &str, pid: u32) -> Result<(), CgroupError> {
        for base in self.bases() {
            write(&base.join(group).join("cgroup.procs"), &pid.to_string())?;
        }
        Ok(())
    }

    fn processes(&self, group: &str) -> Result<Vec<u32>, CgroupError> {
        let mut pids = BTreeSet::new();
        for base in self.bases() {
            pids.extend(read_processes(&base.join(group))?);
        }
        Ok(pids.into_iter().collect())
    }

    fn oom_kills(&self, group: &str) -> Result<u64, CgroupError> {
        let dir = self.needed("memory", group)?;
        read_counter(&dir.join("memory.oom_control"), "oom_kill")
    }

    fn usage(&self, group: &str) -> Usage {
        let dir = |controller| self.dir(controller).map(|dir| dir.join(group));
        Usage::read_v1(dir("cpuacct").as_deref(), dir("memory").as_deref())
    }

    fn kill(&self, group: &str) -> Result<(), CgroupError> {
        // The group is not frozen first: frozen processes do not die, and would stay frozen if the
        // daemon exited. Forks cannot escape for long, since all processes of a task die with its
        // init process.
        kill_listed(|| self.processes(group))
    }

    fn remove(&self, group: &str) -> Result<(), CgroupError> {
        self.bases().into_iter().try_for_each(|base| remove_dir(&base.join(group)))
    }

    fn remove_base(&self) -> Result<(), CgroupError> {
        self.bases().into_iter().try_for_each(remove_dir)
    }
}
