//! Gives containers the files and directories that are deployed with a stack.
//!
//! A tree is unpacked into memory and mounted read-only. If the task mounts a volume at the same
//! target, the tree is merged into that volume instead: at the start, when the task's predecessor
//! has stopped unless it has the same tree, so that an update that fails earlier changes nothing. The
//! packs of a large tree are downloaded before either.

mod access;
mod directory;
#[cfg(test)]
mod large_tests;
mod marks;
mod merge;
mod merged;
mod nested_volumes;
mod pack_cache;
mod read_only;
mod saved_files;
mod second_copy;
mod skipped;
mod staged;
mod task_dirs;
#[cfg(test)]
mod tests;
mod volume;

pub use marks::has_only_deployed_files;
pub(super) use nested_volumes::mount as mount_nested_volumes;
pub(super) use pack_cache::collect_packs;
pub use saved_files::SavedFiles;
pub(super) use saved_files::expire_saved_files;
pub(super) use task_dirs::TreeDirs;
pub use volume::file_conflicts;

use crate::engine::client::{Engine, EngineError};
use crate::engine::container_config::LOCAL;
use crate::engine::file_trees::merge::Owners;
use crate::engine::file_trees::pack_cache::PackCache;
use crate::engine::file_trees::read_only::ReadOnly;
use crate::engine::file_trees::volume::Filling;
use crate::engine::image_files::ImageFiles;
use crate::engine::image_pull::ImageDetails;
use crate::engine::preflight::{GROUP, PASSWD};
use crate::engine::{ImageLaunch, Shared, new_volumes};
use crate::shim::resolve_account;
use crate::{RuntimeError, TaskFile, TaskLaunch};
use std::io;
use std::path::{Path, PathBuf};
use tokio::sync::OwnedMutexGuard;
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;
use weft_archive::{Owner, Tree, read_items};
use weft_proto::TaskId;
use weft_proto::packs::PackList;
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
        let unwritable = |error: io::Error| RuntimeError::CannotStart {
            task,
            why: format!("the files for {} cannot be written: {error}", file.target.display()),
        };
        let service = container.service.map_or_else(|| task.to_string(), |id| id.to_string());
        let origin = format!("{service} {}", file.target.display());
        let packs = PackCache::of(&shared.config);
        let owners = Owners { public: (file.uid, file.gid), user };
        let filling = match volume_at(container, &file.target) {
            Some(volume) => Some(Filling {
                data: directory_of(engine, volume).await.map_err(refused)?,
                subpath: volume.subpath.clone().unwrap_or_default().into(),
                owners,
                mounted_files: mounted_files(launch, container, image, &file.target),
                packs: packs.clone(),
                saved: Some(SavedFiles::of(&shared.config)),
            }),
            None => None,
        };
        let list = PackList::decode(file.data.bytes());
        if list.is_some() {
            dirs.keep_packs(number, file.data.bytes()).map_err(unwritable)?;
        }
        // After a crash or a reboot, the service is down during the checks of the packs too.
        let is_merged = list.is_some() && is_in_volume(filling.clone(), file).await;
        let _turn = match list.filter(|_| !is_merged) {
            Some(list) => Some(download(shared, task, &origin, &list).await.map_err(refused)?),
            None => None,
        };
        let mount_points = mount_points(launch, container, image, &file.target);
        let (files, dirs) = (shared.files.clone(), dirs.clone());
        let (data, selinux) = (file.data.clone(), engine.info.selinux);
        let write = move || {
            let archive = packs.archive(data.bytes());
            if let Some(filling) = filling {
                if !is_merged {
                    // An invalid one must fail while the task's predecessor still runs.
                    read_items(archive, |_, _| Ok(()))?;
                }
                return dirs.plan(number, &filling, data.bytes(), root_is_file(data.bytes()));
            }
            let tasks = files.tasks().into_iter();
            let siblings = tasks.flat_map(|other| files.trees(other).roots_of(&origin)).collect();
            let writer = ReadOnly { owners, selinux, mount_points, siblings };
            dirs.unpack(number, &origin, &writer, archive)
        };
        let written =
            spawn_blocking(write).await.unwrap_or_else(|error| Err(io::Error::other(error)));
        written.map_err(unwritable)?;
    }
    Ok(dirs.mounted(launch, container))
}

/// Checks whether a large tree goes into a volume that has it already.
async fn is_in_volume(filling: Option<Filling>, file: &TaskFile) -> bool {
    let Some(filling) = filling else { return false };
    let data = file.data.clone();
    spawn_blocking(move || filling.merged(data.bytes()).is_some()).await.unwrap_or(false)
}

/// Waits for the tasks of the same `origin`, whose packs and files this one then finds, and downloads what
/// is missing. The next one waits until the guard is dropped.
async fn download(
    shared: &Shared,
    task: TaskId,
    origin: &str,
    list: &PackList,
) -> Result<OwnedMutexGuard<()>, EngineError> {
    let cancel = CancellationToken::new();
    shared.report_progress(task, &cancel, "downloading its files from the managers".to_owned());
    let work = async {
        let turn = shared.pull_turns.take(origin).await;
        let managers = shared.images.cluster.borrow().clone();
        let cache = PackCache::of(&shared.config);
        cache.download(managers, task, list).await.map(|()| turn)
    };
    shared.unless_stopped(task, &cancel, work).await
}

/// Checks whether the data of a secret or config stands for a single file.
fn root_is_file(data: &[u8]) -> bool {
    match PackList::decode(data) {
        Some(list) => list.is_file,
        None => Tree::unpack(data).is_ok_and(|tree| tree.is_file()),
    }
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
        Some((path, !file.is_tree() || root_is_file(file.data.bytes())))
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
