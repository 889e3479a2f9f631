//! Finds the cgroup that systemd delegates to the tasks (cgroup v2).
//!
//! systemd owns the root of the hierarchy, and allows others to create groups only under units with
//! `Delegate=yes`. The daemon's own unit is unsuitable, because it is stopped and started while
//! tasks run. Tasks therefore live in a second unit named after the daemon's: `weft-tasks.service`
//! for `weft.service`.

use std::path::{Path, PathBuf};

/// Replaces the root of the hierarchy with the tasks' unit, if it exists. `own` is the content of
/// `/proc/self/cgroup`. Groups that a daemon created in the root before that unit existed stay in
/// use until the next boot.
pub(super) fn enter(root: &mut PathBuf, base: &str, own: &str) {
    let unit = unit_of_tasks(own).map(|unit| root.join(unit));
    if let Some(unit) = unit.filter(|unit| unit.is_dir())
        && !root.join(base).is_dir()
    {
        *root = unit;
    }
}

/// Returns the path of the tasks' unit relative to the root, for a process in this cgroup.
fn unit_of_tasks(own: &str) -> Option<PathBuf> {
    let path = own.lines().find_map(|line| line.strip_prefix("0::/"))?;
    let path = Path::new(path);
    let daemon = path.file_name()?.to_str()?.strip_suffix(".service")?;
    Some(path.with_file_name(format!("{daemon}-tasks.service")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    const OWN: &str = "1:name=systemd:/x\n0::/system.slice/weft.service\n";

    #[test]
    fn tasks_are_in_the_unit_next_to_the_daemons() {
        let dir = tempfile::tempdir().unwrap();
        let unit = dir.path().join("system.slice/weft-tasks.service");
        let entered = |own| {
            let mut root = dir.path().to_owned();
            enter(&mut root, "weft", own);
            root
        };
        assert_eq!(entered(OWN), dir.path(), "there is no such unit");
        fs::create_dir_all(&unit).unwrap();
        assert_eq!(entered(OWN), unit);
        assert_eq!(entered("0::/\n"), dir.path(), "systemd did not start it");
        assert_eq!(entered("0::/user.slice/a.scope\n"), dir.path());
    }

    #[test]
    fn after_an_upgrade_running_tasks_are_found_where_they_are() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir_all(dir.path().join("system.slice/weft-tasks.service")).unwrap();
        fs::create_dir(dir.path().join("weft")).unwrap();
        let mut root = dir.path().to_owned();
        enter(&mut root, "weft", OWN);
        assert_eq!(root, dir.path());
    }
}
