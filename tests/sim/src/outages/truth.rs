//! Checks a cluster against what its machines and its network really do.
//!
//! Always:
//!
//! - O1: no task with data starts on the word of assignments from before a reboot.
//! - O2: no older version of a service starts.
//! - O3: no command that was accepted costs the quorum.
//!
//! Within [`SETTLES_WITHIN`], while the outages stay:
//!
//! - O4: with a quorum there is a leader, and leadership rests.
//! - O5: connected workers are then ready at their addresses, and exactly what runs there is shown as
//!   running; or a problem says that they are ahead of the state.
//! - O6: without a quorum, tasks restart as the manual's table says.
//! - O7: a service that uses another's network runs only beside it, and has started after it.

use super::commands::{JOINER, OWNER};
use crate::cluster::Cluster;
use crate::invariants::{unconverged, untruth, untruth_about};
use crate::manager::{RunningManager, node_id};
use crate::net::SimAddr;
use crate::worker::{Process, WorkerHost};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use weft_core::store::State;
use weft_proto::TaskId;
use weft_proto::object::NodeState;
use weft_raft::RaftId;

/// Time without a change after which all machines have it on their disks.
pub(super) const AT_REST_AFTER: Duration = Duration::from_millis(1_500);
/// Time limit for the cluster to do what it can do.
const SETTLES_WITHIN: Duration = Duration::from_secs(60);
/// Time in which no other leader may be elected: longer than two rounds of leadership transfers.
const LEADER_RESTS_FOR: Duration = Duration::from_secs(20);
/// Interval at which the machines are looked at: shorter than any start of a task.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Debug)]
pub(super) struct Truth<'a> {
    cluster: &'a Cluster,
    known: Mutex<Known>,
}

#[derive(Debug, Default)]
struct Known {
    /// For each worker, the last boot in which it could reach a quorum.
    reached_quorum: BTreeMap<SimAddr, u64>,
    /// For each service, the newest version that has started.
    versions: BTreeMap<String, u64>,
    /// For each worker, the order in which its tasks have last started.
    started: BTreeMap<SimAddr, Vec<TaskId>>,
    /// The newest revision, and since when it is that.
    revision: Option<(u64, Instant)>,
    /// What ran when a cluster at rest lost its quorum.
    expected: Vec<Expected>,
}

#[derive(Debug)]
struct Expected {
    place: SimAddr,
    boot: u64,
    process: Process,
}

impl<'a> Truth<'a> {
    pub(super) fn new(cluster: &'a Cluster) -> Self {
        Truth { cluster, known: Mutex::default() }
    }

    /// Returns the first violation of what must always hold.
    pub(super) async fn watch(&self) -> String {
        loop {
            if let Err(violation) = self.sample().await {
                return violation;
            }
            sleep(SAMPLE_INTERVAL).await;
        }
    }

    /// Takes in what has happened since the last call.
    pub(super) async fn sample(&self) -> Result<(), String> {
        self.retire_former_members().await;
        let managers = self.cluster.all_running();
        let may_have_quorum = managers.iter().any(|manager| self.has_quorum_among(manager));
        if may_have_quorum {
            self.note_what_runs(&managers);
        }
        let known = &mut *self.known.lock();
        for worker in self.cluster.workers() {
            let worker = worker.lock();
            for start in worker.take_starts() {
                let (process, place) = (&start.process, worker.place.0);
                if process.has_data && known.reached_quorum.get(&worker.place) < Some(&start.boot) {
                    return Err(format!("{process:?} starts on rebooted worker {place} (O1)"));
                }
                let newest = known.versions.entry(process.service.clone()).or_default();
                if process.version < *newest {
                    return Err(format!("{process:?} starts after version {newest} (O2)"));
                }
                *newest = process.version;
                known.started.entry(worker.place).or_default().push(process.task);
            }
            if may_have_quorum && self.reaches_a_manager(&worker) {
                known.reached_quorum.insert(worker.place, worker.boot());
            }
        }
        Ok(())
    }

    /// Gives up the expectation that tasks restart without a quorum.
    pub(super) fn expect_nothing(&self) {
        let mut known = self.known.lock();
        (known.expected, known.revision) = (Vec::new(), None);
    }

    fn note_what_runs(&self, managers: &[RunningManager]) {
        let known = &mut *self.known.lock();
        let revision = managers.iter().map(|it| it.store.view().revision()).max().unwrap_or(0);
        known.revision.take_if(|(before, _)| *before != revision);
        let (_, since) = *known.revision.get_or_insert((revision, Instant::now()));
        known.expected.clear();
        if since.elapsed() < AT_REST_AFTER
            || unconverged(self.cluster).is_some()
            || untruth(self.cluster).is_some()
        {
            return;
        }
        for worker in self.cluster.workers() {
            let worker = worker.lock();
            let (place, boot) = (worker.place, worker.boot());
            let processes = worker.processes().into_iter();
            known.expected.extend(processes.map(|process| Expected { place, boot, process }));
        }
    }

