//! Runs one simulation: forms a cluster, injects faults, heals them, and checks convergence and
//! consistency.

use crate::client::{Client, REGISTERS};
use crate::cluster::Cluster;
use crate::faults::{Counts, Fault, FaultInjector};
use crate::injected_bug::InjectedBug;
use crate::manager::SimEnv;
use crate::net::Net;
use crate::operator::Operator;
use crate::outages::{Outage, Outages};
use crate::replica_check::ReplicaCheck;
use crate::rng::SimRng;
use crate::sickness::{SickMachines, Sickness};
use crate::violations::Violations;
use crate::watcher::Watcher;
use crate::{invariants, panics};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use weft_history::{ClientId, DEFAULT_BUDGET, Recorder, Recording, check_stream, linearizable};

/// Clients that use registers at the same time.
const CLIENTS: u32 = 4;
/// Watchers that follow the state.
const WATCHERS: u32 = 2;
/// Duration of the fault phase. Single faults last up to seven seconds. Short, since many short
/// runs find more bugs than a few long ones.
const FAULT_PHASE: Duration = Duration::from_secs(6);
/// Time limit for convergence after the faults. A disconnected worker is down for some seconds, its
/// tasks are replaced after a delay, and slots are updated one by one.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(60);
/// Added after a clock fault: a delay that seems to begin in the future starts over within a minute.
const CLOCK_WAIT: Duration = Duration::from_secs(60);
/// Maximum number of sequential syncs until the cluster has converged: a task takes several changes
/// to run, and slots are updated one by one.
const SYNCS_TO_CONVERGE: u32 = 240;
/// Seconds of real time without progress of simulated time after which the run is stuck, and not
/// just slow.
const STUCK_AFTER_SECONDS: u32 = 120;
/// Interval of invariant checks, in simulated time.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Parameters of a run.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// Seed, which determines everything else.
    pub seed: u64,
    /// Duration of the fault phase, in simulated time.
    pub fault_phase: Duration,
    /// Injected bug.
    pub bug: InjectedBug,
    /// Kinds of faults; `None`: chosen by the seed.
    pub faults: Option<&'static [Fault]>,
    /// Longest sync of a disk, also without faults.
    pub slowest_sync: Duration,
    /// Sicknesses to inflict one by one, in place of the faults and the load.
    pub sicknesses: &'static [Sickness],
    /// Kinds of outages to combine, in place of the faults and the load.
    pub outages: &'static [Outage],
    /// Each of those happens once, in this order, and where it does the most harm.
    pub in_order: bool,
}

impl Plan {
    /// The default run of a seed.
    pub fn of(seed: u64) -> Plan {
        Plan {
            seed,
            fault_phase: FAULT_PHASE,
            bug: InjectedBug::None,
            faults: None,
            slowest_sync: Duration::from_millis(3),
            sicknesses: &[],
            outages: &[],
            in_order: false,
        }
    }
}

/// Result of a run.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// Violations; empty in a successful run.
    pub violations: Vec<String>,
    /// Log of the injected faults.
    pub log: Vec<String>,
    /// Number of faults of each kind.
    pub faults: Counts,
    /// Operations on registers, and how many of them had a response.
    pub operations: (usize, usize),
    /// Calls of the operator: successful, rejected, without a response.
    pub calls: (u64, u64, u64),
    /// Log entries applied by all replicas together.
    pub applied: u64,
    /// Packets sent, and lost.
    pub packets: (u64, u64),
    /// Tasks that started.
    pub ran: u64,
    /// Restarts after a disk failed.
    pub failed_disks: u64,
    /// The highest term.
    pub term: u64,
    /// Time to converge after the faults.
    pub converged: Duration,
    /// Duration of the run, in simulated time.
    pub lasted: Duration,
    /// Equal for two runs only if they applied the same entries.
    pub fingerprint: u64,
    /// Recorded history of clients and watchers.
    pub recording: Recording,
}

/// Runs a plan on a runtime of its own, on this thread.
///
/// # Errors
/// The runtime or the directory cannot be created.
pub fn simulate(plan: Plan) -> std::io::Result<Report> {
    weft_raft::sim::begin(plan.seed);
    panics::count();
    let progress = Arc::new(AtomicU64::new(0));
    start_watchdog(plan.seed, Arc::downgrade(&progress));
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_time().start_paused(true);
    #[cfg(tokio_unstable)]
    builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&plan.seed.to_be_bytes()));
    let runtime = builder.build()?;
    let dir = tempfile::Builder::new().prefix("weft-sim-").tempdir_in(memory())?;
    let report = runtime.block_on(Simulation::new(plan, dir.path(), progress).run());
    runtime.shutdown_background();
    Ok(report)
}

