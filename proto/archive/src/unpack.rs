//! Unpacks a tar archive without ever writing outside the destination, whatever it contains. Each
//! file is written under a temporary name and then renamed, so an interrupted copy keeps the
//! existing files.

use super::Placement;
use crate::replacements::Replacements;
use std::fs::{File, FileTimes, Permissions};
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path, PathBuf};
use std::time::{Duration, SystemTime};
use std::{fs, io};
use tar::{Archive, Entry, EntryType};

/// Entry types that are unpacked besides directories. Devices, pipes and unknown types are skipped.
const UNPACKED_TYPES: [EntryType; 5] = [
    EntryType::Regular,
    EntryType::Continuous,
    EntryType::GNUSparse,
    EntryType::Symlink,
    EntryType::Link,
];

/// Attributes to preserve from an archive, besides permissions and times.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Unpack {
    /// Owners, which only root can set.
    pub owners: bool,
    /// Mode bits such as setuid. Never preserved for archives that come from a task.
    pub special_modes: bool,
}

/// Unpacks an archive to its destination.
///
/// # Errors
/// A file cannot be written, or the archive has names or links that escape the destination.
pub fn unpack(from: impl Read, placement: &Placement, options: Unpack) -> io::Result<()> {
    let mut archive = Archive::new(from);
    archive.set_preserve_mtime(true);
    archive.set_preserve_permissions(options.special_modes);
    archive.set_preserve_ownerships(options.owners);
    archive.set_overwrite(true);
    let directory = match placement {
        Placement::File(path) => {
            unpack_file(&mut archive, path)?;
            path.parent().filter(|parent| *parent != Path::new(""))
        }
        Placement::Directory(path) => {
            unpack_directory(&mut archive, path)?;
            Some(path.as_path())
        }
    };
    // Drain the stream: the sender is still writing the archive's trailer.
    io::copy(&mut archive.into_inner(), &mut io::sink())?;
    // Sync before reporting success, so that a power failure cannot undo the copy.
    sync_file_system(directory.unwrap_or(Path::new(".")))
}

#[cfg(target_os = "linux")]
fn sync_file_system(directory: &Path) -> io::Result<()> {
    Ok(nix::unistd::syncfs(File::open(directory)?)?)
}

/// Other systems can only sync all file systems.
#[cfg(not(target_os = "linux"))]
fn sync_file_system(_directory: &Path) -> io::Result<()> {
    nix::unistd::sync();
    Ok(())
}

fn unpack_file(archive: &mut Archive<impl Read>, path: &Path) -> io::Result<()> {
    let mut entry =
        archive.entries()?.next().ok_or_else(|| invalid("the archive is empty".to_owned()))??;
    let kind = entry.header().entry_type();
    // A hard link would refer to a file on the receiving side.
    if !kind.is_file() && !kind.is_contiguous() && !kind.is_symlink() {
        let problem = format!("expected a file, but the archive has {kind:?}");
        return Err(invalid(problem));
    }
    let mut replacements = Replacements::default();
    replacements.add(&mut entry, path)?;
    replacements.commit()
}

fn unpack_directory(archive: &mut Archive<impl Read>, path: &Path) -> io::Result<()> {
    let created = match fs::create_dir(path) {
        Ok(()) => true,
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => false,
        Err(error) => {
            let problem = format!("cannot create {}: {error}", path.display());
            return Err(io::Error::new(error.kind(), problem));
        }
    };
    let mut directories = Vec::new();
    let mut root = None;
    let mut replacements = Replacements::default();
    for entry in archive.entries()? {
        let mut entry = entry?;
        let kind = entry.header().entry_type();
        if kind.is_dir() && is_root(&entry)? {
            root = Some(Attributes::of(&entry)?);
        } else if kind.is_dir() {
            // Directories come last: they may be read-only, and writing into them changes their
            // times.
            directories.push(entry);
        } else if UNPACKED_TYPES.contains(&kind) {
            inside(&mut entry, path, &mut replacements)?;
        }
    }
    replacements.commit()?;
    // Deepest first.
    directories.sort_by(|one, other| other.path_bytes().cmp(&one.path_bytes()));
    for mut directory in directories {
        inside(&mut directory, path, &mut replacements)?;
    }
    // An existing directory keeps its attributes.
    let root = root.filter(|_| created);
    root.map_or(Ok(()), |root| root.apply(path))
}

/// Unpacks an entry below `path`. For entries other than files, the tar crate refuses to write
/// through links that escape, and skips names that do.
fn inside(
    entry: &mut Entry<'_, impl Read>,
    path: &Path,
    replacements: &mut Replacements,
) -> io::Result<()> {
    let kind = entry.header().entry_type();
    if kind.is_file() || kind.is_contiguous() || kind.is_gnu_sparse() {
        let place = place_inside(entry, path)?;
        return replacements.add(entry, &place);
    }
    // A hard link may refer to a file that still waits, and a symbolic link may take its name.
    let replaces_file = kind.is_symlink()
        && fs::symlink_metadata(place_inside(entry, path)?).is_ok_and(|old| old.is_file());
    if kind.is_hard_link() || replaces_file {
        replacements.commit()?;
    }
    if entry.unpack_in(path)? { Ok(()) } else { Err(escape_error(entry)) }
}

/// Returns a file's path below `root`, and creates its parent directories.
fn place_inside(entry: &Entry<'_, impl Read>, root: &Path) -> io::Result<PathBuf> {
    let name = entry.path()?;
    let mut parts = Vec::new();
    for part in name.components() {
        match part {
            Component::Normal(part) => parts.push(part),
            Component::ParentDir => return Err(escape_error(entry)),
            Component::Prefix(_) | Component::RootDir | Component::CurDir => {}
        }
    }
    let (file, directories) = parts.split_last().ok_or_else(|| escape_error(entry))?;
    let root = root.canonicalize()?;
    let mut place = root.clone();
    for directory in directories {
        place.push(directory);
        match fs::create_dir(&place) {
            Ok(()) => {}
            // It may be a link.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                place = place.canonicalize()?;
                if !place.starts_with(&root) {
                    return Err(escape_error(entry));
                }
            }
            Err(error) => return Err(error),
        }
    }
    place.push(file);
    Ok(place)
}

fn escape_error(entry: &Entry<'_, impl Read>) -> io::Error {
    let name = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
    invalid(format!("the archive contains {name:?}, which is outside the destination"))
}

fn is_root(entry: &Entry<'_, impl Read>) -> io::Result<bool> {
    let path = entry.path()?;
    Ok(path.components().all(|part| part == Component::CurDir))
}

/// Attributes to apply to a newly created destination directory.
struct Attributes {
    mode: u32,
    modified: SystemTime,
}

impl Attributes {
    fn of(entry: &Entry<'_, impl Read>) -> io::Result<Self> {
        let header = entry.header();
        Ok(Attributes {
            mode: header.mode()? & 0o777,
            modified: SystemTime::UNIX_EPOCH + Duration::from_secs(header.mtime()?),
        })
    }

    fn apply(&self, path: &Path) -> io::Result<()> {
        let directory = File::open(path)?;
        directory.set_permissions(Permissions::from_mode(self.mode))?;
        directory.set_times(FileTimes::new().set_modified(self.modified))
    }
}

fn invalid(problem: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, problem)
}
