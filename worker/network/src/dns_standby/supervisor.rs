//! The daemon's side: supervises the standby process and keeps its DNS snapshot up to date.

use super::{COMMAND, SOCKET};
use crate::dns::{NamesOfTasks, TaskNames, save_names};
use std::collections::BTreeMap;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};
use tokio::io::AsyncReadExt;
use tokio::net::UnixStream;
use tokio::process::{Child, ChildStdin};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::warn;
use weft_proto::TaskId;
use weft_runtime::companion::CompanionConfig;

/// Minimum interval between writes of the snapshot, and so its maximum staleness.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);
/// Delay before an exited process is restarted.
const RESTART_DELAY: Duration = Duration::from_secs(5);
/// Timeout for a process to exit on request.
const EXIT_TIMEOUT: Duration = Duration::from_secs(3);

/// Keeps a standby process ready until `shutdown`, when it takes over. `names` publishes the DNS
/// data of the tasks' resolvers once they are running.
pub async fn keep(
    config: CompanionConfig,
    mut names: watch::Receiver<NamesOfTasks>,
    shutdown: CancellationToken,
) {
    let work = async {
        // Until then, the previous daemon's standby process serves queries.
        if names.changed().await.is_err() {
            return;
        }
        end(&config.dir).await;
        let mut process = None;
        loop {
            let saved = names.borrow_and_update().clone().unwrap_or_default();
            if let Err(error) = ready(&config, &mut process, saved).await {
                warn!(%error, "no DNS standby: tasks could not resolve names if this daemon stopped now");
            }
            sleep(SAVE_INTERVAL).await;
            tokio::select! {
                changed = names.changed() => if changed.is_err() { return },
                () = ended(&mut process) => sleep(RESTART_DELAY).await,
            }
        }
    };
    shutdown.run_until_cancelled(work).await;
}

/// A standby process.
#[derive(Debug)]
struct Process {
    child: Child,
    /// The write end of its stdin. Only this daemon holds it, so it closes when the daemon exits,
    /// and the process starts serving.
    _alive: Option<ChildStdin>,
}

/// Writes the names, and starts the process if a task needs it.
async fn ready(
    config: &CompanionConfig,
    process: &mut Option<Process>,
    saved: Arc<BTreeMap<TaskId, TaskNames>>,
) -> io::Result<()> {
    if saved.is_empty() && process.is_none() {
        return Ok(());
    }
    if process.is_none() {
        let mut child = config.spawn(COMMAND, &[], Stdio::piped())?;
        *process = Some(Process { _alive: child.stdin.take(), child });
    }
    let dir = config.dir.clone();
    spawn_blocking(move || save_names(&dir, &saved)).await?
}

/// Waits for the process to exit.
async fn ended(process: &mut Option<Process>) {
    let Some(running) = process else {
        return std::future::pending().await;
    };
    let status = running.child.wait().await;
    warn!(?status, "the DNS standby process exited");
    *process = None;
}

/// Stops the process that served queries while no daemon was running, if any.
async fn end(dir: &Path) {
    let Ok(mut process) = UnixStream::connect(dir.join(SOCKET)).await else {
        return;
    };
    // It sends nothing; its exit shows as an error or EOF.
    let _ = timeout(EXIT_TIMEOUT, process.read_u8()).await;
}

/// Stops the process and removes its files when the node leaves its cluster. Returns the error, if
/// any.
pub async fn clear(dir: &Path) -> Option<String> {
    end(dir).await;
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Some(format!("{}: {error}", dir.display()))
        }
        Ok(()) | Err(_) => None,
    }
}
