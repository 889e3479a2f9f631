//! Unpacks a tar archive without ever writing outside of the destination, whatever it contains. Files are
//! written beside their places, so a copy that breaks off leaves what was there.

use super::Placement;
use std::fs::{File, FileTimes, Permissions};
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};
use std::{fs, io};
use tar::{Archive, Entry, EntryType};

/// What is unpacked beside directories: no devices and pipes, and nothing unknown.
const UNPACKED: [EntryType; 5] = [
    EntryType::Regular,
    EntryType::Continuous,
    EntryType::GNUSparse,
    EntryType::Symlink,
    EntryType::Link,
];

/// What is taken over from an archive, beside modes and times.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Unpack {
    /// Owners, which only root can set.
    pub owners: bool,
    /// Bits such as setuid. Never for archives that come out of a task.
    pub special_modes: bool,
}

/// Unpacks an archive to its place.
///
/// # Errors
/// Something cannot be written, or the archive contains names or links that lead out of the destination.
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
    // The sender still writes the end of the archive.
    io::copy(&mut archive.into_inner(), &mut io::sink())?;
    // Nobody is told of a copy that a power failure could take back.
    let directory = File::open(directory.unwrap_or(Path::new(".")))?;
    Ok(nix::unistd::syncfs(directory)?)
}

fn unpack_file(archive: &mut Archive<impl Read>, path: &Path) -> io::Result<()> {
    let mut entry =
        archive.entries()?.next().ok_or_else(|| invalid("the archive is empty".to_owned()))??;
    let kind = entry.header().entry_type();
    // A hard link would name a file of this side.
    if !kind.is_file() && !kind.is_contiguous() && !kind.is_symlink() {
        let problem = format!("expected a file, and the archive has {kind:?}");
        return Err(invalid(problem));
    }
    replace(&mut entry, path)
}

/// Unpacks a file beside its place, and then puts it there.
fn replace(entry: &mut Entry<'_, impl Read>, path: &Path) -> io::Result<()> {
    static COPIES: AtomicU64 = AtomicU64::new(0);
    let number = COPIES.fetch_add(1, Ordering::Relaxed);
    let name = format!(".weft-cp-{}-{number}", std::process::id());
    let beside = Beside(path.with_file_name(name));
    entry.unpack(&beside.0)?;
    // A new file is synced with all others at the end. One that replaces another has to be there before.
    let replaces = fs::symlink_metadata(path).is_ok();
    if replaces && !entry.header().entry_type().is_symlink() {
        match File::open(&beside.0) {
            Ok(file) => file.sync_all()?,
            // Its mode may forbid its owner to read it.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {}
            Err(error) => return Err(error),
        }
    }
    fs::rename(&beside.0, path)
}

/// File that is removed unless it was put in its place.
struct Beside(PathBuf);

impl Drop for Beside {
    fn drop(&mut self) {
        // Mostly it is gone.
        drop(fs::remove_file(&self.0));
    }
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
    for entry in archive.entries()? {
        let mut entry = entry?;
        let kind = entry.header().entry_type();
        if kind.is_dir() && is_root(&entry)? {
            root = Some(Attributes::of(&entry)?);
        } else if kind.is_dir() {
            // Last, since they may be read-only, and writing into them changes their times.
            directories.push(entry);
        } else if UNPACKED.contains(&kind) {
            inside(&mut entry, path)?;
        }
    }
    // Inner ones first.
    directories.sort_by(|one, other| other.path_bytes().cmp(&one.path_bytes()));
    for mut directory in directories {
        inside(&mut directory, path)?;
    }
    // A directory that was there keeps its own.
    let root = root.filter(|_| created);
    root.map_or(Ok(()), |root| root.apply(path))
}

/// Unpacks an entry below `path`. For all but files, the library refuses to write through links that lead out,
/// and skips names that do.
fn inside(entry: &mut Entry<'_, impl Read>, path: &Path) -> io::Result<()> {
    let kind = entry.header().entry_type();
    if kind.is_file() || kind.is_contiguous() || kind.is_gnu_sparse() {
        let place = place_inside(entry, path)?;
        return replace(entry, &place);
    }
    match entry.unpack_in(path)? {
        true => Ok(()),
        false => Err(leads_out(entry)),
    }
}

/// Returns the place of a file below `root`, and creates the directories above it.
fn place_inside(entry: &Entry<'_, impl Read>, root: &Path) -> io::Result<PathBuf> {
    let name = entry.path()?;
    let mut parts = Vec::new();
    for part in name.components() {
        match part {
            Component::Normal(part) => parts.push(part),
            Component::ParentDir => return Err(leads_out(entry)),
            Component::Prefix(_) | Component::RootDir | Component::CurDir => {}
        }
    }
    let (file, directories) = parts.split_last().ok_or_else(|| leads_out(entry))?;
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
                    return Err(leads_out(entry));
                }
            }
            Err(error) => return Err(error),
        }
    }
    place.push(file);
    Ok(place)
}

fn leads_out(entry: &Entry<'_, impl Read>) -> io::Error {
    let name = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
    invalid(format!("the archive contains {name:?}, which leads out of it"))
}

fn is_root(entry: &Entry<'_, impl Read>) -> io::Result<bool> {
    let path = entry.path()?;
    Ok(path.components().all(|part| part == Component::CurDir))
}

/// What a new destination itself takes over.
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
