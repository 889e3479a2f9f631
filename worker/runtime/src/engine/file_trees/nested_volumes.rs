//! Gives a container a part of its own mount where the image declares a `VOLUME` below that mount.
//!
//! No engine can be told to leave such a path alone, and the older ones have no subpaths.

use crate::engine::client::{Engine, EngineError};
use crate::engine::container_config::volume_name;
use crate::engine::file_trees::directory::Handle;
use crate::engine::file_trees::{TreeDirs, user};
use crate::engine::image_files::ImageFiles;
use crate::engine::image_pull::ImageDetails;
use crate::engine::{ImageLaunch, Shared, new_volumes, volume};
use crate::{RuntimeError, TaskLaunch, VolumeStorage};
use futures::StreamExt;
use nix::sched::{CloneFlags, unshare};
use nix::unistd::{chdir, chroot};
use serde::{Deserialize, Serialize};
use std::fs::{self, File, Permissions};
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::{io, thread};
use tokio::io::AsyncWriteExt;
use tokio::net::unix::pipe::pipe;
use tokio::sync::oneshot;
use weft_archive::{Owner, Placement, Unpack, unpack};
use weft_proto::spec::{BindSource, IGNORE_DATA_LABEL, Mount, MountSource, VolumeSource};

/// The parts that a container gets at its start. Its volumes can be exchanged until then.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Plan {
    container: String,
    image: String,
    /// All `VOLUME`s of the image.
    declared: Vec<String>,
    /// The container's user, unless that is root.
    user: Option<Owner>,
    parts: Vec<Part>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Part {
    /// The `VOLUME`.
    target: String,
    /// The node's directory of the volume or bind mount.
    root: PathBuf,
    /// Where the files are in `root`.
    subpath: PathBuf,
    /// The path in the image whose files `root` gets if it is empty.
    fills_root: Option<String>,
}

/// Plans the parts of a task, and returns the mounts through which its container gets them.
pub(super) async fn prepare(
    shared: &Shared,
    engine: &Engine,
    launch: &TaskLaunch,
    container: &ImageLaunch,
    image: &ImageDetails,
) -> Result<Vec<Mount>, RuntimeError> {
    let task = launch.id;
    let merged: Vec<(&String, &Mount)> = image
        .volumes
        .iter()
        .filter_map(|path| Some((path, enclosing_mount(container, path)?)))
        .collect();
    if merged.is_empty() {
        return Ok(Vec::new());
    }
    let refused = |why| RuntimeError::Engine { task, why };
    new_volumes::create_configured(engine, container).await.map_err(refused)?;
    let mut parts = Vec::new();
    for (target, mount) in merged {
        let Some(part) = part(engine, target, mount).await.map_err(refused)? else {
            let why = format!(
                "its image declares {target} as a VOLUME, whose files would not be in the volume \
                 at {}: mount a volume exactly there, or list that path in the label \
                 {IGNORE_DATA_LABEL} if it has no data",
                mount.target
            );
            return Err(RuntimeError::CannotStart { task, why });
        };
        parts.push(part);
    }
    // A directory comes before what is in it.
    parts.sort_by(|one, other| one.target.cmp(&other.target));
    let plan = Plan {
        container: container.name.clone(),
        image: image.id.clone(),
        declared: image.volumes.clone(),
        user: user(shared, engine, launch, container, image).await,
        parts,
    };
    let dirs = shared.files.trees(task);
    dirs.plan_nested(&plan, plan.parts.len()).map_err(|source| RuntimeError::Prepare {
        task,
        path: shared.config.files_dir.clone(),
        source,
    })?;
    let mount = |(number, part): (usize, Part)| {
        let path = dirs.nested_point(number).display().to_string();
        let source = MountSource::Bind(BindSource { path, ..BindSource::default() });
        Mount { target: part.target, read_only: false, source }
    };
    Ok(plan.parts.into_iter().enumerate().map(mount).collect())
}

fn enclosing_mount<'a>(container: &'a ImageLaunch, path: &str) -> Option<&'a Mount> {
    let anonymous = volume_name(&VolumeSource::default(), path, &container.slot);
    let labels = &container.options.labels;
    container.nested_volumes.merged_into(path, &anonymous, &container.mounts, labels)
}

/// Returns `None` if only the engine can reach the files of the mount, as with NFS.
async fn part(engine: &Engine, target: &str, mount: &Mount) -> Result<Option<Part>, EngineError> {
    let below = Path::new(target).components().skip(Path::new(&mount.target).components().count());
    let (root, subpath, is_filled) = match &mount.source {
        MountSource::Bind(bind) => (PathBuf::from(&bind.path), None, false),
        MountSource::Volume(source) => {
            let name = source.name.as_deref().unwrap_or_default();
            let (VolumeStorage::Directory(root) | VolumeStorage::Device(root)) =
                volume::create(engine, name).await?
            else {
                return Ok(None);
            };
            (root, source.subpath.as_deref(), !source.no_copy && source.subpath.is_none())
        }
        MountSource::Tmpfs(_) => return Ok(None),
    };
    Ok(Some(Part {
        target: target.to_owned(),
        root,
        subpath: Path::new(subpath.unwrap_or_default()).components().chain(below).collect(),
        fills_root: is_filled.then(|| mount.target.clone()),
    }))
}

