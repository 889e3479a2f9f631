//! Stores the files that the daemon provides to a container: resolv.conf, hosts and hostname,
//! secrets and configs, a link through which the OCI runtime finds its network namespace, and the
//! permit to start.
//!
//! A container can only start while its permit exists, which is while the daemon is starting it.
//! So `docker start` and `docker restart` fail on the engine's own socket, whether or not the daemon
//! is running.
//!
//! The directory is on a tmpfs. The engine persists a container's configuration on disk, so that
//! must contain only the paths of these files, never the secrets themselves. Secret
//! variables are the exception: a program can get them in no other way.

use crate::engine::file_trees::TreeDirs;
use crate::{TaskFile, TaskLaunch, resolv_conf, variables_file};
use nix::mount::MsFlags;
use nix::sys::statfs::{TMPFS_MAGIC, statfs};
use rustix::fs::{XattrFlags, setxattr};
use serde::{Deserialize, Serialize};
use std::fs::{File, OpenOptions, Permissions};
use std::io::Write;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt, chown, symlink};
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{fs, io};
use tracing::warn;
use weft_proto::TaskId;
use weft_proto::spec::secret_variable::SecretVariables;

/// Name of the link to the network namespace.
pub(super) const NETNS: &str = "netns";
const RESOLV_CONF: &str = "resolv.conf";
const HOSTS: &str = "hosts";
const HOSTNAME: &str = "hostname";
const LAUNCH: &str = "launch.json";
/// It outlasts the exit, since a restarted daemon reads again why a container did not start.
const VARIABLES: &str = "variables";
const RUNNING: &str = "running.json";
pub(super) const PERMIT: &str = "start-permit";
/// An empty file, whose mount shows the OCI runtime where the task's directory is.
const MARKER: &str = "marker";
/// Target of the mount of the permit or the marker.
pub(super) const GUARD_TARGET: &str = "/.weft-task";
/// The SELinux context of files that containers may use.
pub(super) const CONTAINER_FILE: &str = "system_u:object_r:container_file_t:s0";
/// File name prefix of secrets and configs.
pub(super) const FILE: &str = "file.";
/// Size of the file system, so that secrets cannot exhaust the memory.
const SIZE: &str = "mode=0700,size=256m";

/// A file that is mounted into a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FileMount {
    pub(super) source: PathBuf,
    pub(super) target: PathBuf,
    pub(super) read_only: bool,
}

/// What keeps a container from starting without its permit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StartGuard {
    /// `weft oci-runtime` takes the permit.
    Runtime,
    /// The permit is the source of a mount. With Docker, this also makes `docker cp` fail.
    Mount,
}

/// What a restarted daemon knows about a running container before the engine responds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RunningRecord {
    pub(super) pid: u32,
    pub(super) started_at: SystemTime,
}

/// Directory with one subdirectory per task.
#[derive(Clone, Debug)]
pub(super) struct TaskFiles {
    root: PathBuf,
}

impl TaskFiles {
    /// Opens the directory, and mounts a tmpfs on it unless it is already on one.
    pub(super) fn open(root: PathBuf) -> io::Result<Self> {
        fs::create_dir_all(&root)?;
        if statfs(&root)?.filesystem_type() != TMPFS_MAGIC {
            let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
            nix::mount::mount(Some("weft"), &root, Some("tmpfs"), flags, Some(SIZE))?;
        }
        fs::set_permissions(&root, Permissions::from_mode(0o700))?;
        Ok(Self { root })
    }

    pub(super) fn dir(&self, task: TaskId) -> PathBuf {
        self.root.join(task.to_string())
    }

    /// Returns the directories for the file trees of a task.
    pub(super) fn trees(&self, task: TaskId) -> TreeDirs {
        TreeDirs::new(&self.root, task)
    }

    /// Lists the tasks that have files.
    pub(super) fn tasks(&self) -> Vec<TaskId> {
        fs::read_dir(&self.root)
            .into_iter()
            .flatten()
            .flatten()
            .filter_map(|entry| entry.file_name().into_string().ok())
            .filter_map(|name| name.parse().ok())
            .collect()
    }

