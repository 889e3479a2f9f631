//! Starts, runs and stops one member of the cluster.

use crate::background::{compaction, heartbeat_timer, watchdog};
use crate::config::RaftConfig;
use crate::data_dir::{OpenedDir, open_dir};
use crate::election::backoff::ElectionPause;
use crate::election::check_quorum::CheckQuorum;
use crate::election::fast;
use crate::election::fast::BrokenStream;
use crate::error::{BootstrapError, StartError};
use crate::fatal_error::Fault;
use crate::log::reversion::WatermarkTracker;
use crate::log::store::{LogReader, LogStore};
use crate::log::writer::Writer;
use crate::member::Member;
use crate::snapshot::SnapshotStore;
use crate::state_machine::{Adapter, StateMachine};
use crate::status::{RaftStatus, Reporter};
use crate::transport::network::Network;
use crate::transport::peers::{Dialer, Peers};
use crate::transport::server::{RaftService, ReversionCheck};
use crate::types::{Peer, Raft, TypeConfig};
use async_recursion::async_recursion as boxed;
use openraft::errors::{Fatal, InitializeError, RaftError};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::timeout;
use weft_proto::ClusterId;
use weft_proto::metrics::Histogram;
use weft_proto::wire::raft_server::RaftServer;

/// One member of the cluster. Clones are handles to the same member. Dropping them does not stop
/// it: [`RaftNode::shutdown`] does.
///
/// # Life cycle
///
/// 1. [`RaftNode::start`] it from its data directory, and serve [`RaftNode::service`].
/// 2. The first member of a cluster calls [`RaftNode::bootstrap`]. For any other, the leader calls
///    [`RaftNode::add_learner`], then [`RaftNode::promote`].
/// 3. Write with [`RaftNode::propose`] on the leader. For a linearizable read, call
///    [`RaftNode::read_index`] on the leader and [`RaftNode::wait_applied`] anywhere.
/// 4. Watch [`RaftNode::failed`]: when it resolves, the process must exit.
/// 5. To leave, the leader calls [`RaftNode::remove`]; the ID and the directory are never used
///    again. To stop temporarily, call [`RaftNode::shutdown`].
#[derive(Clone)]
pub struct RaftNode {
    inner: Arc<Inner>,
}

pub(crate) struct Inner {
    pub(crate) raft: Raft,
    pub(crate) me: Member,
    cluster: ClusterId,
    pub(crate) max_command: usize,
    pub(crate) propose_timeout: Duration,
    status: Arc<watch::Sender<RaftStatus>>,
    pub(crate) progress: Arc<watch::Sender<u64>>,
    pub(crate) marks: Arc<WatermarkTracker>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) stopped: watch::Sender<bool>,
    broken: Arc<watch::Sender<Option<BrokenStream>>>,
    pub(crate) fault: Fault,
    pub(crate) writer: Writer,
    pub(crate) snapshots: Arc<SnapshotStore>,
    pub(crate) log: LogReader,
    pub(crate) pause: Arc<ElectionPause>,
    dir: PathBuf,
    thread: Mutex<Option<JoinHandle<()>>>,
    tasks: Mutex<JoinSet<()>>,
}

impl fmt::Debug for RaftNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RaftNode")
            .field("me", &self.inner.me)
            .field("cluster", &self.inner.cluster)
            .finish_non_exhaustive()
    }
}

impl Inner {
    pub(crate) fn status(&self) -> RaftStatus {
        self.status.borrow().clone()
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.status.borrow().is_leader
    }

    /// Returns the length of the leader's lease.
    pub(crate) fn lease(&self) -> Duration {
        self.status.borrow().lease
    }

    /// Returns why this member has stopped: the first fault explains more than its consequences.
    pub(crate) fn stop_reason(&self, fatal: &Fatal<TypeConfig>) -> String {
        self.fault.get().unwrap_or_else(|| fatal.to_string())
    }
}