/// Mounts the parts of a task that is about to start. Empty ones get the files of its image, as a
/// new volume does.
pub(crate) async fn mount(shared: &Shared, engine: &Engine, dirs: &TreeDirs) -> Result<(), String> {
    let plan = dirs.nested_plan().map_err(|error| format!("its mounts are unknown: {error}"))?;
    let Some(plan) = plan else { return Ok(()) };
    let mut files =
        ImageFiles::of_image(shared, engine, &plan.container, &plan.image, &plan.declared);
    let mut done = Ok(());
    for (number, part) in plan.parts.iter().enumerate() {
        if let Err(error) = part.mount(number, dirs, plan.user, &mut files).await {
            let place = part.root.join(&part.subpath);
            done = Err(format!("{} cannot be kept in {}: {error}", part.target, place.display()));
            break;
        }
    }
    files.close().await;
    done
}

impl Part {
    async fn mount(
        &self,
        number: usize,
        dirs: &TreeDirs,
        user: Option<Owner>,
        files: &mut ImageFiles<'_>,
    ) -> io::Result<()> {
        // The path of a bind mount may end in a link, which no task can change.
        let root = Handle::open(&self.root.canonicalize()?)?;
        // Podman fills a volume at the start, and would no longer find it empty.
        if let Some(path) = &self.fills_root
            && is_empty(&root)?
        {
            copy_from_image(files, path, &root, dirs).await?;
        }
        let mut dir = root;
        let mut is_new = false;
        for name in &self.subpath {
            (dir, is_new) = directory_in(&dir, Path::new(name))?;
        }
        if is_empty(&dir)? && !copy_from_image(files, &self.target, &dir, dirs).await? && is_new {
            chown(dir.path(), user.map(|(uid, _)| uid), user.map(|(_, gid)| gid))?;
        }
        dirs.mount_nested(number, &dir)
    }
}

fn is_empty(dir: &Handle) -> io::Result<bool> {
    Ok(fs::read_dir(dir.path())?.next().is_none())
}

/// Opens a directory in `parent`, and returns whether it had to be created.
fn directory_in(parent: &Handle, name: &Path) -> io::Result<(Handle, bool)> {
    let is_new = match fs::create_dir(parent.child(name.as_os_str())) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => false,
        created => created.map(|()| true)?,
    };
    let dir = parent.below(name)?.filter(|found| found.meta.is_dir()).ok_or_else(|| {
        io::Error::other(format!("{} is not a directory: move it away", name.display()))
    })?;
    if is_new {
        fs::set_permissions(dir.path(), Permissions::from_mode(0o755))?;
    }
    Ok((dir, is_new))
}

/// Gives a directory the files, the owner and the mode that `path` has in the image. Returns false
/// if the image lacks it.
async fn copy_from_image(
    files: &mut ImageFiles<'_>,
    path: &str,
    dir: &Handle,
    dirs: &TreeDirs,
) -> io::Result<bool> {
    let unreadable = || io::Error::other("the files of its image cannot be read");
    if !files.has(path).await.ok_or_else(unreadable)? {
        return Ok(false);
    }
    // The archive has the directory under its own name.
    let path: PathBuf = Path::new(path).components().collect();
    let lent = dirs.lend(dir, path.file_name().unwrap_or_default())?;
    let mut chunks = files.archive(&path.to_string_lossy()).await.ok_or_else(unreadable)?;
    let (mut sender, receiver) = pipe()?;
    let unpacked = unpack_confined(File::from(receiver.into_blocking_fd()?), lent.root());
    let mut downloaded = Ok(());
    while let Some(chunk) = chunks.next().await {
        match chunk {
            Ok(chunk) if sender.write_all(&chunk).await.is_ok() => {}
            // The other end has the reason.
            Ok(_) => break,
            Err(error) => downloaded = Err(io::Error::other(error)),
        }
    }
    drop(sender);
    let unpacked = unpacked.await.map_err(io::Error::other)?;
    downloaded.and(unpacked).map(|()| true)
}

/// Unpacks in a thread whose root directory is `root`. Another task of the volume could otherwise
/// put a link in the way, and have the daemon write to the node's own files.
fn unpack_confined(archive: File, root: PathBuf) -> oneshot::Receiver<io::Result<()>> {
    let (done, result) = oneshot::channel();
    let work = move || {
        unshare(CloneFlags::CLONE_FS)?;
        chroot(&root)?;
        chdir("/")?;
        let all = Unpack { owners: true, special_modes: true };
        unpack(archive, &Placement::Directory("/".into()), all)
    };
    thread::spawn(move || done.send(work()));
    result
}
