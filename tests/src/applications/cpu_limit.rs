//! Limits the processor time that all containers of a site share.

use anyhow::Context;
use std::fs;
use std::path::Path;
use weft_rig::Rig;

/// The kernel's default period, in microseconds.
const PERIOD: f64 = 100_000.0;

/// Creates a cgroup with so many `cpus`, and returns its path. The rig removes it.
pub(super) fn create(rig: &Rig, cpus: f64) -> anyhow::Result<String> {
    let (name, quota) = (rig.layout().cgroup("containers"), format!("{:.0}", cpus * PERIOD));
    let root = Path::new("/sys/fs/cgroup");
    let (dir, file) = if root.join("cgroup.controllers").exists() {
        (root.join(&name), "cpu.max")
    } else {
        (root.join("cpu").join(&name), "cpu.cfs_quota_us")
    };
    fs::create_dir(&dir)
        .and_then(|()| fs::write(dir.join(file), quota))
        .with_context(|| format!("cannot limit the processor time in {}", dir.display()))?;
    Ok(format!("/{name}"))
}
