//! Sets up the configured mounts in a task's root: bind mounts, volumes and tmpfs.

use super::rootfs::{OLD_ROOT, below, bind, make_dir, mask, mount, remount};
use super::setup_error::{SetupError, step};
use super::volume;
use crate::shim::user_and_groups::Account;
use crate::{Bind, Origin, TaskLaunch, Tmpfs};
use nix::mount::MsFlags;
use procfs::process::{MountInfo, Process};
use std::path::{Path, PathBuf};
use std::{fs, io};

/// Mounts that were checked on the host.
#[derive(Debug)]
pub(super) struct Mounts<'a> {
    binds: Vec<Bind>,
    tmpfs: &'a [Tmpfs],
    hidden: &'a [PathBuf],
}

/// Checks the sources of all mounts, and creates missing ones where configured. Must be called in
/// the host's root.
pub(super) fn check<'a>(
    launch: &'a TaskLaunch,
    hidden: &'a [PathBuf],
) -> Result<Mounts<'a>, SetupError> {
    let binds = launch.mounts.iter().map(|bind| check_source(bind, hidden));
    Ok(Mounts { binds: binds.collect::<Result<_, _>>()?, tmpfs: &launch.options.tmpfs, hidden })
}

pub(super) fn check_source(bind: &Bind, hidden: &[PathBuf]) -> Result<Bind, SetupError> {
    let shown = || bind.source.display().to_string();
    if let Origin::Volume { .. } = bind.origin {
        // Created later, once the task's own files are visible. The host's symbolic links would
        // resolve differently by then.
        return Ok(Bind { source: resolve_existing(&bind.source), ..bind.clone() });
    }
    if let Origin::Host { create: true, .. } = bind.origin
        && !bind.source.exists()
    {
        // Hidden directories exist, and nothing may be created in them.
        let known = bind.source.ancestors().find_map(|path| path.canonicalize().ok());
        if known.is_some_and(|known| is_hidden(&known, hidden)) {
            return Err(SetupError::HiddenSource(shown()));
        }
        make_dir(&bind.source, 0o755)?;
    }
    let source = match bind.source.canonicalize() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(SetupError::NoSource(shown()));
        }
        source => source.map_err(step(format!("mount source {}", shown())))?,
    };
    let refused = match bind.origin {
        Origin::Daemon => hidden.contains(&source),
        Origin::Host { .. } | Origin::Volume { .. } => is_hidden(&source, hidden),
    };
    if refused {
        return Err(SetupError::HiddenSource(shown()));
    }
    Ok(Bind { source, ..bind.clone() })
}

/// Resolves the part of a path that exists.
pub(super) fn resolve_existing(path: &Path) -> PathBuf {
    let known = path.ancestors().find_map(|known| {
        let rest = path.strip_prefix(known).ok()?;
        Some((known.canonicalize().ok()?, rest))
    });
    match known {
        // Joining an empty path would add a trailing slash.
        Some((known, rest)) if rest == Path::new("") => known,
        Some((known, rest)) => known.join(rest),
        None => path.to_owned(),
    }
}

fn is_hidden(path: &Path, hidden: &[PathBuf]) -> bool {
    hidden.iter().any(|hidden| path.starts_with(hidden))
}

impl Mounts<'_> {
    /// Creates missing volumes. Must be called before [`Mounts::apply`].
    pub(super) fn create_volumes(&self, account: &Account) -> Result<(), SetupError> {
        for bind in &self.binds {
            if let Origin::Volume { copy, .. } = bind.origin {
                volume::create(&on_host(&bind.source), &bind.target, copy, account)?;
            }
        }
        Ok(())
    }

    /// Performs all mounts, outermost first, so that none hides another.
    pub(super) fn apply(&self) -> Result<(), SetupError> {
        let binds = self.binds.iter().map(|bind| (&bind.target, Wanted::Bind(bind)));
        let tmpfs = self.tmpfs.iter().map(|tmpfs| (&tmpfs.target, Wanted::Tmpfs(tmpfs)));
        let mut all: Vec<_> = binds.chain(tmpfs).collect();
        all.sort_by_key(|(target, _)| target.components().count());
        for (target, wanted) in all {
            check_target(target)?;
            match wanted {
                Wanted::Bind(bind) => mount_bind(bind, self.hidden)?,
                Wanted::Tmpfs(tmpfs) => mount_tmpfs(tmpfs)?,
            }
        }
        Ok(())
    }
}

