//! Has the step converged? One rule must say that it has, and none that something is left.

use crate::release::step_tasks;
use crate::release::verdict::Verdict;
use crate::release::verdict::facts::Facts;
use std::time::Duration;
use weft_core::orchestrator;
use weft_deploy::progress::Progress;
use weft_proto::object::{Task, UpdateState};
use weft_proto::task_state::TaskState;

/// After this, a service that has not converged no longer keeps the next release waiting.
const STALLED_AFTER: Duration = Duration::from_secs(60);

type Rule = fn(&Facts<'_>) -> bool;

const REACHED: [Rule; 3] = [all_replicas_are_done, canaries_run, only_last_task_is_monitored];
const LEFT: [Rule; 2] = [port_is_closed, one_shot_still_runs];

pub(super) fn has_converged(facts: &Facts<'_>) -> bool {
    REACHED.iter().any(|rule| rule(facts)) && !LEFT.iter().any(|rule| rule(facts))
}

fn all_replicas_are_done(facts: &Facts<'_>) -> bool {
    facts.progress.is_complete()
}

/// Whatever happens in the other slots is the old version's doing.
fn canaries_run(facts: &Facts<'_>) -> bool {
    let Some(canaries) = facts.state.canary(facts.service) else {
        return false;
    };
    let is_being_replaced = |old: &&Task| {
        old.spec != facts.service.spec.task
            && !old.status.state.is_terminal()
            && facts.done().any(|new| new.slot == old.slot)
    };
    (canaries..facts.progress.total).contains(&facts.progress.done.len())
        && !facts.tasks.iter().any(is_being_replaced)
}

pub(super) fn only_last_task_is_monitored(facts: &Facts<'_>) -> bool {
    facts.update.is_some_and(|update| !update.has_ended())
        && Progress { update_status: None, ..facts.progress.clone() }.is_complete()
        && dependents_need_no_verdict(facts)
}

/// On the way forward, a failure must undo their steps too. On the way back, they follow whatever the
/// verdict is, so only a service with data is given that time to itself.
fn dependents_need_no_verdict(facts: &Facts<'_>) -> bool {
    if facts.release.goes_back() {
        orchestrator::exclusive_data_of_service(facts.state, facts.service).is_none()
    } else {
        facts.update == Some(UpdateState::Updating) && facts.overview.is_reversible()
    }
}

fn port_is_closed(facts: &Facts<'_>) -> bool {
    facts.closed_port.is_some() && !facts.service.spec.task.options.shares_network
}

/// Checks whether a service that has converged still waits for those that use its network.
pub(super) fn awaits_joiners(facts: &Facts<'_>) -> bool {
    facts.joiners.are_starting || facts.closed_port.is_some()
}

/// With another command, it may be meant to keep running.
fn one_shot_still_runs(facts: &Facts<'_>) -> bool {
    let step = facts.step;
    step_tasks::awaits_exit(step)
        && step.before.as_ref().is_some_and(|old| old.task.command == step.spec.task.command)
        && facts.ready().next().is_some()
}

/// Says whether a step that has not converged will end by itself.
pub(super) fn unconverged(facts: &Facts<'_>) -> Verdict {
    let Facts { step, service, tasks, now, .. } = facts;
    let is_stuck = |task: &&Task| {
        task.has_failed() && task.status.at > step.since
            || task.lacks_room()
                && task.status.state == TaskState::Pending
                && !facts.progress.excused.contains(&task.id)
    };
    // A rolling update has deadlines of its own, unless it has nothing to go back to.
    let is_updating = service.update.as_ref().is_some_and(|update| !update.state.has_ended());
    let stalls = if is_updating {
        tasks.iter().any(|task| step_tasks::is_overdue(task))
    } else {
        now.since(step.since) > STALLED_AFTER || tasks.iter().any(is_stuck)
    };
    if stalls { Verdict::Stalled } else { Verdict::Converging }
}