/// Watchdog: exits the process when simulated time stalls because a task spins, which the run
/// cannot detect on the same thread.
fn start_watchdog(seed: u64, progress: Weak<AtomicU64>) {
    std::thread::spawn(move || {
        let (mut last, mut still) = (0, 0);
        while let Some(progress) = progress.upgrade() {
            let now = progress.load(Ordering::Relaxed);
            still = if now == last { still + 1 } else { 0 };
            last = now;
            drop(progress);
            if still > STUCK_AFTER_SECONDS {
                eprintln!(
                    "seed {seed}: simulated time has stalled; repeat it with: make sim SEEDS=1 \
                     SEED={seed}"
                );
                std::process::abort();
            }
            std::thread::sleep(Duration::from_secs(1));
        }
    });
}

/// A tmpfs if there is one: snapshots are files, and fsync is slow.
fn memory() -> PathBuf {
    let shm = Path::new("/dev/shm");
    if shm.is_dir() { shm.to_owned() } else { std::env::temp_dir() }
}

struct Simulation {
    plan: Plan,
    rng: SimRng,
    cluster: Cluster,
    recorder: Recorder,
    violations: Violations,
    replica_check: ReplicaCheck,
    failed_disks: u64,
    /// Increases with simulated time.
    progress: Arc<AtomicU64>,
    /// Revisions whose state was checked.
    checked: Mutex<BTreeSet<u64>>,
}

impl Simulation {
    fn new(plan: Plan, dir: &Path, progress: Arc<AtomicU64>) -> Simulation {
        let rng = SimRng::new(plan.seed);
        let violations = Violations::default();
        let replica_check = ReplicaCheck::new(violations.clone());
        let env = SimEnv {
            net: Net::new(rng.fork()),
            replica_check: replica_check.clone(),
            violations: violations.clone(),
            dir: dir.to_owned(),
            bug: plan.bug,
            slowest_sync: u64::try_from(plan.slowest_sync.as_millis()).unwrap_or(u64::MAX),
            begun: Instant::now(),
        };
        let unusual = if plan.outages.is_empty() { 5 } else { 1 };
        let managers = if rng.per_mille(250) { unusual } else { 3 };
        let cluster = Cluster::new(managers, 3, env, &rng);
        Simulation {
            plan,
            rng,
            cluster,
            recorder: Recorder::new(),
            violations,
            replica_check,
            failed_disks: 0,
            progress,
            checked: Mutex::default(),
        }
    }

    async fn run(mut self) -> Report {
        let injector = FaultInjector::new(self.cluster.clone(), self.rng.fork(), self.plan.faults);
        let operator = Operator::new(self.cluster.clone(), self.rng.fork());
        let watcher = |n| Watcher::new(n, self.cluster.clone(), self.rng.fork());
        let watchers: Vec<Watcher> = (0..WATCHERS).map(watcher).collect();
        let (mut converged, log) = (Duration::ZERO, Mutex::default());
        match self.cluster.form().await {
            Err(problem) => self.violations.add(problem),
            Ok(()) if !self.plan.sicknesses.is_empty() => {
                let sick = SickMachines { cluster: &self.cluster, rng: self.rng.fork(), log: &log };
                self.checking_invariants(sick.run(self.plan.sicknesses)).await;
            }
            Ok(()) if !self.plan.outages.is_empty() => {
                let outages = Outages::new(&self.cluster, self.rng.fork(), &log);
                self.checking_invariants(outages.run(self.plan.outages, self.plan.in_order)).await;
            }
            Ok(()) => {
                converged = self.live(&injector, &operator, &watchers).await;
                self.check_results(&operator, &watchers);
            }
        }
        let streams = watchers.iter().flat_map(Watcher::streams).collect();
        let history = self.recorder.history();
        let calls = operator.calls();
        let behavior = &self.cluster.behavior;
        let term = |running: &crate::manager::RunningManager| running.raft.status().borrow().term;
        Report {
            violations: self.violations.all(),
            log: [injector.log(), log.into_inner()].concat(),
            faults: injector.counts(),
            operations: (history.len(), history.answered()),
            calls: (calls.done, calls.refused, calls.unknown),
            applied: self.replica_check.applied(),
            packets: self.cluster.env.net.packets(),
            ran: behavior.ran.load(Ordering::Relaxed),
            failed_disks: self.failed_disks,
            term: self.cluster.all_running().iter().map(term).max().unwrap_or(0),
            converged,
            lasted: self.cluster.env.begun.elapsed(),
            fingerprint: self.replica_check.fingerprint(),
            recording: Recording { history, streams },
        }
    }

