//! Finds out what a hung engine does not report: that it or its disk hangs, and that containers have
//! exited. Its rounds also end the holds whose time is up.

use crate::TaskObservation;
use crate::engine::client::{EngineKind, EngineState};
use crate::engine::watch::runs_in;
use crate::engine::{DiskSpace, Shared};
use crate::pidfd::Process;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{Instant, timeout_at};
use weft_proto::TaskId;
use weft_proto::object::NodeCondition;
use weft_proto::time::next_poll_at;

/// Length of a round. The limits below count rounds, not time, so that a pause
/// of the whole machine counts as one.
const ROUND: Duration = Duration::from_secs(2);
/// Rounds between pings while nothing is wrong.
const PING_EVERY: u32 = 3;
/// Rounds without an answer after which the engine is unresponsive: longer than its restart takes.
const UNRESPONSIVE_AFTER: u32 = 8;
/// Rounds after an exit, and without an answer, after which no report on it is expected.
const VANISHED_AFTER: u32 = 2;
/// The same with an engine that answers pings: it may be busy, or the shim of the container may hang.
const OVERDUE_AFTER: u32 = 15;
/// Rounds after which a write that is not even synced counts as stalled.
const STALLED_AFTER: u32 = 5;
/// Free bytes below which hardly any container can be created.
const MIN_FREE: u64 = 16 << 20;

/// The first process of a container that the engine reports as running.
enum Watched {
    Running(Process),
    Exited { rounds: u32 },
}

/// Counts the rounds in a row in which the engine has not answered, and decides what follows from that.
#[derive(Clone, Copy, Debug, Default)]
struct Missed(u32);

/// What the engine is asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Probe {
    /// Docker answers this by itself.
    Ping,
    /// Docker asks containerd for this, and runs two programs.
    Version,
}

impl Missed {
    /// Chooses the probe of a round. `is_awaited`: a start or the report of an exit is outstanding.
    fn probe(self, round: u32, is_awaited: bool) -> Option<Probe> {
        if is_awaited || self.0 > 0 {
            Some(Probe::Version)
        } else {
            (round == 0).then_some(Probe::Ping)
        }
    }

    fn after(self, responds: bool) -> Self {
        Missed(if responds { 0 } else { self.0.saturating_add(1) })
    }

    /// Checks whether no report is expected any more on an exit that was so many rounds ago.
    fn has_vanished(self, rounds: u32) -> bool {
        rounds >= if self.0 >= VANISHED_AFTER { VANISHED_AFTER } else { OVERDUE_AFTER }
    }

    fn is_unresponsive(self) -> bool {
        self.0 >= UNRESPONSIVE_AFTER
    }
}

/// Writes to the engine's directory, which may be on another disk than the state directory.
#[derive(Debug, Default)]
struct DiskProbe {
    write: Option<JoinHandle<bool>>,
    /// Rounds that the write has taken so far.
    rounds: u32,
    is_unwritable: bool,
}

impl DiskProbe {
    async fn next_round(&mut self, shared: &Shared, round: u32) {
        if let Some(write) = self.write.take_if(|write| write.is_finished()) {
            (self.is_unwritable, self.rounds) = (write.await.unwrap_or(false), 0);
        } else if self.write.is_some() {
            self.rounds = self.rounds.saturating_add(1);
        } else if round == 0
            && let EngineState::Ready(engine, _) = &*shared.state.borrow()
            && let Some(root) = engine.info.root.clone()
        {
            self.write = Some(spawn_blocking(move || DiskSpace::is_exhausted(&root)));
        }
    }
}

