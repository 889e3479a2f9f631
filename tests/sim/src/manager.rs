//! Runs a real manager, without certificates, on an in-memory disk and network.

use crate::injected_bug::{BuggyProposer, InjectedBug};
use crate::net::{Incarnation, Net, SimAddr};
use crate::replica_check::{CheckedMachine, ReplicaCheck};
use crate::rng::SimRng;
use crate::violations::Violations;
use futures::future::BoxFuture;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, SystemTime};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::Request;
use tonic::service::InterceptorLayer;
use tonic::transport::{Channel, Server};
use weft_manager::api::ControlService;
use weft_manager::consensus::StoreMachine;
use weft_manager::consensus::propose::Proposer;
use weft_manager::run::{Assembly, AssemblyConfig};
use weft_manager::store::Store;
use weft_pki::{NodeIdentity, PeerIdentity};
use weft_proto::time::Clock;
use weft_proto::{ClusterId, NodeId, Role};
use weft_raft::sim::SimDisk;
use weft_raft::{Dialer, Member, RaftConfig, RaftId, RaftNode};

/// Log entries between two snapshots: few, so that lagging members need a snapshot.
const SNAPSHOT_EVERY: u64 = 100;
/// Log entries kept after a snapshot.
const KEEP: u64 = 10;

/// Cluster ID of all simulations.
pub fn cluster_id() -> ClusterId {
    ClusterId::from_entropy(42)
}

/// Node ID of a machine.
pub fn node_id(place: SimAddr) -> NodeId {
    NodeId::from_entropy(u128::from(place.0))
}

/// Socket address that stands for a machine.
pub fn addr(place: SimAddr) -> SocketAddr {
    SocketAddr::from((place.first_ip(), 2377))
}

/// The inverse of [`addr`].
pub fn sim_addr_of(addr: SocketAddr) -> Option<SimAddr> {
    match addr {
        SocketAddr::V4(v4) => Some(SimAddr(v4.ip().octets()[3].into())),
        SocketAddr::V6(_) => None,
    }
}

/// Simulated wall clock, with an adjustable skew.
#[derive(Debug)]
pub struct SimClock {
    begun: Instant,
    /// Clock skew in milliseconds.
    pub skew_ms: AtomicI64,
}

impl SimClock {
    /// A clock without skew.
    pub fn new(begun: Instant) -> SimClock {
        let skew_ms = AtomicI64::new(0);
        SimClock { begun, skew_ms }
    }
}

impl Clock for SimClock {
    fn now(&self) -> SystemTime {
        // Starts in 2033, so that no skew reaches back before the epoch.
        let right = SystemTime::UNIX_EPOCH + Duration::from_secs(2_000_000_000);
        let skew = self.skew_ms.load(Ordering::Relaxed);
        let right = right + self.begun.elapsed();
        let by = Duration::from_millis(skew.unsigned_abs());
        if skew < 0 { right - by } else { right + by }
    }
}

struct SimDialer(Incarnation);

impl Dialer for SimDialer {
    fn channel(&self, member: &Member) -> Channel {
        self.0.channel(SimAddr(member.raft_id.0))
    }

    fn connection_refused(&self, member: &Member) -> BoxFuture<'static, bool> {
        Box::pin(self.0.clone().refuses(SimAddr(member.raft_id.0)))
    }
}

/// A manager's machine, which outlives the manager's process.
#[derive(Debug)]
pub struct ManagerHost {
    /// Network address, which is also its Raft node ID.
    pub place: SimAddr,
    /// Its disk.
    pub disk: SimDisk,
    slowest_sync: u64,
    /// Its clock.
    pub clock: Arc<SimClock>,
    /// The running manager, if any.
    pub running: Option<RunningManager>,
    dir: PathBuf,
    started: u64,
    net: Net,
    rng: SimRng,
    replica_check: ReplicaCheck,
    violations: Violations,
    bug: InjectedBug,
}

