//! Makes one machine of a quiet cluster sick at a time, and checks service by what runs on the
//! machines:
//!
//! - S1: a task that works on a healthy machine is not stopped, nor one that has nowhere else to go.
//! - S2: a new service runs within [`STARTS_WITHIN`].
//! - S3: once all is well, exactly the tasks that are shown as running do run.
//! - S4: a copy of a machine runs nothing.

use crate::cluster::Cluster;
use crate::invariants::{unconverged, untruth};
use crate::manager::{ManagerHost, RunningManager};
use crate::operator::as_root;
use crate::rng::SimRng;
use crate::worker::hostname;
use parking_lot::Mutex;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};
use weft_proto::wire;
use weft_proto::wire::control_server::Control;

/// Time limit for the tasks of a new service, while a machine is sick.
const STARTS_WITHIN: Duration = Duration::from_secs(20);
/// Time limit for the cluster to come to rest.
const RECOVERS_WITHIN: Duration = Duration::from_secs(90);
/// Time after that in which nothing may be stopped either.
const AFTERMATH: Duration = Duration::from_secs(3);
/// Longest sync of a stalled disk, in milliseconds.
const STALLED_SYNC_MS: u64 = 30_000;
/// Replicas of the services that can run anywhere.
const REPLICAS: u32 = 3;
/// The service that can move.
const MOVABLE: &str = "web";

/// What is wrong with a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sickness {
    /// A manager is cut off from the others, in one direction or both. Agents still reach it.
    CutOffManager,
    /// The disk of a manager takes half a minute for each sync.
    StalledManagerDisk,
    /// A worker is paused for longer than it takes to be marked down.
    PausedWorker,
    /// A worker cannot start tasks.
    FullWorkerDisk,
    /// A copy of a worker is started at another address.
    CopiedWorker,
    /// All machines lose power, and return in any order up to two days later.
    PowerCut,
}

impl Sickness {
    /// All of them.
    pub const ALL: [Sickness; 6] = [
        Self::CutOffManager,
        Self::StalledManagerDisk,
        Self::PausedWorker,
        Self::FullWorkerDisk,
        Self::CopiedWorker,
        Self::PowerCut,
    ];
}

/// Inflicts sicknesses, and checks the service meanwhile.
#[derive(Debug)]
pub(crate) struct SickMachines<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) rng: SimRng,
    /// What was inflicted, and when.
    pub(crate) log: &'a Mutex<Vec<String>>,
}

