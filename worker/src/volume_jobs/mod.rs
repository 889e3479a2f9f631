//! Carries out this node's part in moves, standbys, backups and restores.
//!
//! The runner fetches the node's orders, and gives each job a thread, since all of its work blocks on
//! disks or on restic. A duty starts over whenever the daemon does, and ends when the job no longer
//! asks for it.

mod backup;
mod consistent_copy;
mod dump;
mod forget;
mod job;
mod list;
mod managers;
mod memory_dirs;
mod next_step;
mod peer_connection;
mod receive;
mod reclaim_space;
mod repository;
mod rest_server;
mod restore;
mod send;
mod state_backup;
mod switch;
mod verify;

pub(crate) use managers::ManagerCalls;
pub(crate) use memory_dirs::MemoryDirs;

use crate::volume_jobs::next_step::Duty;
use crate::volumes::{DataRequests, NodeData};
use job::{Job, Order};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};
use tokio::sync::{Notify, watch};
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};
use weft_proto::time::Clock;
use weft_proto::{NodeId, VolumeJobId};
use weft_runtime::Runtime;

/// Interval at which a node with jobs fetches its orders, in case it has missed a change.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Interval at which spares are checked for their expiry.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);

/// What jobs work with.
pub(crate) struct JobSetting {
    pub(crate) me: NodeId,
    pub(crate) state_dir: PathBuf,
    pub(crate) run_dir: PathBuf,
    pub(crate) data: Arc<NodeData>,
    pub(crate) runtime: Arc<dyn Runtime>,
    pub(crate) managers: ManagerCalls,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) memory: MemoryDirs,
    /// Held during a pause. Two jobs may pause one task, and the first to end would thaw it.
    pub(crate) pausing: parking_lot::Mutex<()>,
}

/// A duty that has a thread, or had one.
struct Started {
    duty: Duty,
    order: watch::Sender<Arc<Order>>,
    cancel: CancellationToken,
    ended: CancellationToken,
}

pub(crate) struct JobRunner {
    setting: Arc<JobSetting>,
    started: BTreeMap<VolumeJobId, Started>,
    /// Notified when a thread has ended.
    ended: Arc<Notify>,
    sweep: Option<JoinHandle<()>>,
}

impl JobRunner {
    pub(crate) fn new(setting: JobSetting) -> Self {
        let setting = Arc::new(setting);
        JobRunner { setting, started: BTreeMap::new(), ended: Arc::default(), sweep: None }
    }

    /// Runs until `shutdown`.
    pub(crate) async fn run(
        mut self,
        mut requests: watch::Receiver<Option<DataRequests>>,
        shutdown: CancellationToken,
    ) {
        // The digest for which the managers last had no orders.
        let mut idle_at = Some(0);
        let rounds = async {
            reclaim_space::after_crash(&self.setting.data).await;
            loop {
                let digest = requests.borrow_and_update().as_ref().map_or(0, |it| it.jobs);
                let is_busy = idle_at != Some(digest)
                    || !self.started.is_empty()
                    || self.setting.data.is_waiting_for_jobs().await;
                if is_busy {
                    idle_at = self.round(&shutdown).await.then_some(digest);
                }
                self.sweep();
                tokio::select! {
                    _ = requests.wait_for(|it| it.as_ref().map_or(0, |it| it.jobs) != digest) => {}
                    () = self.ended.notified() => {}
                    () = sleep(if is_busy { POLL_INTERVAL } else { SWEEP_INTERVAL }) => {}
                }
            }
        };
        shutdown.run_until_cancelled(rounds).await;
        // No task may stay frozen, and no restic may outlive the node's membership.
        for started in self.started.values() {
            drop(tokio::time::timeout(POLL_INTERVAL, started.ended.cancelled()).await);
        }
        self.free_memory(BTreeSet::new()).await;
    }

    async fn free_memory(&self, open: BTreeSet<VolumeJobId>) {
        let setting = Arc::clone(&self.setting);
        drop(spawn_blocking(move || setting.memory.keep_only(&open)).await);
    }

    /// Fetches the orders and follows them. Returns true if there are none.
    async fn round(&mut self, shutdown: &CancellationToken) -> bool {
        let orders = match self.setting.managers.orders().await {
            Ok(orders) => orders,
            Err(error) => {
                debug!(error, "cannot fetch the volume jobs");
                return false;
            }
        };
        let me = self.setting.me;
        let find = |id: VolumeJobId| orders.iter().find(|order| order.job.id == id);
        self.started.retain(|id, started| {
            match find(*id).filter(|order| Duty::of(order, me) == Some(started.duty)) {
                Some(order) => _ = started.order.send_replace(Arc::clone(order)),
                None => started.cancel.cancel(),
            }
            !(started.cancel.is_cancelled() && started.ended.is_cancelled())
        });
        for order in &orders {
            let is_in_the_way = |(id, started): (&VolumeJobId, &Started)| {
                let other = &started.order.borrow().job;
                let shares = other.names().any(|name| order.job.has(name))
                    && !other.is_listing()
                    && !order.job.is_listing();
                *id == order.job.id || shares && !started.ended.is_cancelled()
            };
            if let Some(duty) =
                Duty::of(order, me).filter(|_| !self.started.iter().any(is_in_the_way))
            {
                let started = self.start(duty, order, shutdown.child_token());
                self.started.insert(order.job.id, started);
            }
        }
        // The seal of a finished job is still needed if its order is to clean up.
        let holds =
            |id| find(id).is_some_and(|order| order.job.holds_tasks() || !order.job.is_active());
        let expected = |name: &str| {
            orders.iter().any(|order| order.job.has(name))
                || self.started.values().any(|started| started.order.borrow().job.has(name))
        };
        if let Err(error) = self.setting.data.release(holds, expected).await {
            warn!(error, "cannot release the volumes of finished jobs");
        }
        let open = orders.iter().map(|order| order.job.id).chain(self.started.keys().copied());
        self.free_memory(open.collect()).await;
        orders.is_empty()
    }

    fn start(&self, duty: Duty, order: &Arc<Order>, cancel: CancellationToken) -> Started {
        let (order, ended) = (watch::Sender::new(Arc::clone(order)), CancellationToken::new());
        let job = Job::new(Arc::clone(&self.setting), order.subscribe(), cancel.clone());
        let (guard, wake) = (ended.clone().drop_guard(), Arc::clone(&self.ended));
        // Not one of the runtime's threads: restic is killed when the thread that started it ends.
        let spawned = std::thread::Builder::new().name("volume-job".to_owned()).spawn(move || {
            duty.perform(&job);
            drop((job, guard));
            wake.notify_one();
        });
        if let Err(error) = spawned {
            warn!(%error, "cannot start a volume job");
            cancel.cancel();
        }
        Started { duty, order, cancel, ended }
    }

    /// Tidies the spares up, in the background.
    fn sweep(&mut self) {
        if self.sweep.as_ref().is_some_and(|sweep| !sweep.is_finished()) {
            return;
        }
        let (data, now) = (Arc::clone(&self.setting.data), self.setting.clock.timestamp());
        self.sweep = Some(tokio::spawn(async move { reclaim_space::sweep(&data, now).await }));
    }
}

/// Removes a directory with all that it has, if it exists.
fn remove_dir(dir: &std::path::Path) -> io::Result<()> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}
