//! Resolves the destination of a copy, as `docker cp` does.

use std::path::{Path, PathBuf};
use std::{fs, io};
use weft_proto::access::{CopySource, SourceKind};

/// What exists at the destination before the copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Existing {
    /// The path does not exist.
    Nothing,
    /// A file.
    File,
    /// A directory, or a link to one.
    Directory,
}

/// The resolved destination of a copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Placement {
    /// The source is written to this file.
    File(PathBuf),
    /// The source's contents go into this directory, which is created if needed.
    Directory(PathBuf),
}

/// A destination that is incompatible with the source.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadDestination {
    /// A directory cannot replace a file.
    #[error("{0} is a file, and the source is a directory: copy into a directory")]
    File(String),
    /// The path ends with a slash, and there is no such directory.
    #[error("there is no directory {0}: create it first")]
    NoDirectory(String),
}

/// Inspects the destination. An inaccessible path counts as missing; writing to it then reports the
/// real error.
pub fn existing(path: &Path) -> Existing {
    match fs::metadata(path) {
        Ok(found) if found.is_dir() => Existing::Directory,
        Ok(_) => Existing::File,
        Err(error) if error.kind() == io::ErrorKind::NotADirectory => Existing::File,
        Err(_) => Existing::Nothing,
    }
}

/// Resolves the destination for a source, without I/O.
///
/// # Errors
/// The destination is incompatible with the source.
pub fn place(
    destination: &str,
    existing: Existing,
    source: &CopySource,
) -> Result<Placement, BadDestination> {
    let path = PathBuf::from(destination);
    let shown = || destination.to_owned();
    match (source.kind, existing) {
        (SourceKind::File, Existing::Directory) => Ok(Placement::File(path.join(&source.name))),
        (SourceKind::File, _) if destination.ends_with('/') => {
            Err(BadDestination::NoDirectory(shown()))
        }
        (SourceKind::File, Existing::File | Existing::Nothing) => Ok(Placement::File(path)),
        (SourceKind::Directory | SourceKind::Contents, Existing::File) => {
            Err(BadDestination::File(shown()))
        }
        (SourceKind::Directory, Existing::Directory) => {
            Ok(Placement::Directory(path.join(&source.name)))
        }
        (SourceKind::Directory, Existing::Nothing)
        | (SourceKind::Contents, Existing::Directory | Existing::Nothing) => {
            Ok(Placement::Directory(path))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_go_where_docker_puts_them() {
        use Existing::{Directory, File, Nothing};
        let source = |kind| CopySource { kind, name: "a".to_owned() };
        let to = |kind, destination: &str, existing| {
            place(destination, existing, &source(kind)).map_err(|error| error.to_string())
        };
        let file = |path: &str| Ok(Placement::File(path.into()));
        let dir = |path: &str| Ok(Placement::Directory(path.into()));
        assert_eq!(to(SourceKind::File, "/d", Directory), file("/d/a"));
        assert_eq!(to(SourceKind::File, "/d", Nothing), file("/d"));
        assert_eq!(to(SourceKind::File, "/d", File), file("/d"));
        let result = to(SourceKind::File, "/d/", Nothing).unwrap_err();
        assert!(result.contains("no directory /d/"), "{result}");
        assert_eq!(to(SourceKind::Directory, "/d", Directory), dir("/d/a"));
        assert_eq!(to(SourceKind::Directory, "/d", Nothing), dir("/d"));
        let result = to(SourceKind::Directory, "/d", File).unwrap_err();
        assert!(result.contains("/d is a file"), "{result}");
        assert_eq!(to(SourceKind::Contents, "/d", Directory), dir("/d"));
        assert_eq!(to(SourceKind::Contents, "/d", Nothing), dir("/d"));
        assert!(to(SourceKind::Contents, "/d", File).is_err());
    }
}
