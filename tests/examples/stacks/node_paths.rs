//! Gives this process and its children the standard Docker paths that stack files mount: the socket
//! and the data directory. They are in a private mount namespace.

use anyhow::Context;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use std::fs;
use std::path::Path;

/// Directory where rigs record their state, so that the next rig can clean up if this process is
/// killed.
const RIGS: &str = "/run/weft-rig";

/// Enters a new mount namespace, and mounts empty directories over `/run` and `/var/lib`.
pub(crate) fn isolate() -> anyhow::Result<()> {
    unshare(CloneFlags::CLONE_NEWNS).context("deploying stacks requires root")?;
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

/// Links the standard Docker socket path to the engine's socket.
pub(crate) fn link_socket(socket: &Path) -> anyhow::Result<()> {
    Ok(std::os::unix::fs::symlink(socket, "/run/docker.sock")?)
}
