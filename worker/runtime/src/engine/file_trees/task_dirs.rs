//! Keeps the trees of a task in memory, and the mount points through which it gets parts of volumes.

use crate::TaskLaunch;
use crate::engine::ImageLaunch;
use crate::engine::file_trees::directory::Handle;
use crate::engine::file_trees::nested_volumes::Plan;
use crate::engine::file_trees::read_only::ReadOnly;
use crate::engine::file_trees::volume::Filling;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use parking_lot::Mutex;
use std::ffi::OsStr;
use std::io::BufRead;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};
use tokio::task::spawn_blocking;
use weft_proto::TaskId;
use weft_proto::packs::PackList;
use weft_proto::spec::{BIND_PATH_LABEL, BindSource, Mount, MountSource, VolumeSource};

/// Options of the file system for all trees, whose size keeps them from exhausting the memory. Each
/// hard link counts as an inode, so their default number would be too few on a small machine.
const OPTIONS: &str = "mode=0700,size=50%,nr_inodes=2m";
/// Extension of the file that names the service and target of a read-only tree, once that is complete.
const ORIGIN: &str = "origin";
/// Extension of the file with the packs of a large tree, which the node keeps meanwhile.
const PACKS: &str = "packs";
/// Where a container has the volume of a single file, so that the engine knows that it is in use.
const HELD: &str = "/.weft-volume";
/// The file in a task's trees with its [`Plan`].
const NESTED_PLAN: &str = "nested.plan";

/// The directories of one task.
#[derive(Clone, Debug)]
pub(crate) struct TreeDirs {
    task: TaskId,
    /// A file system of its own: that of secrets has `noexec`, which engines pass on to mounts.
    memory: PathBuf,
    /// Read-only trees as `N`, and those for volumes as `N.tar` and `N.json`.
    trees: PathBuf,
    /// Mount points for the subpaths of volumes. Given a path in a volume, the engine would follow a
    /// link that a task has put there meanwhile. Never to be removed recursively.
    parts: PathBuf,
    /// Like `parts`, for the `VOLUME`s that an image declares below a mount.
    nested: PathBuf,
}

impl TreeDirs {
    pub(crate) fn new(root: &Path, task: TaskId) -> Self {
        let memory = root.join("trees");
        let name = task.to_string();
        TreeDirs {
            task,
            trees: memory.join(&name),
            parts: root.join("parts").join(&name),
            nested: root.join("parts").join(format!("{name}.nested")),
            memory,
        }
    }

    /// Returns a container with the mounts that give it its trees.
    pub(crate) fn mounted(&self, launch: &TaskLaunch, container: &ImageLaunch) -> ImageLaunch {
        let mut container = container.clone();
        for (number, file) in launch.files.iter().enumerate().filter(|(_, file)| file.is_tree()) {
            let bound = |dir: &Path| {
                let path = dir.join(number.to_string()).display().to_string();
                MountSource::Bind(BindSource { path, ..BindSource::default() })
            };
            let target = file.target.display().to_string();
            let Some(mount) = container.mounts.iter_mut().find(|mount| mount.target == target)
            else {
                container.mounts.push(Mount {
                    target,
                    read_only: true,
                    source: bound(&self.trees),
                });
                continue;
            };
            if let MountSource::Volume(volume) = mount.source.clone()
                && let Some(subpath) = &volume.subpath
            {
                mount.source = bound(&self.parts);
                // A directory's volume is held by the service that mounts all of it.
                let path = volume.labels.get(BIND_PATH_LABEL);
                if path.is_some_and(|path| Path::new(path).file_name() == Some(subpath.as_ref())) {
                    let source = MountSource::Volume(VolumeSource { subpath: None, ..volume });
                    container.mounts.push(Mount {
                        target: format!("{HELD}-{number}"),
                        read_only: true,
                        source,
                    });
                }
            }
        }
        container
    }

    fn create(&self) -> io::Result<()> {
        static MOUNTING: Mutex<()> = Mutex::new(());
        let _only_one = MOUNTING.lock();
        fs::create_dir_all(&self.memory)?;
        if fs::metadata(&self.memory)?.dev() == fs::metadata(self.memory.join(".."))?.dev() {
            let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
            mount(Some("weft"), &self.memory, Some("tmpfs"), flags, Some(OPTIONS))?;
        }
        fs::create_dir_all(&self.trees)
    }

    fn files_with(&self, extension: &str) -> Vec<PathBuf> {
        let has_it = |path: &PathBuf| path.extension().is_some_and(|it| it == extension);
        entries(&self.trees).filter(has_it).collect()
    }

    /// Keeps the packs of a list on this node for as long as the task has its trees.
    pub(super) fn keep_packs(&self, number: usize, list: &[u8]) -> io::Result<()> {
        self.create()?;
        fs::write(self.trees.join(format!("{number}.{PACKS}")), list)
    }

    /// Returns what [`Self::keep_packs`] has got.
    pub(super) fn pack_lists(&self) -> Vec<PackList> {
        let files = self.files_with(PACKS).into_iter();
        files.filter_map(|file| PackList::decode(&fs::read(file).ok()?)).collect()
    }

    /// Writes a read-only tree. `origin` names its service and target.
    pub(super) fn unpack(
        &self,
        number: usize,
        origin: &str,
        writer: &ReadOnly,
        archive: impl BufRead,
    ) -> io::Result<()> {
        self.create()?;
        let root = self.trees.join(number.to_string());
        writer.unpack(&root, archive)?;
        fs::write(root.with_extension(ORIGIN), origin)
    }

