//! Packs a file or directory into a tar archive.

use std::fs::{File, Metadata};
use std::io::{Read, Write};
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::{fs, io};
use tar::{Builder, Header};
use weft_proto::access::{CopySource, SourceKind};

/// Describes a path to copy. `DIR/.` means the directory's contents.
///
/// # Errors
/// The path does not exist or cannot be read.
pub fn describe(path: &Path) -> io::Result<CopySource> {
    let metadata = fs::symlink_metadata(path)?;
    let text = path.to_string_lossy();
    let kind = if !metadata.is_dir() {
        SourceKind::File
    } else if text == "." || text.ends_with("/.") {
        SourceKind::Contents
    } else {
        SourceKind::Directory
    };
    let name = match path.file_name() {
        Some(name) => Some(name.to_owned()),
        // For `..`, use the name of the directory it resolves to.
        None => path.canonicalize()?.file_name().map(ToOwned::to_owned),
    };
    match name {
        Some(name) => Ok(CopySource { kind, name: name.to_string_lossy().into_owned() }),
        None => Ok(CopySource { kind: SourceKind::Contents, name: String::new() }),
    }
}

/// Writes an archive of `path`, with `prefix` prepended to every name. Symbolic links are not
/// followed. Sockets and devices are skipped.
///
/// # Errors
/// A file cannot be read, or the archive cannot be written.
pub fn pack(path: &Path, source: &CopySource, prefix: &str, to: impl Write) -> io::Result<()> {
    let mut archive = Builder::new(to);
    let name = match (prefix, source.kind) {
        ("", SourceKind::File) => PathBuf::from(&source.name),
        ("", SourceKind::Directory | SourceKind::Contents) => PathBuf::from("."),
        (prefix, _) => PathBuf::from(prefix),
    };
    // Not recursive: directories may be deep.
    let mut pending = vec![(path.to_owned(), name)];
    while let Some((path, name)) = pending.pop() {
        let named = |error| about(&path, error);
        let metadata = match fs::symlink_metadata(&path) {
            Ok(metadata) => metadata,
            // Removed since its directory was read.
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => return Err(named(error)),
        };
        append(&mut archive, &path, &name, &metadata).map_err(named)?;
        if metadata.is_dir() {
            let mut inside = Vec::new();
            for entry in fs::read_dir(&path).map_err(named)? {
                let entry = entry.map_err(named)?.file_name();
                inside.push((path.join(&entry), name.join(&entry)));
            }
            // Reversed, because entries are popped from the end.
            inside.sort_by(|one, other| other.cmp(one));
            pending.append(&mut inside);
        }
    }
    archive.into_inner()?.flush()
}

fn append<W: Write>(
    archive: &mut Builder<W>,
    path: &Path,
    name: &Path,
    metadata: &Metadata,
) -> io::Result<()> {
    let mut header = Header::new_gnu();
    header.set_metadata(metadata);
    let kind = metadata.file_type();
    if kind.is_symlink() {
        return archive.append_link(&mut header, name, fs::read_link(path)?);
    }
    if kind.is_dir() {
        header.set_size(0);
        return archive.append_data(&mut header, name, io::empty());
    }
    if kind.is_socket() || kind.is_fifo() || kind.is_char_device() || kind.is_block_device() {
        return Ok(());
    }
    // A file may grow or shrink while it is read, but the header has fixed its size.
    let size = metadata.len();
    let promised = File::open(path)?.take(size).chain(io::repeat(0)).take(size);
    archive.append_data(&mut header, name, promised)
}

fn about(path: &Path, error: io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}
