//! Persists the latest assignments to disk, debounced.

use crate::storage::Storage;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{error, info};
use weft_desired::Desired;
use weft_proto::error_chain::error_chain;

/// Changes within this period are written together: an fsync takes milliseconds, and after a lost
/// write the cluster simply resends the assignments.
const DEBOUNCE: Duration = Duration::from_millis(100);
/// Delay before a failed write is retried.
const RETRY: Duration = Duration::from_secs(2);
/// Minimum interval between writes that only change the revision. The revision advances with every
/// change in the cluster, and the disk is often shared with a manager's Raft log.
const REVISION_ONLY_INTERVAL: Duration = Duration::from_secs(30);

/// Saves every change of `desired`, and a last time at `shutdown`. `saved` is the state already on
/// disk, with revision 0 if there is none.
pub async fn persist_assignments(
    storage: Arc<dyn Storage>,
    mut desired: watch::Receiver<Arc<Desired>>,
    mut saved: Arc<Desired>,
    shutdown: CancellationToken,
) {
    let mut written = Instant::now();
    let mut trouble = None;
    while !shutdown.is_cancelled() {
        let pause = match trouble {
            None => {
                tokio::select! {
                    () = shutdown.cancelled() => break,
                    changed = desired.changed() => if changed.is_err() { break },
                }
                DEBOUNCE
            }
            Some(_) => RETRY,
        };
        tokio::select! {
            () = shutdown.cancelled() => break,
            () = tokio::time::sleep(pause) => {}
        }
        let now = Arc::clone(&desired.borrow_and_update());
        if now.is_like(&saved) && written.elapsed() < REVISION_ONLY_INTERVAL {
            trouble = None;
            continue;
        }
        save(&*storage, &mut desired, &mut saved, &mut trouble).await;
        written = Instant::now();
    }
    save(&*storage, &mut desired, &mut saved, &mut trouble).await;
}

async fn save(
    storage: &dyn Storage,
    desired: &mut watch::Receiver<Arc<Desired>>,
    saved: &mut Arc<Desired>,
    trouble: &mut Option<String>,
) {
    let now = Arc::clone(&desired.borrow_and_update());
    // After a setback of the managers, revisions repeat.
    if (now.revision, &now.receipt) == (saved.revision, &saved.receipt) {
        return;
    }
    let revision = now.revision;
    let outcome = storage.save_assignments(Arc::clone(&now)).await;
    let problem = outcome.err().map(|error| error_chain(&error));
    match &problem {
        None => {
            *saved = now;
            if trouble.is_some() {
                info!(revision, "assignments are saved again");
            }
        }
        Some(text) if problem != *trouble => {
            error!(error = %text, "a restart without managers would lose the newest assignments");
        }
        Some(_) => {}
    }
    *trouble = problem;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{desired, task};
    use crate::storage::StateDir;

    #[tokio::test]
    async fn the_last_change_is_saved_on_graceful_shutdown() {
        let dir = tempfile::tempdir().unwrap();
        let storage = Arc::new(StateDir::new(dir.path(), None));
        let (sender, receiver) = watch::channel(Arc::default());
        let stop = CancellationToken::new();
        let keeper = tokio::spawn(persist_assignments(
            storage.clone(),
            receiver,
            Arc::default(),
            stop.clone(),
        ));
        sender.send_replace(Arc::new(desired(1, [])));
        sender.send_replace(Arc::new(desired(2, [task(1)])));
        stop.cancel();
        keeper.await.unwrap();
        assert_eq!(storage.assignments(), desired(2, [task(1)]));
    }

    #[tokio::test]
    async fn changes_are_on_disk_soon() {
        let dir = tempfile::tempdir().unwrap();
        let storage = Arc::new(StateDir::new(dir.path(), None));
        let (sender, receiver) = watch::channel(Arc::default());
        let keeper = tokio::spawn(persist_assignments(
            storage.clone(),
            receiver,
            Arc::default(),
            CancellationToken::new(),
        ));
        sender.send_replace(Arc::new(desired(3, [task(1)])));
        let saved = async {
            while storage.assignments() != desired(3, [task(1)]) {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(20), saved).await.unwrap();
        keeper.abort();
    }

    #[tokio::test(start_paused = true)]
    async fn a_change_of_the_revision_alone_is_not_written_immediately() {
        let dir = tempfile::tempdir().unwrap();
        let storage = Arc::new(StateDir::new(dir.path(), None));
        let first = Arc::new(desired(1, [task(1)]));
        storage.save_assignments(Arc::clone(&first)).await.unwrap();
        let (sender, receiver) = watch::channel(Arc::clone(&first));
        let stop = CancellationToken::new();
        let keeper =
            tokio::spawn(persist_assignments(storage.clone(), receiver, first, stop.clone()));
        for revision in 2..20 {
            sender.send_replace(Arc::new(desired(revision, [task(1)])));
            tokio::time::sleep(DEBOUNCE * 2).await;
        }
        assert_eq!(storage.assignments(), desired(1, [task(1)]));
        stop.cancel();
        keeper.await.unwrap();
        assert_eq!(storage.assignments(), desired(19, [task(1)]), "the end tells it");
    }
}
