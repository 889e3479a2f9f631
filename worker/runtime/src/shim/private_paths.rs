//! Hides the node's home directories, password hashes and private keys from a task. A bind mount that
//! asks for one of them still gets it.

use super::mounts::resolve_existing;
use super::rootfs::{OWN_DIRS, below, bind, existing_dirs, make_dir, mask, remount};
use super::setup_error::{SetupError, step};
use super::user_and_groups::{self, Accounts};
use crate::{TaskFile, TaskLaunch};
use nix::mount::MsFlags;
use std::fs;
use std::ops::RangeInclusive;
use std::os::unix::fs::{MetadataExt, chown};
use std::path::{Path, PathBuf};

const DIRS: [&str; 7] = [
    "/root",
    "/home",
    "/etc/ssl/private",
    "/etc/pki/tls/private",
    "/etc/letsencrypt",
    "/etc/wireguard",
    "/etc/dropbear",
];

/// With the copies that the tools for accounts keep.
const FILES: [&str; 8] = [
    "/etc/shadow",
    "/etc/shadow-",
    "/etc/gshadow",
    "/etc/gshadow-",
    "/var/backups/shadow.bak",
    "/var/backups/gshadow.bak",
    "/etc/security/opasswd",
    "/etc/krb5.keytab",
];

/// Has the host keys, beside files that SSH's client needs.
const SSH_DIR: &str = "/etc/ssh";

/// The UIDs of people: `UID_MIN` and `UID_MAX` in login.defs(5).
const PEOPLE: RangeInclusive<u32> = 1000..=60_000;

/// The keys and logins of other accounts, whose home is often a program's own directory.
const IN_HOME: [&str; 3] = [".ssh", ".gnupg", ".docker"];

/// What is hidden, by paths without symbolic links.
#[derive(Debug)]
pub(super) struct PrivatePaths {
    /// None of them is inside another.
    dirs: Vec<PathBuf>,
    files: Vec<PathBuf>,
    /// The home of the task's user, if it exists.
    own_home: Option<PathBuf>,
}

impl PrivatePaths {
    /// Must be called in the host's root.
    pub(super) fn find(launch: &TaskLaunch) -> Result<Self, SetupError> {
        let mut dirs = existing_dirs(&DIRS.map(PathBuf::from))?;
        if let Ok(accounts) = Accounts::read() {
            dirs.extend(accounts.homes().flat_map(|(uid, home)| private_part(uid, home)));
        }
        let is_tasks_own = |dir: &Path| OWN_DIRS.iter().any(|own| dir.starts_with(own));
        dirs.retain(|dir| dir.is_dir() && dir.parent().is_some() && !is_tasks_own(dir));
        // Each directory sorts directly before those inside it.
        dirs.sort();
        dirs.dedup_by(|inner, outer| inner.starts_with(outer.as_path()));
        let in_ssh_dir = fs::read_dir(SSH_DIR).into_iter().flatten().flatten();
        let host_keys = in_ssh_dir.map(|entry| entry.path()).filter(|path| is_host_key(path));
        let files: Vec<_> = FILES.into_iter().map(PathBuf::from).chain(host_keys).collect();
        let account = user_and_groups::find(launch.user.as_deref(), &[]).ok();
        let own_home = account.and_then(|account| fs::canonicalize(account.home).ok());
        Ok(Self { dirs, files: existing_dirs(&files)?, own_home })
    }

    /// Refuses a command or working directory that the node has, but that the task would not see.
    /// `files` are its secrets and configs, which a stored `launch` lacks.
    pub(super) fn check(&self, launch: &TaskLaunch, files: &[TaskFile]) -> Result<(), SetupError> {
        let targets: Vec<_> = mount_targets(launch)
            .chain(files.iter().map(|file| file.target.as_path()))
            .flat_map(|target| [target.to_owned(), resolve_existing(target)])
            .collect();
        // Mounting also creates the parents of a target.
        let is_mounted =
            |path: &Path| targets.iter().any(|to| path.starts_with(to) || to.starts_with(path));
        let program = launch.command.first().filter(|name| name.contains('/'));
        let program = program.map(|name| launch.working_dir.join(name));
        for path in program.iter().chain([&launch.working_dir]) {
            let Ok(resolved) = path.canonicalize() else { continue };
            let is_private = self.dirs.iter().any(|dir| resolved.starts_with(dir));
            let is_there =
                self.dirs.contains(&resolved) || self.own_home.as_ref() == Some(&resolved);
            if is_private && !is_there && !is_mounted(path) && !is_mounted(&resolved) {
                return Err(SetupError::Private(resolved.display().to_string()));
            }
        }
        Ok(())
    }