    /// Writes the files of a task, and returns those that its container gets. They include the
    /// permit, since a container cannot be created without the sources of its mounts.
    pub(super) fn write(
        &self,
        launch: &TaskLaunch,
        guard: StartGuard,
    ) -> io::Result<Vec<FileMount>> {
        let dir = self.dir(launch.id);
        self.remove(launch.id)?;
        fs::create_dir(&dir)?;
        if let Some(netns) = &launch.netns {
            symlink(netns, dir.join(NETNS))?;
        }
        self.permit_start(launch.id)?;
        fs::write(dir.join(MARKER), "")?;
        let source = dir.join(if guard == StartGuard::Runtime { MARKER } else { PERMIT });
        let mut mounts = vec![FileMount { source, target: GUARD_TARGET.into(), read_only: true }];
        let container = launch.image.as_deref();
        let read_only = container.is_some_and(|container| container.options.read_only);
        let requested: Vec<&Path> = (container.iter().flat_map(|container| &container.mounts))
            .map(|mount| Path::new(&mount.target))
            .chain(launch.files.iter().map(|file| file.target.as_path()))
            .collect();
        for (name, target, text) in [
            (RESOLV_CONF, "/etc/resolv.conf", &launch.resolv_conf),
            (HOSTS, "/etc/hosts", &launch.hosts),
            // Docker 28 leaves it empty in containers whose network it does not manage.
            (HOSTNAME, "/etc/hostname", &format!("{}\n", launch.hostname)),
        ] {
            if text.is_empty() || requested.contains(&Path::new(target)) {
                continue;
            }
            let shared = launch.network_task.map(|owner| self.dir(owner).join(name));
            if let Some(source) = shared.filter(|file| file.exists()) {
                mounts.push(FileMount { source, target: target.into(), read_only });
                continue;
            }
            let source = dir.join(name);
            fs::write(&source, text)?;
            fs::set_permissions(&source, Permissions::from_mode(0o644))?;
            mounts.push(FileMount { source, target: target.into(), read_only });
        }
        for (number, file) in launch.files.iter().enumerate().filter(|(_, file)| !file.is_tree()) {
            let source = dir.join(format!("{FILE}{number}"));
            write_file(&source, file)?;
            mounts.push(FileMount { source, target: file.target.clone(), read_only: true });
        }
        variables_file::write(&dir.join(VARIABLES), &launch.variables)?;
        // Written last: without it, the task counts as not prepared.
        fs::write(dir.join(LAUNCH), serde_json::to_vec(&launch.without_files())?)?;
        Ok(mounts)
    }

