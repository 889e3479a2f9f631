//! Orchestrator: decides which tasks exist (swarmkit's orchestrators, Kubernetes' controllers).
//! Creates, stops and deletes them. The allocator gives them addresses and the scheduler nodes, except
//! that a task of a global service is created for one node.
//!
//! Everything is derived from the state, so that a new leader continues where the last one stopped:
//! `Service::update` holds the progress of a rolling update and why it stopped, records of ended tasks
//! count the attempts of a restart policy, and deadlines count from times in the state.
//! `UpdateStatus::started` and `JobRun::started` are zero until a leader sees them and fills in its own
//! time, because they are compared with the times of tasks, which are the leader's.
//!
//! # Planning incrementally
//!
//! ```text
//! affected(before, after, changed) -> Dirty      services that a set of changes concerns
//! plan_dirty(after, &dirty, now, new_id) -> Plan plans for these only
//! timers.planned(&dirty, &plan)                  sets the timers that requeue them
//! timers.due(now) -> Dirty                       services whose timers have expired
//! ```
//! A caller keeps the view it planned last (`before`), takes the keys that changed since (or
//! `Dirty::everything()` if they are unknown), adds `timers.due(now)`, and keeps a `Dirty` until its
//! plan was committed as a whole. [`Orchestrator`] combines these four. `plan` plans for all services.
//! Of a large service, [`Orchestrator`] reads only the slots that matter: see `slot_index`.

mod abandoned_run;
mod canary;
mod cron;
mod global;
mod handover;
mod in_place_update;
mod incremental;
mod interruption;
mod job;
mod job_slots;
mod node_eligibility;
mod node_return;
mod orphan;
mod pending_reason;
mod plan_builder;
mod reconcile;
mod replacement_order;
mod replica_count;
mod replicated;
mod required_ports;
mod restart;
mod rollback;
mod rolling_update;
mod run_history;
mod run_timeout;
mod slot_history;
mod slot_index;
mod slot_tasks;
mod spec_change;
mod start_limits;
mod stopped;
mod task_reaper;
mod unhealthy_node;
mod work_queue;

#[cfg(test)]
mod tests;

pub use crate::orchestrator::node_eligibility::{lost_with, may_run_on, outdated_hostname};
pub use incremental::Orchestrator;
pub use job_slots::is_over;
pub use node_return::reschedule_delay;
pub use pending_reason::{PendingReason, pending_reasons};
pub use replacement_order::{
    exclusive_data_of_service, overlap_obstacle_of_service, overlap_obstacle_of_update,
};
pub use replica_count::{Count, absent_participants, count, running_tasks};
pub use rollback::{data_obstacle, is_there};
pub use rolling_update::{failed_update, failure_reason};
pub use run_timeout::timeout_of_runs;
pub use spec_change::{
    NoPrevious, created, first_run, next_run, refreshed, rollback_target, rolled_back,
    supersede_update, updated,
};
pub use stopped::{started, stopped, stopped_warning};
pub use work_queue::{Dirty, RequeueTimers, affected};

use crate::orchestrator::plan_builder::PlanBuilder;
use crate::orchestrator::slot_index::{Selection, SlotIndex};
use crate::store::State;
use std::collections::BTreeMap;
use weft_proto::command::Change;
use weft_proto::spec::Mode;
use weft_proto::time::Timestamp;
use weft_proto::{ServiceId, TaskId};

/// Changes of tasks and services, and when to plan again even if nothing changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// In order; each object at most once. Any prefix is safe to commit alone.
    pub changes: Vec<Change>,
    /// When the next timer expires.
    pub wake_at: Option<Timestamp>,
    /// Timers by service.
    pub wakes: BTreeMap<ServiceId, Timestamp>,
    /// Number of tasks in the slots that were planned.
    pub tasks_read: usize,
}

/// Plans the changes from the actual to the desired tasks. Pure: `new_id` generates the IDs of new
/// tasks.
pub fn plan(state: &State, now: Timestamp, new_id: &mut dyn FnMut() -> TaskId) -> Plan {
    plan_dirty(state, &Dirty::everything(), now, new_id)
}

/// Plans only for dirty services, see [`affected`].
pub fn plan_dirty(
    state: &State,
    dirty: &Dirty,
    now: Timestamp,
    new_id: &mut dyn FnMut() -> TaskId,
) -> Plan {
    let services = dirty.services(state).into_iter().collect();
    plan_some(state, services, None, usize::MAX, now, new_id).0
}

/// Plans for services in this order until there are `max` changes. Returns the services left over.
fn plan_some(
    state: &State,
    services: Vec<ServiceId>,
    mut index: Option<&mut SlotIndex>,
    max: usize,
    now: Timestamp,
    new_id: &mut dyn FnMut() -> TaskId,
) -> (Plan, Vec<ServiceId>) {
    let mut plan = Plan::default();
    let mut services = services.into_iter();
    while plan.changes.len() < max
        && let Some(id) = services.next()
    {
        let mut builder = PlanBuilder::new(state, now, new_id);
        let selected = index.as_mut().and_then(|index| index.select(state, id, now));
        let selected = selected.unwrap_or_else(|| Selection::all(state, id));
        plan.tasks_read += selected.tasks.len();
        if !node_return::plan(&mut builder, id, &selected) {
            plan_service(&mut builder, id, &selected);
            if let Some(index) = &mut index {
                index.planned(&builder, id);
            }
        }
        builder.finish(id, &mut plan);
    }
    (plan, services.collect())
}

fn plan_service(builder: &mut PlanBuilder<'_>, id: ServiceId, selected: &Selection<'_>) {
    let state = builder.state;
    if let Some(service) = state.service(id) {
        match service.spec.mode {
            _ if abandoned_run::is_due(builder, service) => return builder.remove_service(service),
            _ if service.stopped => stopped::plan(builder, service),
            Mode::Replicated { replicas } => replicated::plan(builder, service, replicas, selected),
            Mode::Global => global::plan(builder, service, selected),
            Mode::ReplicatedJob { .. } | Mode::GlobalJob => {
                job::plan(builder, service);
                start_limits::plan(builder, service, &[]);
            }
        }
    }
    orphan::plan(builder, selected);
    task_reaper::plan(builder, id, selected);
}
