//! Says which data each path of a task gets, and what a change of its mounts or image does to that.
//!
//! Managers ask about mounts when a service is written. Only nodes know for certain which `VOLUME`s
//! an image declares, so they ask about those before they create a container.

use crate::id::NodeId;
use crate::object::Task;
use crate::spec::{DataSource, Mount, MountSource, TaskSpec, is_kept_image_volume};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};

/// The volumes and bind mounts of a task, by their paths in it.
#[derive(Clone, Debug)]
pub struct DataPaths {
    mounts: BTreeMap<PathBuf, Location>,
    /// The `VOLUME`s of its image, which is where its program keeps data.
    declared: BTreeSet<PathBuf>,
    /// The paths that its spec marks as holding no data.
    ignored: BTreeSet<PathBuf>,
}

/// A directory in a volume or bind mount.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Location {
    /// The volume or bind mount.
    pub source: DataSource,
    /// The task can write to it.
    pub writable: bool,
    subpath: PathBuf,
}

impl Location {
    /// Two bind mounts may lead to one directory.
    fn is_same(&self, other: &Self) -> bool {
        let whole = |it: &Self| Path::new(it.source.as_str()).join(&it.subpath);
        whole(self) == whole(other)
    }

    /// A read-only bind mount holds configuration, or the files of somebody else.
    fn is_data(&self) -> bool {
        self.writable || matches!(self.source, DataSource::Volume(_))
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.subpath.as_os_str().is_empty() {
            write!(f, "directory {} of ", self.subpath.display())?;
        }
        f.write_str(&self.source.describe())
    }
}

/// A program would no longer find the data that it has at a path.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DataChange {
    /// The path in the task.
    pub path: PathBuf,
    /// What the path has now.
    pub before: Location,
    /// The `VOLUME` that the new image declares in place of `path`.
    moved_to: Option<PathBuf>,
    after: Option<Location>,
}

impl fmt::Display for DataChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (path, before) = (self.path.display(), &self.before);
        let after = self.after.as_ref().map_or("no volume".to_owned(), ToString::to_string);
        match &self.moved_to {
            None => write!(f, "{path} gets {after} instead of {before}"),
            Some(to) => write!(
                f,
                "the image's VOLUME moves from {path} to {}, which gets {after} instead of {before}",
                to.display()
            ),
        }
    }
}

impl Task {
    /// Returns its data by path, if its image has `declared` these `VOLUME`s. `node` is as for
    /// [`Task::data_mounts`].
    pub fn data_paths(&self, node: Option<(NodeId, &str)>, declared: &[String]) -> DataPaths {
        let declared = || {
            let labels = &self.spec.options.labels;
            declared
                .iter()
                .filter(|it| self.spec.image.is_some() && is_kept_image_volume(labels, it))
        };
        let of_image = |path: &String| {
            let source = DataSource::Volume(self.slot_volume(path));
            (PathBuf::from(path), Location { source, writable: true, subpath: PathBuf::new() })
        };
        let is_separate = |path: &&String| {
            let TaskSpec { mounts, options, .. } = &*self.spec;
            let anonymous = self.slot_volume(path);
            self.nested_volumes.merged_into(path, &anonymous, mounts, &options.labels).is_none()
        };
        let mut mounts: BTreeMap<_, _> = declared().filter(is_separate).map(of_image).collect();
        for mount in &self.spec.mounts {
            mounts.remove(Path::new(&mount.target));
            mounts.extend(self.location(mount, node).map(|it| (PathBuf::from(&mount.target), it)));
        }
        DataPaths {
            mounts,
            declared: declared().map(PathBuf::from).collect(),
            ignored: self.spec.ignored_targets().map(PathBuf::from).collect(),
        }
    }

    fn location(&self, mount: &Mount, node: Option<(NodeId, &str)>) -> Option<Location> {
        let (source, subpath) = match &mount.source {
            MountSource::Volume(volume) => {
                let name = self.volume_name(volume, &mount.target, node)?;
                (DataSource::Volume(name), volume.subpath.as_deref().unwrap_or_default())
            }
            MountSource::Bind(bind) => {
                (DataSource::of_bind(&self.expand_on(&bind.path, node)?)?, "")
            }
            MountSource::Tmpfs(_) => return None,
        };
        Some(Location { source, writable: !mount.read_only, subpath: subpath.into() })
    }
}

