//! Combines outages with what operators do meanwhile, and lets them stay. A run that heals everything
//! before it looks cannot see a cluster that is stuck.
//!
//! Each seed picks a few kinds of [`Outage`], so that those meet often. The [checks](truth) compare with
//! what runs on the machines. In the end everything is repaired, the operator follows the cluster's
//! advice, and the cluster must converge.

mod commands;
mod truth;

use crate::cluster::Cluster;
use crate::invariants::{unconverged, untruth};
use crate::manager::DiskImage;
use crate::rng::SimRng;
use crate::worker::WorkerHost;
use commands::Commands;
use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::sleep;
use truth::Truth;

/// Time limit for a repaired cluster to come to rest.
const RECOVERS_WITHIN: Duration = Duration::from_secs(120);
/// Number of outages in a run, at least and at most.
const OUTAGES: (u64, u64) = (2, 6);
/// Maximum number of their kinds in a run.
const KINDS: u64 = 3;
/// Share of the outages that strike where they do the most harm, in thousandths.
const AIMED: u64 = 500;

/// Something that happens to a cluster, and stays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outage {
    /// All machines lose power. Some return, in any order.
    Blackout,
    /// A majority of the managers, or all, are switched off.
    ManagersOff,
    /// A process crashes.
    CrashedTask,
    /// A worker's processes crash, and then its machine, as when memory runs out.
    CrashedMachine,
    /// The database crashes, and its data is missing from now on.
    MissingData,
    /// A worker loses power, and returns.
    WorkerReboot,
    /// A worker no longer reaches any manager.
    CutOffWorker,
    /// The link between two managers breaks.
    BrokenLink,
    /// Two workers reboot, and each gets the other's address.
    ExchangedAddresses,
    /// The managers' disks are put back to how they were at the start.
    RestoredManagers,
    /// The operator demotes a manager.
    Demotion,
    /// The operator lets a manager leave.
    Departure,
    /// The operator releases a new version of the database.
    Release,
}

impl Outage {
    /// All of them.
    pub const ALL: [Outage; 13] = [
        Self::Blackout,
        Self::ManagersOff,
        Self::CrashedTask,
        Self::CrashedMachine,
        Self::MissingData,
        Self::WorkerReboot,
        Self::CutOffWorker,
        Self::BrokenLink,
        Self::ExchangedAddresses,
        Self::RestoredManagers,
        Self::Demotion,
        Self::Departure,
        Self::Release,
    ];
}

/// Causes outages, and checks the cluster meanwhile.
#[derive(Debug)]
pub(crate) struct Outages<'a> {
    cluster: &'a Cluster,
    commands: Commands<'a>,
    truth: Truth<'a>,
    rng: SimRng,
    /// What has happened, and when.
    log: &'a Mutex<Vec<String>>,
}

impl<'a> Outages<'a> {
    pub(crate) fn new(cluster: &'a Cluster, rng: SimRng, log: &'a Mutex<Vec<String>>) -> Self {
        let commands = Commands::new(cluster, rng.fork());
        Outages { cluster, commands, truth: Truth::new(cluster), rng, log }
    }

    /// Causes outages of some of these `kinds`, or of all `in_order`. Returns the first violation.
    pub(crate) async fn run(&self, kinds: &[Outage], in_order: bool) -> Result<(), String> {
        tokio::select! {
            biased;
            violation = self.truth.watch() => Err(violation),
            outcome = self.live(kinds, in_order) => outcome,
        }
    }

    async fn live(&self, kinds: &[Outage], in_order: bool) -> Result<(), String> {
        self.commands.create_services().await?;
        self.come_to_rest().await?;
        let images = self.cluster.take_images().await;
        for outage in if in_order { kinds.to_vec() } else { self.draw(kinds) } {
            self.truth.sample().await?;
            self.cause(outage, in_order || self.rng.per_mille(AIMED), &images).await?;
            let longest_ms = if self.rng.per_mille(300) { 300 } else { 15_000 };
            sleep(self.rng.millis(20, longest_ms)).await;
            if !in_order && self.rng.per_mille(200) {
                self.switch_on(500).await;
            }
        }
        self.note("the outages stay");
        self.truth.check_while_outages_stay().await?;

        self.note("machines and links are repaired");
        self.cluster.env.net.heal();
        self.switch_on(1_000).await;
        self.truth.check_while_outages_stay().await?;

        self.note("the data is back, and the operator follows the advice");
        self.cluster.workers().iter().for_each(|it| it.lock().set_data_missing(false));
        self.commands.follow_advice().await?;
        self.come_to_rest().await
    }

    fn draw(&self, kinds: &[Outage]) -> Vec<Outage> {
        let mut kinds = self.shuffled(kinds.to_vec());
        kinds.truncate(usize::try_from(self.rng.between(2, KINDS)).unwrap_or(1));
        let count = self.rng.between(OUTAGES.0, OUTAGES.1);
        (0..count).filter_map(|_| self.rng.pick(&kinds).copied()).collect()
    }