    /// Lists the complete read-only trees that have this origin.
    pub(super) fn roots_of(&self, origin: &str) -> Vec<PathBuf> {
        let mut files = self.files_with(ORIGIN);
        files.retain(|file| fs::read_to_string(file).is_ok_and(|text| text == origin));
        files.iter().map(|file| file.with_extension("")).collect()
    }

    /// Stores a tree for [`Self::fill_volumes`].
    pub(super) fn plan(
        &self,
        number: usize,
        filling: &Filling,
        archive: &[u8],
        is_file: bool,
    ) -> io::Result<()> {
        self.create()?;
        fs::write(self.trees.join(format!("{number}.tar")), archive)?;
        fs::write(self.trees.join(format!("{number}.json")), serde_json::to_vec(filling)?)?;
        if filling.subpath.as_os_str().is_empty() {
            return Ok(());
        }
        fs::create_dir_all(&self.parts)?;
        let point = self.parts.join(number.to_string());
        if is_file { fs::write(point, "") } else { fs::create_dir(point) }
    }

    /// Merges the stored trees into their volumes, and mounts the parts that the container gets.
    pub(crate) async fn fill_volumes(&self) -> Result<(), String> {
        if !self.trees.exists() {
            return Ok(());
        }
        let dirs = self.clone();
        let filled = spawn_blocking(move || dirs.fill()).await;
        filled
            .unwrap_or_else(|error| Err(io::Error::other(error)))
            .map_err(|error| format!("its files cannot be deployed into their volume: {error}"))
    }

    fn fill(&self) -> io::Result<()> {
        self.started();
        let mut plans = Vec::new();
        for path in self.files_with("json") {
            plans.push((serde_json::from_slice::<Filling>(&fs::read(&path)?)?, path));
        }
        // A directory comes before what is in it.
        plans.sort_by(|(one, _), (other, _)| one.subpath.cmp(&other.subpath));
        for (filling, path) in plans {
            let root = filling.fill(self.task, &fs::read(path.with_extension("tar"))?)?;
            if !filling.subpath.as_os_str().is_empty() {
                let point = self.parts.join(path.file_stem().unwrap_or_default());
                bind(&root, &point)?;
            }
        }
        Ok(())
    }

    /// Stores the plan for the `VOLUME`s below the task's mounts, and creates their mount points.
    pub(super) fn plan_nested(&self, plan: &Plan, parts: usize) -> io::Result<()> {
        self.create()?;
        fs::write(self.trees.join(NESTED_PLAN), serde_json::to_vec(plan)?)?;
        (0..parts).try_for_each(|number| fs::create_dir_all(self.nested_point(number)))
    }

    pub(super) fn nested_plan(&self) -> io::Result<Option<Plan>> {
        match fs::read(self.trees.join(NESTED_PLAN)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            bytes => Ok(serde_json::from_slice(&bytes?)?),
        }
    }

    pub(super) fn nested_point(&self, number: usize) -> PathBuf {
        self.nested.join(number.to_string())
    }

    /// Mounts a directory until the task has exited, because `docker cp` mounts its source again.
    pub(super) fn mount_nested(&self, number: usize, dir: &Handle) -> io::Result<()> {
        let point = self.nested_point(number);
        unmount(&point);
        bind(dir, &point)
    }

    /// Mounts a directory under `name`, in one that has nothing of the node.
    pub(super) fn lend(&self, dir: &Handle, name: &OsStr) -> io::Result<Lent> {
        let lent = Lent { root: self.parts.clone(), point: self.parts.join(name) };
        fs::create_dir_all(&lent.point)?;
        bind(dir, &lent.point)?;
        Ok(lent)
    }

    /// Unmounts the parts of volumes: a container that runs has its own mounts of them.
    pub(crate) fn started(&self) {
        entries(&self.parts).for_each(|point| unmount(&point));
    }

    /// Removes everything of the task.
    pub(crate) fn remove(&self) -> io::Result<()> {
        for point in entries(&self.parts).chain(entries(&self.nested)) {
            unmount(&point);
            if point.is_dir() { fs::remove_dir(point)? } else { fs::remove_file(point)? }
        }
        let unless_gone = |removed: io::Result<()>| {
            removed.or_else(|error| {
                if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) }
            })
        };
        unless_gone(fs::remove_dir(&self.parts))?;
        unless_gone(fs::remove_dir(&self.nested))?;
        unless_gone(fs::remove_dir_all(&self.trees))
    }
}

/// A directory that is mounted until this is dropped.
pub(super) struct Lent {
    root: PathBuf,
    point: PathBuf,
}

impl Lent {
    /// The directory that has the mount point.
    pub(super) fn root(&self) -> PathBuf {
        self.root.clone()
    }
}

impl Drop for Lent {
    fn drop(&mut self) {
        unmount(&self.point);
    }
}

fn bind(source: &Handle, point: &Path) -> io::Result<()> {
    Ok(mount(Some(&source.path()), point, None::<&str>, MsFlags::MS_BIND, None::<&str>)?)
}

fn unmount(point: &Path) {
    // It fails if nothing is mounted.
    _ = umount2(point, MntFlags::MNT_DETACH | MntFlags::UMOUNT_NOFOLLOW);
}

fn entries(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path())
}
