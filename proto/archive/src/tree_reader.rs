//! Reads a file or a directory of this machine as a tree. It stops at the limits before it has read
//! any file, however much there is, and follows no link below the root.

use crate::tree::{Item, ItemKind, LARGEST, Limits, Owner, Tree, stays_inside};
use rayon::prelude::*;
use std::fs::{self, File, Metadata};
use std::io;
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

/// Files that only make Git keep a directory.
const PLACEHOLDERS: [&str; 5] = [".gitkeep", ".keep", ".gitignore", ".placeholder", ".empty"];
/// What changes without its owner having changed anything for the service.
const IGNORED: [&str; 3] = [".git", ".DS_Store", "lost+found"];

/// What is at a path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found {
    /// Nothing.
    Missing,
    /// A file or a directory within the limits.
    Tree(Local),
    /// Something that cannot be read as a tree, and why, as in `has more than 512 MiB`.
    Unfit(String),
}

/// A tree of this machine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Local {
    /// Its items.
    pub tree: Tree,
    /// Owner of its root.
    pub owner: Owner,
    /// Links that lead outside, sockets, pipes and devices.
    pub left_out: Vec<PathBuf>,
}

/// Checks whether a file only makes Git keep its directory.
pub fn is_placeholder(path: &Path) -> bool {
    PLACEHOLDERS.iter().any(|name| path.ends_with(name))
}

/// Reads what is at a path.
pub fn read_tree(root: &Path) -> Found {
    read_tree_without(root, &mut |_| false)
}

/// Like [`read_tree`], without the paths below the root that `skips` selects.
pub fn read_tree_without(root: &Path, skips: &mut dyn FnMut(&Path) -> bool) -> Found {
    match fs::metadata(root) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Found::Missing,
        Err(error) => Found::Unfit(format!("cannot be read ({error})")),
        Ok(meta) if !meta.is_dir() && !meta.is_file() => {
            Found::Unfit("is a socket, a pipe or a device".to_owned())
        }
        Ok(meta) => walk(root, meta, LARGEST, skips).map_or_else(Found::Unfit, Found::Tree),
    }
}

fn walk(
    root: &Path,
    meta: Metadata,
    limits: Limits,
    skips: &mut dyn FnMut(&Path) -> bool,
) -> Result<Local, String> {
    let mut local = Local { owner: (meta.uid(), meta.gid()), ..Local::default() };
    let too_large = || format!("has more than {} MiB", limits.bytes >> 20);
    let (mut files, mut size, mut count) = (Vec::new(), 0_u64, 0);
    let mut pending = vec![(PathBuf::new(), root.to_owned(), meta)];
    while let Some((path, whole, meta)) = pending.pop() {
        let kind = if meta.is_dir() {
            let unreadable = |error: io::Error| unreadable(&whole, &error);
            for entry in fs::read_dir(&whole).map_err(unreadable)? {
                let entry = entry.map_err(unreadable)?;
                if IGNORED.iter().any(|name| entry.file_name() == *name) || skips(&entry.path()) {
                    continue;
                }
                count += 1;
                if count > limits.items {
                    return Err(format!("has more than {} files", limits.items));
                }
                let meta = entry.metadata().map_err(unreadable)?;
                pending.push((path.join(entry.file_name()), entry.path(), meta));
            }
            Some(ItemKind::Directory)
        } else if meta.is_file() {
            size = size.saturating_add(meta.len());
            if size > limits.bytes {
                return Err(too_large());
            }
            files.push((path, whole, meta));
            continue;
        } else {
            fs::read_link(&whole).ok().filter(|to| stays_inside(&path, to)).map(ItemKind::Link)
        };
        match kind {
            Some(kind) => drop(local.tree.0.insert(path, item(kind, &meta))),
            None => local.left_out.push(path),
        }
    }
    // A file may have grown since it was measured.
    let bytes_read = AtomicU64::new(0);
    let read = |(path, whole, meta): (PathBuf, PathBuf, Metadata)| {
        let bytes_left = limits.bytes.saturating_sub(bytes_read.load(Ordering::Relaxed));
        let mut bytes = Vec::with_capacity(usize::try_from(meta.len()).unwrap_or_default());
        File::open(&whole)
            .and_then(|file| file.take(bytes_left + 1).read_to_end(&mut bytes))
            .map_err(|error| unreadable(&whole, &error))?;
        let length = bytes.len() as u64;
        if bytes_read.fetch_add(length, Ordering::Relaxed) + length > limits.bytes {
            return Err(too_large());
        }
        Ok((path, item(ItemKind::File(bytes), &meta)))
    };
    let files: Vec<(PathBuf, Item)> = files.into_par_iter().map(read).collect::<Result<_, _>>()?;
    local.tree.0.extend(files);
    let is_blank = |path: &PathBuf| {
        path.as_os_str().is_empty() || PLACEHOLDERS.iter().any(|name| path == Path::new(name))
    };
    if local.tree.0.keys().all(is_blank) {
        local.tree.0.retain(|path, _| path.as_os_str().is_empty());
    }
    local.left_out.sort();
    Ok(local)
}

