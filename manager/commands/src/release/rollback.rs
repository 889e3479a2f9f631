//! Decides where a stack goes back to, and whether a failed release may do so by itself.

use crate::release::error::ReleaseError;
use crate::release::history::History;
use crate::release::replacement::Replaced;
use crate::release::successors::Successors;
use crate::release::{members, replaced_secrets, start, step_tasks, versions};
use std::collections::BTreeSet;
use std::sync::Arc;
use weft_core::orchestrator;
use weft_core::releases::{differs, is_good, missing, obstacle, origin, previous};
use weft_core::store::State;
use weft_proto::defaults;
use weft_proto::object::{
    ReleaseKind, ReleaseSource, ReleaseState, ReleaseStep, Role, StackRelease, StepAction,
    StepDependency, StepGoal, StepState, Steps,
};
use weft_proto::spec::ServiceSpec;

/// Returns the release of this number, or with 0 the last good one before the current content.
pub fn target(history: &History, number: u64) -> Result<&Arc<StackRelease>, ReleaseError> {
    let stack = history.stack.clone();
    match number {
        0 => previous(&history.releases).ok_or(ReleaseError::NoEarlier(stack)),
        number => history.get(number).ok_or(ReleaseError::Unknown { stack, number }),
    }
}

/// Returns the [`target`] of a rollback, with the versions of secrets and configs that it gets.
pub fn destination(
    state: &State,
    history: &History,
    number: u64,
    with_secrets: bool,
) -> Result<StackRelease, ReleaseError> {
    if with_secrets {
        return target(history, number).map(|it| StackRelease::clone(it));
    }
    let is_named = number != 0;
    let with_other_secrets = target(history, number)?.number;
    // Releases that differ only in what a rollback keeps then count as the same.
    let releases = history.releases.iter().filter(|it| !is_named || it.number == number);
    let releases =
        releases.map(|it| Arc::new(versions::for_rollback(state, history, it, is_named)));
    let reachable =
        History { stack: history.stack.clone(), releases: releases.collect(), ..*history };
    let Ok(target) = target(&reachable, number).map(|it| StackRelease::clone(it)) else {
        let stack = history.stack.clone();
        return Err(ReleaseError::OnlySecretsDiffer { stack, number: with_other_secrets });
    };
    replaced_secrets::check_rollback(state, history, &target)?;
    let current = history.current().filter(|it| is_blamed(history, it, &target, is_named));
    // Changes that follow a wrong secret do not make it right.
    let failed = || {
        let mut unrepaired = history.releases.iter().rev().take_while(|it| !is_good(it));
        let never_completed = |it: &StackRelease| !versions::before_failure(state, it).is_empty();
        unrepaired.find(|it| is_blamed(history, it, &target, false) && never_completed(it))
    };
    Ok(match current.or_else(failed) {
        Some(replacement) => versions::before_change(state, target, replacement),
        None => target,
    })
}

/// Checks whether a rollback is meant to undo the secrets that a `change` has replaced: that differs
/// from the target in nothing else, and has failed, or the user names the release before it.
fn is_blamed(
    history: &History,
    change: &StackRelease,
    target: &StackRelease,
    is_named: bool,
) -> bool {
    let mut later = history.releases.iter().filter(|it| it.number > target.number);
    let is_next = later
        .find(|it| it.number == change.number || it.state == ReleaseState::Succeeded)
        .is_some_and(|it| it.number == change.number);
    change.kind == ReleaseKind::Manual
        && is_next
        && (is_named || change.state == ReleaseState::Paused)
        && !differs(target, change)
}