enum Wanted<'a> {
    Bind(&'a Bind),
    Tmpfs(&'a Tmpfs),
}

fn on_host(path: &Path) -> PathBuf {
    below(Path::new(OLD_ROOT), path)
}

/// Rejects a target outside the task's root. An earlier task could have left a symbolic link in a
/// volume that points to the host's root, which is still mounted here.
fn check_target(target: &Path) -> Result<(), SetupError> {
    let known = target.ancestors().find_map(|path| path.canonicalize().ok());
    if known.is_none_or(|path| path.starts_with(OLD_ROOT)) {
        Err(SetupError::TargetEscapes(target.display().to_string()))
    } else {
        Ok(())
    }
}

fn mount_tmpfs(wanted: &Tmpfs) -> Result<(), SetupError> {
    let target = &wanted.target;
    make_dir(target, 0o755)?;
    let size = wanted.size_bytes.map(|size| format!(",size={size}"));
    let options = format!("mode={:o}{}", wanted.mode, size.unwrap_or_default());
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | read_only(wanted.read_only);
    mount("tmpfs", target, Some("tmpfs"), flags, &options)
        .map_err(step(format!("cannot mount a tmpfs at {}", target.display())))
}

fn mount_bind(wanted: &Bind, hidden: &[PathBuf]) -> Result<(), SetupError> {
    let source = match &wanted.origin {
        Origin::Volume { subpath, .. } => resolve_subpath(&wanted.source, subpath)?,
        Origin::Daemon | Origin::Host { .. } => on_host(&wanted.source),
    };
    let target = &wanted.target;
    // The node's own `weft` may be a link into a home directory, which the task does not see.
    if wanted.origin == Origin::Daemon && target.is_symlink() && !target.exists() {
        fs::remove_file(target).map_err(step(format!("mount target {}", target.display())))?;
    }
    if source.is_dir() {
        make_dir(target, 0o755)?;
    } else {
        target.parent().map_or(Ok(()), |parent| make_dir(parent, 0o755))?;
        fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(target)
            .map_err(step(format!("mount target {}", target.display())))?;
    }
    if wanted.origin == Origin::Daemon {
        // Not recursive: the daemon's sources have no submounts.
        bind(&source, target, MsFlags::empty())?;
        let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | read_only(wanted.read_only);
        remount(target, flags)?;
    } else {
        bind(&source, target, MsFlags::MS_REC)?;
        if !matches!(wanted.origin, Origin::Host { follow: true, .. }) {
            mount("none", target, None, MsFlags::MS_REC | MsFlags::MS_PRIVATE, "")
                .map_err(step(format!("cannot detach {}", target.display())))?;
        }
        restrict(target, wanted.read_only)?;
    }
    // A mount of a parent directory would expose a hidden one again.
    hidden
        .iter()
        .filter_map(|path| path.strip_prefix(&wanted.source).ok())
        .map(|inner| target.join(inner))
        .try_for_each(|path| mask(&path))
}

/// Resolves a subpath of a volume. Symbolic links must not escape the volume.
fn resolve_subpath(volume: &Path, subpath: &Path) -> Result<PathBuf, SetupError> {
    let volume = on_host(volume);
    let part = volume.join(subpath);
    let failed = format!("directory {} of the volume", subpath.display());
    let part = part.canonicalize().map_err(step(failed))?;
    if part.starts_with(&volume) {
        Ok(part)
    } else {
        Err(SetupError::TargetEscapes(subpath.display().to_string()))
    }
}

/// Sets `nodev` and `nosuid` on a mount and its submounts, and optionally makes them read-only.
fn restrict(target: &Path, wanted: bool) -> Result<(), SetupError> {
    let failed = "cannot list the task's mounts";
    let target = target.canonicalize().map_err(step(failed))?;
    let mounts = Process::myself()
        .and_then(|own| own.mountinfo())
        .map_err(io::Error::other)
        .map_err(step(failed))?;
    for mount in mounts {
        let point = unescape(&mount.mount_point);
        if !point.starts_with(&target) {
            continue;
        }
        let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | kept_flags(&mount);
        match remount(&point, flags | read_only(wanted)) {
            // Another mount covers it, so nothing in the task can reach it.
            Err(SetupError::Step { source, .. })
                if point != target
                    && [io::ErrorKind::NotFound, io::ErrorKind::InvalidInput]
                        .contains(&source.kind()) => {}
            done => done?,
        }
    }
    Ok(())
}

/// Decodes a path from `/proc/self/mountinfo`, where spaces and backslashes are octal escapes.
pub(crate) fn unescape(path: &Path) -> PathBuf {
    let codes = [("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\")];
    let text = path.to_string_lossy().into_owned();
    let text = codes.iter().fold(text, |text, (code, character)| text.replace(code, character));
    PathBuf::from(text)
}

/// Returns the restrictions that a mount has on the host.
fn kept_flags(mount: &MountInfo) -> MsFlags {
    let has = |name| mount.mount_options.contains_key(name);
    read_only(has("ro")) | if has("noexec") { MsFlags::MS_NOEXEC } else { MsFlags::empty() }
}

fn read_only(wanted: bool) -> MsFlags {
    if wanted { MsFlags::MS_RDONLY } else { MsFlags::empty() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_volume_behind_a_host_symlink_is_found_before_and_after_it_is_created() {
        let dir = tempfile::tempdir().unwrap();
        let home = dir.path().canonicalize().unwrap();
        fs::create_dir(home.join("disk")).unwrap();
        std::os::unix::fs::symlink(home.join("disk"), home.join("volumes")).unwrap();
        let volume = home.join("volumes/db/data");
        assert_eq!(resolve_existing(&volume), home.join("disk/db/data"));
        fs::create_dir_all(&volume).unwrap();
        assert_eq!(resolve_existing(&volume), home.join("disk/db/data"));
    }

    #[test]
    fn paths_with_spaces_are_found_among_the_mounts() {
        let listed = Path::new("/my\\040data/a\\134b");
        assert_eq!(unescape(listed), Path::new("/my data/a\\b"));
    }
}
