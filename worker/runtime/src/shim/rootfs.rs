//! Mounts the root file system of a task, in the mount namespace of the calling process.
//!
//! The root is an overlay over the host's: a task sees the host's programs and libraries, and
//! writes to memory. `upper` must not be inside `lower` (ELOOP), hence a separate tmpfs, whose
//! pages count against the task's memory limit. Other host mounts are not visible through the
//! overlay, except system directories on separate file systems, which each get their own overlay.
//! Updating the host's packages while a task runs is undefined behavior in overlayfs, so restart
//! tasks afterwards.

use super::engine_dirs::EngineDirs;
use super::private_paths::PrivatePaths;
use super::reaper::Reaper;
use super::setup_error::{SetupError, step};
use super::{devices, mounts, reaper, run_dirs, scratch, sysctls};
use crate::shim::user_and_groups;
use crate::shim::user_and_groups::Accounts;
use crate::task_dir::TaskDir;
use crate::{TaskFile, TaskLaunch};
use nix::mount::{MntFlags, MsFlags};
use procfs::process::Process;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::{fs, io};

/// System directories that get an overlay of their own where they are separate file systems.
const SYSTEM_DIRS: [&str; 4] = ["usr", "etc", "var", "opt"];

/// File systems that each task has of its own.
pub(super) const OWN_DIRS: [&str; 4] = ["/run", "/tmp", "/dev", "/proc"];

/// Temporary mount point of the host's root; removed before the command is executed.
pub(super) const OLD_ROOT: &str = "/.weft-old-root";

/// Kernel interfaces that could change the host: mounted read-only.
const PROC_READ_ONLY: [&str; 5] = ["bus", "fs", "irq", "sys", "sysrq-trigger"];

/// Kernel interfaces that reveal secrets or the host's memory: masked.
const PROC_EMPTY: [&str; 6] = ["acpi", "kcore", "keys", "latency_stats", "scsi", "timer_list"];

/// Divisor of the scratch space for the size of the tmpfs on `/tmp` and `/run`.
const TMP_SHARE: u64 = 2;

/// The handles opened in a task's root.
#[derive(Debug)]
pub(super) struct Root {
    /// The `/run` that is given to the task's user, even if something is mounted over it.
    pub(super) run: fs::File,
    /// `None` if the daemon's binary cannot be mounted.
    pub(super) reaper: Option<Reaper>,
    pub(super) private: PrivatePaths,
}

/// Mounts the task's root, and changes to it irrevocably (`pivot_root`).
pub(super) fn enter_root(
    dir: &TaskDir,
    launch: &TaskLaunch,
    files: &[TaskFile],
) -> Result<Root, SetupError> {
    let own_program = own_program();
    // From here on no mount propagates from the task to the host.
    mount("none", "/", None, MsFlags::MS_REC | MsFlags::MS_SLAVE, "")
        .map_err(step("cannot detach from the host's mounts"))?;
    let hidden = existing_dirs(&launch.hidden_dirs)?;
    let engine_dirs = EngineDirs::find(&launch.engine_dirs)?;
    let mut private = PrivatePaths::find(launch)?;
    private.check(launch, files)?;
    let mounts = mounts::check(launch, &hidden)?;
    let scratch = scratch::prepare(dir, launch)?;
    let root = overlay(&scratch)?;
    private.cover_dirs(&root, &scratch)?;
    pivot(&root)?;
    private.hide_files()?;
    kernel_file_systems(launch, &scratch)?;
    let reaper = own_program.and_then(|program| mount_reaper(&program));
    etc_files(launch)?;
    let run = fs::File::open("/run").map_err(step("cannot open /run"))?;
    populate_run()?;
    // The task's user may be defined only in a file that is mounted later. Anything created here is
    // then owned by root.
    let account = user_and_groups::find(launch.user.as_deref(), &launch.options.groups)
        .or_else(|_| user_and_groups::find(None, &[]))?;
    for path in &hidden {
        mask(path)?;
    }
    engine_dirs.hide()?;
    mounts.create_volumes(&account)?;
    mounts.apply()?;
    nix::mount::umount2(OLD_ROOT, MntFlags::MNT_DETACH)
        .map_err(step("cannot unmount the host's root"))?;
    fs::remove_dir(OLD_ROOT).map_err(step("cannot remove the mount point of the host's root"))?;
    Ok(Root { run, reaper, private })
}

/// Makes the root read-only, except for the mounts inside it.
pub(super) fn make_read_only() -> Result<(), SetupError> {
    let failed = "cannot make the task's root read-only";
    let mounts = Process::myself()
        .and_then(|own| own.mountinfo())
        .map_err(io::Error::other)
        .map_err(step(failed))?;
    let flags = MsFlags::MS_NODEV | MsFlags::MS_RDONLY;
    for part in [""].iter().chain(&SYSTEM_DIRS) {
        let point = Path::new("/").join(part);
        let upmost = mounts.iter().rfind(|mount| mount.mount_point == point);
        // Any other mount may be a volume, even one on an overlay of the host's.
        if upmost.is_some_and(|mount| mount.fs_type == "overlay" && mount.root == "/") {
            remount(&point, flags)?;
        }
    }
    Ok(())
}