impl DataPaths {
    /// Returns where the files at a path are kept; `None` if they are no data, or end with the task.
    pub fn at(&self, path: &Path) -> Option<Location> {
        let (target, mount) = path.ancestors().find_map(|it| self.mounts.get_key_value(it))?;
        let below = path.strip_prefix(target).ok()?;
        let subpath = mount.subpath.components().chain(below.components()).collect();
        (!self.ignored.contains(target)).then(|| Location { subpath, ..mount.clone() })
    }

    /// Lists the paths that get other files in `next`, whether or not they have any now.
    pub fn changes(&self, next: &DataPaths) -> Vec<DataChange> {
        let mounts = self.mounts.iter().chain(&next.mounts).filter(|(_, it)| it.is_data());
        let paths: BTreeSet<&PathBuf> =
            mounts.map(|(path, _)| path).chain(&self.declared).collect();
        let change = |path: &PathBuf| {
            let before = self.at(path).filter(Location::is_data)?;
            let keeps = |path: &PathBuf| next.at(path).is_some_and(|it| it.is_same(&before));
            let added = || next.declared.difference(&self.declared);
            let is_dropped = self.declared.contains(path) && !next.declared.contains(path);
            let moved_to = added().find(|it| keeps(it)).or(added().next()).filter(|_| is_dropped);
            let now_at = moved_to.unwrap_or(path);
            (!keeps(now_at)).then(|| DataChange {
                path: path.clone(),
                before: before.clone(),
                moved_to: moved_to.cloned(),
                after: next.at(now_at),
            })
        };
        paths.into_iter().filter(|path| !next.ignored.contains(*path)).filter_map(change).collect()
    }
}

/// What a node needs to judge the image of a task, once it has pulled that.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImageDataCheck {
    /// The task.
    pub task: Task,
    /// The node's ID and host name.
    pub node: (NodeId, String),
    /// The `VOLUME`s of the image with which its replica last ran.
    pub declared: Vec<String>,
    /// Those of its sources that have data.
    pub with_data: BTreeSet<DataSource>,
}

