//! Finds the stacks whose last release has failed.

use crate::problems::Problem;
use crate::problems::problem::{object, stack};
use crate::problems::rules::replicas::may_quote_output;
use crate::problems::rules::services::UPDATE_ROLLED_BACK;
use crate::releases::{obstacle, previous};
use crate::store::State;
use std::collections::BTreeSet;
use std::time::Duration;
use weft_proto::ServiceId;
use weft_proto::object::{ReleaseKind, ReleaseState, StackRelease, StepState};
use weft_proto::problem::ObjectKind;
use weft_proto::time::Timestamp;

/// For this long an automatic rollback is a problem, unless a new release follows: until somebody has
/// been back at work.
pub(super) const ROLLED_BACK_FOR: Duration = Duration::from_secs(24 * 60 * 60);

/// Returns the problems of releases, and inhibits those of services that they explain.
pub(super) fn problems(state: &State, of_services: &mut [Problem], now: Timestamp) -> Vec<Problem> {
    let stacks: BTreeSet<&str> = state.services().filter_map(|it| stack(&it.spec.labels)).collect();
    let mut found = Vec::new();
    for stack in stacks {
        let started = state.releases_of(stack).into_iter().filter(|release| release.started);
        let Some(release) = started.max_by_key(|release| release.number) else { continue };
        let Some(mut problem) = of_release(state, release, now) else { continue };
        let steps = release.services.iter().chain(&release.undo);
        let failed: BTreeSet<&str> = steps
            .filter(|it| it.state == StepState::Failed)
            .map(|it| it.spec.name.as_str())
            .collect();
        for own in of_services.iter_mut().filter(|it| !it.inhibited && it.stacks.contains(stack)) {
            if own.cause == UPDATE_ROLLED_BACK {
                own.inhibited = true;
            } else if release.state != ReleaseState::RolledBack
                && failed.contains(own.object.name.as_str())
                && !is_about_old_task(state, own)
            {
                problem.hide(own);
                problem.evidence.push(format!("{}.", own.title));
            } else {
                continue;
            }
            problem.services.extend(own.object.id.parse::<ServiceId>().ok());
        }
        found.push(problem);
    }
    found
}

/// A release does not explain what happens to the tasks that it has not replaced.
fn is_about_old_task(state: &State, problem: &Problem) -> bool {
    let task = problem.task.and_then(|id| state.task(id));
    !problem.effects.is_empty()
        && task.is_some_and(|task| {
            state.service(task.service).is_some_and(|it| !it.spec.task.keeps_tasks_of(&task.spec))
        })
}

fn can_roll_back(state: &State, release: &StackRelease) -> bool {
    let all: Vec<_> = state.releases_of(release.stack.as_str()).into_iter().cloned().collect();
    previous(&all).is_some_and(|target| obstacle(state, target).is_none())
}

fn of_release(state: &State, release: &StackRelease, now: Timestamp) -> Option<Problem> {
    let StackRelease { stack, number, .. } = release;
    let (what, remedy, command) = match release.state {
        // Its services speak for themselves.
        _ if release.kind == ReleaseKind::Manual => return None,
        ReleaseState::Paused if can_roll_back(state, release) => {
            ("is paused", "Fix the cause and deploy again, or roll back.", "rollback")
        }
        ReleaseState::Paused => ("is paused", "Fix the cause, and deploy again.", "history"),
        ReleaseState::RollingBack | ReleaseState::RolledBack
            if now.since(release.meta.updated_at) < ROLLED_BACK_FOR =>
        {
            ("was rolled back", "Fix the cause, and deploy again.", "history")
        }
        ReleaseState::Waiting
        | ReleaseState::Running
        | ReleaseState::Canary
        | ReleaseState::RollingBack
        | ReleaseState::RolledBack
        | ReleaseState::Succeeded
        | ReleaseState::Superseded
        | ReleaseState::Cancelled => return None,
    };
    let failed = || {
        release.services.iter().chain(&release.undo).filter(|step| step.state == StepState::Failed)
    };
    let has_output = failed().any(|step| {
        step.failed_task.is_some_and(|id| state.task(id).is_none())
            || state.tasks_of_service(step.id).any(|task| may_quote_output(task))
    });
    let title = format!("Release {number} of stack {stack} failed and {what}");
    let problem = Problem::new("release", object(ObjectKind::Stack, "", stack), &title)
        .warning()
        .because(
            failed()
                .filter(|_| has_output)
                .take(1)
                .map(|step| format!("Service {} has failed.", step.spec.name)),
        )
        .quoting(release_errors(release), has_output)
        .remedy(remedy, &format!("weft stack {command} {stack}"))
        .with_task(release.services.iter().find_map(|step| step.failed_task))
        .of_stacks([stack.as_str()]);
    // Each release that fails is news.
    Some(Problem { key: format!("{}/{number}", problem.key), ..problem })
}

/// Says why a release has not succeeded.
pub(in crate::problems) fn release_errors(release: &StackRelease) -> impl Iterator<Item = String> {
    let failed = release.services.iter().filter(|step| step.state == StepState::Failed).take(3);
    failed.map(|step| format!("{}: {}", step.spec.name, step.error)).chain([release.reason.clone()])
}
