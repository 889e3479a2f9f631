//! Runs one job, injects a fault in one of its phases, and checks the ledger afterwards.

use super::commands::{
    TARGET, is_finished, list, newest_backup, now, on_guests, power_off, power_on, retry, run,
    start_daemon, wait_down, wait_for_spare, wait_idle, wait_running_on,
};
use super::ledger::{Ledger, Report, VOLUMES};
use anyhow::{Context, bail, ensure};
use nix::sys::signal::Signal;
use serde_json::Value;
use std::time::{Duration, Instant};
use weft_rig::{DaemonState, Host};
use weft_tests::Cluster;

/// How long a daemon runs at a time while a job is slowed down.
const MOMENT: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Job {
    Move,
    /// An update of the standby.
    Standby,
    Promote,
    Backup,
    /// A restore into a new volume.
    Restore,
}

impl Job {
    /// The phases that last long enough to be seen.
    pub(super) fn phases(self) -> &'static [&'static str] {
        match self {
            Job::Move | Job::Promote => &["copying", "preparing", "stopping", "switching"],
            Job::Standby | Job::Backup => &["copying", "stopping"],
            Job::Restore => &["copying", "switching"],
        }
    }

    /// Its kind in `volume jobs`.
    fn kind(self) -> &'static str {
        match self {
            Job::Move | Job::Promote => "move",
            Job::Standby => "standby",
            Job::Backup => "backup",
            Job::Restore => "restore",
        }
    }
}

/// A node, by its part in a job. The data goes from the source to the target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Role {
    Source,
    Target,
    Leader,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Fault {
    Cancel,
    KillDaemon(Role),
    /// The power returns at once.
    PowerCut(Role),
    /// The power returns once the node counts as down.
    Outage(Role),
}

#[derive(Clone, Copy, Debug, Hash)]
pub(super) struct Round {
    pub(super) job: Job,
    pub(super) phase: &'static str,
    pub(super) fault: Fault,
}

/// A cluster with the ledger on one of two workers, and the backups on its first manager.
#[derive(Debug)]
pub(super) struct Trial<'a> {
    cluster: &'a Cluster,
    ledger: Ledger,
    /// The worker with the ledger, and the other one.
    owner: &'a Host,
    other: &'a Host,
    /// Makes the names of restored volumes unique.
    copies: usize,
}

impl<'a> Trial<'a> {
    pub(super) fn start(cluster: &'a Cluster) -> anyhow::Result<Self> {
        let store = cluster.first_manager().name();
        run(cluster, &format!("backup target add {TARGET} node://{store}"))?;
        run(cluster, &format!("backup target update {TARGET} --default=false"))?;
        let ledger = Ledger::start(cluster, "node.role==worker")?;
        let owner = cluster.node(&cluster.wait_running("db", 1)?[0].1)?;
        let other = cluster.workers.iter().find(|node| node.name() != owner.name());
        Ok(Trial { cluster, ledger, owner, other: other.context("too few workers")?, copies: 0 })
    }

    /// Returns how the job has ended; `None` if it passed the phase unseen, and so had no fault.
    pub(super) fn play(&mut self, round: Round) -> anyhow::Result<Option<String>> {
        let cluster = self.cluster;
        let leader = cluster.leader()?;
        let known = self.begin(round)?;
        let (source, target) = match round.job {
            Job::Move | Job::Promote | Job::Standby => (self.owner, self.other),
            Job::Backup => (self.owner, cluster.first_manager()),
            Job::Restore => (cluster.first_manager(), self.other),
        };
        let seen = self.catch(round, &known, target)?;
        let was_hit = !is_finished(&seen);
        if was_hit {
            self.inject(round.fault, &seen, [source, target, leader])?;
        }
        signal(target, Signal::SIGCONT)?;
        cluster.wait_for_nodes(cluster.nodes().count())?;
        if round.job == Job::Standby {
            retry(cluster, "volume update db --label-add weft.standby=1h")?;
        }
        let ended = cluster.wait("the job to end", || {
            let jobs = list(cluster, "volume jobs").ok()?;
            // The record of an update of the standby gives way to that of the next one.
            let own = jobs.iter().find(|job| job["id"] == seen["id"]);
            let job = own.or_else(|| jobs.iter().rfind(|job| job["kind"] == seen["kind"]))?;
            is_finished(job).then(|| job.clone())
        })?;
        let is_done = ended["phase"] == "done";
        ensure!(was_hit || is_done, "the job has failed without a fault: {ended}");
        self.finish(round.job, is_done).with_context(|| format!("after {ended}"))?;
        let text = |key: &str| ended[key].as_str().unwrap_or_default().to_owned();
        Ok(was_hit.then(|| format!("{} {}", text("phase"), text("error"))))
    }