/// Returns a waiting release with the content of `target`.
pub fn release(
    state: &State,
    history: &History,
    target: &StackRelease,
    source: ReleaseSource,
    force: bool,
) -> Result<StackRelease, ReleaseError> {
    if let Some(why) = obstacle(state, target) {
        return Err(ReleaseError::CannotReturn {
            stack: history.stack.clone(),
            number: target.number,
            why,
        });
    }
    let step = |old: &ReleaseStep| {
        let exists = members::named(state, &history.stack, &old.spec.name).is_some();
        let is_left = match old.role() {
            Role::Service => old.has_run,
            Role::OneShot => true,
            // A job that has not completed must not look as if it had.
            Role::Job => old.state != StepState::Ready || !old.has_acted() && old.unproven_before,
            Role::ScheduledJob => false,
        };
        let goal = if old.stopped {
            StepGoal::Stop
        } else if is_left {
            StepGoal::Leave
        } else {
            StepGoal::Deploy
        };
        let spec = old.content().filter(|_| exists || goal == StepGoal::Deploy)?;
        Some(if is_good(target) {
            returning(state, old, goal, &spec.without_take_over_constraint())
        } else {
            let step = returning(state, old, goal, spec);
            ReleaseStep { monitor: old.monitor.max(step.monitor), ..step }
        })
    };
    Ok(StackRelease {
        restores: Some(origin(target)),
        force,
        services: target.services.iter().filter_map(step).collect(),
        ..history.next(
            ReleaseKind::Rollback,
            ReleaseSource { commit: target.source.commit.clone(), ..source },
        )
    })
}

/// Returns a step that goes back to a spec. That has worked before, so it is monitored only briefly,
/// and no failure of another service keeps it from returning.
fn returning(state: &State, old: &ReleaseStep, goal: StepGoal, spec: &ServiceSpec) -> ReleaseStep {
    let optional = |it: &StepDependency| StepDependency { required: false, ..it.clone() };
    let monitor = state.cluster().map(|cluster| cluster.settings.release_monitor());
    ReleaseStep {
        after: old.after.iter().map(optional).collect(),
        monitor: monitor.unwrap_or_default().min(defaults::MONITOR),
        ..ReleaseStep::new(goal, old.id, spec.clone())
    }
}

/// Lists what a rollback to `target` does not undo.
pub fn warnings(state: &State, history: &History, target: &StackRelease) -> Vec<String> {
    let mut warnings = Vec::from_iter(
        (!is_good(target)).then(|| format!("release {} had not succeeded", target.number)),
    );
    let files = |release: &StackRelease| {
        Vec::from_iter(release.services.iter().flat_map(|step| step.spec.task.files.clone()))
    };
    let stored = history.get(target.number).map(|it| files(it)).unwrap_or_default();
    let kept = files(target).into_iter().zip(stored).filter(|(new, old)| new != old);
    let kept = kept.map(|(new, old)| {
        let fate = if new.version > old.version {
            "replaced outside of a deployment"
        } else {
            "rolled back since"
        };
        format!(
            "{} {} was {fate}, and keeps that value unless you use --with-secrets",
            new.kind, new.name
        )
    });
    warnings.extend(kept.collect::<BTreeSet<_>>());
    warnings.extend(target.services.iter().filter(|step| !step.spec.mode.is_job()).filter_map(|step| {
let (name, then) = (&step.spec.name, step.content()?.mode.slots()?);
let now = members::named(state, &history.stack, name)?.spec.mode.slots().filter(|now| *now < then)?;
Some(format!("{name} stays scaled to {now}: for the earlier number, run \"weft service scale {name}={then}\"")) }));
    for release in history.releases.iter().filter(|it| it.number > origin(target)) {
        warnings.extend(release.services.iter().filter(|step| step.has_run).map(|step| {
            format!(
                "{} ran in release {}, and what it did is not undone",
                step.spec.name, release.number
            )
        }));
    }
    warnings.extend(target.services.iter().filter(|step| !step.runs_once()).filter_map(|step| {
        let service = members::named(state, &history.stack, &step.spec.name)?;
        let data = orchestrator::exclusive_data_of_service(state, service)?;
        has_other_image(step.content()?, &service.spec).then(|| {
            format!("{} gets its earlier image, and {data} stays as it is", step.spec.name)
        })
    }));
    warnings
}

