//! Lists the node's volumes whenever its tasks change, and deletes those that the managers request.

use crate::desired::Desired;
use crate::volumes::{VolumeLink, VolumeRemovals, VolumeReport, directory};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};
use weft_proto::NodeId;
use weft_runtime::Runtime;

/// Maximum number of reported volumes. The managers keep every node's list in memory.
const MAX_VOLUMES: usize = 1_000;
/// Length of the hexadecimal names that container engines give to anonymous volumes. These are not
/// reported.
const ANONYMOUS: usize = 64;
/// Minimum interval between listings, since many tasks may start at the same time.
const LIST_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// Delay before a failed deletion is retried.
const RETRY: Duration = Duration::from_secs(10);

/// Reports the node's volumes to the managers, and deletes removed ones.
#[derive(Debug)]
pub struct VolumeSync {
    /// The node's ID and host name, which names of volumes may contain.
    pub node: (NodeId, String),
    /// Directory with the volumes of process tasks.
    pub dir: PathBuf,
    /// Manages the volumes of containers.
    pub runtime: Arc<dyn Runtime>,
    /// The tasks of this node.
    pub desired: watch::Receiver<Arc<Desired>>,
    /// The connection to the managers.
    pub link: VolumeLink,
}

impl VolumeSync {
    /// Runs until `shutdown`.
    pub async fn run(self, shutdown: CancellationToken) {
        let mut tasks = self.runtime.changes();
        let mut removals = self.link.removals.subscribe();
        while !shutdown.is_cancelled() {
            tasks.mark_unchanged();
            let wanted = removals.borrow_and_update().clone();
            let done = self.round(wanted.as_ref()).await;
            let retry =
                async { if done { std::future::pending().await } else { sleep(RETRY).await } };
            tokio::select! {
                () = shutdown.cancelled() => return,
                Ok(()) = removals.changed() => {}
                () = retry => {}
                Ok(()) = tasks.changed() => tokio::select! {
                    () = shutdown.cancelled() => return,
                    () = sleep(LIST_INTERVAL_MIN) => {}
                },
            }
        }
    }

    /// Runs one round of deleting and listing. Returns false if it must be retried.
    pub(super) async fn round(&self, wanted: Option<&VolumeRemovals>) -> bool {
        let mut report = self.link.report.borrow().clone();
        let mut done = true;
        if let Some(wanted) = wanted {
            report.removed.retain(|id| wanted.contains_key(id));
            let left: Vec<_> =
                wanted.iter().filter(|(id, _)| !report.removed.contains(id)).collect();
            for (id, name) in left {
                if self.is_used(name) {
                    done = false;
                    continue;
                }
                let (dir, of_program, id) = (self.dir.clone(), name.clone(), *id);
                let program = spawn_blocking(move || directory::remove(&dir, id, &of_program));
                let program = match program.await {
                    Ok(removed) => removed.map_err(|error| error.to_string()),
                    Err(broke) => Err(broke.to_string()),
                };
                let removed = match program {
                    Ok(()) => self.runtime.remove_volume(name).await,
                    Err(error) => Err(error),
                };
                match removed {
                    Ok(()) => {
                        info!(volume = %id, name, "volume deleted");
                        report.removed.insert(id);
                        // Remove it from the report now: the next listing may fail, and new tasks
                        // would be scheduled for a volume that is gone.
                        if let Some(names) = &mut report.names {
                            names.remove(name);
                        }
                    }
                    Err(error) => {
                        warn!(volume = %id, name, error, "volume not deleted yet");
                        done = false;
                    }
                }
            }
        }
        match self.list().await {
            Some(names) => report.names = Some(names),
            None => done = false,
        }
        self.tell(report);
        done
    }

    fn tell(&self, report: VolumeReport) {
        self.link.report.send_if_modified(|known| {
            let changed = *known != report;
            *known = report;
            changed
        });
    }

    /// Returns the names of the volumes; `None` if they cannot be listed now.
    async fn list(&self) -> Option<BTreeSet<String>> {
        let mut names = self.runtime.volumes().await?;
        match directory::list(&self.dir) {
            Ok(of_programs) => names.extend(of_programs),
            Err(error) => {
                warn!(dir = %self.dir.display(), %error, "cannot list the volumes");
                return None;
            }
        }
        names.retain(|name| !is_anonymous(name));
        if names.len() > MAX_VOLUMES {
            warn!(
                volumes = names.len(),
                "too many volumes to report: the cluster does not know all of them"
            );
        }
        Some(names.into_iter().take(MAX_VOLUMES).collect())
    }

    /// Returns true if a task that has not terminated here mounts a volume. A task that is no
    /// longer known is assumed to mount every volume.
    fn is_used(&self, name: &str) -> bool {
        let desired = Arc::clone(&self.desired.borrow());
        let place = (self.node.0, self.node.1.as_str());
        let seen = self.runtime.observe();
        seen.iter().filter(|(_, seen)| seen.exit().is_none()).any(|(id, _)| {
            let task = desired.tasks.get(id);
            task.is_none_or(|task| task.uses_volume(name, place))
        })
    }
}

fn is_anonymous(name: &str) -> bool {
    name.len() == ANONYMOUS && name.bytes().all(|c| c.is_ascii_hexdigit())
}
