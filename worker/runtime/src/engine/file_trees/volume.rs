//! Merges a tree into a volume. The tree that was deployed last is beside the volume's `_data`: tasks
//! cannot see it, and it is deleted with the volume.

use crate::engine::file_trees::access::Access;
use crate::engine::file_trees::directory::Handle;
use crate::engine::file_trees::merge::{Owners, Present, Step, step};
use crate::engine::file_trees::merged::Merged;
use crate::engine::file_trees::pack_cache::PackCache;
use crate::engine::file_trees::saved_files::SavedFiles;
use crate::engine::file_trees::second_copy::{InVolume, NewPath};
use crate::engine::file_trees::skipped::Skipped;
use crate::engine::file_trees::staged::Staged;
use crate::engine::file_trees::{marks, second_copy, skipped};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io;
use std::io::{BufRead, BufReader, Write};
use std::mem::discriminant;
use std::os::unix::fs::{
    DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, chown, lchown, symlink,
};
use std::path::{Path, PathBuf};
use tracing::warn;
use weft_archive::{DataPaths, Item, ItemKind, Tree, is_placeholder};
use weft_kernel::durable;
use weft_proto::TaskId;
use weft_proto::convert::MAX_SECRET_OR_CONFIG_BYTES;
use weft_proto::object::FileConflicts;
use weft_proto::packs::PackList;
use weft_proto::spec::Digest;

/// Directory with the trees that were deployed last.
const DEPLOYED: &str = "weft-deployed";
/// Extension of the file beside a record with what was sent for a merge that has not ended.
const UNFINISHED: &str = "unfinished";

/// Lists the files that the start of a task has replaced in the volume whose directory is `data`, and
/// those that it has not.
pub fn file_conflicts(saved: &SavedFiles, data: &Path, task: TaskId) -> FileConflicts {
    let skipped = skipped::read(&data.with_file_name(DEPLOYED), task);
    FileConflicts { replaced: saved.list(data, task), skipped }
}

/// Where a tree goes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Filling {
    /// Directory of the volume.
    pub(super) data: PathBuf,
    /// Path of the tree's root in it.
    pub(super) subpath: PathBuf,
    pub(super) owners: Owners,
    /// The paths below that root at which the task gets files mounted.
    #[serde(default)]
    pub(super) mounted_files: Vec<PathBuf>,
    /// Where the packs are, if the tree is large.
    #[serde(default)]
    pub(super) packs: PackCache,
    /// Where the tasks' versions of replaced files go. Without it, no such file is replaced.
    #[serde(default)]
    pub(super) saved: Option<SavedFiles>,
}

