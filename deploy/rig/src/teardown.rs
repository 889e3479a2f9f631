//! Removes a rig, whichever process created it, in whatever state it is.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::{fs, io};

use nix::fcntl::{Flock, FlockArg};

use crate::error::RigError;
use crate::layout::{Layout, RIGS};
use crate::leftovers::leftovers;
use crate::netns::Netns;
use crate::process::Owner;
use crate::state::RigState;
use crate::{cgroup, link, mounts, process};

/// Lock file of the process that sweeps stale rigs.
const LOCK: &str = ".lock";

/// Removes a rig: first processes, then the resources that they held, then files. The stored state
/// is removed with the files, so an interrupted removal can be repeated.
///
/// # Errors
/// Something could not be removed; [`RigError::Leftovers`] if the final check finds anything.
pub fn remove(state: &RigState, reap: impl FnMut()) -> Result<(), RigError> {
    let layout = &state.layout;
    let what = format!("rig {}", layout.tag);
    mounts::thaw_below(&layout.run).map_err(file("thaw below", &layout.run))?;
    let cgroups = process::kill_owned(&owner(layout, &state_dirs(state))?, &what, reap)?;
    cgroup::prune(&cgroups);
    remove_cgroups(layout)?;
    if state.uplink {
        let machine = Netns::machine();
        machine.run(|| link::with_links(async |links| links.remove(&layout.uplink()).await))??;
    }
    for alias in aliases(layout) {
        mounts::unmount_below(&alias).map_err(file("unmount", &alias))?;
        fs::remove_file(&alias).map_err(file("remove", &alias))?;
    }
    for dir in [&layout.state, &layout.run] {
        mounts::unmount_below(dir).map_err(file("unmount below", dir))?;
        // A mount created meanwhile would make the removal leave the rig's directory.
        let mounted = mounts::below(dir).map_err(file("list mounts below", dir))?;
        if let Some(mount) = mounted.first() {
            let source = io::Error::from(io::ErrorKind::ResourceBusy);
            return Err(RigError::File { op: "unmount", path: mount.point.clone(), source });
        }
        match fs::remove_dir_all(dir) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return Err(file("remove", dir)(error));
            }
            _ => {}
        }
    }
    let left = leftovers(layout)?;
    if left.is_empty() {
        return Ok(());
    }
    Err(RigError::Leftovers { tag: layout.tag.clone(), left: left.join("\n") })
}

/// Removes the rigs of tests whose process is gone, and returns their tags. Does nothing if another
/// process is already sweeping.
///
/// # Errors
/// Something could not be removed.
pub fn sweep() -> Result<Vec<String>, RigError> {
    let rigs = Path::new(RIGS);
    fs::create_dir_all(rigs).map_err(file("create", rigs))?;
    let lock = rigs.join(LOCK);
    let lock = File::create(&lock).map_err(file("open", &lock))?;
    let Ok(_guard) = Flock::lock(lock, FlockArg::LockExclusiveNonblock) else {
        return Ok(Vec::new());
    };
    let mut swept = Vec::new();
    for entry in fs::read_dir(rigs).map_err(file("list", rigs))?.flatten() {
        let tag = entry.file_name().to_string_lossy().into_owned();
        if let Some(state) = stale(&tag, &entry.path()) {
            remove(&state, || {})?;
            swept.push(tag);
        }
    }
    Ok(swept)
}

/// Removes the parent directory of test rigs, if it is empty.
pub fn tidy() {
    let rigs = Path::new(RIGS);
    let only_lock = |mut dir: fs::ReadDir| dir.all(|e| e.is_ok_and(|e| e.file_name() == LOCK));
    if fs::read_dir(rigs).is_ok_and(only_lock) {
        // Only an empty directory can be removed, so a rig created meanwhile is kept.
        let _in_use = fs::remove_file(rigs.join(LOCK)).and_then(|()| fs::remove_dir(rigs));
    }
}

/// The state of a stale rig; reconstructed from the directory's name if its owner died before
/// writing it.
fn stale(tag: &str, dir: &Path) -> Option<RigState> {
    let state = RigState::load(dir).unwrap_or_else(|_| RigState {
        layout: Layout::test(tag),
        creator: None,
        subnet: crate::subnet::DEFAULT,
        uplink: false,
        weft: PathBuf::new(),
        hosts: Vec::new(),
    });
    state.is_stale().then_some(state)
}

/// Criteria for the processes of a whole rig.
pub(crate) fn owner(layout: &Layout, state_dirs: &[PathBuf]) -> Result<Owner, RigError> {
    let mut netns = BTreeSet::new();
    for dir in [&layout.run, &layout.state] {
        let below = mounts::below(dir).map_err(file("list mounts below", dir))?;
        netns.extend(below.iter().filter_map(|mount| mount.netns));
    }
    Ok(Owner {
        marker: format!("{}/", layout.tag),
        netns,
        cgroup_tag: layout.tag.clone(),
        state_dirs: state_dirs.to_vec(),
    })
}

fn state_dirs(state: &RigState) -> Vec<PathBuf> {
    state.hosts.iter().map(|host| state.layout.host_state(&host.name)).collect()
}

fn remove_cgroups(layout: &Layout) -> Result<(), RigError> {
    let trees = cgroup::trees(&layout.tag);
    for tree in trees.map_err(file("list", Path::new("/sys/fs/cgroup")))? {
        cgroup::remove(&tree).map_err(file("remove", &tree))?;
    }
    Ok(())
}

/// The `ip netns` aliases of the rig's namespaces.
pub(crate) fn aliases(layout: &Layout) -> Vec<PathBuf> {
    let pattern = layout.netns_alias("");
    let (Some(dir), Some(prefix)) = (pattern.parent(), pattern.file_name()) else {
        return Vec::new();
    };
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let prefix = prefix.to_string_lossy();
    entries
        .filter(|e| e.file_name().to_string_lossy().starts_with(&*prefix))
        .map(|entry| entry.path())
        .collect()
}

fn file(op: &'static str, path: &Path) -> impl FnOnce(io::Error) -> RigError {
    let path = path.to_owned();
    move |source| RigError::File { op, path, source }
}
