//! Keeps the task of a node that was down, if nothing has taken its place when the node returns.
//!
//! Such a task is ended like any other, so that its slot gets a replacement and nobody counts on
//! it. But it is only suspended ([`Task::is_suspended`]): its node learns of the end once it is
//! final.

use crate::orchestrator::node_eligibility::{Eviction, eviction, is_up};
use crate::orchestrator::plan_builder::PlanBuilder;
use crate::orchestrator::slot_history::{SlotHistory, histories_by, is_current};
use crate::orchestrator::slot_index::Selection;
use crate::store::State;
use crate::volumes;
use std::sync::Arc;
use std::time::Duration;
use weft_proto::ServiceId;
use weft_proto::convert::ConvertError;
use weft_proto::defaults::ORPHAN_AFTER;
use weft_proto::object::{RESCHEDULE_DELAY_LABEL, Service, Task};
use weft_proto::spec::ServiceSpec;
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;

/// How long a migration waits for its node before it gets another task, whose wait fails the release: as
/// long as Kubernetes tolerates an unreachable node.
const AWAITED_JOB_DELAY: Duration = Duration::from_secs(5 * 60);

/// Resumes suspended tasks, or makes their end final. Returns true if one was resumed: the next
/// round plans the service from there.
pub(super) fn plan(builder: &mut PlanBuilder<'_>, id: ServiceId, selected: &Selection<'_>) -> bool {
    let state = builder.state;
    if !selected.tasks.iter().any(|task| task.is_suspended()) {
        return false;
    }
    let mut resumed = false;
    for history in histories_by(selected.tasks.iter().copied(), |task| Some(task.slot)).values() {
        for task in history.tasks.iter().filter(|task| task.is_suspended()) {
            // Without the replacements of earlier updates that failed.
            let is_open = |it: &&Arc<Task>| {
                it.desired == DesiredState::Running || !it.status.state.is_terminal()
            };
            let newer =
                || history.tasks.iter().skip_while(|it| it.id != task.id).skip(1).filter(is_open);
            let mut next = Task::clone(task);
            if newer().any(|it| it.status.state >= TaskState::Assigned) {
                next.status.set_message("replaced while its node was down");
            } else if !state.service(id).is_some_and(|service| may_stay(state, service, task)) {
                next.status.reason = None;
            } else if is_down(state, task) {
                continue;
            } else {
                newer().for_each(|replacement| builder.remove(replacement));
                (next.desired, next.released) = (DesiredState::Running, false);
                next.status.set_message("running");
                resumed = true;
            }
            builder.put(next);
        }
    }
    resumed
}

fn may_stay(state: &State, service: &Service, task: &Task) -> bool {
    let is_of_this_run = !service.spec.mode.is_job()
        || service.run.is_some_and(|run| run.iteration == task.iteration && !run.closed);
    // Global services end no task for an absence, so theirs was ended for another reason.
    let has_slot = service.spec.mode.slots().is_some_and(|slots| task.slot <= slots);
    let fits = || {
        matches!(eviction(state, task), None | Some(Eviction::Optional(_)))
            // Its volume may have been restored or promoted elsewhere in the meantime.
            && volumes::may_start(state, task)
    };
    !service.stopped
        && has_slot
        && is_of_this_run
        && is_current(task, service)
        && volumes::switching_job(state, task).is_none()
        && (is_down(state, task) || fits())
}

/// Checks whether a task's node is down, as opposed to up or removed.
pub(super) fn is_down(state: &State, task: &Task) -> bool {
    task.node.and_then(|id| state.node(id)).is_some_and(|node| !is_up(node))
}

/// Returns until when a slot waits for the node of its running task before it gets another one.
pub(super) fn replaced_at(
    state: &State,
    service: &Service,
    history: &SlotHistory,
) -> Option<Timestamp> {
    let runs = |task: &&Arc<Task>| {
        task.is_suspended() || task.is_wanted() && task.status.state == TaskState::Running
    };
    let node =
        state.node(history.tasks.iter().rev().find(runs)?.node?).filter(|node| !is_up(node))?;
    let own = reschedule_delay(&service.spec).ok().flatten();
    let min = if state.is_awaited(service) { AWAITED_JOB_DELAY } else { Duration::ZERO };
    let delay = own.or_else(|| Some(state.cluster()?.settings.reschedule_delay.max(min)))?;
    (!delay.is_zero()).then(|| node.status.since.after(delay))
}

/// Reads the reschedule delay that a service sets for itself.
///
/// # Errors
/// Its label is no duration, or too long.
pub fn reschedule_delay(spec: &ServiceSpec) -> Result<Option<Duration>, ConvertError> {
    let read = |text: &String| {
        weft_units::duration(text).ok().filter(|delay| *delay <= ORPHAN_AFTER).ok_or_else(|| {
            let problem = format!("invalid delay {text:?}: expected 0s to 24h, e.g. 2m");
            ConvertError::at(RESCHEDULE_DELAY_LABEL, problem)
        })
    };
    spec.labels.get(RESCHEDULE_DELAY_LABEL).map(read).transpose()
}
