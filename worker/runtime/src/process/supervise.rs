//! Spawns task supervisors and watches them by pidfd.

use super::adopt::supervisor_running;
use super::{Shared, attached};
use crate::attached::WaitingClient;
use crate::dir_watch::DirWatch;
use crate::pidfd::Process;
use crate::shim::SHIM;
use crate::task_dir::{RunningRecord, TaskDir};
use crate::{RuntimeError, TaskFile, TaskObservation, task_file};
use std::error::Error;
use std::fs::OpenOptions;
use std::io;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;
use tracing::{info, warn};
use weft_proto::TaskId;

/// Polling interval for the record of an adopted supervisor that has not written it yet.
const IDENTITY_INTERVAL: Duration = Duration::from_millis(50);

/// Delay before retrying a failed attempt to watch or tear down a task.
const RETRY: Duration = Duration::from_secs(1);

/// Spawns the supervisor of a task.
pub(super) fn spawn(
    shared: &Shared,
    task: TaskId,
    client: Option<WaitingClient>,
) -> Result<Process, RuntimeError> {
    let program = &shared.config.shim_program;
    let dir = shared.tasks.dir(task)?;
    let files = shared.tasks.take_files(task);
    let spawned = || -> io::Result<Process> {
        let stderr =
            OpenOptions::new().create(true).append(true).mode(0o600).open(dir.shim_stderr())?;
        let stdin = if files.is_empty() { Stdio::null() } else { Stdio::piped() };
        let stdout = client.map_or_else(|| Ok(Stdio::null()), attached::await_streams)?;
        let mut child = Command::new(program)
            .arg0("weft")
            .arg(SHIM)
            .arg(dir.path())
            .env_clear()
            .current_dir("/")
            .stdin(stdin)
            .stdout(stdout)
            .stderr(stderr)
            .spawn()?;
        let handed = send_files(&mut child, &files);
        if handed.is_err() {
            // No watcher would notice its exit.
            let _ = child.kill();
            let _ = child.wait();
        }
        handed
    };
    spawned().map_err(|source| RuntimeError::Supervisor { task, program: program.clone(), source })
}

/// Sends a task's secrets and configs to its supervisor, and returns a handle to that.
fn send_files(child: &mut Child, files: &[TaskFile]) -> io::Result<Process> {
    // The child is not reaped yet, so its PID cannot have been reused.
    let shim =
        Process::open(child.id())?.ok_or_else(|| io::Error::from(io::ErrorKind::NotFound))?;
    if let Some(mut pipe) = child.stdin.take() {
        match pipe.write_all(&task_file::encode(files)?) {
            // The supervisor has exited, and records the reason itself.
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {}
            written => written?,
        }
    }
    Ok(shim)
}

/// Watches a task until it exits. `shim` is its supervisor, if this daemon started it.
pub(super) async fn watch(shared: Arc<Shared>, task: TaskId, mut shim: Option<Process>) {
    let dir = shared.task_dir(task);
    while let Err(error) = wait_for_supervisor(&shared, task, &dir, shim.take()).await {
        // Most likely file descriptors ran out. That is no reason to kill a task.
        warn!(%task, %error, "cannot watch task, retrying");
        sleep(RETRY).await;
    }
    record_exit(&shared, task, &dir).await;
}

/// Waits for the supervisor to exit.
async fn wait_for_supervisor(
    shared: &Shared,
    task: TaskId,
    dir: &TaskDir,
    shim: Option<Process>,
) -> io::Result<()> {
    let shim = match shim {
        Some(shim) => Some(shim),
        None => identify(dir).await?,
    };
    let Some(shim) = shim else { return Ok(()) };
    let ended = shim.ended();
    tokio::pin!(ended);
    tokio::select! {
        done = &mut ended => return done,
        running = wait_until_running(dir) => {
            let pid = running.process.pid;
            info!(%task, pid, "task runs");
            let started_at = running.started_at;
            shared.tasks.set(task, TaskObservation::Running { pid, started_at });
        }
    }
    ended.await
}

/// Opens the supervisor of a task; `None` if it has exited.
async fn identify(dir: &TaskDir) -> io::Result<Option<Process>> {
    loop {
        if let Some(record) = dir.shim()? {
            return Process::reopen(record);
        }
        if !supervisor_running(dir)? {
            return Ok(None);
        }
        sleep(IDENTITY_INTERVAL).await;
    }
}

/// Returns when the task's command was executed. Its directory is only watched until then: a node
/// has more tasks than inotify watches.
async fn wait_until_running(dir: &TaskDir) -> RunningRecord {
    let watch = DirWatch::new(dir.path());
    loop {
        if let Ok(Some(running)) = dir.running() {
            return running;
        }
        watch.changed().await;
    }
}

/// Records a task's exit after its supervisor has exited.
async fn record_exit(shared: &Arc<Shared>, task: TaskId, dir: &TaskDir) {
    loop {
        let (worker, of) = (Arc::clone(shared), dir.clone());
        match shared.ends.run(move || worker.end(&of, task)).await {
            Ok(exit) => {
                info!(%task, %exit, "task ended");
                return shared.tasks.set(task, TaskObservation::Exited(exit));
            }
            Err(error) => {
                let error = &error as &(dyn Error + 'static);
                warn!(%task, error, "cannot tear down task, retrying");
            }
        }
        sleep(RETRY).await;
    }
}
