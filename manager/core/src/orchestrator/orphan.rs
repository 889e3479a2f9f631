//! Marks tasks as orphaned when no agent will ever report on them: their node was removed or is
//! down for too long, or they never had one.

use crate::orchestrator::plan_builder::PlanBuilder;
use crate::orchestrator::slot_index::Selection;
use crate::{job_overlap, volumes};
use weft_proto::defaults::ORPHAN_AFTER;
use weft_proto::object::{NodeState, Task};
use weft_proto::task_state::{DesiredState, TaskState};

pub(super) fn plan(builder: &mut PlanBuilder<'_>, selected: &Selection<'_>) {
    let state = builder.state;
    for &task in selected.tasks.iter().filter(|task| !task.status.state.is_terminal()) {
        if builder.is_planned(task) {
            continue;
        }
        if task.status.state < TaskState::Assigned && task.desired > DesiredState::Running {
            // It never reached a node, so nothing of it exists anywhere.
            builder.remove(task);
            continue;
        }
        let Some(node) = task.node else {
            continue;
        };
        let reason = match state.node(node) {
            None => "its node was removed",
            Some(node) if node.status.state == NodeState::Down => {
                // No length of silence shows that it has stopped. But a schedule, as of backups, must not
                // end with one machine.
                if !builder.is_due(node.status.since.after(ORPHAN_AFTER))
                    || volumes::held_storage(state, task).is_some()
                    || job_overlap::held_job(state, task)
                        .is_some_and(|job| job.spec.schedule.is_none())
                {
                    continue;
                }
                "its node was down for a day"
            }
            Some(_) => continue,
        };
        let mut task = Task::clone(task);
        task.status.state = TaskState::Orphaned;
        task.status.at = builder.now;
        task.status.set_message(reason);
        // However it terminated, its slot is free for another task.
        task.desired = task.desired.max(DesiredState::Shutdown);
        builder.put(task);
    }
}