impl Filling {
    /// Merges the tree in the data of a secret or config, and returns its root in the volume.
    pub(super) fn fill(&self, task: TaskId, sent: &[u8]) -> io::Result<Handle> {
        let state = self.data.with_file_name(DEPLOYED);
        let is_new_volume = !state.exists();
        DirBuilder::new().recursive(true).mode(0o700).create(&state)?;
        // Several tasks may start on one volume.
        let lock = File::open(&state)?;
        lock.lock()?;
        if is_new_volume {
            marks::mark_volume(&self.data);
        }
        let record = self.record(&state)?;
        let volume = Handle::open(&self.data)?;
        if let Some(Merged { is_file, kept, .. }) = self.merged(sent) {
            if !kept.is_empty() {
                Skipped { kept, ignored: Vec::new() }.store(&record, task)?;
            }
            return self.root(&volume, is_file);
        }
        // Not before the lock, or each waiting task would have the tree in memory.
        let new = Version::read(self.packs.archive(sent))?;
        Merged::forget(&self.note())?;
        let is_absent = volume.below(&self.subpath)?.is_none();
        let mut before = match File::open(&record) {
            Ok(file) if !is_absent => Version::read(BufReader::new(file))?,
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(_) | Err(_) => Version::default(),
        };
        let mut merge = Merge {
            filling: self,
            volume: &volume,
            state: &state,
            task,
            sent: &new.tree,
            skipped: Skipped::default(),
            staged: Staged::default(),
        };
        let (unfinished, is_recorded) = (record.with_extension(UNFINISHED), before == new);
        let is_update = !before.tree.0.is_empty() && !new.tree.is_blank();
        if is_update && let Some(begun) = self.other_version(&unfinished, sent) {
            merge.add_progress(&mut before, &begun)?;
        }
        let is_withheld = PackList::is_in(sent) && merge.would_mix(&before, &new)?;
        if is_withheld {
            // The record stays as it is, or the next tree would find that this one was shipped.
            warn!(%task, "a large source is not deployed: its volume has only had data");
            merge.skipped.kept = new.shipped_files().map(|(path, _)| merge.whole(path)).collect();
            merge.skipped.store(&record, task)?;
        } else if before != new {
            merge.unmark(&before.tree, &new.data)?;
            // A blank source only says that the tasks keep data there.
            if before.tree.0.is_empty() || !new.tree.is_blank() {
                let takes_data = is_absent
                    || fs::read_dir(&self.data)?.next().is_none()
                    || marks::has_no_data(&self.data);
                if is_update {
                    durable::replace(&unfinished, sent)?;
                }
                merge.run(&before, &new, takes_data)?;
                merge.unmark(&new.tree, &new.data)?;
                if new.tree.0.len() > marks::MAX_WATCHED_ITEMS + 1 {
                    marks::unmark_volume(&self.data);
                }
                merge.skipped.store(&record, task)?;
                // In a volume that was moved here, what differs may be a task's edit of this very tree.
                let is_first = before.tree.0.is_empty();
                // The record takes as much memory again.
                drop(before);
                let deployed =
                    if is_first { Vec::from_iter(&new.tree.0) } else { merge.deployed() };
                // A rollback must not fail for lack of space, as the update may have.
                let is_stored = is_recorded && merge.skipped.kept.is_empty();
                if !deployed.is_empty() && !is_stored {
                    store(&record, deployed, &new.data)?;
                }
                if is_first {
                    // The record has them, so no later start tries them again.
                    merge.skipped.kept.clear();
                }
            } else if !new.data.0.is_subset(&before.data.0) {
                before.data.0.extend(new.data.0.iter().cloned());
                store(&record, Vec::from_iter(&before.tree.0), &before.data)?;
            }
        }
        if !new.tree.is_blank() {
            // It is missing if nothing has changed.
            _ = fs::remove_file(&unfinished);
        }
        let is_file = new.tree.is_file();
        if PackList::is_in(sent) && !is_withheld {
            let kept = merge.skipped.kept.clone();
            Merged { digest: Digest::of(sent), is_file, kept }.store(&self.note());
        }
        for path in &self.mounted_files {
            merge.create_mount_point(path)?;
        }
        self.root(&volume, is_file)
    }

    /// Returns the last merge if it was that of the large tree that is `sent`, and another would change nothing.
    pub(super) fn merged(&self, sent: &[u8]) -> Option<Merged> {
        let merged = Merged::read(&self.note(), sent)?;
        let volume = Handle::open(&self.data).ok()?;
        let root = volume.below(&self.subpath).ok().flatten()?;
        let exists = |path: &PathBuf| root.below(path).is_ok_and(|found| found.is_some());
        (self.mounted_files.iter().all(exists) && merged.is_complete(&volume)).then_some(merged)
    }

    /// Returns the file with the [`Merged`] of this subpath. Unlike the record, it is found without the lock.
    fn note(&self) -> PathBuf {
        let subpath: PathBuf = self.subpath.components().collect();
        let name = Digest::of(subpath.as_os_str().as_encoded_bytes());
        self.data.with_file_name(DEPLOYED).join(format!("{}.merged", name.hex()))
    }

    /// Opens the root of the tree in the volume.
    fn root(&self, volume: &Handle, is_file: bool) -> io::Result<Handle> {
        let is_like_tree =
            |root: &Handle| if is_file { root.meta.is_file() } else { root.meta.is_dir() };
        volume.below(&self.subpath)?.filter(is_like_tree).ok_or_else(|| {
            let kind = if is_file { "a file" } else { "a directory" };
            let path = self.data.join(&self.subpath);
            io::Error::other(format!("{} is not {kind}: move it away", path.display()))
        })
    }

    /// Reads the tree of an unfinished merge, unless that is `sent` again, or its packs are gone.
    fn other_version(&self, unfinished: &Path, sent: &[u8]) -> Option<Version> {
        let other = fs::read(unfinished).ok().filter(|other| other.as_slice() != sent)?;
        Version::read(self.packs.archive(&other)).ok()
    }

