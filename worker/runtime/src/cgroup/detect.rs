//! Detects which cgroup version this machine uses. Pure.

use super::{CgroupError, Cgroups, CgroupsV1, CgroupsV2};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Controllers whose v1 hierarchies a task joins. Includes `name=systemd`, which systemd uses under
/// v1 to find a service's processes when it stops the service.
const V1_CONTROLLERS: [&str; 6] = ["cpu", "cpuacct", "freezer", "memory", "pids", "name=systemd"];

/// Mounted hierarchies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Mounted {
    /// Mount points of v1 hierarchies by controller.
    pub(super) v1: BTreeMap<String, PathBuf>,
    /// Mount point of the unified hierarchy (v2).
    pub(super) v2: Option<PathBuf>,
}

/// Parses `/proc/self/mountinfo`.
pub(super) fn parse(mountinfo: &str) -> Mounted {
    let mut mounted = Mounted::default();
    for line in mountinfo.lines() {
        let Some((before, after)) = line.split_once(" - ") else {
            continue;
        };
        let mut after = after.split(' ');
        let (Some(fstype), Some(_source), Some(options)) =
            (after.next(), after.next(), after.next())
        else {
            continue;
        };
        let Some(point) = before.split(' ').nth(4).map(PathBuf::from) else {
            continue;
        };
        if fstype == "cgroup2" {
            mounted.v2.get_or_insert(point);
        } else if fstype == "cgroup" {
            for controller in options.split(',').filter(|o| V1_CONTROLLERS.contains(o)) {
                mounted.v1.entry(controller.to_owned()).or_insert_with(|| point.clone());
            }
        }
    }
    mounted
}

/// Chooses the version to use. A controller belongs to one hierarchy at a time, so in a hybrid
/// layout it is the one with the memory controller.
pub(super) fn choose(mounted: &Mounted, base: &str) -> Result<Cgroups, CgroupError> {
    if mounted.v1.contains_key("memory") {
        let dirs =
            mounted.v1.iter().map(|(controller, point)| (controller.clone(), point.join(base)));
        return Ok(Cgroups::V1(CgroupsV1::new(dirs.collect())));
    }
    match &mounted.v2 {
        Some(root) => Ok(Cgroups::V2(CgroupsV2::new(root.clone(), base))),
        None => Err(CgroupError::NotMounted),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HYBRID: &str = "\
25 24 0:22 / /sys/fs/cgroup/cpu,cpuacct rw,relatime - cgroup cgroup rw,cpu,cpuacct
26 24 0:23 / /sys/fs/cgroup/memory rw,relatime shared:9 - cgroup cgroup rw,memory
27 24 0:24 / /sys/fs/cgroup/unified rw,relatime - cgroup2 cgroup2 rw,nsdelegate
28 24 0:25 / /sys/fs/cgroup/blkio rw,relatime - cgroup cgroup rw,blkio
";

    #[test]
    fn in_a_mixed_layout_the_hierarchy_with_the_memory_controller_is_used() {
        let Cgroups::V1(v1) = choose(&parse(HYBRID), "weft-a").unwrap() else {
            panic!("expected v1");
        };
        assert_eq!(v1.dir("memory"), Some(PathBuf::from("/sys/fs/cgroup/memory/weft-a").as_path()));
        assert_eq!(v1.dir("cpu"), v1.dir("cpuacct"));
        assert_eq!(v1.dir("blkio"), None);
    }

    #[test]
    fn a_unified_layout_is_used_as_such() {
        let info = "30 24 0:26 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw,nsdelegate\n";
        assert_eq!(
            choose(&parse(info), "weft-a").unwrap(),
            Cgroups::V2(CgroupsV2::new("/sys/fs/cgroup".into(), "weft-a"))
        );
    }

    #[test]
    fn missing_cgroups_are_an_error() {
        assert!(matches!(choose(&parse(""), "weft-a"), Err(CgroupError::NotMounted)));
    }
}