/// Watches until the future is dropped.
pub(super) async fn follow(shared: Arc<Shared>) {
    let (mut watched, mut missed, mut asked) = (BTreeMap::new(), Missed::default(), None);
    let mut changes = shared.tasks.changes();
    let mut disk = DiskProbe::default();
    for round in (0..PING_EVERY).cycle() {
        let end = next_poll_at(ROUND);
        update_watched(&shared, &mut watched);
        watched.values_mut().for_each(Watched::next_round);
        let is_awaited = watched.values().any(|it| matches!(it, Watched::Exited { .. }))
            || shared.tasks.observe().values().any(|it| *it == TaskObservation::Starting);
        // A late answer counts, so that a busy engine is not taken for a hung one.
        let ask = |probe| Box::pin(responds(&shared, probe));
        if let Some(mut answer) = asked.take().or_else(|| missed.probe(round, is_awaited).map(ask))
        {
            let answered = timeout_at(end, &mut answer).await;
            missed = missed.after(answered == Ok(true));
            asked = answered.is_err().then_some(answer);
        }
        let is_due =
            |it: &Watched| matches!(it, Watched::Exited { rounds } if missed.has_vanished(*rounds));
        let vanished: BTreeSet<TaskId> =
            watched.iter().filter(|(_, it)| is_due(it)).map(|(id, _)| *id).collect();
        if std::mem::replace(&mut *shared.vanished.lock(), vanished.clone()) != vanished {
            shared.tasks.notify();
        }
        if shared.holds.expire((shared.config.now)()) {
            shared.tasks.notify();
        }
        disk.next_round(&shared, round).await;
        let conditions = [
            (NodeCondition::EngineUnresponsive, missed.is_unresponsive()),
            (NodeCondition::DiskFull, disk.is_unwritable || is_disk_full(&shared)),
            (NodeCondition::DiskStalled, disk.rounds >= STALLED_AFTER),
        ];
        let conditions =
            conditions.into_iter().filter_map(|(it, holds)| holds.then_some(it)).collect();
        shared.support.send_if_modified(|support| {
            let changed = support.conditions != conditions;
            support.conditions = conditions;
            changed
        });
        while Instant::now() < end && timeout_at(end, changes.changed()).await.is_ok() {
            update_watched(&shared, &mut watched);
        }
    }
}

/// Opens the processes of the containers that have started, and forgets those reported as exited.
fn update_watched(shared: &Shared, watched: &mut BTreeMap<TaskId, Watched>) {
    let observed = shared.tasks.observe();
    watched.retain(|task, _| matches!(observed.get(task), Some(TaskObservation::Running { .. })));
    for (task, observation) in observed {
        // Only a process that was seen to be the task's counts: the engine's PIDs may be those of
        // another namespace.
        if let TaskObservation::Running { pid, .. } = observation
            && !watched.contains_key(&task)
            && let Ok(Some(process)) = Process::open(pid)
            && let Some(launch) = shared.tasks.get(task).ok().and_then(|entry| entry.launch)
            && runs_in(pid, launch.netns.as_deref())
        {
            watched.insert(task, Watched::Running(process));
        }
    }
}

impl Watched {
    fn next_round(&mut self) {
        match self {
            Watched::Running(process) if process.has_exited() => {
                *self = Watched::Exited { rounds: 1 }
            }
            Watched::Running(_) => {}
            Watched::Exited { rounds } => *rounds = rounds.saturating_add(1),
        }
    }
}

async fn responds(shared: &Shared, probe: Probe) -> bool {
    let (docker, kind) = match &*shared.state.borrow() {
        EngineState::Ready(engine, _) => (engine.docker.clone(), engine.kind),
        // A node that never had an engine lacks nothing.
        EngineState::Unknown | EngineState::Unusable(_) => return !shared.record.exists(),
    };
    // Podman has no containerd, and asks the package manager for its version.
    if probe == Probe::Version && kind == EngineKind::Docker {
        docker.version().await.is_ok()
    } else {
        docker.ping().await.is_ok()
    }
}

fn is_disk_full(shared: &Shared) -> bool {
    let is_short = || match &*shared.state.borrow() {
        EngineState::Ready(engine, _) => {
            shared.disk_space(engine).is_some_and(|it| it.free < MIN_FREE)
        }
        EngineState::Unknown | EngineState::Unusable(_) => false,
    };
    shared.waiting_for_space.now() > 0 || is_short()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn containerd_is_asked_only_while_something_waits_for_it_or_until_it_answers_again() {
        let well = Missed::default();
        assert_eq!([0, 1].map(|round| well.probe(round, false)), [Some(Probe::Ping), None]);
        assert_eq!(well.probe(1, true), Some(Probe::Version));
        assert_eq!(well.after(false).probe(0, false), Some(Probe::Version));
        assert_eq!(well.after(false).after(true).probe(0, false), Some(Probe::Ping));
    }

    #[test]
    fn an_exit_is_not_waited_for_long_if_the_engine_is_silent() {
        let after = |probes| (0..probes).fold(Missed::default(), |it, _| it.after(false));
        assert!(
            after(2).has_vanished(2) && !after(1).has_vanished(14) && after(0).has_vanished(15)
        );
        assert!(after(8).is_unresponsive() && !after(7).is_unresponsive());
    }
}