impl RaftNode {
    /// Starts this member from its data directory: restores the snapshot, replays the committed
    /// entries after it, then takes part. A member with an empty directory waits for
    /// [`RaftNode::bootstrap`], or until a leader adds it. Must be called in a tokio runtime, on
    /// which its tasks run until it is shut down.
    #[boxed]
    pub async fn start(
        config: RaftConfig,
        app: Arc<dyn StateMachine>,
        dialer: Arc<dyn Dialer>,
    ) -> Result<RaftNode, StartError> {
        let settings = config.clone();
        let opened = spawn_blocking(move || open_dir(&settings)).await.map_err(|panic| {
            StartError::Recover { reason: format!("opening the directory panicked: {panic}") }
        })??;
        RaftNode::start_opened(config, opened, app, dialer).await
    }

    pub(crate) async fn start_opened(
        config: RaftConfig,
        opened: OpenedDir,
        app: Arc<dyn StateMachine>,
        dialer: Arc<dyn Dialer>,
    ) -> Result<RaftNode, StartError> {
        let settings = config.engine().map_err(StartError::Config)?;
        let fault = Fault::new();
        let (writer, thread) = Writer::start(opened.engine, fault.clone())
            .map_err(|source| StartError::WriteLog { source })?;
        let lease = config.timing.election_max;
        let status = Arc::new(watch::Sender::new(RaftStatus::initial(config.me, lease)));
        let progress = Arc::new(watch::Sender::new(0));
        let marks = Arc::new(WatermarkTracker::default());
        let peers = Arc::new(Peers::new(
            config.me.raft_id,
            config.cluster,
            Arc::clone(&dialer),
            CheckQuorum::new(status.subscribe(), writer.latency().clone()),
            Arc::clone(&marks),
            lease * 2,
            writer.latency().clone(),
        ));
        let pause = Arc::new(ElectionPause::default());
        let snapshot =
            opened.snapshots.current().and_then(|it| it.meta.last_log_id).map(|last| last.index);
        let log = LogStore::new(opened.loaded, snapshot, writer.clone(), Arc::clone(&pause));
        let reader = log.reader();
        let raft = Raft::new(
            config.me.raft_id,
            Arc::new(settings),
            Network { peers: Arc::clone(&peers) },
            log,
            Adapter::new(
                app,
                Arc::clone(&opened.snapshots),
                Arc::clone(&marks),
                Arc::clone(&progress),
            ),
        )
        .await;
        let raft = match raft {
            Ok(raft) => raft,
            Err(fatal) => {
                // The directory must be unlocked again when this returns.
                writer.stop();
                if let Some(thread) = thread {
                    join(thread).await;
                }
                return Err(StartError::Recover { reason: fatal.to_string() });
            }
        };
        let reporter =
            Reporter::new(raft.clone(), Arc::clone(&status), Arc::clone(&peers), fault.clone())
                .await;
        let mut tasks = JoinSet::new();
        tasks.spawn(reporter.run());
        let inner = Arc::new(Inner {
            raft,
            me: config.me,
            cluster: config.cluster,
            max_command: config.max_command,
            propose_timeout: config.propose_timeout,
            status,
            progress,
            marks,
            peers,
            stopped: watch::Sender::new(false),
            broken: Arc::new(watch::Sender::new(None)),
            fault,
            writer,
            snapshots: opened.snapshots,
            log: reader,
            pause: Arc::clone(&pause),
            dir: config.dir.clone(),
            thread: Mutex::new(thread),
            tasks: Mutex::new(tasks),
        });
        pause.attach(Arc::downgrade(&inner));
        inner.tasks.lock().spawn(async move { pause.run().await });
        let watchdog = watchdog::run(Arc::downgrade(&inner), config.slow_disk, config.dead_disk);
        inner.tasks.lock().spawn(watchdog);
        inner.tasks.lock().spawn(inner.writer.clone().sync_when_idle());
        let compaction = compaction::run(Arc::downgrade(&inner));
        inner.tasks.lock().spawn(compaction);
        let heartbeat_timer = heartbeat_timer::run(
            Arc::downgrade(&inner),
            inner.status.subscribe(),
            config.timing.heartbeat,
        );
        inner.tasks.lock().spawn(heartbeat_timer);
        let election =
            fast::run(Arc::downgrade(&inner), inner.broken.subscribe(), config.timing, dialer);
        inner.tasks.lock().spawn(election);
        tracing::info!(me = %config.me, cluster = %config.cluster, dir = %config.dir.display(), timing = ?config.timing, "consensus member started");
        Ok(RaftNode { inner })
    }