    /// Rewrites the hosts file and the resolv.conf of a container, where they differ from the `last`.
    pub(super) fn replace_etc_files(&self, last: &TaskLaunch, next: &TaskLaunch) -> io::Result<()> {
        let dir = self.dir(next.id);
        if next.hosts != last.hosts {
            fs::write(dir.join(HOSTS), &next.hosts)?;
        }
        match File::options().read(true).write(true).open(dir.join(RESOLV_CONF)) {
            Ok(file) => resolv_conf::replace(&file, &last.resolv_conf, &next.resolv_conf)?,
            // It has a mount there, or the file of its network's owner.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
        // The container may be running, so a daemon that is killed now must leave a whole record.
        let fresh = dir.join(format!("{LAUNCH}.new"));
        fs::write(&fresh, serde_json::to_vec(&next.without_files())?)?;
        fs::rename(fresh, dir.join(LAUNCH))
    }

    /// Lets the container of a task start.
    pub(super) fn permit_start(&self, task: TaskId) -> io::Result<()> {
        fs::write(self.dir(task).join(PERMIT), "")
    }

    /// Keeps the container of a task from starting.
    pub(super) fn forbid_start(&self, task: TaskId) {
        if let Err(error) = fs::remove_file(self.dir(task).join(PERMIT))
            && error.kind() != io::ErrorKind::NotFound
        {
            warn!(%task, %error, "cannot remove the start permit of a container");
        }
    }

    /// Removes the secrets and configs of a task that has exited, since they are never read again.
    pub(super) fn remove_secrets(&self, task: TaskId) -> io::Result<()> {
        self.trees(task).remove()?;
        let entries = match fs::read_dir(self.dir(task)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            entries => entries?,
        };
        for entry in entries {
            let entry = entry?;
            if entry.file_name().to_string_lossy().starts_with(FILE) {
                fs::remove_file(entry.path())?;
            }
        }
        Ok(())
    }

    /// Reads the launch configuration of a prepared task.
    pub(super) fn launch(&self, task: TaskId) -> Option<TaskLaunch> {
        serde_json::from_slice(&fs::read(self.dir(task).join(LAUNCH)).ok()?).ok()
    }

    /// Reads the secret variables of a prepared task.
    pub(super) fn variables(&self, task: TaskId) -> io::Result<SecretVariables> {
        variables_file::read(&self.dir(task).join(VARIABLES))
    }

    /// Records that a container runs.
    pub(super) fn set_running(&self, task: TaskId, record: RunningRecord) -> io::Result<()> {
        let dir = self.dir(task);
        if dir.exists() {
            fs::write(dir.join(RUNNING), serde_json::to_vec(&record)?)
        } else {
            Ok(())
        }
    }

    /// Removes that record.
    pub(super) fn clear_running(&self, task: TaskId) {
        if let Err(error) = fs::remove_file(self.dir(task).join(RUNNING)) {
            warn!(%task, %error, "cannot record that the container has stopped");
        }
    }

    /// Reads the record of a running container.
    pub(super) fn running(&self, task: TaskId) -> Option<RunningRecord> {
        serde_json::from_slice(&fs::read(self.dir(task).join(RUNNING)).ok()?).ok()
    }

    /// Removes the files of a task.
    pub(super) fn remove(&self, task: TaskId) -> io::Result<()> {
        self.trees(task).remove()?;
        match fs::remove_dir_all(self.dir(task)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }
}

/// Labels files so that SELinux lets containers use them. Each sees only its own.
pub(super) fn label_for_selinux(files: &[FileMount]) -> io::Result<()> {
    files.iter().try_for_each(|file| {
        let (name, context) = ("security.selinux", CONTAINER_FILE.as_bytes());
        Ok(setxattr(&file.source, name, context, XattrFlags::empty())?)
    })
}

/// Writes a secret or config. It has its final owner and permissions before it has its data.
fn write_file(path: &Path, file: &TaskFile) -> io::Result<()> {
    let mut options = OpenOptions::new();
    let mut target: File = options.write(true).create_new(true).mode(0o600).open(path)?;
    chown(path, Some(file.uid), Some(file.gid))?;
    target.set_permissions(Permissions::from_mode(file.mode))?;
    target.write_all(file.data.bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::fake_engine::{FakeEngine, launch};
    use crate::fixture::task_id;
    use weft_proto::object::Data;
    use weft_proto::spec::{Mount, MountSource, TmpfsSource};

    #[test]
    fn the_files_in_etc_are_writable_and_give_way_to_the_mounts_of_the_service() {
        let engine = FakeEngine::new();
        let files = TaskFiles::open(engine.files()).unwrap();
        let mut launch = TaskLaunch { resolv_conf: "search a".to_owned(), ..launch(task_id(1)) };
        let in_etc = |launch: &TaskLaunch| {
            let mounts = files.write(launch, StartGuard::Runtime).unwrap().into_iter();
            let own = mounts.filter(|mount| mount.target.starts_with("/etc"));
            own.map(|mount| (fs::read_to_string(mount.source).unwrap(), mount.read_only))
                .collect::<Vec<_>>()
        };
        let hostname = format!("{}\n", launch.hostname);
        let all = [&launch.resolv_conf, &launch.hosts, &hostname].map(|text| (text.clone(), false));
        assert_eq!(in_etc(&launch), all);

        let container = launch.image.as_mut().unwrap();
        let source = MountSource::Tmpfs(TmpfsSource::default());
        container.mounts = vec![Mount { target: "/etc/hosts".into(), read_only: false, source }];
        container.options.read_only = true;
        let (target, data) = ("/etc/resolv.conf".into(), Data::new(b"config".to_vec()));
        launch.files = vec![TaskFile { target, uid: 0, gid: 0, mode: 0o444, data }];
        assert_eq!(in_etc(&launch), [(hostname, true), ("config".to_owned(), true)]);
    }
}