    /// An outage that `is_aimed` prefers the database, its worker, and a manager without a broken link.
    async fn cause(
        &self,
        outage: Outage,
        is_aimed: bool,
        images: &[DiskImage],
    ) -> Result<(), String> {
        let (cluster, net) = (self.cluster, &self.cluster.env.net);
        let mut managers = self.shuffled(cluster.members());
        let mut workers = Vec::from_iter(cluster.workers());
        if is_aimed {
            managers.sort_by_key(|manager| self.has_broken_link(*manager));
        } else {
            workers = self.shuffled(workers);
        }
        let (&[manager, ..], &[worker, other, ..]) = (&managers[..], &workers[..]) else {
            return Err("too few machines".to_owned());
        };
        let place = worker.lock().place;
        self.note(&format!("{outage:?} (managers {managers:?} from 0, worker {})", place.0));
        match outage {
            Outage::Blackout => {
                workers.iter().for_each(|worker| worker.lock().power_off());
                self.switch_off(&managers).await;
                if is_aimed {
                    cluster.start(manager).await;
                    workers.iter().for_each(|worker| worker.lock().start());
                } else {
                    self.switch_on(600).await;
                }
            }
            Outage::ManagersOff => {
                let left = usize::from(managers.len() > 1 && self.rng.per_mille(500));
                self.switch_off(&managers[left..]).await;
            }
            Outage::CrashedTask => self.crash_task(is_aimed),
            Outage::MissingData => {
                workers.iter().for_each(|worker| worker.lock().set_data_missing(true));
                self.crash_task(true);
            }
            Outage::WorkerReboot | Outage::CrashedMachine => {
                if outage == Outage::CrashedMachine {
                    let processes = worker.lock().processes();
                    processes.iter().for_each(|process| worker.lock().crash(process.task));
                    sleep(self.rng.millis(0, 3_000)).await;
                }
                worker.lock().power_off();
                sleep(self.rng.millis(0, 8_000)).await;
                worker.lock().start();
            }
            Outage::CutOffWorker => {
                cluster.places().iter().for_each(|manager| net.cut_both_ways(place, *manager));
            }
            Outage::BrokenLink => {
                if let Some(peer) = managers.get(1) {
                    net.cut_both_ways(cluster.places()[manager], cluster.places()[*peer]);
                }
            }
            Outage::ExchangedAddresses => {
                self.exchange_addresses(&mut worker.lock(), &mut other.lock())
            }
            Outage::RestoredManagers => {
                // Otherwise there would be little to lose.
                self.commands.release().await;
                let shortest_ms = if is_aimed { 20_000 } else { 0 };
                sleep(self.rng.millis(shortest_ms, 30_000)).await;
                self.note("the disks are put back");
                cluster.put_back(images).await;
                self.truth.expect_nothing();
                self.switch_on(1_000).await;
            }
            Outage::Demotion | Outage::Departure => {
                let is_accepted = match outage == Outage::Demotion {
                    true => self.commands.demote(manager).await,
                    false => self.commands.leave(manager).await,
                };
                if is_accepted {
                    self.note("accepted");
                    self.truth.check_quorum_survives().await?;
                }
            }
            Outage::Release => self.commands.release().await,
        }
        Ok(())
    }

    fn has_broken_link(&self, manager: usize) -> bool {
        let places = self.cluster.places();
        places.iter().any(|peer| !self.cluster.env.net.connects(places[manager], *peer))
    }

    fn crash_task(&self, is_aimed: bool) {
        let all = Vec::from_iter(self.cluster.processes());
        let database = all.iter().find(|it| it.has_data).filter(|_| is_aimed);
        let Some(process) = database.or_else(|| self.rng.pick(&all)) else { return };
        self.note(&format!("{} crashes", process.service));
        self.cluster.workers().iter().for_each(|worker| worker.lock().crash(process.task));
    }

    fn exchange_addresses(&self, one: &mut WorkerHost, other: &mut WorkerHost) {
        let ips = [other.ip(), one.ip()];
        for (worker, ip) in [one, other].into_iter().zip(ips) {
            worker.power_off();
            self.cluster.env.net.set_ip(worker.place, ip);
            worker.start();
        }
        // A manager without a quorum cannot tell them from copies, and sends them nothing.
        self.truth.expect_nothing();
    }

    async fn switch_off(&self, managers: &[usize]) {
        for number in managers {
            self.cluster.kill(*number).await;
        }
    }

    /// Starts each machine that is off with this probability, in thousandths, in a random order.
    async fn switch_on(&self, probability: u64) {
        let (cluster, managers) = (self.cluster, self.cluster.places().len());
        let workers = (0..cluster.workers().len()).map(|number| managers + number);
        for number in self.shuffled(cluster.members().into_iter().chain(workers).collect()) {
            let worker = number.checked_sub(managers).and_then(|it| cluster.workers().get(it));
            let runs =
                worker.map_or(cluster.running(number).is_some(), |it| it.lock().is_running());
            if runs || !self.rng.per_mille(probability) {
                continue;
            }
            sleep(self.rng.millis(0, 3_000)).await;
            match worker {
                Some(worker) => {
                    self.note(&format!("worker {} starts", worker.lock().place.0));
                    worker.lock().start();
                }
                None => {
                    self.note(&format!("manager {number} from 0 starts"));
                    cluster.start(number).await;
                }
            }
        }
    }

    async fn come_to_rest(&self) -> Result<(), String> {
        let unmet = |cluster: &Cluster| unconverged(cluster).or_else(|| untruth(cluster));
        self.cluster.within(RECOVERS_WITHIN, unmet).await?;
        sleep(2 * truth::AT_REST_AFTER).await;
        Ok(())
    }

    fn shuffled<T>(&self, mut all: Vec<T>) -> Vec<T> {
        all.sort_by_cached_key(|_| self.rng.bits());
        all
    }

    fn note(&self, what: &str) {
        self.log.lock().push(format!("{:.3?}: {what}", self.cluster.env.begun.elapsed()));
    }
}