/// A running manager. Clones share it.
#[derive(Clone)]
pub struct RunningManager {
    /// Raft node.
    pub raft: RaftNode,
    /// Replica of the state.
    pub store: Arc<Store>,
    /// Proposer for changes and reads.
    pub proposer: Arc<dyn Proposer>,
    /// The service for users.
    pub control: Arc<ControlService>,
    /// Cancelled when the process dies.
    pub dead: CancellationToken,
    /// Name of this process, with its number of restarts.
    pub who: String,
    /// Its handle for using the network.
    pub life: Incarnation,
    tasks: Arc<parking_lot::Mutex<JoinSet<()>>>,
}

impl std::fmt::Debug for RunningManager {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Running").field("who", &self.who).finish_non_exhaustive()
    }
}

/// What a manager had on its disk at some time.
#[derive(Debug)]
pub struct DiskImage {
    log: SimDisk,
    snapshot: Option<Vec<u8>>,
}

/// Environment shared by all machines of a run.
#[derive(Clone, Debug)]
pub struct SimEnv {
    /// The network.
    pub net: Net,
    /// Compares the replicas.
    pub replica_check: ReplicaCheck,
    /// Collects violated invariants.
    pub violations: Violations,
    /// Parent of the managers' directories.
    pub dir: PathBuf,
    /// Injected bug.
    pub bug: InjectedBug,
    /// Longest sync of a disk without faults, in milliseconds.
    pub slowest_sync: u64,
    /// Start of the run.
    pub begun: Instant,
}

impl ManagerHost {
    /// Creates a machine whose manager does not run yet.
    pub fn new(place: SimAddr, env: &SimEnv, rng: &SimRng) -> ManagerHost {
        let rng = rng.fork();
        let disk = SimDisk::new();
        disk.set_lying(env.bug == InjectedBug::AcknowledgesBeforeSync);
        let host = ManagerHost {
            place,
            disk,
            slowest_sync: env.slowest_sync,
            clock: Arc::new(SimClock::new(env.begun)),
            running: None,
            dir: env.dir.join(place.0.to_string()),
            started: 0,
            net: env.net.clone(),
            rng,
            replica_check: env.replica_check.clone(),
            violations: env.violations.clone(),
            bug: env.bug,
        };
        host.restore_disk();
        host
    }

    /// Makes each sync of the disk take between half of `max_ms` and all of it, in milliseconds.
    pub fn slow_disk(&self, max_ms: u64) {
        let pace = self.rng.fork();
        self.disk.set_sync_time(Box::new(move || pace.millis(max_ms / 2, max_ms)));
    }

    /// Ends all faults of the disk.
    pub fn restore_disk(&self) {
        self.disk.set_failing(false);
        self.slow_disk(self.slowest_sync);
    }

    /// Copies its disk.
    pub fn take_image(&self) -> DiskImage {
        DiskImage { log: self.disk.copy(), snapshot: fs::read(snapshot_in(&self.last_dir())).ok() }
    }

    /// Kills the manager, and puts an earlier copy of its disk back.
    pub fn put_back(&mut self, image: &DiskImage) {
        self.kill();
        self.disk = image.log.copy();
        self.restore_disk();
        // The killed process may still write to its own directory.
        self.started += 1;
        if let Some(snapshot) = &image.snapshot {
            let dir = self.last_dir();
            let written = fs::create_dir_all(dir.join("snapshot"))
                .and_then(|()| fs::write(snapshot_in(&dir), snapshot));
            if let Err(error) = written {
                self.violations.add(format!("the snapshot was not put back: {error}"));
            }
        }
    }

    fn last_dir(&self) -> PathBuf {
        self.dir.join(self.started.to_string())
    }

    /// Starts the manager with what is on the disk.
    pub async fn start(&mut self) {
        self.kill();
        // A disk that failed meanwhile works again: its failures are over before the log is opened.
        self.disk.end_process();
        self.started += 1;
        let who = format!("manager {} (start {})", self.place.0, self.started);
        match self.launch(who.clone()).await {
            Ok(running) => self.running = Some(running),
            Err(error) => self.violations.add(format!("{who} did not start: {error}")),
        }
    }