    pub(crate) fn inner(&self) -> &Inner {
        &self.inner
    }

    pub(crate) fn from_inner(inner: Arc<Inner>) -> Self {
        RaftNode { inner }
    }

    /// Returns this member as it was started; the replicated membership may have a newer address.
    pub fn me(&self) -> Member {
        self.inner.me
    }

    /// Returns the gRPC service that other members call. The caller serves it and must only admit
    /// managers of the cluster.
    pub fn service(&self) -> RaftServer<RaftService> {
        RaftService::server(
            self.inner.raft.clone(),
            self.inner.me.raft_id,
            self.inner.cluster,
            Arc::clone(&self.inner.snapshots),
            Arc::clone(&self.inner.broken),
            ReversionCheck {
                log: self.inner.log.clone(),
                snapshots: Arc::clone(&self.inner.snapshots),
                dir: self.inner.dir.clone(),
                fault: self.inner.fault.clone(),
            },
        )
    }

    /// Bootstraps a new cluster with this member alone, and waits until it leads.
    #[boxed]
    pub async fn bootstrap(&self) -> Result<(), BootstrapError> {
        let inner = &self.inner;
        let members = BTreeMap::from([(inner.me.raft_id, Peer::from(inner.me))]);
        inner.raft.initialize(members).await.map_err(|error| match error {
            RaftError::APIError(
                InitializeError::NotAllowed(_)
                | InitializeError::NotInMembers(_)
                | InitializeError::InvalidMembership(_),
            ) => BootstrapError::AlreadyInitialised,
            RaftError::Fatal(fatal) => {
                BootstrapError::Stopped { reason: inner.stop_reason(&fatal) }
            }
        })?;
        // A sole member is elected immediately; if the disk is slow, the first proposal waits
        // instead.
        let mut status = self.status();
        let leading = status.wait_for(|status| status.is_leader);
        drop(timeout(inner.propose_timeout, leading).await);
        Ok(())
    }

    /// Subscribes to this member's status. Changes of [`RaftStatus::quorum_acked`] and
    /// [`RaftStatus::followers`] alone do not wake subscribers.
    pub fn status(&self) -> watch::Receiver<RaftStatus> {
        self.inner.status.subscribe()
    }

    /// Resolves with the reason if this member fails. The process must then exit: the state of the
    /// disk is unknown until the next start.
    #[boxed]
    pub async fn failed(&self) -> String {
        self.inner.fault.reported().await
    }

    /// Returns the latency histogram of log writes, including their syncs.
    pub fn write_times(&self) -> &Histogram {
        self.inner.writer.times()
    }

    /// Returns the bytes of entries that were added to the log since this member started.
    pub fn bytes_logged(&self) -> u64 {
        self.inner.log.appended_bytes()
    }

    /// Returns the size of the newest snapshot in bytes; 0 before the first.
    pub fn snapshot_bytes(&self) -> u64 {
        let newest = self.inner.snapshots.current();
        newest.map_or(0, |newest| newest.size)
    }

    /// Triggers a snapshot; does nothing while one is being built. Returns before it is complete;
    /// see [`RaftStatus::snapshot`].
    #[boxed]
    pub async fn build_snapshot(&self) {
        // An error means that the member has stopped, which the status reports.
        drop(self.inner.raft.trigger().snapshot().await);
    }

    /// Stops this member: nothing is written any more and the data directory is unlocked when this
    /// returns. Waits for writes in flight. Idempotent.
    #[boxed]
    pub async fn shutdown(&self) {
        let inner = &self.inner;
        // An error means that its task was gone already.
        drop(inner.raft.shutdown().await);
        inner.stopped.send_replace(true);
        inner.tasks.lock().abort_all();
        inner.writer.stop();
        let thread = inner.thread.lock().take();
        if let Some(thread) = thread {
            join(thread).await;
        }
    }
}

/// Waits for a thread without blocking the runtime.
async fn join(thread: JoinHandle<()>) {
    // A panic of the thread has been reported as a fault by the thread itself.
    drop(spawn_blocking(move || thread.join()).await);
}