    /// Runs the fault phase, then waits for convergence. Returns the time that took.
    async fn live(
        &mut self,
        injector: &FaultInjector,
        operator: &Operator,
        watchers: &[Watcher],
    ) -> Duration {
        let mut watching = JoinSet::new();
        for watcher in watchers {
            watching.spawn(watcher.clone().run());
        }
        let mut working = JoinSet::new();
        for number in 0..CLIENTS {
            working.spawn(self.client(number).run());
        }
        working.spawn(operator.clone().run());
        self.cluster.behavior.failing.store(20, Ordering::Relaxed);
        let mut fault_phase = JoinSet::new();
        fault_phase.spawn(injector.clone().run());
        fault_phase.spawn(injector.clone().run());
        if self.rng.per_mille(300) {
            fault_phase.spawn(injector.clone().run());
        }
        let end = Instant::now() + self.plan.fault_phase;
        while Instant::now() < end && !self.violations.any() {
            sleep(CHECK_INTERVAL).await;
            self.failed_disks += self.cluster.restart_failed().await;
            self.check_invariants();
        }
        fault_phase.shutdown().await;
        injector.heal().await;
        self.cluster.behavior.failing.store(0, Ordering::Relaxed);
        working.shutdown().await;
        if self.violations.any() {
            return Duration::ZERO;
        }
        let cluster = self.cluster.clone();
        let mut limit = CONVERGENCE_TIMEOUT + self.plan.slowest_sync * SYNCS_TO_CONVERGE;
        if injector.counts().contains_key(&Fault::Clock) {
            limit += CLOCK_WAIT;
        }
        let converged = cluster.within(limit, |cluster| {
            self.check_invariants();
            invariants::unconverged(cluster)
        });
        let took = match converged.await {
            Ok(took) => took,
            Err(what) => {
                self.violations.add(format!("not converged (I8): {what}"));
                limit
            }
        };
        self.read_everything().await;
        watching.shutdown().await;
        took
    }

    /// Runs a `trial`, while the invariants are checked.
    async fn checking_invariants(&self, trial: impl Future<Output = Result<(), String>>) {
        let check = async {
            while !self.violations.any() {
                sleep(CHECK_INTERVAL).await;
                self.check_invariants();
            }
        };
        tokio::select! {
            biased;
            () = check => {}
            outcome = trial => {
                if let Err(what) = outcome {
                    self.violations.add(what);
                }
            }
        }
    }

    fn client(&self, number: u32) -> Client {
        Client {
            id: ClientId(number),
            cluster: self.cluster.clone(),
            recorder: self.recorder.clone(),
            rng: self.rng.fork(),
        }
    }

    /// Checks the invariants.
    fn check_invariants(&self) {
        self.progress.fetch_add(1, Ordering::Relaxed);
        if panics::seen() > 0 {
            self.violations.add("something panicked, see above (I9)");
        }
        if let Some(what) = invariants::disagreement(&self.cluster) {
            self.violations.add(what);
        }
        for running in self.cluster.all_running() {
            let view = running.store.view();
            // States are checked once per revision, since all replicas are compared with each
            // other.
            if self.checked.lock().insert(view.revision())
                && let Some(what) = invariants::broken(&view)
            {
                self.violations.add(format!("{}: {what}", running.who));
            }
        }
    }

    /// Reads every register through every manager: acknowledged writes must be visible everywhere.
    async fn read_everything(&self) {
        for running in self.cluster.all_running() {
            let client = self.client(CLIENTS);
            for key in 0..REGISTERS {
                client.read(&running, key).await;
            }
        }
    }

    fn check_results(&self, operator: &Operator, watchers: &[Watcher]) {
        if let Err(problem) = linearizable(&self.recorder.history(), DEFAULT_BUDGET) {
            self.violations.add(format!("{problem} (I1, I2)"));
        }
        let change_log = self.replica_check.change_log();
        for stream in watchers.iter().flat_map(Watcher::streams) {
            if let Err(problem) = check_stream(&stream, &change_log) {
                self.violations.add(format!("{problem} (I3)"));
            }
        }
        if let Some(running) = self.cluster.all_running().first()
            && let Some(lost) = operator.lost(&running.store.view())
            && !self.violations.any()
        {
            self.violations.add(lost);
        }
    }
}