    async fn launch(&self, who: String) -> Result<RunningManager, weft_raft::StartError> {
        let life = self.net.begin(self.place);
        let dead = CancellationToken::new();
        let store = Arc::new(Store::default());
        let machine = CheckedMachine {
            who: who.clone(),
            inner: self.bug.machine(Arc::new(StoreMachine::new(store.clone())), self.place),
            store: store.clone(),
            replica_check: self.replica_check.clone(),
            dead: dead.clone(),
        };
        let me = Member {
            raft_id: RaftId(self.place.0),
            node_id: node_id(self.place),
            addr: addr(self.place),
        };
        let dir = self.last_dir();
        let before = self.dir.join((self.started - 1).to_string());
        // A killed process may still finish a snapshot, which must not disturb this one.
        copy_snapshot(&before, &dir);
        let mut config = RaftConfig::new(me, cluster_id(), &dir);
        config.snapshot_every = SNAPSHOT_EVERY;
        config.keep_entries = KEEP;
        let dialer: Arc<dyn Dialer> = Arc::new(SimDialer(life.clone()));
        let (machine, disk) = (Arc::new(machine), &self.disk);
        let raft = RaftNode::start_simulated(config, disk, machine, dialer.clone()).await?;
        let rng = self.rng.fork();
        let entropy = Arc::new(move || u128::from(rng.bits()) << 64 | u128::from(rng.bits()));
        let mut config =
            AssemblyConfig::isolated(&raft, &store, dialer, self.clock.clone(), entropy, &dir);
        config.stop = dead.clone();
        self.bug.configure(&mut config);
        let Assembly { proposer, control, services, mut tasks, .. } = Assembly::start(config);
        let mut proposer: Arc<dyn Proposer> = proposer;
        if self.bug == InjectedBug::ReadsWithoutReadIndex {
            proposer = Arc::new(BuggyProposer { inner: proposer, store: store.clone() });
        }
        let net = self.net.clone();
        let serving = Server::builder()
            .layer(InterceptorLayer::new(move |request| Ok(identified(request, &net))))
            .add_routes(services)
            .serve_with_incoming(UnboundedReceiverStream::new(life.listen()));
        tasks.spawn(async move { drop(serving.await) });
        Ok(RunningManager {
            raft,
            store,
            proposer,
            control,
            dead,
            who,
            life,
            tasks: Arc::new(parking_lot::Mutex::new(tasks)),
        })
    }

    /// Kills the manager and its connections. Either only its process exits, or power fails and
    /// unsynced writes may be lost.
    pub fn kill(&mut self) {
        let Some(running) = self.running.take() else {
            return;
        };
        let rng = self.rng.clone();
        running.dead.cancel();
        self.net.kill(self.place);
        if rng.per_mille(500) {
            self.disk.end_process();
        } else {
            let keep = |unsynced| usize::try_from(rng.between(0, unsynced as u64)).unwrap_or(0);
            self.disk.cut_power(keep);
        }
        running.tasks.lock().abort_all();
        // openraft's tasks cannot be aborted from outside; they exit without a network and a disk.
        tokio::spawn(async move { running.raft.shutdown().await });
    }
}

fn snapshot_in(dir: &Path) -> PathBuf {
    dir.join("snapshot").join("current")
}

fn copy_snapshot(from: &Path, to: &Path) {
    let copied = fs::create_dir_all(to.join("snapshot"))
        .and_then(|()| fs::copy(snapshot_in(from), snapshot_in(to)));
    // There may be no snapshot yet.
    drop(copied);
}

/// Adds the caller's identity to the request, in place of the TLS listener.
fn identified(mut request: Request<()>, net: &Net) -> Request<()> {
    let place = request.extensions().get::<SimAddr>().copied();
    let node = place.map(|place| NodeIdentity {
        cluster: cluster_id(),
        role: Role::Worker,
        node: node_id(place.original()),
    });
    let remote = SocketAddr::from((net.ip(place.unwrap_or(SimAddr(0))), 2377));
    request.extensions_mut().insert(PeerIdentity { node, user: None, remote, revoked: false });
    request
}
