//! Has the step failed? Each rule returns its error.

use super::follows_its_owner;
use crate::release::verdict::Verdict;
use crate::release::verdict::facts::Facts;
use crate::release::{members, step_tasks};
use crate::service::left_out_nodes;
use std::collections::BTreeSet;
use weft_core::network::left_ports::LeftPorts;
use weft_core::orchestrator::failure_reason;
use weft_core::store::State;
use weft_deploy::plan::is_paused;
use weft_deploy::progress;
use weft_deploy::replica::START_DEADLINE;
use weft_proto::object::{ReleaseStep, Service, StepAction, Task};
use weft_proto::spec::FailureAction;
use weft_proto::task_state::TaskState;

/// The first one that applies gives the error.
const RULES: [fn(&Facts<'_>) -> Option<String>; 8] = [
    update_has_paused,
    reaches_no_node,
    attempts_are_used_up,
    new_task_has_ended,
    task_gets_no_node,
    port_is_in_use,
    port_stays_closed,
    joiner_keeps_failing,
];

/// Returns why the step has failed.
pub(super) fn find(facts: &Facts<'_>) -> Option<String> {
    RULES.iter().find_map(|rule| rule(facts))
}

/// Returns the step's service, or the failure if that is no longer what the step has written.
pub(super) fn own_service<'a>(
    state: &'a State,
    step: &ReleaseStep,
) -> Result<&'a Service, Verdict> {
    let failed = |error: &str| Verdict::Failed { error: error.to_owned(), task: None };
    let service = state.service(step.id).ok_or_else(|| failed("it was removed meanwhile"))?;
    if members::same_content(&members::written_spec(step), &service.spec) {
        return Ok(service);
    }
    Err(match service.update.as_ref().filter(|it| it.state.is_rollback()) {
        Some(update) => Verdict::Failed {
            error: format!("the update was rolled back: {}", update.message),
            task: step_tasks::culprit(step, &step_tasks::tasks(state, service.id)),
        },
        None => failed("another command has changed it meanwhile"),
    })
}

/// The rolling update has judged its new tasks. Whether it stays paused is up to the release.
fn update_has_paused(facts: &Facts<'_>) -> Option<String> {
    let has_paused = is_paused(facts.service) && facts.progress.failure.is_some();
    facts.service.update.as_ref().filter(|_| has_paused).map(|update| update.message.clone())
}

/// All nodes of a global service are paused or down. That never stands in the way of a rollback.
fn reaches_no_node(facts: &Facts<'_>) -> Option<String> {
    left_out_nodes::failure(facts.state, facts.service).filter(|_| !facts.release.goes_back())
}

/// Outside an update, a replica gets several attempts, since it may have started before its database.
fn attempts_are_used_up(facts: &Facts<'_>) -> Option<String> {
    facts.progress.failure.clone()
}

/// The rolling update monitors a new task only for seconds, but the release does until it ends.
fn new_task_has_ended(facts: &Facts<'_>) -> Option<String> {
    let Facts { step, service, tasks, .. } = facts;
    let config = service.spec.update;
    let is_first_version =
        matches!(step.action, StepAction::Create | StepAction::Replace | StepAction::Start);
    if service.spec.mode.is_job()
        || is_first_version
        // It gets several attempts, as it may start before its tunnel is up.
        || follows_its_owner(facts.release, step)
        || config.failure_action == FailureAction::Continue
    {
        return None;
    }
    let is_new = |task: &Task| task.spec == service.spec.task && task.status.at > step.since;
    let ended: Vec<_> = tasks.iter().filter(|it| is_new(it) && facts.has_ended_badly(it)).collect();
    let first = ended.first()?;
    let failed = ended.iter().map(|task| task.slot).collect::<BTreeSet<_>>().len();
    let total = facts.progress.total;
    if !config.max_failure_ratio.is_exceeded_by(failed, total) {
        return None;
    }
    let is_beside =
        |old: &&Task| old.slot == first.slot && old.spec != first.spec && old.is_running();
    let reason = failure_reason(first, config.automatic_order && tasks.iter().any(is_beside));
    Some(format!("{failed} of {total} tasks failed: {reason}"))
}

/// A node may still join or return, but not for ever. A shortage from before does not count.
fn task_gets_no_node(facts: &Facts<'_>) -> Option<String> {
    let has_waited_too_long = |task: &&Task| {
        task.is_wanted()
            && task.status.state <= TaskState::Pending
            && !facts.progress.excused.contains(&task.id)
            && facts.now.since(task.meta.created_at.max(facts.step.since)) > START_DEADLINE
    };
    facts.tasks.iter().copied().find(has_waited_too_long).map(progress::reason)
}

/// A node leaves a published port to another program. That never stands in the way of a rollback.
fn port_is_in_use(facts: &Facts<'_>) -> Option<String> {
    let left =
        LeftPorts::find(facts.state, facts.service).filter(|_| !facts.release.goes_back())?;
    Some(left.to_string())
}

/// A service that runs, but that no client can reach, does not work.
fn port_stays_closed(facts: &Facts<'_>) -> Option<String> {
    let closed = facts.closed_port.filter(|closed| closed.is_final(facts.now, &facts.joiners))?;
    Some(progress::reason(closed.task))
}

/// A service that worked in the old network namespace must work in the new one.
fn joiner_keeps_failing(facts: &Facts<'_>) -> Option<String> {
    let may_fail = facts.service.spec.update.failure_action != FailureAction::Continue;
    let task = facts.joiners.failed.filter(|_| may_fail)?;
    Some(format!("a service that uses its network keeps failing: {}", progress::reason(task)))
}