    /// Returns the file with the tree that was deployed last at this subpath.
    fn record(&self, state: &Path) -> io::Result<PathBuf> {
        let index = state.join("subpaths.json");
        let mut numbers: BTreeMap<PathBuf, usize> = match fs::read(&index) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => BTreeMap::new(),
            bytes => serde_json::from_slice(&bytes?)?,
        };
        let next = numbers.len();
        let number = *numbers.entry(self.subpath.clone()).or_insert(next);
        if number == next {
            durable::replace(&index, &serde_json::to_vec(&numbers)?)?;
        }
        Ok(state.join(format!("{number}.tar")))
    }
}

/// Writes the record of the tree that was deployed last.
fn store(record: &Path, items: Vec<(&PathBuf, &Item)>, data: &DataPaths) -> io::Result<()> {
    durable::replace(record, &Tree::append_archive(items, data, Vec::new())?)
}

/// What one deployment has sent.
#[derive(Default, PartialEq)]
struct Version {
    tree: Tree,
    data: DataPaths,
}

impl Version {
    fn read(archive: impl BufRead) -> io::Result<Self> {
        let (tree, data) = Tree::read(archive)?;
        Ok(Version { tree, data })
    }

    /// Lists the files with content that are neither data nor placeholders.
    fn shipped_files(&self) -> impl Iterator<Item = (&Path, &[u8])> {
        self.tree.files().filter(move |(path, bytes)| {
            !bytes.is_empty() && !is_placeholder(path) && !self.data.cover(path)
        })
    }
}

struct Merge<'a> {
    filling: &'a Filling,
    volume: &'a Handle,
    state: &'a Path,
    task: TaskId,
    sent: &'a Tree,
    skipped: Skipped,
    staged: Staged,
}

