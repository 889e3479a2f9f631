//! Finds out what kind of files a directory holds. Blocks.
//!
//! A list of known databases would miss some, so only files that are known to be uploads count in favor
//! of two writers. Databases are recognized only so that no label can overrule them.

use rustix::fs::{Dir, FileType, Mode, OFlags, ResolveFlags, major, minor, openat2};
use rustix::io::Errno;
use std::collections::{BTreeSet, VecDeque};
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use weft_proto::object::StoredFiles;

/// Work after which an inspection gives up, in directory entries: about a second with a warm cache.
const BUDGET: usize = 1_000_000;
/// What it costs to read the start of a file, in directory entries.
const READ_COST: usize = 10;
/// Work that is still spent on finding a database once another file has decided, for a better message.
const BUDGET_WHEN_DECIDED: usize = 2_000;
/// Number of bytes that have all of the signatures.
const SIGNATURE_BYTES: u64 = 16;
/// Maximum length of a reported path, in characters.
const MAX_PATH: usize = 200;

/// Extensions of images, media and documents. Text and archives are missing, because programs also keep
/// their state in those.
const UPLOAD_EXTENSIONS: &str = "\
    jpg jpeg png gif webp avif heic heif bmp tif tiff ico svg psd mp3 m4a aac wav flac ogg opus \
    mp4 m4v mov avi mkv webm pdf epub doc docx xls xlsx ppt pptx odt ods odp";
/// How JPEG, PNG, GIF, PDF, WebP and WAV, Matroska, MP3, Ogg and FLAC files begin. Many frameworks store
/// uploads without an extension.
const UPLOAD_SIGNATURES: [&[u8]; 10] = [
    b"\xff\xd8\xff",
    b"\x89PNG\r\n",
    b"GIF87a",
    b"GIF89a",
    b"%PDF-",
    b"RIFF",
    b"\x1a\x45\xdf\xa3",
    b"ID3",
    b"OggS",
    b"fLaC",
];
/// Files that tools leave in any directory, in lower case.
const PLACEHOLDERS: &str = ".gitkeep .keep .gitignore .htaccess .ds_store thumbs.db";
/// Files of PostgreSQL, MySQL, MariaDB, MongoDB, LevelDB and their like, in lower case.
const DATABASE_NAMES: &str = "pg_version ibdata1 aria_log_control wiredtiger lock";
const DATABASE_EXTENSIONS: &str = "\
    db sqlite sqlite3 db-wal db-shm db-journal duckdb mdb ldb sst vlog rdb aof wt ibd wal bolt";
const SQLITE_SIGNATURE: &[u8] = b"SQLite format 3\0";

/// What a single file is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Upload,
    /// It says nothing about the directory.
    Placeholder,
    Other,
    Database,
}

/// The locks that programs hold on files, as in proc_locks(5).
#[derive(Debug, Default)]
pub(super) struct Locks(String);

impl Locks {
    pub(super) fn read() -> io::Result<Self> {
        fs::read_to_string("/proc/locks").map(Locks)
    }

    fn inodes_on(&self, device: u64) -> BTreeSet<u64> {
        let prefix = format!("{:02x}:{:02x}:", major(device), minor(device));
        let inode = |word: &str| word.strip_prefix(prefix.as_str())?.parse::<u64>().ok();
        self.0.split_whitespace().filter_map(inode).collect()
    }
}

/// Inspects a directory, the files nearest to its top first. Unless it is `thorough`, it may miss a
/// database beside other files that are no uploads.
pub(super) fn inspect(path: &Path, locks: &Locks, thorough: bool) -> io::Result<StoredFiles> {
    let root =
        File::from(rustix::fs::open(path, OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())?);
    let meta = root.metadata()?;
    let locked = locks.inodes_on(meta.dev());
    if locked.contains(&meta.ino()) {
        return Ok(StoredFiles::Database(".".to_owned()));
    }
    let (mut has_uploads, mut other, mut budget) = (false, None, BUDGET);
    let mut pending = VecDeque::from([PathBuf::from(".")]);
    while let Some(dir) = pending.pop_front() {
        let Some(opened) = open(&root, &dir, OFlags::DIRECTORY)? else { continue };
        for entry in Dir::new(opened)? {
            let entry = entry?;
            let name = OsStr::from_bytes(entry.file_name().to_bytes());
            if name == "." || name == ".." {
                continue;
            }
            if budget == 0 {
                return Ok(other.map_or(StoredFiles::TooMany, StoredFiles::Other));
            }
            budget -= 1;
            let path = dir.join(name);
            let kind = if locked.contains(&entry.ino()) {
                Kind::Database
            } else if entry.file_type() == FileType::Directory {
                pending.push_back(path);
                continue;
            } else if entry.file_type() != FileType::RegularFile {
                Kind::Other
            } else if let Some(kind) = by_name(name) {
                kind
            } else {
                budget = budget.saturating_sub(READ_COST);
                by_signature(&root, &path)?
            };
            match kind {
                Kind::Database => return Ok(StoredFiles::Database(shown(&path))),
                Kind::Upload => has_uploads = true,
                Kind::Other if other.is_none() => {
                    other = Some(shown(&path));
                    if !thorough {
                        budget = budget.min(BUDGET_WHEN_DECIDED);
                    }
                }
                Kind::Other | Kind::Placeholder => {}
            }
        }
    }
    Ok(match other {
        Some(path) => StoredFiles::Other(path),
        None if has_uploads => StoredFiles::Uploads,
        None => StoredFiles::Nothing,
    })
}