    /// Starts the job, and returns the IDs of the earlier ones.
    fn begin(&mut self, round: Round) -> anyhow::Result<Vec<Value>> {
        let (cluster, other) = (self.cluster, self.other.name());
        match round.job {
            Job::Standby | Job::Promote => {
                let start = now();
                run(cluster, "volume update db --label-add weft.standby=1s")?;
                wait_for_spare(cluster, "db", "standby", self.other, start)?;
                run(cluster, "volume update db --label-add weft.standby=1h")?;
                wait_idle(cluster, "db")?;
            }
            Job::Restore => drop(run(cluster, "volume backup db")?),
            Job::Move | Job::Backup => {}
        }
        if matches!(round.job, Job::Standby | Job::Backup) && round.phase == "stopping" {
            run(cluster, "volume update db --label-add weft.copy=stop")?;
        }
        let known = list(cluster, "volume jobs")?.iter().map(|job| job["id"].clone()).collect();
        self.copies += 1;
        let command = match round.job {
            Job::Move => format!("move -d db {other}"),
            Job::Standby => "update db --label-add weft.standby=2s".to_owned(),
            Job::Promote => "promote -d db".to_owned(),
            Job::Backup => "backup -d db".to_owned(),
            Job::Restore => format!("restore -d db --as db-{} --node {other}", self.copies),
        };
        run(cluster, &format!("volume {command}"))?;
        Ok(known)
    }

    /// Returns the job once it is in the round's phase, or has finished.
    ///
    /// Phases can be short, and end when the target has done its part. So its daemon only runs for a
    /// moment between two looks, and is left stopped. In a move, the source starts each phase, so it is
    /// stopped for that moment.
    fn catch(&self, round: Round, known: &[Value], target: &Host) -> anyhow::Result<Value> {
        let is_move = round.job.kind() == "move";
        let is_short = is_move || round.job == Job::Standby || round.phase == "switching";
        let source = is_move.then_some(self.owner);
        let start = Instant::now();
        while start.elapsed() < self.cluster.timeout() {
            if is_short {
                signal(target, Signal::SIGSTOP)?;
                source.map(|source| signal(source, Signal::SIGCONT)).transpose()?;
                std::thread::sleep(MOMENT);
            }
            let look = Instant::now();
            let jobs = list(self.cluster, "volume jobs")?;
            let is_own =
                |job: &Value| job["kind"] == round.job.kind() && !known.contains(&job["id"]);
            // A promotion begins with a dry run.
            let found = jobs.into_iter().rfind(is_own);
            if let Some(job) = found.filter(|job| job["phase"] == round.phase || is_finished(job)) {
                return Ok(job);
            }
            if is_short {
                source.map(|source| signal(source, Signal::SIGSTOP)).transpose()?;
                signal(target, Signal::SIGCONT)?;
                // A guest that hardly runs would miss its heartbeats.
                std::thread::sleep(if on_guests(self.cluster) {
                    MOMENT + look.elapsed()
                } else {
                    MOMENT
                });
            }
        }
        signal(self.owner, Signal::SIGCONT)?;
        signal(target, Signal::SIGCONT)?;
        bail!("the job is stuck: {:?}", list(self.cluster, "volume jobs")?)
    }

