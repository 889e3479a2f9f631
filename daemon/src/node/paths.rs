//! Defines the directories and files of a daemon.

use crate::node::agent_key::AgentKey;
use anyhow::{Context, bail};
use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg};
use std::fs::{DirBuilder, File};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use weft_manager::run::Vault;
use weft_proto::defaults;
use weft_worker_network::router_ports;

/// How long to wait for the lock of a daemon that is exiting.
const LOCK_TIMEOUT: Duration = Duration::from_secs(5);

/// Directories of a daemon.
#[derive(Clone, Debug)]
pub(crate) struct Paths {
    /// Persistent state: identity, log, assignments, tasks.
    pub(crate) state_dir: PathBuf,
    /// Runtime state: socket, network namespaces.
    pub(crate) run_dir: PathBuf,
}

impl Paths {
    /// Creates both directories, accessible to the owner only: they hold keys and sockets.
    pub(crate) fn prepare(&self) -> anyhow::Result<()> {
        for dir in [&self.state_dir, &self.run_dir] {
            let mut builder = DirBuilder::new();
            builder.recursive(true).mode(0o700);
            builder.create(dir).with_context(|| {
                format!(
                    "cannot create {}: run the daemon as root, or choose other directories with \
                     --state-dir and --run-dir",
                    dir.display()
                )
            })?;
        }
        Ok(())
    }

    /// Resolves symbolic links in the state directory's path. Tasks mount volumes by that path from
    /// a different root, where a link would resolve differently.
    pub(crate) fn resolved(self) -> anyhow::Result<Self> {
        let state_dir = self
            .state_dir
            .canonicalize()
            .with_context(|| format!("cannot resolve {}", self.state_dir.display()))?;
        Ok(Self { state_dir, ..self })
    }

    /// Socket on which the HTTP router serves its metrics.
    pub(crate) fn router_metrics(&self) -> PathBuf {
        router_ports::dir_below(&self.run_dir).join("metrics.sock")
    }

    /// Locks the state directory against other daemons. A daemon that was just killed may hold the
    /// lock until its writes have finished.
    pub(crate) async fn lock(&self) -> anyhow::Result<Flock<File>> {
        let path = self.state_dir.join("daemon.lock");
        let deadline = Instant::now() + LOCK_TIMEOUT;
        loop {
            let file = File::create(&path).with_context(|| format!("create {}", path.display()))?;
            match Flock::lock(file, FlockArg::LockExclusiveNonblock) {
                Ok(lock) => return Ok(lock),
                Err((_, Errno::EWOULDBLOCK)) if Instant::now() < deadline => {
                    sleep(LOCK_TIMEOUT / 50).await;
                }
                Err((_, errno)) => bail!(
                    "another daemon uses {} ({errno}): stop it first, or choose another \
                     --state-dir",
                    self.state_dir.display()
                ),
            }
        }
    }

    pub(crate) fn socket(&self) -> PathBuf {
        self.run_dir.join(defaults::SOCKET_NAME)
    }

    /// Socket of the Docker API.
    pub(crate) fn docker_socket(&self) -> PathBuf {
        self.run_dir.join(defaults::DOCKER_SOCKET_NAME)
    }

    pub(crate) fn identity(&self) -> PathBuf {
        self.state_dir.join("identity")
    }

    pub(crate) fn log(&self) -> PathBuf {
        self.state_dir.join("raft")
    }

    /// Data of the images that a manager stores. A restore keeps it, since backups do not have it.
    pub(crate) fn images(&self) -> PathBuf {
        self.state_dir.join(defaults::IMAGE_DIR)
    }

    /// New log, built to replace the current one.
    pub(crate) fn new_log(&self) -> PathBuf {
        self.state_dir.join("raft.new")
    }

    /// Working copy of the log, which a recovery may modify.
    pub(crate) fn spare_log(&self) -> PathBuf {
        self.state_dir.join("raft.work")
    }

    /// Log that a recovery replaced, or that a removed manager had.
    pub(crate) fn old_log(&self) -> PathBuf {
        self.state_dir.join("raft.old")
    }

    pub(crate) fn node_file(&self) -> PathBuf {
        self.state_dir.join("node.json")
    }

    /// Deletes the state of the cluster that this node left.
    pub(crate) fn forget(&self, vault: &Vault) -> anyhow::Result<()> {
        remove_file(&self.node_file())?;
        for dir in [self.log(), self.new_log(), self.spare_log(), self.identity()] {
            remove_dir(&dir)?;
        }
        // Last: a log without its key would be rejected, while a key without a log is reused.
        AgentKey::new(&self.state_dir, &self.run_dir)
            .destroy()
            .context("cannot remove the key of the saved assignments")?;
        vault.destroy().context("cannot remove the keys of the Raft log")
    }