impl Merge<'_> {
    /// Returns where the volume has a path of the tree.
    fn whole(&self, path: &Path) -> PathBuf {
        self.filling.subpath.components().chain(path.components()).collect()
    }

    /// Returns the tree without the files that tasks have kept out. The next start tries those again.
    fn deployed(&self) -> Vec<(&PathBuf, &Item)> {
        let kept: BTreeSet<&Path> = self.skipped.kept.iter().map(PathBuf::as_path).collect();
        let mut items = Vec::from_iter(&self.sent.0);
        items.retain(|(path, _)| !self.whole(path).ancestors().any(|it| kept.contains(it)));
        items
    }

    /// Checks whether `new` would put more than a secret holds among data that no deployment has shipped files
    /// to. It is then probably another copy of that data, as of a database that the client does not recognize.
    /// The client cannot tell once the service has been removed.
    fn would_mix(&self, before: &Version, new: &Version) -> io::Result<bool> {
        let size: usize = new.shipped_files().map(|(_, bytes)| bytes.len()).sum();
        if size <= MAX_SECRET_OR_CONFIG_BYTES || before.shipped_files().next().is_some() {
            return Ok(false);
        }
        let Some(root) = self.volume.below(&self.filling.subpath)? else { return Ok(false) };
        if root.is_empty()? || marks::has_no_data(&self.filling.data) {
            return Ok(false);
        }
        // A volume that was moved or restored has come without its record, but with the marks of its files.
        for path in new.shipped_files().map(|(path, _)| self.whole(path)) {
            let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else { continue };
            if self.volume.below(parent)?.is_some_and(|dir| marks::was_shipped(&dir.child(name))) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Lists the paths that `new` adds as a second copy of the tasks' data.
    fn second_copy<'v>(
        &self,
        before: &'v Version,
        new: &'v Version,
    ) -> io::Result<BTreeSet<&'v Path>> {
        // Without a record, as after a move, the files of earlier deployments would count as the tasks'.
        if before.tree.0.is_empty() {
            return Ok(BTreeSet::new());
        }
        let mut added = Vec::new();
        for (path, item) in &new.tree.0 {
            if before.tree.0.contains_key(path) || new.data.cover(path) {
                continue;
            }
            let present = self.volume.below(&self.whole(path))?;
            let in_volume = match present.filter(|present| present.meta.is_file()) {
                None => InVolume::Absent,
                Some(file) if file.content()?.as_ref() == Some(&item.kind) => InVolume::Same,
                // It may be a former mount point.
                Some(file) if file.is_empty()? => InVolume::Absent,
                Some(_) => InVolume::Different,
            };
            let is_binary = matches!(&item.kind, ItemKind::File(bytes) if bytes.contains(&0));
            added.push(NewPath { path, is_binary, in_volume });
        }
        Ok(second_copy::find(&added, before.shipped_files().map(|(path, _)| path)))
    }

    /// Adds to `before` what the merge of `begun` has done until it failed. A rollback would otherwise find
    /// nothing to do, and another tree would take those files for the tasks' own.
    fn add_progress(&self, before: &mut Version, begun: &Version) -> io::Result<()> {
        let paths: BTreeSet<PathBuf> =
            before.tree.0.keys().chain(begun.tree.0.keys()).cloned().collect();
        for path in paths {
            let item = begun.tree.0.get(&path);
            let is_data = before.data.cover(&path) || begun.data.cover(&path);
            if is_data || item == before.tree.0.get(&path) || item == self.sent.0.get(&path) {
                continue;
            }
            let Some(present) = self.volume.below(&self.whole(&path))? else {
                before.tree.0.remove(&path);
                continue;
            };
            if let Some(item) = item
                && present.content()?.as_ref() == Some(&item.kind)
            {
                before.tree.0.insert(path, item.clone());
            }
        }
        Ok(())
    }

    /// Writes the files ahead that the merge will probably need.
    fn stage(&self, before: &Version, new: &Version, takes_data: bool) -> io::Result<Staged> {
        let is_needed = |path: &Path| {
            before.tree.0.get(path) != new.tree.0.get(path) && (takes_data || !new.data.cover(path))
        };
        let files = new.tree.files().filter(|(path, _)| is_needed(path));
        let files = files.map(|(path, bytes)| (self.whole(path), bytes));
        Staged::write(&self.state.join("staged"), files.collect())
    }

    /// Makes those of a tree's files that are `data` count as if a task had written them.
    fn unmark(&self, tree: &Tree, data: &DataPaths) -> io::Result<()> {
        let files = tree.0.iter().filter(|(_, item)| item.kind != ItemKind::Directory);
        for path in files.filter(|(path, _)| data.cover(path)).map(|(path, _)| self.whole(path)) {
            let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else { continue };
            if let Some(parent) = self.volume.below(parent)?
                && parent.below(Path::new(name))?.is_some()
            {
                marks::unmark_volume(&self.filling.data);
                marks::unmark(&parent.child(name));
            }
        }
        Ok(())
    }

    /// `takes_data`: the volume has no data yet, so it gets that of the tree.
    fn run(&mut self, before: &Version, new: &Version, takes_data: bool) -> io::Result<()> {
        self.staged = self.stage(before, new, takes_data)?;
        let second_copy = self.second_copy(before, new)?;
        let (was_data, is_data) = (&before.data, &new.data);
        let (before, new) = (&before.tree, &new.tree);
        let Filling { subpath, owners, .. } = self.filling;
        let is_first = before.0.is_empty();
        let directory = Item::public(ItemKind::Directory);
        let parents: Vec<&Path> = subpath.ancestors().skip(1).collect();
        for parent in parents.into_iter().rev() {
            self.apply(parent, None, Some(&directory), is_first)?;
        }
        if let Some(root) = new.0.get(Path::new("")).filter(|_| subpath.as_os_str().is_empty()) {
            let old = before.0.get(Path::new(""));
            // The engine has created it. One with files was moved here, and has its own owner.
            let is_empty = fs::read_dir(self.volume.path())?.next().is_none();
            if !new.is_file() && old.map_or(is_empty, |old| old != root) {
                let (sent, now) = (owners.of(root), Access::of(&self.volume.meta));
                let access = old.map_or(sent, |old| sent.updated(owners.of(old), now));
                set_access(&self.volume.path(), access)?;
            }
        }
        let gone = before.0.keys().rev().filter(|path| !new.0.contains_key(*path));
        for path in gone.chain(new.0.keys()) {
            let (before, new) = (before.0.get(path), new.0.get(path));
            let whole = self.whole(path);
            if second_copy.contains(path.as_path()) {
                // A directory stands for all that is in it.
                if path.parent().is_none_or(|parent| !second_copy.contains(parent)) {
                    self.skipped.kept.push(whole);
                }
            } else if is_data.cover(path) {
                if let Some(item) = new {
                    self.offer_data(whole, item, takes_data, before != new)?;
                }
            } else if was_data.cover(path) {
                // The project ships it now, or this machine merely lacks it.
                if new.is_some() {
                    self.apply(&whole, before, new, is_first)?;
                }
            } else if before != new {
                self.apply(&whole, before, new, is_first)?;
            }
        }
        self.staged = Staged::default();
        Ok(())
    }

    /// Writes an item that is data if the volume takes it. `is_changed`: it was not offered last time.
    fn offer_data(
        &mut self,
        path: PathBuf,
        item: &Item,
        takes_data: bool,
        is_changed: bool,
    ) -> io::Result<()> {
        let present = self.volume.below(&path)?;
        if takes_data && present.is_none() {
            return self.apply(&path, None, Some(item), true);
        }
        if is_changed && item.kind != ItemKind::Directory {
            let content = present.map(|it| it.content()).transpose()?.flatten();
            if content.as_ref() != Some(&item.kind) {
                self.skipped.ignored.push(path);
            }
        }
        Ok(())
    }

    fn apply(
        &mut self,
        path: &Path,
        before: Option<&Item>,
        new: Option<&Item>,
        is_first: bool,
    ) -> io::Result<()> {
        let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else { return Ok(()) };
        let Some(parent) = self.volume.below(parent)?.filter(|parent| parent.meta.is_dir()) else {
            if new.is_some() {
                warn!(task = %self.task, ?path, "a file is not deployed: a task has removed its directory");
                self.skipped.kept.push(path.to_owned());
            }
            return Ok(());
        };
        let place = parent.child(name);
        let old = parent.below(Path::new(name))?;
        let present = match &old {
            Some(old) if before.is_none() && !is_first && is_mount_point(old, &place)? => {
                Present::MountPoint
            }
            Some(old) => old.content()?.map_or(Present::Other, Present::Item),
            None => Present::Nothing,
        };
        let step = step(path, before, new, &present, is_first);
        let changes = matches!(step, Step::Write | Step::Replace | Step::Remove);
        if changes
            && old.as_ref().is_some_and(|old| !old.meta.is_dir())
            && !marks::is_unchanged(&place)
        {
            marks::unmark_volume(&self.filling.data);
        }
        if let (Step::Replace, Present::Item(ItemKind::File(bytes))) = (step, &present) {
            self.save(path, bytes)?;
        }
        match (step, new) {
            (Step::Write | Step::Replace, Some(new)) => {
                let is_mounted =
                    path == self.filling.subpath || matches!(present, Present::MountPoint);
                let access = self.access(path, &parent, before.zip(old.as_ref()), new)?;
                // A container that is not root changes no owner, but may have had another user before.
                let owner = self.filling.owners.user.unwrap_or(access.owner);
                let access = Access { owner, ..access };
                self.write(path, &place, old.as_ref(), new, access, is_mounted)
            }
            // What tasks have put into it stays.
            (Step::Remove, _) if old.is_some_and(|old| old.meta.is_dir()) => {
                _ = fs::remove_dir(place);
                Ok(())
            }
            (Step::Remove, _) => fs::remove_file(place),
            // It is there for a task to fill.
            (Step::Keep, Some(new)) if new.kind == ItemKind::File(Vec::new()) => Ok(()),
            (Step::Keep, _) => {
                warn!(task = %self.task, ?path, "a file is not deployed: it holds data of the tasks");
                self.skipped.kept.push(path.to_owned());
                Ok(())
            }
            (Step::Nothing | Step::Write | Step::Replace, _) => Ok(()),
        }
    }

    /// Returns the owner and mode for `new`. `old` is what was sent before, and what has become of it.
    fn access(
        &self,
        path: &Path,
        parent: &Handle,
        old: Option<(&Item, &Handle)>,
        new: &Item,
    ) -> io::Result<Access> {
        let owners = self.filling.owners;
        let has_same_kind =
            |(before, _): &(&Item, &Handle)| discriminant(&before.kind) == discriminant(&new.kind);
        if let Some((before, now)) = old.filter(has_same_kind) {
            return Ok(owners.of(new).updated(owners.of(before), Access::of(&now.meta)));
        }
        let inner = path.parent().and_then(|dir| dir.strip_prefix(&self.filling.subpath).ok());
        let Some(directory) = inner.and_then(|dir| self.sent.0.get(dir)) else {
            return Ok(owners.of(new));
        };
        // This merge may have changed it since it was opened.
        let now = Access::of(&fs::metadata(parent.path())?);
        Ok(owners.of(new).inherited(new, owners.of(directory), now))
    }

    /// Creates the file on which another is mounted. One that the engine created would count as data.
    fn create_mount_point(&mut self, point: &Path) -> io::Result<()> {
        let way: Vec<&Path> = point.ancestors().filter(|it| it.file_name().is_some()).collect();
        for path in way.into_iter().rev() {
            let kind = if path == point { ItemKind::File(Vec::new()) } else { ItemKind::Directory };
            let whole = self.whole(path);
            match self.volume.below(&whole)? {
                None => self.apply(&whole, None, Some(&Item::public(kind)), true)?,
                Some(found) if found.meta.is_dir() => {}
                Some(_) => break,
            }
        }
        Ok(())
    }

    fn save(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let Some(files) = &self.filling.saved else {
            return Err(io::Error::other("the daemon was upgraded while the task was starting"));
        };
        let saved = files.save(&self.filling.data, self.task, path, bytes)?;
        warn!(task = %self.task, ?saved, "a deployment replaces a file that a task has changed");
        Ok(())
    }

    /// `is_mounted`: other tasks may have this very file, and would not see a new one of its name.
    fn write(
        &self,
        path: &Path,
        place: &Path,
        old: Option<&Handle>,
        new: &Item,
        access: Access,
        is_mounted: bool,
    ) -> io::Result<()> {
        match (old, &new.kind) {
            (Some(old), ItemKind::Directory) if old.meta.is_dir() => {
                return set_access(&old.path(), access);
            }
            (Some(old), ItemKind::File(bytes)) if old.meta.is_file() && is_mounted => {
                set_access(&old.path(), access)?;
                fs::write(old.path(), bytes)?;
                File::open(old.path())?.sync_all()?;
                marks::mark(place);
                return Ok(());
            }
            (Some(old), _) if old.meta.is_dir() => fs::remove_dir(place)?,
            (Some(_), ItemKind::Directory) => fs::remove_file(place)?,
            _ => {}
        }
        if let Some(staged) = self.staged.get(path) {
            set_access(staged, access)?;
            marks::mark(staged);
            return fs::rename(staged, place);
        }
        let temporary = self.state.join("new");
        _ = fs::remove_file(&temporary).or_else(|_| fs::remove_dir(&temporary));
        create(&temporary, new, access)?;
        if new.kind != ItemKind::Directory {
            marks::mark(&temporary);
        }
        if matches!(new.kind, ItemKind::File(_)) {
            File::open(&temporary)?.sync_all()?;
        }
        fs::rename(temporary, place)
    }
}