/// Creates the directories that programs expect under `/run`.
fn populate_run() -> Result<(), SetupError> {
    let failed = "cannot populate /run";
    let Ok(accounts) = Accounts::read() else {
        return Ok(()); // a node without users has no such packages
    };
    for dir in run_dirs::read() {
        if dir.path.exists() {
            continue;
        }
        // A partially installed package must not fail the task.
        let owner = accounts.user(&dir.user).zip(accounts.group(&dir.group));
        if let Some((uid, gid)) = owner {
            make_dir(&dir.path, 0o755)?;
            chown(&dir.path, Some(uid), Some(gid))
                .and_then(|()| fs::set_permissions(&dir.path, fs::Permissions::from_mode(dir.mode)))
                .map_err(step(failed))?;
        }
    }
    Ok(())
}

/// Returns the host path of the running binary; `None` if it was removed. An upgrade replaces it
/// with a newer one.
fn own_program() -> Option<PathBuf> {
    let path = std::env::current_exe().ok()?;
    let replaced = path.to_str()?.strip_suffix(" (deleted)").map(PathBuf::from);
    [Some(path), replaced].into_iter().flatten().find(|path| path.is_file())
}

/// Mounts the host's `program` for [`reaper`](super::reaper). Errors do not fail the task: without
/// it, the task merely has no init process, and its health checks may leave zombies.
fn mount_reaper(program: &Path) -> Option<Reaper> {
    let target = Path::new(reaper::PROGRAM);
    fs::File::create(target).ok()?;
    let mounted =
        bind(&below(Path::new(OLD_ROOT), program), target, MsFlags::empty()).and_then(|()| {
            remount(target, MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_RDONLY)
        });
    match mounted {
        Ok(()) => Reaper::open(),
        Err(_) => {
            // It is writable, or not executable at all.
            let _ = nix::mount::umount2(target, MntFlags::MNT_DETACH);
            let _ = fs::remove_file(target);
            None
        }
    }
}

/// Resolves symbolic links in the hidden directories, and skips those that do not exist.
pub(super) fn existing_dirs(hidden: &[PathBuf]) -> Result<Vec<PathBuf>, SetupError> {
    let mut found = Vec::new();
    for path in hidden {
        match path.canonicalize() {
            Ok(path) => found.push(path),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => {
                return Err(step(format!("cannot look up hidden {}", path.display()))(error));
            }
        }
    }
    Ok(found)
}

/// Mounts the overlay with its upper layer in `scratch`, and returns its path.
fn overlay(scratch: &Path) -> Result<PathBuf, SetupError> {
    // Relative paths from here on: the mount options cannot contain a comma or colon.
    nix::unistd::chdir(scratch).map_err(step("cannot enter the task's scratch space"))?;
    let host = |path: &Path| fs::metadata(path).map(|meta| meta.dev());
    let root_dev = host(Path::new("/")).map_err(step("cannot stat /"))?;
    let separate = SYSTEM_DIRS
        .iter()
        .filter(|dir| host(&Path::new("/").join(dir)).is_ok_and(|dev| dev != root_dev));
    for (index, part) in [""].iter().chain(separate).enumerate() {
        let lower = format!("/{part}");
        for name in ["upper", "work"] {
            make_dir(Path::new(&format!("{name}{index}")), 0o755)?;
        }
        let target = Path::new("merged").join(part);
        make_dir(&target, 0o755)?;
        let options = format!("lowerdir={lower},upperdir=upper{index},workdir=work{index}");
        mount("overlay", &target, Some("overlay"), MsFlags::MS_NODEV, &options).map_err(step(
            format!("cannot mount an overlay over {lower}; overlayfs is required"),
        ))?;
    }
    Ok(scratch.join("merged"))
}

fn pivot(root: &Path) -> Result<(), SetupError> {
    let relative = OLD_ROOT.trim_start_matches('/');
    make_dir(&root.join(relative), 0o700)?;
    nix::unistd::pivot_root(root, &root.join(relative))
        .map_err(step("cannot change to the task's root"))?;
    nix::unistd::chdir("/").map_err(step("cannot enter the task's root"))
}

