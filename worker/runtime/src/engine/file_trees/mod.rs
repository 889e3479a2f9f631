//! Gives containers the files and directories that are deployed with a stack.
//!
//! A tree is unpacked into memory and mounted read-only. If the task mounts a volume at the same
//! target, the tree is merged into that volume instead: at the start, when the task's predecessor
//! has stopped unless it has the same tree, so that an update that fails earlier changes nothing.

mod access;
mod directory;
mod marks;
mod merge;
mod nested_volumes;
mod skipped;
mod task_dirs;
#[cfg(test)]
mod tests;
mod volume;

pub use marks::has_only_deployed_files;
pub(super) use nested_volumes::mount as mount_nested_volumes;
pub(super) use task_dirs::TreeDirs;
pub use volume::file_conflicts;

use crate::engine::client::{Engine, EngineError};
use crate::engine::container_config::LOCAL;
use crate::engine::file_trees::merge::Owners;
use crate::engine::file_trees::volume::Filling;
use crate::engine::image_files::ImageFiles;
use crate::engine::image_pull::ImageDetails;
use crate::engine::preflight::{GROUP, PASSWD};
use crate::engine::{ImageLaunch, Shared, new_volumes};
use crate::shim::resolve_account;
use crate::{RuntimeError, TaskFile, TaskLaunch};
use std::io;
use std::path::{Path, PathBuf};
use tokio::task::spawn_blocking;
use weft_archive::{Item, ItemKind, Owner, Tree};
use weft_proto::spec::{Mount, MountSource, VolumeSource};

/// Returns the container of a task with the mounts that the engine gets.
pub(super) async fn prepare(
    shared: &Shared,
    engine: &Engine,
    launch: &TaskLaunch,
    container: &ImageLaunch,
    image: &ImageDetails,
) -> Result<ImageLaunch, RuntimeError> {
    let mut mounted = write_trees(shared, engine, launch, container, image).await?;
    let nested = nested_volumes::prepare(shared, engine, launch, container, image).await?;
    mounted.mounts.extend(nested);
    Ok(mounted)
}

async fn write_trees(
    shared: &Shared,
    engine: &Engine,
    launch: &TaskLaunch,
    container: &ImageLaunch,
    image: &ImageDetails,
) -> Result<ImageLaunch, RuntimeError> {
    let task = launch.id;
    if !launch.files.iter().any(TaskFile::is_tree) {
        return Ok(container.clone());
    }
    let refused = |why| RuntimeError::Engine { task, why };
    let dirs = shared.files.trees(task);
    let user = user(shared, engine, launch, container, image).await;
    new_volumes::create_configured(engine, container).await.map_err(refused)?;
    for (number, file) in launch.files.iter().enumerate().filter(|(_, file)| file.is_tree()) {
        let owners = Owners { public: (file.uid, file.gid), user };
        let filling = match volume_at(container, &file.target) {
            Some(volume) => Some(Filling {
                data: directory_of(engine, volume).await.map_err(refused)?,
                subpath: volume.subpath.clone().unwrap_or_default().into(),
                owners,
                mounted_files: mounted_files(launch, container, image, &file.target),
            }),
            None => None,
        };
        let points = mount_points(launch, container, image, &file.target);
        let (dirs, data, selinux) = (dirs.clone(), file.data.clone(), engine.info.selinux);
        let write = move || {
            let tree = Tree::unpack(data.bytes())?;
            match filling {
                Some(filling) => dirs.plan(number, &filling, data.bytes(), tree.is_file()),
                None => dirs.unpack(number, &with_mount_points(tree, points), owners, selinux),
            }
        };
        let written =
            spawn_blocking(write).await.unwrap_or_else(|error| Err(io::Error::other(error)));
        written.map_err(|error| RuntimeError::CannotStart {
            task,
            why: format!("the files for {} cannot be written: {error}", file.target.display()),
        })?;
    }
    Ok(dirs.mounted(launch, container))
}

fn volume_at<'a>(container: &'a ImageLaunch, target: &Path) -> Option<&'a VolumeSource> {
    container.mounts.iter().find_map(|mount| match &mount.source {
        MountSource::Volume(volume) if Path::new(&mount.target) == target => Some(volume),
        MountSource::Volume(_) | MountSource::Bind(_) | MountSource::Tmpfs(_) => None,
    })
}