    /// Covers the directories in the task's `root` with empty ones from its `scratch` space. They can
    /// be written, since programs expect that of their home, and mounts need targets in them. Must be
    /// called in the host's root.
    pub(super) fn cover_dirs(&mut self, root: &Path, scratch: &Path) -> Result<(), SetupError> {
        // The task does not see all file systems of the node.
        self.dirs.retain(|dir| below(root, dir).is_dir());
        for (index, dir) in self.dirs.iter().enumerate() {
            let empty = scratch.join(format!("private{index}"));
            create_like(dir, &empty)?;
            if let Some(home) = &self.own_home
                && home != dir
                && let Ok(inner) = home.strip_prefix(dir)
            {
                create_like(home, &empty.join(inner))?;
            }
            bind(&empty, &below(root, dir), MsFlags::empty())?;
        }
        Ok(())
    }

    /// Removes the files from the task's overlay. Must be called in the task's root, before anything
    /// of the node is mounted there.
    pub(super) fn hide_files(&self) -> Result<(), SetupError> {
        // An immutable file cannot be removed.
        self.files.iter().try_for_each(|file| fs::remove_file(file).or_else(|_| mask(file)))
    }

    /// Makes the empty directories read-only, unless a mount has taken their place.
    pub(super) fn make_read_only(&self, launch: &TaskLaunch) -> Result<(), SetupError> {
        let targets: Vec<_> = mount_targets(launch).map(resolve_existing).collect();
        let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_RDONLY;
        let is_replaced = |dir: &Path| {
            // It may be inside a directory of Weft or of an engine, which are masked.
            !dir.is_dir() || targets.iter().any(|to| dir.starts_with(to))
        };
        self.dirs.iter().filter(|dir| !is_replaced(dir)).try_for_each(|dir| remount(dir, flags))
    }
}

fn mount_targets(launch: &TaskLaunch) -> impl Iterator<Item = &Path> {
    let binds = launch.mounts.iter().map(|mount| mount.target.as_path());
    binds.chain(launch.options.tmpfs.iter().map(|tmpfs| tmpfs.target.as_path()))
}

/// Returns what is hidden of an account's home.
fn private_part(uid: u32, home: &Path) -> Vec<PathBuf> {
    let Ok(home) = home.canonicalize() else { return Vec::new() };
    // An account without a directory of its own has one such as `/` or `/usr/sbin`.
    if PEOPLE.contains(&uid) && home.metadata().is_ok_and(|found| found.uid() == uid) {
        return vec![home];
    }
    // The account owns these paths: a link to `/usr` must not break all tasks.
    let is_plain = |dir: &PathBuf| dir.canonicalize().is_ok_and(|resolved| resolved == *dir);
    IN_HOME.into_iter().map(|name| home.join(name)).filter(is_plain).collect()
}

fn is_host_key(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    name.starts_with("ssh_host_") && path.extension().is_none_or(|ending| ending != "pub")
}

/// Creates an empty directory with the owner and mode of another.
fn create_like(original: &Path, empty: &Path) -> Result<(), SetupError> {
    make_dir(empty, 0o755)?;
    let found = original.metadata().map_err(step(format!("cannot hide {}", original.display())))?;
    // In a user namespace, the owner may have no number.
    _ = chown(empty, Some(found.uid()), Some(found.gid()));
    fs::set_permissions(empty, found.permissions())
        .map_err(step(format!("cannot hide {}", original.display())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::task_id;
    use crate::{Bind, Origin};

    #[test]
    fn a_program_in_a_home_directory_needs_a_mount() {
        let dir = tempfile::tempdir().unwrap();
        let home = dir.path().canonicalize().unwrap();
        let program = home.join("server");
        fs::write(&program, "").unwrap();
        let private = PrivatePaths { dirs: vec![home.clone()], files: Vec::new(), own_home: None };
        let mut launch = TaskLaunch::new(task_id(1), vec![program.display().to_string()]);
        launch.working_dir.clone_from(&home);
        let why = private.check(&launch, &[]).unwrap_err().message();
        assert!(why.contains("/server is private") && why.contains("bind mount"), "{why}");

        let origin = Origin::Host { create: false, follow: false };
        launch.mounts.push(Bind { source: home.clone(), target: home, read_only: true, origin });
        private.check(&launch, &[]).unwrap();
    }

    #[test]
    fn of_a_home_that_is_no_persons_only_the_keys_are_hidden() {
        let dir = tempfile::tempdir().unwrap();
        let home = dir.path().canonicalize().unwrap();
        fs::create_dir(home.join(".ssh")).unwrap();
        std::os::unix::fs::symlink("/usr", home.join(".gnupg")).unwrap();
        assert_eq!(private_part(101, &home), [home.join(".ssh")]);
        assert_eq!(private_part(1000, Path::new("/usr/bin")), Vec::<PathBuf>::new());
    }

    #[test]
    fn the_public_files_of_ssh_stay() {
        let names = ["ssh_host_ed25519_key", "ssh_host_ed25519_key.pub", "ssh_config"];
        assert_eq!(names.map(|name| is_host_key(Path::new(name))), [true, false, false]);
    }
}