impl SickMachines<'_> {
    /// Inflicts each sickness once, in a random order. Returns the first violation.
    pub(crate) async fn run(&self, kinds: &[Sickness]) -> Result<(), String> {
        self.create(0, MOVABLE, REPLICAS, None).await?;
        for worker in self.cluster.workers() {
            let host = hostname(worker.lock().place);
            self.create(0, &format!("db-{host}"), 1, Some(&host)).await?;
        }
        self.come_to_rest().await?;
        let mut kinds = kinds.to_vec();
        while !kinds.is_empty() {
            let sickness = kinds.swap_remove(self.pick(kinds.len()));
            let name = format!("new-{}", kinds.len());
            self.episode(sickness, &name).await.map_err(|what| format!("{sickness:?}: {what}"))?;
        }
        Ok(())
    }

    async fn episode(&self, sickness: Sickness, new_service: &str) -> Result<(), String> {
        let cluster = self.cluster;
        let (net, managers) = (&cluster.env.net, cluster.places());
        let manager = self.pick(managers.len());
        let worker = self.rng.pick(cluster.workers()).ok_or("no worker")?;
        let (place, at) = (worker.lock().place, cluster.env.begun.elapsed());
        self.log.lock().push(format!(
            "{at:.3?}: {sickness:?} (manager {}, worker {})",
            manager + 1,
            place.0
        ));
        let (mut protected, mut copy) = (self.cluster.processes(), None);
        let end = Instant::now() + self.rng.millis(8_000, 20_000);
        match sickness {
            Sickness::CutOffManager => {
                let (sick, directions) = (managers[manager], self.rng.between(1, 3));
                for other in managers.iter().filter(|other| **other != sick) {
                    if directions & 1 != 0 {
                        net.cut(sick, *other);
                    }
                    if directions & 2 != 0 {
                        net.cut(*other, sick);
                    }
                }
            }
            Sickness::StalledManagerDisk => {
                cluster.with_host(manager, |host| host.slow_disk(STALLED_SYNC_MS)).await
            }
            Sickness::PausedWorker => {
                for other in managers {
                    net.cut(place, *other);
                    net.cut(*other, place);
                }
                let paused = worker.lock().processes();
                protected.retain(|process| {
                    process.service.starts_with("db-") || !paused.contains(process)
                });
            }
            Sickness::FullWorkerDisk => worker.lock().set_disk_full(true),
            Sickness::CopiedWorker => copy.insert(worker.lock().copy()).start(),
            Sickness::PowerCut => {
                protected.clear();
                self.cut_power().await;
                self.come_to_rest().await?;
            }
        }
        self.create((manager + 1) % managers.len(), new_service, REPLICAS, None).await?;
        let is_short = |_: &Cluster| {
            let runs =
                self.cluster.processes().iter().filter(|it| it.service == new_service).count();
            (runs < REPLICAS as usize).then(|| format!("{runs} tasks of a new service run (S2)"))
        };
        cluster.within(STARTS_WITHIN, is_short).await?;
        sleep_until(end).await;
        if let Some(process) = copy.take().and_then(|copy| copy.processes().pop_first()) {
            return Err(format!("the copy runs {process:?} (S4)"));
        }
        net.kill(place.of_copy());
        net.heal();
        worker.lock().set_disk_full(false);
        cluster.with_host(manager, ManagerHost::restore_disk).await;
        if sickness == Sickness::StalledManagerDisk {
            // A sync that has begun takes its time. With the next sickness, two managers would be out.
            sleep(Duration::from_millis(STALLED_SYNC_MS)).await;
        }
        self.come_to_rest().await?;
        match protected.difference(&self.cluster.processes()).next() {
            Some(process) => Err(format!("{process:?} was stopped (S1)")),
            None => Ok(()),
        }
    }

    async fn cut_power(&self) {
        let (cluster, managers) = (self.cluster, self.cluster.places().len());
        cluster.workers().iter().for_each(|worker| worker.lock().power_off());
        let off_for = i64::try_from(self.rng.below(48 * 3_600_000)).unwrap_or(0);
        for number in 0..managers {
            cluster.kill(number).await;
            cluster
                .with_host(number, |host| {
                    _ = host.clock.skew_ms.fetch_add(off_for, Ordering::Relaxed)
                })
                .await;
        }
        let mut off: Vec<usize> = (0..managers + cluster.workers().len()).collect();
        while !off.is_empty() {
            sleep(self.rng.millis(0, 4_000)).await;
            let number = off.swap_remove(self.pick(off.len()));
            match number.checked_sub(managers).and_then(|number| cluster.workers().get(number)) {
                Some(agent) => agent.lock().start(),
                None => cluster.start(number).await,
            }
        }
    }

    async fn come_to_rest(&self) -> Result<(), String> {
        let unmet = |cluster: &Cluster| unconverged(cluster).or_else(|| untruth(cluster));
        self.cluster.within(RECOVERS_WITHIN, unmet).await?;
        sleep(AFTERMATH).await;
        Ok(())
    }

    /// Creates a service through a manager, and retries while that has no leader.
    async fn create(
        &self,
        manager: usize,
        name: &str,
        replicas: u32,
        on: Option<&str>,
    ) -> Result<(), String> {
        let manager: RunningManager = self.cluster.running(manager).ok_or("a manager is off")?;
        let task = wire::TaskSpec {
            runtime: wire::Runtime::Process.into(),
            command: vec!["serve".to_owned()],
            constraints: on.iter().map(|host| format!("node.hostname=={host}")).collect(),
            ..wire::TaskSpec::default()
        };
        let spec = wire::ServiceSpec {
            name: name.to_owned(),
            task: Some(task),
            replicated: Some(wire::ReplicatedMode { replicas }),
            ..wire::ServiceSpec::default()
        };
        let request = wire::CreateServiceRequest { spec: Some(spec), ..Default::default() };
        let deadline = Instant::now() + STARTS_WITHIN;
        loop {
            match manager.control.create_service(as_root(request.clone())).await {
                Err(status) if status.code() == tonic::Code::AlreadyExists => return Ok(()),
                Err(status) if Instant::now() > deadline => {
                    return Err(format!("{name} is not created: {status} (S2)"));
                }
                Err(_) => sleep(Duration::from_millis(200)).await,
                Ok(_) => return Ok(()),
            }
        }
    }

    fn pick(&self, count: usize) -> usize {
        usize::try_from(self.rng.below(count as u64)).unwrap_or(0)
    }
}