    /// Injects a fault, lets the target's daemon go on, and brings back what has failed.
    fn inject(&mut self, fault: Fault, job: &Value, nodes: [&Host; 3]) -> anyhow::Result<()> {
        let (cluster, [source, target, leader]) = (self.cluster, nodes);
        let node = |role| match role {
            Role::Source => source,
            Role::Target => target,
            Role::Leader => leader,
        };
        match fault {
            Fault::Cancel => {
                let id = job["id"].as_str().context("a job without an ID")?;
                let output = cluster.first_manager().weft(&["volume", "cancel", id])?;
                let is_running = |it: &Value| it["id"] == id && !is_finished(it);
                let goes_on = list(cluster, "volume jobs")?.iter().any(is_running);
                ensure!(!goes_on, "the job was not cancelled: {}", output.combined());
                Ok(())
            }
            Fault::KillDaemon(role) => {
                // A guest is stopped as a whole, and has to run to kill its daemon.
                if on_guests(cluster) {
                    signal(target, Signal::SIGCONT)?;
                }
                node(role).kill_daemon()?;
                signal(target, Signal::SIGCONT)?;
                start_daemon(cluster, node(role))
            }
            Fault::PowerCut(role) | Fault::Outage(role) => {
                power_off(cluster, node(role))?;
                signal(target, Signal::SIGCONT)?;
                self.ledger.cache_lost = on_guests(cluster);
                if fault == Fault::Outage(role) {
                    wait_down(cluster, node(role))?;
                }
                power_on(cluster, node(role))
            }
        }
    }

    /// Checks what the job has left. One that has not succeeded must do so when it is repeated.
    fn finish(&mut self, job: Job, is_done: bool) -> anyhow::Result<()> {
        let (cluster, other) = (self.cluster, self.other.name());
        match job {
            Job::Move | Job::Promote => {
                if !is_done {
                    self.check_task()?;
                    retry(cluster, &format!("volume move db {other}"))?;
                }
                std::mem::swap(&mut self.owner, &mut self.other);
            }
            Job::Standby => {
                wait_idle(cluster, "db")?;
                let at = wait_for_spare(cluster, "db", "standby", self.other, 0)?;
                self.check_copies(&VOLUMES, &format!("--from-node {other}"), at)?;
            }
            Job::Backup | Job::Restore => {
                if !is_done && job == Job::Backup {
                    retry(cluster, "volume backup db")?;
                }
                let has_first = is_done && job == Job::Restore;
                self.copies += usize::from(!has_first);
                let missing = &VOLUMES[usize::from(has_first)..];
                let at = newest_backup(cluster, "db")?;
                self.check_copies(missing, &format!("--node {other}"), at)?;
            }
        }
        self.check_task()?;
        run(cluster, "volume update db --label-add weft.copy=pause")?;
        if matches!(job, Job::Standby | Job::Promote) {
            run(cluster, "volume update db --label-rm weft.standby")?;
        }
        wait_idle(cluster, "db")
    }

    fn check_task(&mut self) -> anyhow::Result<()> {
        wait_running_on(self.cluster, "db", self.owner)?;
        self.ledger.wait_for_write(self.cluster)?;
        self.ledger.check(self.cluster).map(drop)
    }

    /// Restores the `missing` volumes under new names, checks both, and removes them.
    fn check_copies(&self, missing: &[&str], options: &str, at: i64) -> anyhow::Result<()> {
        let (cluster, suffix) = (self.cluster, self.copies.to_string());
        for name in missing {
            retry(cluster, &format!("volume restore {name} --as {name}-{suffix} {options}"))?;
        }
        let copy = Report::of_copies(self.other, &suffix)?;
        self.ledger.check_copy(cluster, &copy, at, &Report::of_task(cluster)?)?;
        VOLUMES.iter().try_for_each(|name| retry(cluster, &format!("volume rm {name}-{suffix}")))
    }
}

/// Sends a signal to a node's daemon, or to the virtual machine that it runs in.
fn signal(node: &Host, signal: Signal) -> anyhow::Result<()> {
    if let DaemonState::Running(daemon) = node.daemon() {
        daemon.signal(signal)?;
    }
    Ok(())
}
