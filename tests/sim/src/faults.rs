//! Injects faults: crashes, network partitions, slow and failing disks, stalls, clock skew.

use crate::cluster::Cluster;
use crate::manager::ManagerHost;
use crate::net::{HEALTHY, LinkQuality, SimAddr};
use crate::rng::SimRng;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{advance, sleep};
use weft_raft::RaftId;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// A manager crashes and restarts.
    Kill,
    /// The leader crashes and restarts.
    KillLeader,
    /// All managers crash at the same time.
    KillAll,
    /// A manager is partitioned in both directions.
    Isolate,
    /// Outgoing traffic of a manager is lost (asymmetric partition).
    Mute,
    /// Incoming traffic of a manager is lost (asymmetric partition).
    Deaf,
    /// Two halves that only one manager connects (bridge partition).
    Bridge,
    /// High latency and packet loss.
    Storm,
    /// A slow disk.
    SlowDisk,
    /// The disks of all managers are slow at the same time, as on shared storage.
    SlowDisks,
    /// A disk fails for a while.
    FailingDisk,
    /// Clock skew of up to a year.
    Clock,
    /// All machines stop for a moment, as virtual machines on one host do.
    Stall,
    /// Leadership transfer.
    Transfer,
    /// A manager takes a snapshot.
    Snapshot,
    /// An agent crashes and restarts.
    AgentKill,
    /// A worker loses power.
    PowerOff,
    /// An agent is partitioned from all managers.
    AgentCut,
}

const ALL: [Fault; 18] = [
    Fault::Kill,
    Fault::KillLeader,
    Fault::KillAll,
    Fault::Isolate,
    Fault::Mute,
    Fault::Deaf,
    Fault::Bridge,
    Fault::Storm,
    Fault::SlowDisk,
    Fault::SlowDisks,
    Fault::FailingDisk,
    Fault::Clock,
    Fault::Stall,
    Fault::Transfer,
    Fault::Snapshot,
    Fault::AgentKill,
    Fault::PowerOff,
    Fault::AgentCut,
];

/// Number of times that each fault was injected.
pub type Counts = BTreeMap<Fault, u64>;

/// Injects one fault after the other until dropped. Clones share the counters.
#[derive(Clone, Debug)]
pub struct FaultInjector {
    cluster: Cluster,
    rng: SimRng,
    only: Option<&'static [Fault]>,
    counts: Arc<Mutex<Counts>>,
    log: Arc<Mutex<Vec<String>>>,
}

impl FaultInjector {
    /// Injects faults into this cluster.
    pub fn new(cluster: Cluster, rng: SimRng, only: Option<&'static [Fault]>) -> FaultInjector {
        FaultInjector { cluster, rng, only, counts: Arc::default(), log: Arc::default() }
    }

    /// Number of times that each fault was injected.
    pub fn counts(&self) -> Counts {
        self.counts.lock().clone()
    }

    /// Log of all faults, with their times.
    pub fn log(&self) -> Vec<String> {
        self.log.lock().clone()
    }

    /// Runs until dropped.
    pub async fn run(self) {
        // Each run uses a random subset of faults, so that rare ones coincide.
        let mut kinds: Vec<Fault> = ALL.into_iter().filter(|_| self.rng.per_mille(500)).collect();
        if let Some(only) = self.only {
            kinds = only.to_vec();
        }
        loop {
            sleep(self.rng.millis(50, 1000)).await;
            let fault = self.rng.pick(&kinds).copied();
            self.inflict(fault.unwrap_or(Fault::Kill)).await;
        }
    }

    async fn inflict(&self, fault: Fault) {
        *self.counts.lock().entry(fault).or_insert(0) += 1;
        let at = self.cluster.env.begun.elapsed();
        let some = self.manager();
        self.log.lock().push(format!("{:.3} s: {fault:?} ({})", at.as_secs_f64(), some + 1));
        match fault {
            Fault::Kill => self.restart(vec![some]).await,
            Fault::KillLeader => {
                let leader = self.cluster.leader();
                self.restart(vec![leader.unwrap_or(some)]).await;
            }
            Fault::KillAll => {
                let all = 0..self.cluster.places().len();
                self.restart(all.collect()).await;
            }
            Fault::Isolate => self.cut(some, true, true).await,
            Fault::Mute => self.cut(some, true, false).await,
            Fault::Deaf => self.cut(some, false, true).await,
            Fault::Bridge => self.bridge(some).await,
            Fault::Storm => self.storm().await,
            Fault::SlowDisk => self.slow_disks(some..=some, 1500).await,
            Fault::SlowDisks => {
                let last = self.cluster.places().len() - 1;
                self.slow_disks(0..=last, 900).await;
            }
            Fault::FailingDisk => {
                let fail = |host: &ManagerHost| host.disk.set_failing(true);
                self.cluster.with_host(some, fail).await;
                sleep(self.rng.millis(10, 500)).await;
                let repair = |host: &ManagerHost| host.disk.set_failing(false);
                self.cluster.with_host(some, repair).await;
            }
            Fault::Clock => {
                let year = 365 * 24 * 3600 * 1000;
                let skew = i64::try_from(self.rng.below(2 * year)).unwrap_or(0);
                let skew = skew - i64::try_from(year).unwrap_or(0);
                let set = |host: &ManagerHost| {
                    host.clock.skew_ms.store(skew, Ordering::Relaxed);
                };
                self.cluster.with_host(some, set).await;
            }
            Fault::Stall => advance(self.rng.millis(300, 1500)).await,
            Fault::Transfer => self.transfer(some).await,
            Fault::Snapshot => {
                if let Some(running) = self.cluster.running(some) {
                    running.raft.build_snapshot().await;
                }
            }
            Fault::AgentKill | Fault::PowerOff | Fault::AgentCut => self.agent(fault).await,
        }
    }

