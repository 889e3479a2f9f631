//! Finds out what kind of files a directory holds. Blocks.
//!
//! A list of known databases would miss some, so only files that are known to be uploads count in favor
//! of two writers. Databases are recognized only so that no label can overrule them.

use rustix::fs::{
    AtFlags, Dir, FileType, Mode, OFlags, ResolveFlags, StatxFlags, major, minor, openat2, statx,
};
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
/// Extensions of tables, text and archives. Those are uploads only if they are stored as such.
const ATTACHMENT_EXTENSIONS: &str = "csv tsv txt rtf zip 7z rar tar gz tgz";
/// Least number of hexadecimal digits in a generated name: those of the last group of a UUID.
const GENERATED_HEX_DIGITS: usize = 12;
/// Least number of letters and digits in another generated name. Laravel's have 40.
const GENERATED_CHARACTERS: usize = 24;
/// Seconds after its creation within which an upload is written. A later write is a change.
const UPLOAD_SECONDS: i64 = 60;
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

fn has(list: &str, word: &str) -> bool {
    list.split(' ').any(|listed| listed == word)
}

fn by_name(name: &OsStr) -> Option<Kind> {
    let name = name.to_string_lossy().to_ascii_lowercase();
    let extension = name.rsplit_once('.').map_or("", |(_, extension)| extension);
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
    let is_attachment = is_named_like_an_attachment(path) && is_written_once(&file);
    let mut start = Vec::new();
    File::from(file).take(SIGNATURE_BYTES).read_to_end(&mut start)?;
    // MP4, QuickTime, HEIF and AVIF begin with a length.
    let is_media = start.get(4..8) == Some(b"ftyp".as_slice());
    Ok(if start.starts_with(SQLITE_SIGNATURE) {
        Kind::Database
    } else if is_attachment
        || is_media
        || UPLOAD_SIGNATURES.iter().any(|signature| start.starts_with(signature))
    {
        Kind::Upload
    } else {
        Kind::Other
    })
}

/// A program keeps its state under a name that it knows. It stores an upload under one that it has
/// generated, or in the directory of a date.
fn is_named_like_an_attachment(path: &Path) -> bool {
    let path = path.to_string_lossy().to_ascii_lowercase();
    let (dirs, name) = path.rsplit_once('/').unwrap_or(("", path.as_str()));
    let Some((stem, extension)) = name.rsplit_once('.') else { return false };
    let mut words = stem.split(|it: char| !it.is_ascii_alphanumeric());
    has(ATTACHMENT_EXTENSIONS, extension) && (words.any(is_generated) || ends_with_date(dirs))
}

/// Recognizes UUIDs, hashes, random text and times in milliseconds, but not the padded counters of logs.
fn is_generated(word: &str) -> bool {
    let is_hex = word.bytes().all(|it| it.is_ascii_hexdigit());
    let least = if is_hex { GENERATED_HEX_DIGITS } else { GENERATED_CHARACTERS };
    word.len() >= least && word.bytes().any(|it| it.is_ascii_digit()) && !word.starts_with("000000")
}

/// Recognizes `2027/01` and `2027/01/09`.
fn ends_with_date(dirs: &str) -> bool {
    let is_number = |text: &str, digits: usize| {
        text.len() == digits && text.bytes().all(|it| it.is_ascii_digit())
    };
    let names: Vec<&str> = dirs.split('/').collect();
    let is_month = |names: &[&str]| matches!(names, [.., year, month] if is_number(year, 4) && year.starts_with("20") && is_number(month, 2));
    is_month(&names)
        || names.split_last().is_some_and(|(day, above)| is_number(day, 2) && is_month(above))
}

/// False if the file system does not record when files are created.
fn is_written_once(file: &OwnedFd) -> bool {
    let times = StatxFlags::BTIME | StatxFlags::MTIME;
    statx(file, "", AtFlags::EMPTY_PATH, times).is_ok_and(|found| {
        StatxFlags::from_bits_retain(found.stx_mask).contains(times)
            && found.stx_mtime.tv_sec.saturating_sub(found.stx_btime.tv_sec) <= UPLOAD_SECONDS
    })
}

fn shown(path: &Path) -> String {
    path.strip_prefix(".").unwrap_or(path).to_string_lossy().chars().take(MAX_PATH).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::{Duration, SystemTime};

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
    fn a_table_or_an_archive_is_an_upload_under_a_generated_name_or_a_date() {
        let uploads = [
            "0b9f6c1e-52d7-4a43-9d0e-7c1f3a5be204.csv",
            "1799509364120-Price List.CSV",
            "files/q8Zr3LkT0vXm1NbY6sWd9PoH4uGe7JaCi2Rf5tKx.zip",
            "2027/01/notes.txt",
            "media/2027/01/09/photos.tar.gz",
        ];
        for path in uploads {
            assert_eq!(kind_of(&[(path, "a,b")]), StoredFiles::Uploads, "{path}");
        }
        let others = [
            "users.csv",
            "0b9f6c1e-52d7-4a43-9d0e-7c1f3a5be204/users.csv",
            "0b9f6c1e-52d7-4a43-9d0e-7c1f3a5be204.json",
            "00000000000000000001.txt",
            "2027/01/cache/index.txt",
        ];
        for path in others {
            assert_eq!(kind_of(&[(path, "a,b")]), StoredFiles::Other(path.to_owned()));
        }
        let disguised = "2027/01/notes.txt";
        let found = kind_of(&[(disguised, "SQLite format 3\0")]);
        assert_eq!(found, StoredFiles::Database(disguised.to_owned()));
    }

    #[test]
    fn a_table_that_was_changed_long_after_its_creation_is_no_upload() {
        let (dir, name) = (tempfile::tempdir().unwrap(), "1799509364120.csv");
        let file = File::create(dir.path().join(name)).unwrap();
        file.set_modified(SystemTime::now() + Duration::from_secs(3600)).unwrap();
        let found = inspect(dir.path(), &Locks::default(), false).unwrap();
        assert_eq!(found, StoredFiles::Other(name.to_owned()));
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