/// Opens a path below the root; `None` if it is gone. Tasks may put links in its way at any moment.
fn open(root: &File, path: &Path, flags: OFlags) -> io::Result<Option<OwnedFd>> {
    let flags = flags | OFlags::CLOEXEC | OFlags::NONBLOCK | OFlags::NOATIME;
    let resolve = ResolveFlags::BENEATH | ResolveFlags::NO_SYMLINKS | ResolveFlags::NO_XDEV;
    match openat2(root, path, flags, Mode::empty(), resolve) {
        Ok(file) => Ok(Some(file)),
        Err(Errno::NOENT) => Ok(None),
        Err(errno) => Err(errno.into()),
    }
}

fn by_name(name: &OsStr) -> Option<Kind> {
    let name = name.to_string_lossy().to_ascii_lowercase();
    let extension = name.rsplit_once('.').map_or("", |(_, extension)| extension);
    let has = |list: &str, word: &str| list.split(' ').any(|listed| listed == word);
    if has(UPLOAD_EXTENSIONS, extension) {
        Some(Kind::Upload)
    } else if has(PLACEHOLDERS, &name) {
        Some(Kind::Placeholder)
    } else if has(DATABASE_NAMES, &name) || has(DATABASE_EXTENSIONS, extension) {
        Some(Kind::Database)
    } else {
        None
    }
}

fn by_signature(root: &File, path: &Path) -> io::Result<Kind> {
    let Some(file) = open(root, path, OFlags::RDONLY)? else { return Ok(Kind::Placeholder) };
    let mut start = Vec::new();
    File::from(file).take(SIGNATURE_BYTES).read_to_end(&mut start)?;
    // MP4, QuickTime, HEIF and AVIF begin with a length.
    let is_media = start.get(4..8) == Some(b"ftyp".as_slice());
    Ok(if start.starts_with(SQLITE_SIGNATURE) {
        Kind::Database
    } else if is_media || UPLOAD_SIGNATURES.iter().any(|signature| start.starts_with(signature)) {
        Kind::Upload
    } else {
        Kind::Other
    })
}

fn shown(path: &Path) -> String {
    path.strip_prefix(".").unwrap_or(path).to_string_lossy().chars().take(MAX_PATH).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kind_of(files: &[(&str, &str)]) -> StoredFiles {
        let dir = tempfile::tempdir().unwrap();
        for (path, content) in files {
            let path = dir.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }
        inspect(dir.path(), &Locks(String::new()), true).unwrap()
    }

    #[test]
    fn a_directory_holds_uploads_only_if_it_has_some_and_nothing_else() {
        assert_eq!(kind_of(&[(".gitkeep", "")]), StoredFiles::Nothing);
        let uploads = [(".gitkeep", ""), ("2027/01/Cat.JPG", ""), ("ab/cd/ef01", "%PDF-1.7")];
        assert_eq!(kind_of(&uploads), StoredFiles::Uploads);
        let beside = |path: &'static str, content: &'static str| {
            kind_of(&[uploads.as_slice(), [(path, content)].as_slice()].concat())
        };
        assert_eq!(beside("ab/users.json", "{}"), StoredFiles::Other("ab/users.json".to_owned()));
        assert_eq!(beside("state", ""), StoredFiles::Other("state".to_owned()));
        for (path, content) in [("a/b/store", "SQLite format 3\0"), ("dump.rdb", "")] {
            assert_eq!(beside(path, content), StoredFiles::Database(path.to_owned()));
        }
    }

    #[test]
    fn a_link_is_not_followed_and_a_locked_file_counts_as_a_database() {
        let dir = tempfile::tempdir().unwrap();
        let found = |locks: String| inspect(dir.path(), &Locks(locks), false).unwrap();
        fs::write(dir.path().join("a.png"), "").unwrap();
        std::os::unix::fs::symlink("a.png", dir.path().join("b.png")).unwrap();
        assert_eq!(found(String::new()), StoredFiles::Other("b.png".to_owned()));

        let inode = fs::metadata(dir.path().join("a.png")).unwrap().ino();
        let device = fs::metadata(dir.path()).unwrap().dev();
        let file = format!("{:02x}:{:02x}:{inode}", major(device), minor(device));
        let locks = format!("1: POSIX  ADVISORY  WRITE 412 {file} 0 EOF\n");
        assert_eq!(found(locks), StoredFiles::Database("a.png".to_owned()));
    }
}