    /// Reports whether the tasks should stop with the daemon, and consumes the marker file. The
    /// package creates the marker before it is uninstalled, since no daemon would adopt the tasks.
    pub(crate) fn take_stop_tasks_marker(&self) -> bool {
        std::fs::remove_file(self.run_dir.join("end-tasks")).is_ok()
    }

    /// Deletes the leftovers of an unfinished recovery.
    pub(crate) fn sweep(&self) -> anyhow::Result<()> {
        remove_dir(&self.new_log())?;
        remove_dir(&self.spare_log())
    }

    /// Archives the log. It is not deleted, since it may hold the only copy of some data.
    pub(crate) fn retire_log(&self) -> anyhow::Result<()> {
        if !self.log().exists() {
            return Ok(());
        }
        remove_dir(&self.old_log())?;
        rename(&self.log(), &self.old_log())
    }

    /// Replaces the log with the new one, and archives the old one. Idempotent after a crash at any
    /// point.
    pub(crate) fn switch_log(&self) -> anyhow::Result<()> {
        if !self.new_log().exists() {
            return Ok(());
        }
        self.retire_log()?;
        rename(&self.new_log(), &self.log())
    }
}

/// Removes a directory recursively, if it exists.
pub(crate) fn remove_dir(dir: &Path) -> anyhow::Result<()> {
    match std::fs::remove_dir_all(dir) {
        Err(err) if err.kind() != std::io::ErrorKind::NotFound => {
            Err(err).with_context(|| format!("remove {}", dir.display()))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Renames durably, with an fsync of the directory.
fn rename(from: &Path, to: &Path) -> anyhow::Result<()> {
    let parent = to.parent().unwrap_or(to);
    std::fs::rename(from, to)
        .and_then(|()| File::open(parent)?.sync_all())
        .with_context(|| format!("rename {} to {}", from.display(), to.display()))
}

/// Copies a directory recursively.
pub(crate) fn copy_dir(from: &Path, to: &Path) -> std::io::Result<()> {
    std::fs::create_dir(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_dir(&entry.path(), &target)?;
        } else {
            std::fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

fn remove_file(path: &Path) -> anyhow::Result<()> {
    match std::fs::remove_file(path) {
        Err(err) if err.kind() != std::io::ErrorKind::NotFound => {
            Err(err).with_context(|| format!("remove {}", path.display()))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn paths(dir: &Path) -> Paths {
        Paths { state_dir: dir.to_owned(), run_dir: dir.join("run") }
    }

    fn make(dir: &Path, word: &str) {
        std::fs::create_dir_all(dir.join("in")).unwrap();
        std::fs::write(dir.join("in/word"), word).unwrap();
    }

    fn word(dir: &Path) -> Option<String> {
        std::fs::read_to_string(dir.join("in/word")).ok()
    }

    #[test]
    fn switching_logs_completes_an_interrupted_switch() {
        let dir = tempfile::tempdir().unwrap();
        let paths = paths(dir.path());
        for started in [false, true] {
            make(&paths.log(), "one");
            make(&paths.new_log(), "two");
            if started {
                paths.retire_log().unwrap();
            }
            paths.switch_log().unwrap();
            paths.switch_log().unwrap();
            assert_eq!(word(&paths.log()).as_deref(), Some("two"));
            assert_eq!(word(&paths.old_log()).as_deref(), Some("one"));
            assert!(!paths.new_log().exists());
        }
    }

    #[test]
    fn the_uninstall_marker_is_consumed_once() {
        let dir = tempfile::tempdir().unwrap();
        let paths = paths(dir.path());
        assert!(!paths.take_stop_tasks_marker());
        std::fs::create_dir(&paths.run_dir).unwrap();
        std::fs::write(paths.run_dir.join("end-tasks"), "").unwrap();
        assert!(paths.take_stop_tasks_marker());
        assert!(!paths.take_stop_tasks_marker());
    }

    #[test]
    fn a_symlinked_state_directory_is_resolved() {
        let dir = tempfile::tempdir().unwrap();
        let (disk, link) = (dir.path().join("disk"), dir.path().join("weft"));
        std::fs::create_dir(&disk).unwrap();
        std::os::unix::fs::symlink(&disk, &link).unwrap();
        let linked = paths(&link);
        linked.prepare().unwrap();
        let resolved = linked.resolved().unwrap();
        assert_eq!(resolved.state_dir, disk.canonicalize().unwrap());
        assert_eq!(resolved.run_dir, link.join("run"));
    }

    #[test]
    fn a_copy_is_complete_and_a_sweep_removes_it() {
        let dir = tempfile::tempdir().unwrap();
        let paths = paths(dir.path());
        make(&paths.log(), "one");
        copy_dir(&paths.log(), &paths.spare_log()).unwrap();
        assert_eq!(word(&paths.spare_log()).as_deref(), Some("one"));
        paths.sweep().unwrap();
        paths.sweep().unwrap();
        assert!(paths.log().exists() && !paths.spare_log().exists());
    }
}