fn kernel_file_systems(launch: &TaskLaunch, scratch: &Path) -> Result<(), SetupError> {
    let tmp_bytes = launch.limits.scratch_bytes() / TMP_SHARE;
    let plain = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    let inert = plain | MsFlags::MS_NOEXEC;
    let tmp = format!("mode=1777,size={tmp_bytes}");
    let run = format!("mode=0755,size={tmp_bytes}");
    let mounts = [
        ("proc", "/proc", inert, ""),
        ("sysfs", "/sys", inert | MsFlags::MS_RDONLY, ""),
        ("tmpfs", "/run", plain, run.as_str()),
        ("tmpfs", "/tmp", plain, tmp.as_str()),
    ];
    for (fstype, target, flags, options) in mounts {
        make_dir(Path::new(target), 0o755)?;
        mount(fstype, target, Some(fstype), flags, options)
            .map_err(step(format!("cannot mount {target}")))?;
    }
    if launch.options.disk_bytes.is_some() {
        // Large temporary files belong on the disk too.
        let tmp = below(Path::new(OLD_ROOT), &scratch.join("tmp"));
        make_dir(&tmp, 0o1777)?;
        bind(&tmp, Path::new("/tmp"), MsFlags::empty())?;
        remount(Path::new("/tmp"), plain)?;
    }
    make_dir(Path::new("/run/lock"), 0o1777)?;
    devices::populate(Path::new(OLD_ROOT), launch.options.shm_bytes)?;
    sysctls::set(&launch.options.sysctls, launch.netns.is_some())?;
    for name in PROC_READ_ONLY {
        let path = Path::new("/proc").join(name);
        if path.exists() {
            bind(&path, &path, MsFlags::empty())?;
            remount(&path, inert | MsFlags::MS_RDONLY)?;
        }
    }
    let masked = PROC_EMPTY.iter().map(|name| Path::new("/proc").join(name));
    for path in masked.chain([PathBuf::from("/sys/firmware")]).filter(|path| path.exists()) {
        mask(&path)?;
    }
    Ok(())
}

/// Writes the files in `/etc` that differ from the host's. The host's may be symbolic links to
/// paths that the task does not have.
fn etc_files(launch: &TaskLaunch) -> Result<(), SetupError> {
    let hostname = format!("{}\n", launch.hostname);
    let files = [
        ("/etc/resolv.conf", &launch.resolv_conf),
        ("/etc/hosts", &launch.hosts),
        ("/etc/hostname", &hostname),
    ];
    for (path, text) in files {
        // The node's own is in the task's root already.
        if path == "/etc/hosts" && text.is_empty() {
            continue;
        }
        let removed = match fs::remove_file(path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            Ok(()) | Err(_) => Ok(()),
        };
        removed
            .and_then(|()| fs::write(path, text))
            .and_then(|()| fs::set_permissions(path, fs::Permissions::from_mode(0o644)))
            .map_err(step(format!("cannot write {path}")))?;
    }
    Ok(())
}

/// Masks a file or directory with an empty one.
pub(super) fn mask(path: &Path) -> Result<(), SetupError> {
    let failed = || format!("cannot hide {}", path.display());
    match fs::symlink_metadata(path) {
        // It does not exist in the task's root.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(step(failed())(error)),
        Ok(meta) if meta.is_dir() => {
            let flags =
                MsFlags::MS_RDONLY | MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
            mount("tmpfs", path, Some("tmpfs"), flags, "size=4k,nr_inodes=1,mode=0555")
                .map_err(step(failed()))
        }
        Ok(_) => bind(Path::new("/dev/null"), path, MsFlags::empty()),
    }
}

/// Joins an absolute path to another root.
pub(super) fn below(root: &Path, path: &Path) -> PathBuf {
    root.join(path.strip_prefix("/").unwrap_or(path))
}

pub(super) fn make_dir(path: &Path, mode: u32) -> Result<(), SetupError> {
    if path.is_dir() {
        return Ok(());
    }
    fs::DirBuilder::new()
        .recursive(true)
        .mode(mode)
        .create(path)
        // The umask has removed bits.
        .and_then(|()| fs::set_permissions(path, fs::Permissions::from_mode(mode)))
        .map_err(step(format!("cannot create directory {}", path.display())))
}

pub(super) fn bind(source: &Path, target: &Path, more: MsFlags) -> Result<(), SetupError> {
    nix::mount::mount(Some(source), target, None::<&str>, MsFlags::MS_BIND | more, None::<&str>)
        .map_err(step(format!("cannot bind-mount {} at {}", source.display(), target.display())))
}

pub(super) fn remount(target: &Path, flags: MsFlags) -> Result<(), SetupError> {
    let flags = MsFlags::MS_BIND | MsFlags::MS_REMOUNT | flags;
    nix::mount::mount(None::<&str>, target, None::<&str>, flags, None::<&str>)
        .map_err(step(format!("cannot restrict {}", target.display())))
}

pub(super) fn mount(
    source: &str,
    target: impl AsRef<Path>,
    fstype: Option<&str>,
    flags: MsFlags,
    options: &str,
) -> nix::Result<()> {
    nix::mount::mount(Some(source), target.as_ref(), fstype, flags, Some(options))
}