impl ImageDataCheck {
    /// Returns why the task must not start with an image that has `declared` these `VOLUME`s.
    pub fn refusal(&self, declared: &[String]) -> Option<String> {
        let paths = |declared| self.task.data_paths(Some((self.node.0, &self.node.1)), declared);
        let changes = paths(&self.declared).changes(&paths(declared));
        let change = changes.iter().find(|it| self.with_data.contains(&it.before.source))?;
        Some(format!(
            "it would not find its data: {change}; to go on anyway, use --force with \"weft stack \
             deploy\" or \"weft service update\""
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;
    use crate::object::NestedVolumes;
    use crate::spec::{BindSource, IGNORE_DATA_LABEL, Image, VolumeSource};

    /// Reads `SOURCE:TARGET[:ro]` as a mount, `!PATH` as an ignored path, `PATH` as a `VOLUME`, and
    /// `=PATH` as a `VOLUME` for which the replica has an anonymous volume.
    fn paths(words: &str) -> (DataPaths, String) {
        let mut spec = TaskSpec::of_image(Image::of("db".parse().unwrap()));
        let mut declared = Vec::new();
        let mut own = Vec::new();
        for word in words.split_whitespace() {
            if let Some(path) = word.strip_prefix('!') {
                spec.options.labels.insert(IGNORE_DATA_LABEL.to_owned(), path.to_owned());
            } else if let [source, target, flags @ ..] = &word.split(':').collect::<Vec<_>>()[..] {
                let text = (*source).to_owned();
                let source = if text.starts_with('/') {
                    MountSource::Bind(BindSource { path: text, ..Default::default() })
                } else {
                    MountSource::Volume(VolumeSource { name: Some(text), ..Default::default() })
                };
                let (target, read_only) = ((*target).to_owned(), !flags.is_empty());
                spec.mounts.push(Mount { target, read_only, source });
            } else {
                own.extend(word.strip_prefix('='));
                declared.push(word.trim_start_matches('=').to_owned());
            }
        }
        let service = fixture::service(1, 1);
        let mut task = Task { spec: spec.into(), ..Task::planned(service.id, &service.spec, 1) };
        let except = own.iter().map(|path| task.slot_volume(path)).collect();
        task.nested_volumes = NestedVolumes::Merged { except };
        (task.data_paths(None, &declared), task.volume_prefix())
    }

    fn changes(before: &str, after: &str) -> String {
        let ((before, prefix), (after, _)) = (paths(before), paths(after));
        let texts: Vec<_> = before.changes(&after).iter().map(ToString::to_string).collect();
        texts.join("; ").replace(&prefix, "own")
    }

    #[test]
    fn a_path_that_gets_other_data_is_named_with_both_volumes() {
        for (before, after, said) in [
            ("a:/db", "b:/db", "/db gets volume b instead of volume a"),
            ("a:/db:ro", "b:/db:ro", "/db gets volume b instead of volume a"),
            ("a:/db", "", "/db gets no volume instead of volume a"),
            ("a:/db", "/srv:/db", "/db gets bind mount /srv instead of volume a"),
            ("a:/db/data", "a:/db", "/db/data gets directory data of volume a instead of volume a"),
            ("/db", "/db a:/db", "/db gets volume a instead of volume own-db"),
            ("/db", "", "/db gets no volume instead of volume own-db"),
            (
                "a:/db",
                "a:/db =/db/x",
                "/db/x gets volume own-db-x instead of directory x of volume a",
            ),
            (
                "a:/db /db/data",
                "a:/db /db",
                "the image's VOLUME moves from /db/data to /db, which gets volume a instead of directory data of volume a",
            ),
            (
                "a:/db/data /db/data",
                "a:/db/data /db",
                "the image's VOLUME moves from /db/data to /db, which gets volume own-db instead of volume a",
            ),
        ] {
            assert_eq!(changes(before, after), said, "{before} -> {after}");
        }
    }

    #[test]
    fn a_volume_of_the_image_is_a_part_of_the_nearest_mount_with_data() {
        for (words, place) in [
            ("a:/db /db/x", "directory x of volume a"),
            ("a:/db/ /db/x/", "directory x of volume a"),
            ("/srv:/db /db/x", "directory x of bind mount /srv"),
            ("a:/db b:/db/x /db/x", "volume b"),
            ("a:/db =/db/x", "volume own-db-x"),
            ("a:/db:ro /db/x", "volume own-db-x"),
            ("a:/db !/db /db/x", "volume own-db-x"),
            ("/tmp:/db /db/x", "volume own-db-x"),
            ("a:/d /db/x", "volume own-db-x"),
        ] {
            let (paths, prefix) = paths(words);
            let found = paths.at(Path::new("/db/x")).unwrap().to_string();
            assert_eq!(found.replace(&prefix, "own"), place, "{words}");
        }
    }

    #[test]
    fn changes_that_keep_the_data_are_not_reported() {
        for (before, after) in [
            ("a:/db", "a:/db/ b:/other /cache"),
            ("a:/db /db", "a:/db"),
            ("a:/db", "a:/db /db/x"),
            ("a:/db /db/x", "a:/db"),
            ("/srv:/db", "/srv:/db /db/x/y"),
            ("a:/db /db", "a:/db a:/new /new"),
            ("/srv:/db", "/srv:/db:ro"),
            ("/srv:/db", "/srv:/db /srv/x:/db/x"),
            ("a:/db", "a:/db /etc/conf:/db/conf:ro"),
            ("/etc/a:/conf:ro", "/etc/b:/conf:ro"),
            ("a:/cache !/cache", "b:/cache"),
            ("/www /tmp", "/www !/www"),
        ] {
            assert_eq!(changes(before, after), "", "{before} -> {after}");
        }
    }
}
