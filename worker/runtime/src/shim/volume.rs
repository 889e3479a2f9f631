//! Creates volumes: directories of the node that outlive the tasks that use them.

use super::setup_error::{SetupError, step};
use crate::shim::user_and_groups::Account;
use std::fs::File;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, chown};
use std::path::Path;
use std::process::Command;
use std::{fs, io};

/// Creates the volume at `path` if it does not exist. It gets the owner and permissions that
/// `target` has in the task, and with `copy` also its files; the task's user owns it where there is
/// no such directory.
///
/// Must be called before anything of the task's is mounted: `cp` runs with all privileges.
pub(super) fn create(
    path: &Path,
    target: &Path,
    copy: bool,
    account: &Account,
) -> Result<(), SetupError> {
    let made = || -> io::Result<()> {
        let home = path.parent().unwrap_or(path);
        fs::DirBuilder::new().recursive(true).mode(0o700).create(home)?;
        // Another task may be creating it.
        let lock = File::create(home.join("lock"))?;
        lock.lock()?;
        if path.exists() {
            return Ok(());
        }
        let fresh = home.join("new");
        match fs::remove_dir_all(&fresh) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
        fs::create_dir(&fresh)?;
        match fs::metadata(target) {
            Ok(meta) if meta.is_dir() => {
                chown(&fresh, Some(meta.uid()), Some(meta.gid()))?;
                fs::set_permissions(&fresh, meta.permissions())?;
                if copy {
                    copy_files(target, &fresh)?;
                }
            }
            Ok(_) | Err(_) => chown(&fresh, Some(account.uid), Some(account.gid))?,
        }
        // Once renamed, the volume is never populated again, so a power failure must not leave it
        // with empty files.
        nix::unistd::syncfs(File::open(&fresh)?)?;
        fs::rename(&fresh, path)?;
        File::open(home)?.sync_all()
    };
    made().map_err(step(format!("cannot create the volume for {}", target.display())))
}

/// Copies the contents of a directory. `cp` preserves everything: holes, hard links and extended
/// attributes.
fn copy_files(from: &Path, to: &Path) -> io::Result<()> {
    let mut cp = Command::new("/bin/cp");
    cp.args(["-a", "--reflink=auto", "--"]).arg(from.join("."));
    let output = cp.arg(to).env_clear().output()?;
    if output.status.success() {
        Ok(())
    } else {
        let stderr = String::from_utf8_lossy(&output.stderr);
        Err(io::Error::other(stderr.trim().to_owned()))
    }
}
