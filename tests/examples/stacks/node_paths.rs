//! Gives this program and its children the paths of a usual node with Docker, which files mount: its socket,
//! and the folder of its data. Nobody else on the machine sees them.

use anyhow::Context;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use std::fs;
use std::path::Path;

/// Where rigs keep what the next one removes, if this program is killed.
const RIGS: &str = "/run/weft-rig";

/// Leaves the mounts of the machine, and lays empty folders over `/run` and `/var/lib`.
pub(crate) fn make() -> anyhow::Result<()> {
    unshare(CloneFlags::CLONE_NEWNS).context("stacks are deployed by root")?;
    let none: Option<&str> = None;
    mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_SLAVE, none)?;
    fs::create_dir_all(RIGS)?;
    let aside = tempfile::tempdir()?;
    mount(Some(RIGS), aside.path(), none, MsFlags::MS_BIND, none)?;
    for path in ["/run", "/var/lib"] {
        mount(Some("stacks"), path, Some("tmpfs"), MsFlags::empty(), none)?;
    }
    for path in [RIGS, "/var/lib/docker/volumes"] {
        fs::create_dir_all(path)?;
    }
    mount(Some(aside.path()), RIGS, none, MsFlags::MS_BIND, none)?;
    nix::mount::umount(aside.path())?;
    Ok(())
}

/// Makes the engine's socket the one of the machine.
pub(crate) fn link_socket(socket: &Path) -> anyhow::Result<()> {
    Ok(std::os::unix::fs::symlink(socket, "/run/docker.sock")?)
}