    async fn retire_former_members(&self) {
        let Some(leader) = self.leader() else { return };
        let (view, status) = (leader.store.view(), leader.raft.status().borrow().clone());
        for number in self.cluster.members() {
            let place = self.cluster.places()[number];
            let is_manager = view.node(node_id(place)).is_some_and(|node| node.manager.is_some());
            let is_committed = status.last_applied == status.last_log && !status.joint;
            if !is_manager && is_committed && !status.members.contains_key(&RaftId(place.0)) {
                self.cluster.retire(number).await;
            }
        }
    }

    /// Checks, after a manager's removal was accepted, that the others go on.
    pub(super) async fn check_quorum_survives(&self) -> Result<(), String> {
        sleep(LEADER_RESTS_FOR).await;
        match self.has_quorum() {
            true => Ok(()),
            false => Err("an accepted removal of a manager has cost the quorum (O3)".to_owned()),
        }
    }

    /// Checks what must hold some time after the last outage.
    pub(super) async fn check_while_outages_stay(&self) -> Result<(), String> {
        self.cluster.within(SETTLES_WITHIN, |_| self.unsettled()).await?;
        // Nodes may not have noticed the last outage before.
        sleep(LEADER_RESTS_FOR).await;
        self.cluster.within(SETTLES_WITHIN, |_| self.unsettled()).await?;
        let term = || self.leader().map(|leader| leader.raft.status().borrow().term);
        let before = term().filter(|_| self.has_quorum());
        if before.is_some() {
            sleep(LEADER_RESTS_FOR).await;
            if term() != before {
                return Err(format!("the term goes from {before:?} to {:?} (O4)", term()));
            }
        }
        Ok(())
    }

    fn unsettled(&self) -> Option<String> {
        let workers = self.cluster.workers();
        if let Some(violation) = workers.iter().find_map(|it| self.in_old_network(&it.lock())) {
            return Some(violation);
        }
        if !self.has_quorum() {
            return workers.iter().find_map(|worker| self.not_restarted(&worker.lock()));
        }
        let Some(leader) = self.leader() else {
            return Some("a quorum has no leader (O4)".to_owned());
        };
        let view = leader.store.view();
        if view.nodes().any(|node| node.is_ahead()) {
            return None;
        }
        workers.iter().find_map(|worker| self.misrepresented(&view, &worker.lock()))
    }

    fn misrepresented(&self, state: &State, worker: &WorkerHost) -> Option<String> {
        let node = state.node(node_id(worker.place)).filter(|_| self.reaches_a_manager(worker))?;
        let (place, ip) = (worker.place.0, worker.ip());
        if node.status.state != NodeState::Ready {
            return Some(format!("connected worker {place} is {} (O5)", node.status.state));
        }
        if node.data_addr != ip {
            return Some(format!("worker {place} has {ip}, and not {} (O5)", node.data_addr));
        }
        untruth_about(state, worker)
    }

    fn not_restarted(&self, worker: &WorkerHost) -> Option<String> {
        let (known, running) = (self.known.lock(), worker.processes());
        let restarts = |it: &&Expected| match it.boot == worker.boot() {
            true => !(it.process.has_data && worker.is_data_missing()),
            false => !it.process.has_data && self.reaches_a_manager(worker),
        };
        let own = known.expected.iter().filter(|it| it.place == worker.place);
        let Expected { process, place, .. } =
            own.filter(restarts).find(|it| !running.contains(&it.process))?;
        Some(format!("{process:?} is not restarted on worker {} (O6)", place.0))
    }

    fn in_old_network(&self, worker: &WorkerHost) -> Option<String> {
        let (known, running) = (self.known.lock(), worker.processes());
        let started = known.started.get(&worker.place)?;
        let turn = |process: &Process| started.iter().rposition(|task| *task == process.task);
        let joiner = running.iter().find(|it| it.service == JOINER && worker.is_running())?;
        let has_owner = running.iter().any(|it| it.service == OWNER && turn(it) < turn(joiner));
        (!has_owner).then(|| format!("{joiner:?} runs in the network of a dead task (O7)"))
    }

    fn reaches_a_manager(&self, worker: &WorkerHost) -> bool {
        let connects =
            |it: &RunningManager| self.cluster.env.net.connects(worker.place, it.life.place);
        worker.is_running() && self.cluster.all_running().iter().any(connects)
    }

    fn leader(&self) -> Option<RunningManager> {
        self.cluster.running(self.cluster.leader()?)
    }

    /// Checks for a quorum of the voters that the manager with the newest log knows.
    fn has_quorum(&self) -> bool {
        let managers = self.cluster.all_running();
        let newest = managers.iter().max_by_key(|it| it.raft.status().borrow().last_log);
        newest.is_some_and(|manager| self.has_quorum_among(manager))
    }

    /// Checks whether one of the voters that a manager knows reaches a majority of them.
    fn has_quorum_among(&self, manager: &RunningManager) -> bool {
        let voters = manager.raft.status().borrow().voters.clone();
        let places = self.cluster.all_running().into_iter().map(|it| it.life.place);
        let running: Vec<SimAddr> = places.filter(|it| voters.contains(&RaftId(it.0))).collect();
        running.iter().any(|one| {
            let reached = running.iter().filter(|it| self.cluster.env.net.connects(*one, **it));
            reached.count() > voters.len() / 2
        })
    }
}