/// Checks for an empty file or directory that this node or its engine has created.
fn is_mount_point(found: &Handle, place: &Path) -> io::Result<bool> {
    let meta = &found.meta;
    let is_of_root = meta.uid() == 0;
    if meta.is_dir() {
        let is_plain = is_of_root && meta.mode() & 0o7777 == 0o755;
        return Ok(is_plain && fs::read_dir(found.path())?.next().is_none());
    }
    Ok(meta.is_file() && meta.len() == 0 && (is_of_root || marks::is_unchanged(place)))
}

/// Creates an item in a directory that no task can change.
pub(super) fn create(path: &Path, item: &Item, access: Access) -> io::Result<()> {
    match &item.kind {
        ItemKind::Directory => DirBuilder::new().mode(0o700).create(path)?,
        ItemKind::File(bytes) => {
            OpenOptions::new()
                .write(true)
                .create_new(true)
                .mode(0o600)
                .open(path)?
                .write_all(bytes)?;
        }
        ItemKind::Link(target) => {
            symlink(target, path)?;
            return lchown(path, Some(access.owner.0), Some(access.owner.1));
        }
    }
    set_access(path, access)
}

fn set_access(path: &Path, Access { owner: (uid, gid), mode }: Access) -> io::Result<()> {
    chown(path, Some(uid), Some(gid))?;
    fs::set_permissions(path, Permissions::from_mode(mode))
}