/// Returns where the engine keeps the files of a volume.
async fn directory_of(engine: &Engine, volume: &VolumeSource) -> Result<PathBuf, EngineError> {
    let name = volume.name.as_deref().unwrap_or_default();
    let found = engine.docker.inspect_volume(name).await;
    let found = found.map_err(|error| EngineError::of(error, &engine.socket))?;
    let data = PathBuf::from(found.mountpoint);
    if found.driver == LOCAL && found.options.is_empty() && data.ends_with("_data") && data.is_dir()
    {
        return Ok(data);
    }
    Err(EngineError::Refused(format!(
        "files cannot be deployed into volume {name}, which is not a plain directory of this node"
    )))
}

/// Returns the user that the container starts as, unless that is root or unknown.
async fn user(
    shared: &Shared,
    engine: &Engine,
    launch: &TaskLaunch,
    container: &ImageLaunch,
    image: &ImageDetails,
) -> Option<Owner> {
    let user = launch.user.as_deref().or(image.user.as_deref())?.trim_end_matches(':');
    if ["", "0", "root"].contains(&user.split(':').next()?) {
        return None;
    }
    let mut files = ImageFiles::new(shared, engine, &container.name, image);
    let (passwd, group) = (files.read(PASSWD).await, files.read(GROUP).await);
    files.close().await;
    resolve_account(user, &passwd.unwrap_or_default(), &group.unwrap_or_default()).ok()
}

/// Lists the mounts below `target`, each with whether it is a file.
fn mount_points(
    launch: &TaskLaunch,
    container: &ImageLaunch,
    image: &ImageDetails,
    target: &Path,
) -> Vec<(PathBuf, bool)> {
    let below = |path: &Path| Some(path.strip_prefix(target).ok()?.to_owned());
    let files = launch.files.iter().filter(|file| file.target != target).filter_map(|file| {
        let path = below(&file.target)?;
        Some((
            path,
            !file.is_tree() || Tree::unpack(file.data.bytes()).is_ok_and(|it| it.is_file()),
        ))
    });
    let is_file = |mount: &Mount| matches!(&mount.source, MountSource::Bind(bind) if !Path::new(&bind.path).is_dir());
    let mounts = container.mounts.iter().map(|mount| (&mount.target, is_file(mount)));
    let others = mounts.chain(image.volumes.iter().map(|path| (path, false)));
    files
        .chain(others.filter_map(|(path, is_file)| Some((below(Path::new(path))?, is_file))))
        .collect()
}

/// Lists the secrets, configs and files of the node that are mounted below `target`.
fn mounted_files(
    launch: &TaskLaunch,
    container: &ImageLaunch,
    image: &ImageDetails,
    target: &Path,
) -> Vec<PathBuf> {
    let files = launch.files.iter().filter(|file| !file.is_tree()).map(|file| &*file.target);
    let is_file = |mount: &&Mount| match &mount.source {
        MountSource::Bind(bind) => Path::new(&bind.path).is_file(),
        MountSource::Volume(_) | MountSource::Tmpfs(_) => false,
    };
    let binds = container.mounts.iter().filter(is_file).map(|mount| Path::new(&mount.target));
    // A further mount hides this volume, and a `VOLUME` gets its image's files only while it is empty.
    let is_mounted = |dir: &Path| {
        let targets = container.mounts.iter().map(|mount| &mount.target);
        targets.chain(&image.volumes).any(|it| Path::new(it) == dir)
    };
    let is_direct = |path: &&Path| {
        let mut between = path.ancestors().skip(1).take_while(|dir| *dir != target);
        !between.any(is_mounted)
    };
    let direct = files.chain(binds).filter(is_direct);
    direct.filter_map(|path| Some(path.strip_prefix(target).ok()?.to_owned())).collect()
}

/// Adds the mount points that the engine could not create in a read-only directory.
fn with_mount_points(mut tree: Tree, points: Vec<(PathBuf, bool)>) -> Tree {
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