fn has_other_image(one: &ServiceSpec, other: &ServiceSpec) -> bool {
    let images = one.task.image.as_ref().zip(other.task.image.as_ref());
    images.is_some_and(|(one, other)| {
        one.digest != other.digest || one.digest.is_none() && one.reference != other.reference
    })
}

/// Checks whether the tasks of a step may leave data that earlier code cannot read.
pub(super) fn may_change_data(state: &State, release: &StackRelease, step: &ReleaseStep) -> bool {
    let has_data = || {
        state
            .service(step.id)
            .is_some_and(|it| orchestrator::exclusive_data_of_service(state, it).is_some())
    };
    // A renamed service has the data of one that the release has stopped or removed.
    let mut predecessors = release.services.iter().filter(|it| {
        matches!(it.action, StepAction::Stop | StepAction::Remove)
            && weft_deploy::plan::takes_over(step.before.as_ref(), &step.spec, &it.spec).is_some()
    });
    step.has_acted()
        && step.goal == StepGoal::Deploy
        && (step.runs_once()
            || step.before.as_ref().is_some_and(|old| has_other_image(old, &step.spec))
                && has_data()
            || !step.spec.task.mounts.is_empty()
                && predecessors.any(|old| has_other_image(&old.spec, &step.spec)))
}

/// Returns the steps that undo a failed release, or why that is left to a person.
pub(super) fn undo(state: &State, release: &StackRelease) -> Result<Steps, String> {
    let mut steps = Steps::default();
    let mut added = Vec::new();
    let replaced = Replaced::by(state, release);
    for step in &release.services {
        if !step.has_acted() && replaced.first_change(step).is_none() {
            continue;
        }
        let first = replaced.way_back(step).unwrap_or(step);
        if let Some(risk) = risk(state, release, step, first) {
            return Err(risk);
        }
        let service = state.service(step.id);
        match &first.before {
            None => added.extend(service),
            Some(_) if step.role() == Role::OneShot => {}
            Some(before) => {
                let goal = if step.action == StepAction::Start {
                    StepGoal::Stop
                } else {
                    StepGoal::Deploy
                };
                let spec = if goal == StepGoal::Stop { &step.spec } else { before };
                steps.push(ReleaseStep {
                    stopped: step.stopped,
                    shortage: first.shortage,
                    ..returning(state, step, goal, spec)
                });
            }
        }
    }
    let successors = Successors::among(state, &release.stack, &steps);
    let retired = added.iter().map(|it| start::retired(state, &successors, it));
    Ok(retired.chain(steps.iter().cloned()).collect())
}

/// Says why a step cannot go back to what `first` has found: itself, or a step that it has replaced.
fn risk(
    state: &State,
    release: &StackRelease,
    step: &ReleaseStep,
    first: &ReleaseStep,
) -> Option<String> {
    let name = &step.spec.name;
    let is_own = |spec: &ServiceSpec| {
        let written = members::written_spec(step);
        // A service that goes back by itself keeps its new update settings.
        let returned = step.before.as_ref().map(|before| written.restored(before));
        [&*written]
            .into_iter()
            .chain(&step.before)
            .chain(&returned)
            .any(|own| members::same_content(own, spec))
    };
    if step.has_run {
        Some(format!("{name} has run, so the earlier code may not fit the data"))
    } else if may_change_data(state, release, step) && step_tasks::has_started(state, step) {
        Some(format!("{name} has started on a new image, so the earlier one may not fit its data"))
    } else if let Some((service, before)) = state.service(step.id).zip(step.before.as_ref())
        && let Some(obstacle) = orchestrator::data_obstacle(state, service, before)
    {
        Some(format!("{name} {obstacle}"))
    } else if first.unproven_before {
        Some(format!("{name} was failing or only partly updated before it"))
    } else if !state.service(step.id).map_or(step.goal == StepGoal::Remove, |it| is_own(&it.spec)) {
        Some(format!("another command has changed {name}"))
    } else {
        missing(state, first.before.as_ref()?)
    }
}