    fn manager(&self) -> usize {
        let managers = self.cluster.places().len() as u64;
        usize::try_from(self.rng.below(managers)).unwrap_or(0)
    }

    async fn restart(&self, numbers: Vec<usize>) {
        for number in &numbers {
            self.cluster.kill(*number).await;
        }
        // Half of the time the others elect a new leader; otherwise it is back before they notice.
        let (short, long) = (self.rng.millis(1, 100), self.rng.millis(100, 3000));
        sleep(if self.rng.per_mille(500) { short } else { long }).await;
        for number in numbers {
            self.cluster.start(number).await;
        }
    }

    async fn cut(&self, number: usize, mute: bool, deaf: bool) {
        let me = self.cluster.places()[number];
        // Agents may still reach a manager that is cut off from its peers.
        let everywhere = self.rng.per_mille(500);
        let others = self.everybody().into_iter();
        for other in others.filter(|other| *other != me && (everywhere || other.0 < 100)) {
            if mute {
                self.cluster.env.net.cut(me, other);
            }
            if deaf {
                self.cluster.env.net.cut(other, me);
            }
        }
        self.while_it_lasts().await;
    }

    async fn bridge(&self, bridge: usize) {
        let bridge = self.cluster.places()[bridge];
        let (mut left, mut right) = (Vec::new(), Vec::new());
        for place in self.everybody().into_iter().filter(|one| *one != bridge) {
            match place.0 % 2 {
                0 => left.push(place),
                _ => right.push(place),
            }
        }
        for (one, other) in left.iter().flat_map(|l| right.iter().map(move |r| (l, r))) {
            self.cluster.env.net.cut(*one, *other);
            self.cluster.env.net.cut(*other, *one);
        }
        self.while_it_lasts().await;
    }

    async fn while_it_lasts(&self) {
        sleep(self.rng.millis(100, 4000)).await;
        self.cluster.env.net.heal();
    }

    async fn storm(&self) {
        let link_quality = LinkQuality {
            min_ms: self.rng.below(20),
            max_ms: self.rng.between(20, 200),
            lost: self.rng.below(150),
        };
        self.cluster.env.net.set_link_quality(link_quality);
        sleep(self.rng.millis(500, 4000)).await;
        self.cluster.env.net.set_link_quality(HEALTHY);
    }

    /// Slows the disks of these managers down. `slowest` is the longest sync, in milliseconds.
    async fn slow_disks(&self, numbers: RangeInclusive<usize>, slowest: u64) {
        let most = self.rng.between(20, slowest);
        for number in numbers.clone() {
            let slow_down = |host: &ManagerHost| host.slow_disk(most);
            self.cluster.with_host(number, slow_down).await;
        }
        sleep(self.rng.millis(500, 4000)).await;
        for number in numbers {
            self.cluster.with_host(number, ManagerHost::restore_disk).await;
        }
    }

    async fn transfer(&self, to: usize) {
        let leader = self.cluster.leader().and_then(|at| self.cluster.running(at));
        if let Some(leader) = leader {
            let to = RaftId(self.cluster.places()[to].0);
            // The transfer may be rejected, and may fail half-way.
            let handed = leader.raft.transfer_leader(to);
            drop(tokio::time::timeout(Duration::from_secs(2), handed).await);
        }
    }

    async fn agent(&self, fault: Fault) {
        let Some(agent) = self.rng.pick(self.cluster.workers()) else {
            return;
        };
        let place = agent.lock().place;
        let cut = fault == Fault::AgentCut;
        if cut {
            for manager in self.cluster.places() {
                self.cluster.env.net.cut(place, *manager);
                self.cluster.env.net.cut(*manager, place);
            }
        } else if fault == Fault::PowerOff {
            agent.lock().power_off();
        } else {
            agent.lock().kill();
        }
        // Some partitions outlast the timeout after which a node is down.
        sleep(self.rng.millis(100, 7000)).await;
        if cut {
            self.cluster.env.net.heal();
        } else {
            agent.lock().start();
        }
    }

    fn everybody(&self) -> Vec<SimAddr> {
        let agents = self.cluster.workers().iter().map(|worker| worker.lock().place);
        self.cluster.places().iter().copied().chain(agents).collect()
    }

    /// Ends all faults: restarts everything, heals the network and the disks.
    pub async fn heal(&self) {
        self.cluster.env.net.heal();
        for number in 0..self.cluster.places().len() {
            self.cluster.with_host(number, ManagerHost::restore_disk).await;
            self.cluster.start(number).await;
        }
        for worker in self.cluster.workers() {
            worker.lock().start();
        }
    }
}
