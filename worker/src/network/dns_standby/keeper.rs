//! The daemon's side: keeps the process and its file of names in step with the node's tasks.

use super::{COMMAND, SOCKET};
use crate::network::dns::{NamesOfTasks, TaskNames, save_names};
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

/// Pause between two writes of the file, whose names are as old as this at most.
const SAVE_PAUSE: Duration = Duration::from_secs(1);
/// Pause before a process that ended is started again.
const RESTART_PAUSE: Duration = Duration::from_secs(5);
/// Time for a process to end when it is asked to.
const END_TIMEOUT: Duration = Duration::from_secs(3);

/// Keeps a process ready to answer, until `shutdown`; then it answers. `names` says what the resolvers of the
/// tasks answer with, as soon as they do.
pub async fn keep(
    config: CompanionConfig,
    mut names: watch::Receiver<NamesOfTasks>,
    shutdown: CancellationToken,
) {
    let work = async {
        // Until then, the process of the last daemon answers.
        if names.changed().await.is_err() {
            return;
        }
        end(&config.dir).await;
        let mut process = None;
        loop {
            let saved = names.borrow_and_update().clone().unwrap_or_default();
            if let Err(error) = ready(&config, &mut process, saved).await {
                warn!(%error, "tasks could not look up names if this daemon ended now");
            }
            sleep(SAVE_PAUSE).await;
            tokio::select! {
                changed = names.changed() => if changed.is_err() { return },
                () = ended(&mut process) => sleep(RESTART_PAUSE).await,
            }
        }
    };
    shutdown.run_until_cancelled(work).await;
}

/// A process that stands by.
#[derive(Debug)]
struct Process {
    child: Child,
    /// The other end of its input. Nobody else has it, so it is closed when this daemon ends, and the process
    /// begins to answer.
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

/// Returns when the process has ended.
async fn ended(process: &mut Option<Process>) {
    let Some(running) = process else {
        return std::future::pending().await;
    };
    let status = running.child.wait().await;
    warn!(?status, "the process that stands by for lookups has ended");
    *process = None;
}

/// Ends the process that answered while no daemon did, if there is one.
async fn end(dir: &Path) {
    let Ok(mut process) = UnixStream::connect(dir.join(SOCKET)).await else {
        return;
    };
    // It says nothing, and its end is an error or the end of the stream.
    let _ = timeout(END_TIMEOUT, process.read_u8()).await;
}

/// Ends the process and removes its files: for a node that leaves its cluster. Returns what could not be done.
pub async fn clear(dir: &Path) -> Option<String> {
    end(dir).await;
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Some(format!("{}: {error}", dir.display()))
        }
        Ok(()) | Err(_) => None,
    }
}
