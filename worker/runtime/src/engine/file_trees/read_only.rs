//! Writes a tree that a task only reads.

use crate::engine::container_files::CONTAINER_FILE;
use crate::engine::file_trees::access::Access;
use crate::engine::file_trees::merge::Owners;
use crate::engine::file_trees::volume::create;
use rayon::prelude::*;
use rustix::fs::{XattrFlags, lsetxattr};
use std::io::{self, BufRead};
use std::path::{Path, PathBuf};
use std::{fs, mem};
use weft_archive::{Item, ItemKind, Tree, read_items};

/// Bytes of files that are read ahead, to be written on all cores.
const BATCH_BYTES: usize = 2 << 20;

/// How a tree is written.
#[derive(Debug, Default)]
pub(super) struct ReadOnly {
    pub(super) owners: Owners,
    pub(super) selinux: bool,
    /// The mounts below its root, each with whether it is a file.
    pub(super) mount_points: Vec<(PathBuf, bool)>,
    /// The trees that other tasks of the service have at the same target. A file that one of them has too
    /// becomes a hard link, so that replicas and versions take its memory only once.
    pub(super) siblings: Vec<PathBuf>,
}

impl ReadOnly {
    pub(super) fn unpack(&self, root: &Path, archive: impl BufRead) -> io::Result<()> {
        let mut written = Tree::default();
        let (mut batch, mut batch_bytes) = (Vec::new(), 0);
        read_items(archive, |path, item| {
            let ItemKind::File(bytes) = &item.kind else {
                self.write(root, &path, &item)?;
                written.0.insert(path, item);
                return Ok(());
            };
            written.0.insert(path.clone(), Item::public(ItemKind::File(Vec::new())));
            batch_bytes += bytes.len();
            batch.push((path, item));
            if batch_bytes >= BATCH_BYTES {
                self.write_all(root, mem::take(&mut batch))?;
                batch_bytes = 0;
            }
            Ok(())
        })?;
        self.write_all(root, batch)?;
        for (path, item) in &with_mount_points(written.clone(), self.mount_points.clone()).0 {
            if !written.0.contains_key(path) {
                self.write(root, path, item)?;
            }
        }
        Ok(())
    }

    fn write_all(&self, root: &Path, files: Vec<(PathBuf, Item)>) -> io::Result<()> {
        files.into_par_iter().try_for_each(|(path, item)| self.write(root, &path, &item))
    }

    fn write(&self, root: &Path, path: &Path, item: &Item) -> io::Result<()> {
        let below =
            |root: &Path| -> PathBuf { root.components().chain(path.components()).collect() };
        let (place, access) = (below(root), self.owners.of(item));
        if let ItemKind::File(bytes) = &item.kind {
            // The link fails if that task has just ended.
            let links =
                |other: PathBuf| has(&other, bytes, access) && fs::hard_link(other, &place).is_ok();
            if self.siblings.iter().map(|sibling| below(sibling)).any(links) {
                return Ok(());
            }
        }
        create(&place, item, access)?;
        if self.selinux {
            lsetxattr(&place, "security.selinux", CONTAINER_FILE.as_bytes(), XattrFlags::empty())?;
        }
        Ok(())
    }
}

fn has(file: &Path, bytes: &[u8], access: Access) -> bool {
    let is_alike = fs::symlink_metadata(file).is_ok_and(|meta| {
        meta.is_file() && meta.len() == bytes.len() as u64 && Access::of(&meta) == access
    });
    is_alike && fs::read(file).is_ok_and(|content| content == bytes)
}

/// Adds the mount points that the engine could not create in a read-only directory.
pub(super) fn with_mount_points(mut tree: Tree, points: Vec<(PathBuf, bool)>) -> Tree {
    for (point, is_file) in points {
        let is_blocked = point.ancestors().any(|path| {
            path.file_name().is_none() && !path.as_os_str().is_empty()
                || tree.0.get(path).is_some_and(|item| item.kind != ItemKind::Directory)
        });
        for path in point.ancestors().filter(|_| !is_blocked) {
            let kind = if is_file && path == point {
                ItemKind::File(Vec::new())
            } else {
                ItemKind::Directory
            };
            tree.0.entry(path.to_owned()).or_insert(Item::public(kind));
        }
    }
    tree
}
