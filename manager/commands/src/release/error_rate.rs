//! Finds out whether the new tasks of a service answer clearly more requests with 5xx than the old.
//!
//! The routers keep the counts, also of tasks that have ended, so any leader comes to the same result.

use std::collections::BTreeMap;
use weft_core::store::State;
use weft_proto::object::{ReleaseStep, Service, StackRelease, StepAction, StepState};
use weft_proto::wire::HttpTraffic;
use weft_proto::{ServiceId, TaskId};

/// Fewer requests, or errors, say nothing: one client that retries can cause them.
const MIN_REQUESTS: u64 = 10;
const MIN_ERRORS: u64 = 5;
/// By how much the share of errors must rise,
const MIN_RISE: f64 = 0.05;
/// and by how many standard errors. More than the usual two, since the test is repeated every second.
const MIN_Z: f64 = 4.0;
/// The share of errors that is too much without old tasks to compare with.
const BROKEN: f64 = 0.9;

/// Returns the steps whose new tasks get requests.
pub(crate) fn watched<'a>(state: &State, release: &'a StackRelease) -> Vec<&'a ReleaseStep> {
    // Errors after a rollback are no reason to stop it halfway.
    if release.goes_back() {
        return Vec::new();
    }
    release
        .steps()
        .iter()
        .filter(|step| state.service_routes(step.id).is_some() && has_new_tasks(step))
        .collect()
}

fn has_new_tasks(step: &ReleaseStep) -> bool {
    let is_new = step.before.as_ref().is_none_or(|old| !step.spec.task.keeps_tasks_of(&old.task));
    matches!(step.state, StepState::Applied | StepState::Ready)
        && (is_new || step.action == StepAction::Resume)
}

/// Returns the services of a release whose new tasks fail, with the reason.
pub(crate) fn failing(
    state: &State,
    release: &StackRelease,
    traffic: &BTreeMap<TaskId, HttpTraffic>,
) -> BTreeMap<ServiceId, String> {
    let verdicts = watched(state, release).into_iter().filter_map(|step| {
        Some((step.id, check(state, state.service(step.id)?, traffic, step.unproven_before)?))
    });
    verdicts.collect()
}

/// Returns a sentence with the counts if the tasks with the current spec are clearly worse. Old tasks
/// that have failed themselves set no standard.
fn check(
    state: &State,
    service: &Service,
    traffic: &BTreeMap<TaskId, HttpTraffic>,
    old_have_failed: bool,
) -> Option<String> {
    let (new, old) = new_and_old(state, service, traffic);
    verdict(new, if old_have_failed { HttpTraffic::default() } else { old })
}

/// Sums the traffic of the current tasks, and of the last other task of each slot. Earlier ones may
/// be from a release that failed.
fn new_and_old(
    state: &State,
    service: &Service,
    traffic: &BTreeMap<TaskId, HttpTraffic>,
) -> (HttpTraffic, HttpTraffic) {
    let mut tasks: Vec<_> = state.tasks_of_service(service.id).collect();
    tasks.sort_by_key(|task| (task.is_wanted(), task.meta.created_at));
    let (mut new, mut old) = (HttpTraffic::default(), BTreeMap::new());
    for task in tasks {
        let Some(latest) = traffic.get(&task.id) else { continue };
        if task.spec != service.spec.task {
            old.insert(task.slot, *latest);
        } else if task.is_wanted() {
            new = new.plus(*latest);
        }
    }
    (new, old.into_values().fold(HttpTraffic::default(), HttpTraffic::plus))
}

/// Compares the shares of errors with a two-proportion z-test.
fn verdict(new: HttpTraffic, old: HttpTraffic) -> Option<String> {
    if new.requests < MIN_REQUESTS || new.errors < MIN_ERRORS {
        return None;
    }
    let real = |count: u64| f64::from(u32::try_from(count).unwrap_or(u32::MAX));
    let share = |traffic: HttpTraffic| real(traffic.errors) / real(traffic.requests.max(1));
    let rise = share(new) - share(old);
    let is_worse = if old.requests < MIN_REQUESTS {
        rise >= BROKEN
    } else {
        let pooled = share(new.plus(old));
        let variance =
            pooled * (1.0 - pooled) * (real(new.requests).recip() + real(old.requests).recip());
        rise >= MIN_RISE.max(MIN_Z * variance.sqrt())
    };
    let before = match old.requests {
        0 => String::new(),
        requests => format!(", the old ones {} of {requests}", old.errors),
    };
    is_worse.then(|| {
        format!(
            "the new tasks answered {} of {} requests with 5xx{before}",
            new.errors, new.requests
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::{service, state, task, task_id};
    use weft_proto::object::Task;
    use weft_proto::task_state::DesiredState;

    fn traffic((errors, requests): (u64, u64)) -> HttpTraffic {
        HttpTraffic { requests, errors, duration_us: 0, abandoned: 0 }
    }

    #[test]
    fn only_clearly_more_errors_are_a_verdict() {
        for (new, old, fails) in [
            ((0, 0), (0, 0), false),
            ((9, 9), (0, 500), false),
            ((4, 10), (0, 500), false),
            ((10, 10), (0, 10), true),
            ((10, 100), (0, 200), true),
            ((30, 100), (20, 100), false),
            ((100, 100), (50, 100), true),
            ((100, 100), (100, 100), false),
            ((400, 10_000), (0, 10_000), false),
            ((10, 10), (0, 0), true),
            ((50, 100), (0, 0), false),
            ((10, 10), (3, 3), false),
        ] {
            assert_eq!(verdict(traffic(new), traffic(old)).is_some(), fails, "{new:?} {old:?}");
        }
    }

    #[test]
    fn the_tasks_of_failed_releases_count_on_neither_side() {
        let (new, mut old) = (service(1, 2), service(1, 2));
        old.spec.task.force_update += 1;
        let (runs, ended) = (DesiredState::Running, DesiredState::Shutdown);
        let tasks = [
            (1, &old, 1, runs),
            (2, &old, 1, ended),
            (4, &old, 2, ended),
            (8, &new, 2, ended),
            (16, &new, 2, runs),
        ];
        let counts =
            tasks.map(|(n, ..): (u8, _, _, _)| (task_id(n.into()), traffic((0, n.into()))));
        let tasks =
            tasks.map(|(n, of, slot, desired)| Task { slot, desired, ..task(n.into(), of) }.into());
        let state = state([new.clone().into()].into_iter().chain(tasks).collect());
        assert_eq!(new_and_old(&state, &new, &counts.into()), (traffic((0, 16)), traffic((0, 5))));
    }
}
