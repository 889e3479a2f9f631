//! Has the step run long enough? Each rule returns the time from which a task must be monitored.

use crate::release::verdict::convergence;
use crate::release::verdict::facts::Facts;
use weft_deploy::replica::{self, SHORT_LIFE};
use weft_proto::label::KnownLabel;
use weft_proto::object::{ReleaseStep, StepAction, Task};
use weft_proto::spec::{RestartCondition, ServiceSpec};
use weft_proto::time::Timestamp;

pub(super) fn has_run_long_enough(facts: &Facts<'_>) -> bool {
    let first = first_new_task(facts);
    let is_proven = |task: &Task| {
        let of_task = after_last_crash(facts, task).or_else(|| since_ready(facts, task, first));
        let from = of_task.max(since_change(facts)).max(facts.joiners.last_start);
        from.is_none_or(|from| from.after(facts.step.monitor) <= facts.now)
    };
    !convergence::only_last_task_is_monitored(facts) && facts.ready().all(is_proven)
}

/// Even a change that keeps the tasks, such as that of a route, can break the service.
fn since_change(facts: &Facts<'_>) -> Option<Timestamp> {
    may_break(facts.step).then_some(facts.step.since)
}

/// Checks whether a step has done anything that can make its service fail.
fn may_break(step: &ReleaseStep) -> bool {
    let is_harmless = step.action == StepAction::Update
        && !step.unproven_before
        && step.before.as_ref().is_some_and(|old| runs_alike(old, &step.spec));
    step.has_acted() && !is_harmless
}

/// Checks whether two specs differ at most in the settings of later updates, and in labels that Weft
/// does not act on.
fn runs_alike(old: &ServiceSpec, new: &ServiceSpec) -> bool {
    if old.task != new.task {
        return false;
    }
    let effective = |spec: &ServiceSpec| {
        let mut spec = ServiceSpec { update: old.update, rollback: old.rollback, ..spec.clone() };
        spec.labels.retain(|key, _| KnownLabel::ALL.iter().any(|label| label.matches(key)));
        spec
    };
    effective(old) == effective(new)
}

/// A new task is monitored from when it, or the `first` of its version, became ready.
fn since_ready(facts: &Facts<'_>, task: &Task, first: Option<Timestamp>) -> Option<Timestamp> {
    let is_new = may_break(facts.step) || task.meta.created_at >= facts.step.since;
    is_new.then(|| first.map_or(task.status.at, |first| first.min(task.status.at)))
}

/// The first new task proves the version, and the rolling update monitors each of the others.
fn first_new_task(facts: &Facts<'_>) -> Option<Timestamp> {
    let applies = facts.step.replaces_tasks();
    let times = facts.ready().map(|task| task.status.at);
    times.filter(|at| applies && *at >= facts.step.since).min()
}

/// A task that may be in a crash loop, or a failing one-shot command, must outlive its predecessor.
fn after_last_crash(facts: &Facts<'_>, task: &Task) -> Option<Timestamp> {
    let is_earlier =
        |it: &&&Task| it.slot == task.slot && it.meta.created_at < task.meta.created_at;
    let last = facts.tasks.iter().filter(is_earlier).max_by_key(|it| it.meta.created_at)?;
    let may_repeat = last.spec == task.spec || task.spec.restart.condition != RestartCondition::Any;
    let life = replica::lifetime(last);
    (facts.has_ended_badly(last) && may_repeat && life < SHORT_LIFE)
        .then(|| task.status.at.after(life))
}
