//! Finds out what a hung engine does not report: that it hangs, and that containers have exited.

use crate::TaskObservation;
use crate::engine::Shared;
use crate::engine::client::EngineState;
use crate::engine::watch::runs_in;
use crate::pidfd::Process;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use weft_proto::TaskId;
use weft_proto::object::NodeCondition;

/// Length of a round, and timeout of its ping. The limits below count rounds, not time, so that a pause
/// of the whole machine counts as one.
const ROUND: Duration = Duration::from_secs(2);
/// Rounds between pings while nothing is wrong.
const PING_EVERY: u32 = 3;
/// Missed pings after which the engine is unresponsive: longer than its restart takes.
const UNRESPONSIVE_AFTER: u32 = 8;
/// Rounds after an exit, and missed pings, after which no report on it is expected.
const VANISHED_AFTER: u32 = 2;
/// The same with an engine that answers pings: it may be busy, or its containerd may hang.
const OVERDUE_AFTER: u32 = 15;
/// Free bytes below which hardly any container can be created.
const MIN_FREE: u64 = 16 << 20;

/// The first process of a container that the engine reports as running.
enum Watched {
    Running(Process),
    Exited { rounds: u32 },
}

/// Watches until the future is dropped.
pub(super) async fn follow(shared: Arc<Shared>) {
    let (mut watched, mut missed) = (BTreeMap::new(), 0_u32);
    let mut changes = shared.tasks.changes();
    for round in (0..PING_EVERY).cycle() {
        let end = Instant::now() + ROUND;
        update_watched(&shared, &mut watched);
        watched.values_mut().for_each(Watched::next_round);
        let has_exits = watched.values().any(|it| matches!(it, Watched::Exited { .. }));
        if round == 0 || missed > 0 || has_exits {
            let responds = timeout_at(end, responds(&shared)).await == Ok(true);
            missed = if responds { 0 } else { missed.saturating_add(1) };
        }
        let limit = if missed >= VANISHED_AFTER { VANISHED_AFTER } else { OVERDUE_AFTER };
        let is_due = |it: &Watched| matches!(it, Watched::Exited { rounds } if *rounds >= limit);
        let vanished: BTreeSet<TaskId> =
            watched.iter().filter(|(_, it)| is_due(it)).map(|(id, _)| *id).collect();
        if std::mem::replace(&mut *shared.vanished.lock(), vanished.clone()) != vanished {
            shared.tasks.notify();
        }
        let conditions = [
            (NodeCondition::EngineUnresponsive, missed >= UNRESPONSIVE_AFTER),
            (NodeCondition::DiskFull, is_disk_full(&shared)),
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

async fn responds(shared: &Shared) -> bool {
    let docker = match &*shared.state.borrow() {
        EngineState::Ready(engine, _) => engine.docker.clone(),
        // A node that never had an engine lacks nothing.
        EngineState::Unknown | EngineState::Unusable(_) => return !shared.record.exists(),
    };
    docker.ping().await.is_ok()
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
