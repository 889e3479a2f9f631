//! Plans tasks, and releases those that drain once no node sends traffic to them.

use super::{Controller, MANY_OBJECTS, Observations, RESYNC, Round, TASKS, future_times, scaled};
use std::collections::BTreeSet;
use std::time::Duration;
use weft_core::network::drain;
use weft_core::planner::Planner;
use weft_core::store::State;
use weft_proto::TaskId;
use weft_proto::command::Change;

/// Period after which the planner scans all objects, not only changed ones.
const FULL_RESYNC: Duration = Duration::from_secs(60);
/// Poll period while tasks drain: short compared to the time a node takes to program its kernel.
const POLL: Duration = Duration::from_millis(5);
/// The same for each node of a large cluster.
const POLL_PER_NODE: Duration = Duration::from_micros(25);

#[derive(Default)]
pub(super) struct Tasks {
    planner: Planner,
    /// Revision of the last round.
    planned: Option<u64>,
    next_full_resync: Duration,
}

impl Controller for Tasks {
    fn name(&self) -> &'static str {
        TASKS
    }

    fn round(&mut self, state: &State, seen: &dyn Observations) -> Round {
        let changed = match self.planned.replace(state.revision()) {
            Some(last) if seen.elapsed() < self.next_full_resync => seen.changes_since(last),
            Some(_) | None => None,
        };
        if changed.is_none() {
            self.next_full_resync = seen.elapsed() + FULL_RESYNC;
        }
        let now = seen.now();
        let mut new_id = || TaskId::from_entropy(seen.bits());
        let mut plan = self.planner.round(state, changed.as_deref(), now, &mut new_id);
        // Otherwise each step of an update would wait for a full resync.
        let mut sets = changed.iter().flatten();
        if changed.is_none() || sets.any(|set| future_times::concerns(state, &set.changed, now)) {
            let planned: BTreeSet<_> = plan.changes.iter().map(Change::key).collect();
            let restarted = future_times::of_services(state, now).into_iter();
            plan.changes.extend(restarted.filter(|change| !planned.contains(&change.key())));
        }
        let deadline =
            plan.wake_at.map_or(RESYNC, |at| at.since(now).clamp(Duration::from_millis(1), RESYNC));
        Round { changes: plan.changes, deadline, ..Round::default() }
    }

    /// One change can concern a service with a task on every node.
    fn is_slow(&self, state: &State, seen: &dyn Observations) -> bool {
        let sets = self.planned.and_then(|last| seen.changes_since(last)).unwrap_or_default();
        state.count_tasks().max(sets.iter().map(|set| set.changed.len()).sum()) > MANY_OBJECTS
    }

    fn resync(&mut self) {
        self.planner.resync();
    }
}

pub(super) struct Drains;

impl Controller for Drains {
    fn name(&self) -> &'static str {
        "drains"
    }

    fn round(&mut self, state: &State, seen: &dyn Observations) -> Round {
        if state.leaving().next().is_none() {
            // Waking for every entry would slow down a series of writes.
            return Round::on_change(POLL * 4, RESYNC);
        }
        let changes = drain::plan(state, &seen.applied()).changes;
        Round { changes, ..Round::after(scaled(state, POLL, POLL_PER_NODE)) }
    }
}
