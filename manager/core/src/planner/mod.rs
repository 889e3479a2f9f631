//! Plans one round of scheduling: the orchestrator creates tasks, the allocator gives them
//! addresses, the scheduler gives them nodes. Pure: the three modules never import each other, and
//! their changes become one transaction.
//!
//! A task gets its addresses and node in the round that creates it. That costs the log one change
//! instead of three, and saves the latency of two commits.

use crate::allocator::{Allocator, extra_slices, unused_removed_networks};
use crate::membership::recovery_check;
use crate::orchestrator::Orchestrator;
use crate::scheduler::Scheduler;
use crate::store::{ChangeSet, State, keep_spec_version};
use crate::{secret_or_config, volumes};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use weft_proto::TaskId;
use weft_proto::command::Change;
use weft_proto::object::{Object, ObjectKey, Task};
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;

/// Changes of one round, and when to plan again even if nothing changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Round {
    /// In order, a service before its dependents; each object at most once.
    pub changes: Vec<Change>,
    /// When the next delay or deadline expires.
    pub wake_at: Option<Timestamp>,
}

/// Plans round after round, and keeps an index of the state in between.
#[derive(Clone, Debug, Default)]
pub struct Planner {
    orchestrator: Orchestrator,
    allocator: Allocator,
    scheduler: Scheduler,
    /// The indexes have missed changes while the cluster was on hold.
    is_behind: bool,
}

impl Planner {
    /// Plans for a state. `changed`: changes since the state of the last round; `None` if unknown,
    /// or in the first round. `new_id` generates the IDs of new tasks.
    pub fn round(
        &mut self,
        state: &State,
        changed: Option<&[Arc<ChangeSet>]>,
        now: Timestamp,
        new_id: &mut dyn FnMut() -> TaskId,
    ) -> Round {
        if recovery_check::is_on_hold(state) {
            self.is_behind = true;
            return Round { changes: recovery_check::end_hold(state), wake_at: None };
        }
        let changed = if std::mem::take(&mut self.is_behind) { None } else { changed };
        let changed: Option<BTreeSet<ObjectKey>> =
            changed.map(|sets| sets.iter().flat_map(|set| &set.changed).copied().collect());
        self.allocator.sync(state, changed.as_ref());
        self.scheduler.sync(state, changed.as_ref());
        let whole = changed.is_none();
        let keys = changed.map(|changed| changed.into_iter().collect::<Vec<_>>());
        self.orchestrator.sync(state, keys.as_deref());
        let plan = self.orchestrator.plan(now, new_id);

        let (mut drafts, mut others, mut services) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
        for change in &plan.changes {
            match change {
                Change::Put { object: Object::Task(task), .. } => {
                    others.insert(task.id);
                    drafts.push(task.clone());
                }
                Change::Delete { key: ObjectKey::Task(id), .. } => _ = others.insert(*id),
                Change::Put { object: Object::Service(service), .. } => {
                    _ = services.insert(service.id)
                }
                Change::Put { .. }
                | Change::Delete { .. }
                | Change::Guard { .. }
                | Change::UpdateRelease(_) => {}
            }
        }
        let complete = self.allocator.plan_services(&services);
        let mut decided: BTreeMap<TaskId, Task> = BTreeMap::new();
        let pending = |task: &Task| task.status.state == TaskState::Pending;
        let known: Vec<Task> = drafts.iter().filter(|task| pending(task)).cloned().collect();
        let addressed = self.allocator.plan(drafts, &others, now);
        let with_address = addressed.iter().filter(|task| pending(task)).cloned();
        let to_place = known.into_iter().chain(with_address).collect();
        others.extend(addressed.iter().map(|task| task.id));
        let placed = self.scheduler.plan(to_place, &others, now);
        // The result of the later stage takes precedence.
        for task in addressed.into_iter().chain(placed.tasks) {
            decided.insert(task.id, task);
        }
        let mut changes = merge(plan.changes, decided);
        let mut volumes = placed.volumes;
        if whole {
            volumes::tidy(state, &mut volumes);
        }
        changes.extend(volumes.into_values().map(volumes::put));
        // After the tasks, which do not depend on them.
        changes.extend(complete.into_iter().map(Change::update));
        changes.extend(extra_slices(state, &placed.short_of_addresses));
        changes.iter_mut().for_each(keep_spec_version);
        changes.extend(self.allocator.growth());
        // Until then, no other network gets their subnets.
        changes.extend(unused_removed_networks(state));
        // Not urgent: a full resync is often enough.
        if whole {
            changes.extend(secret_or_config::tidy(state));
        }
        Round { changes, wake_at: [plan.wake_at, placed.wake_at].into_iter().flatten().min() }
    }

    /// Repeats the work of the last round next time: it was not committed, or not as a whole.
    pub fn resync(&mut self) {
        self.orchestrator.resync();
        self.allocator.resync();
        self.scheduler.resync();
    }
}

/// Merges the orchestrator's changes, with tasks as the later stages left them, and tasks that only
/// the later stages changed.
fn merge(mut changes: Vec<Change>, mut decided: BTreeMap<TaskId, Task>) -> Vec<Change> {
    for change in &mut changes {
        if let Change::Put { object: Object::Task(task), .. } = change
            && let Some(next) = decided.remove(&task.id)
        {
            *task = next;
        }
    }
    changes.extend(decided.into_values().map(Change::update));
    changes
}

#[cfg(test)]
mod tests;

#[cfg(test)]
mod volume_tests;

#[cfg(test)]
mod growth_tests;

#[cfg(test)]
mod data_tests;

#[cfg(test)]
mod ingress_tests;

#[cfg(test)]
mod sharing_tests;

#[cfg(test)]
mod shared_storage_tests;

#[cfg(test)]
mod job_overlap_tests;
