//! Deletes tasks (swarmkit's task reaper): those of removed services, and old ones beyond the
//! history limit.

use crate::orchestrator::plan_builder::PlanBuilder;
use crate::orchestrator::slot_index::Selection;
use std::collections::BTreeMap;
use std::sync::Arc;
use weft_proto::ServiceId;
use weft_proto::defaults::TASK_HISTORY;
use weft_proto::object::Task;
use weft_proto::task_state::DesiredState;

pub(super) fn plan(builder: &mut PlanBuilder<'_>, id: ServiceId, selected: &Selection<'_>) {
    let state = builder.state;
    let service = state.service(id);
    let mut history: BTreeMap<u32, Vec<&Arc<Task>>> = BTreeMap::new();
    for &task in &selected.tasks {
        let ended = task.status.state.is_terminal();
        let forgotten = task.desired == DesiredState::Remove;
        // An attachment has no service, and lasts until its node deletes it or is lost.
        if builder.is_planned(task) || (task.standalone.is_some() && !ended) {
            continue;
        }
        if ended && forgotten {
            builder.remove(task);
        } else if service.is_none() && !forgotten {
            builder.end(task, DesiredState::Remove, "its service was removed");
        } else if ended && task.desired == DesiredState::Shutdown {
            history.entry(task.slot).or_default().push(task);
        }
    }
    // The restart policy counts its attempts in these records.
    let attempts = service.map_or(0, |service| service.spec.task.restart.max_attempts);
    let kept = TASK_HISTORY.max(usize::try_from(attempts).unwrap_or(usize::MAX));
    for mut tasks in history.into_values() {
        tasks.sort_by_key(|task| (task.status.at, task.id));
        let surplus = tasks.len().saturating_sub(kept);
        for task in tasks.into_iter().take(surplus) {
            builder.remove(task);
        }
    }
}