fn unreadable(path: &Path, error: &io::Error) -> String {
    format!("cannot be read ({}: {error})", path.display())
}

/// Leaves out what differs between two checkouts of the same files: the owner, and whether the group
/// may write. For a private item those decide who can use it.
fn item(kind: ItemKind, meta: &Metadata) -> Item {
    let mode = meta.mode() & 0o777;
    if matches!(kind, ItemKind::Link(_)) {
        return Item::public(kind);
    }
    if mode & 0o004 == 0 {
        return Item { kind, mode, owner: (meta.uid(), meta.gid()) };
    }
    let executable = if mode & 0o111 == 0 { 0 } else { 0o111 };
    let writable = if mode & 0o002 == 0 { 0 } else { 0o022 };
    Item { kind, mode: 0o644 | executable | writable, owner: (0, 0) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::{PermissionsExt, chown, symlink};

    fn read(path: &Path) -> Local {
        let Found::Tree(local) = read_tree(path) else { panic!("{:?}", read_tree(path)) };
        local
    }

    #[test]
    fn two_checkouts_of_the_same_files_give_the_same_archive() {
        let checkout = |uid, mode| {
            let dir = tempfile::tempdir().unwrap();
            let root = dir.path().join("conf");
            fs::create_dir_all(root.join(".git").join(format!("{uid}"))).unwrap();
            fs::write(root.join("run"), "#!/bin/sh").unwrap();
            fs::set_permissions(root.join("run"), fs::Permissions::from_mode(mode)).unwrap();
            chown(root.join("run"), Some(uid), None).unwrap();
            read(&root).tree.pack().unwrap()
        };
        assert_eq!(checkout(1000, 0o775), checkout(501, 0o755));
        assert_ne!(checkout(1000, 0o755), checkout(1000, 0o644));
    }

    #[test]
    fn links_that_lead_outside_are_left_out() {
        let dir = tempfile::tempdir().unwrap();
        for (name, to) in [("abs", "/etc/passwd"), ("up", "../x"), ("inner", "./a/b")] {
            symlink(to, dir.path().join(name)).unwrap();
        }
        let local = read(dir.path());
        assert_eq!(local.left_out, ["abs", "up"].map(PathBuf::from));
        assert_eq!(local.tree.0[Path::new("inner")].kind, ItemKind::Link("./a/b".into()));
    }

    #[test]
    fn placeholders_are_no_content_and_the_limits_are_named() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(read_tree(&dir.path().join("none")), Found::Missing);
        fs::write(dir.path().join(".gitignore"), "*").unwrap();
        assert!(read(dir.path()).tree.is_blank());
        File::create(dir.path().join("table")).unwrap().set_len(2 << 30).unwrap();
        assert_eq!(read_tree(dir.path()), Found::Unfit("has more than 512 MiB".to_owned()));
        (0..3).for_each(|n| fs::write(dir.path().join(n.to_string()), "").unwrap());
        let (meta, limits) = (fs::metadata(dir.path()).unwrap(), Limits { items: 3, ..LARGEST });
        let found = walk(dir.path(), meta, limits, &mut |_| false);
        assert_eq!(found, Err("has more than 3 files".to_owned()));
    }
}
