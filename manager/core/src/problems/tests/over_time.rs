//! Tests the rules that depend on how long tasks live, and on requests.

use super::*;
use crate::fixture;
use crate::fixture::reported_titles;
use TaskState::{Complete, Failed, Pending, Preparing, Running, Starting};
use std::time::Duration;
use weft_proto::command::Change;
use weft_proto::object::{JobRun, Task};
use weft_proto::spec::{HealthCheck, Mode};
use weft_proto::wire;

/// A task: the second of its creation, its state, and the second at which it reached that.
type Life = (i64, TaskState, i64);

/// Returns a state in which one replica has had these tasks. Those of a job are one run each.
pub(super) fn lived(service: &Service, lives: &[Life]) -> State {
    let node = fixture::node(1);
    let mut state = fixture::state(vec![node.clone().into(), service.clone().into()]);
    for (n, &(created, reached, since)) in (1_u64..).zip(lives) {
        let task = fixture::task(n.into(), service).on(&node).state(reached);
        let iteration = if service.spec.mode.is_job() { n } else { 0 };
        let changes = vec![Change::create(Task { iteration, ..task.at(at(since).as_millis()) })];
        state = fixture::after(&state, at(created), changes);
    }
    state
}

fn check(service: &Service, cases: &[(&[Life], i64, &str)]) {
    for (lives, now, expected) in cases {
        let titles = reported_titles(&lived(service, lives), at(*now)).concat();
        let what = titles.split_once("svc1 ").map_or(&*titles, |(_, what)| what);
        assert_eq!(what, *expected, "{lives:?} at {now}");
    }
}

#[test]
fn crashes_are_a_problem_at_any_pace_until_a_task_outlives_them() {
    let slow = [(0, Failed, 170), (175, Failed, 345), (350, Running, 351)];
    let hourly =
        [(0, Failed, 3600), (3605, Failed, 7200), (7205, Failed, 10800), (10805, Running, 10806)];
    let at_start = [(0, Failed, 1), (6, Failed, 7), (12, Failed, 13), (18, Running, 19)];
    check(
        &fixture::service(1, 1),
        &[
            (&slow, 520, "is failing"),
            (&slow, 700, ""),
            (&slow[1..], 360, ""),
            (&hourly, 14000, "is failing"),
            (&hourly[1..], 11000, ""),
            (&at_start, 20, "is failing"),
            (&at_start, 40, ""),
            (&at_start[..3], 9000, "lacks tasks"),
        ],
    );
}

#[test]
fn success_is_a_crash_only_without_work_and_without_a_pause() {
    let at_once = [(0, Complete, 1), (6, Complete, 7)];
    let mut service = fixture::service(1, 1);
    check(
        &service,
        &[(&at_once, 8, "is failing"), (&[(0, Complete, 60), (65, Complete, 125)], 127, "")],
    );
    service.spec.task.restart.delay = Duration::from_secs(300);
    check(&service, &[(&at_once, 290, ""), (&at_once, 400, "lacks tasks")]);
}

#[test]
fn a_task_has_time_to_pull_and_its_start_period_but_not_to_find_a_node() {
    let mut service = fixture::service(1, 1);
    service.spec.task.health = Some(HealthCheck {
        command: vec!["true".to_owned()],
        start_period: Duration::from_secs(1200),
        ..HealthCheck::off()
    });
    check(
        &service,
        &[
            (&[(0, Pending, 0)], 5, ""),
            (&[(0, Running, 0), (9, Pending, 9)], 30, "cannot replace a task"),
            (&[(0, Pending, 14)], 15, "lacks tasks"),
            (&[(0, Preparing, 1)], 500, ""),
            (&[(0, Preparing, 1)], 700, "lacks tasks"),
            (&[(0, Starting, 1)], 1200, ""),
            (&[(0, Starting, 1)], 1300, "lacks tasks"),
            (&[(0, Failed, 90), (95, Starting, 96)], 100, "lacks tasks"),
        ],
    );
}

#[test]
fn a_held_task_is_named_as_stopped_and_is_critical_if_no_other_runs() {
    for (replicas, severity) in [(1, Severity::Critical), (2, Severity::Warning)] {
        let (node, service) = (fixture::node(1), fixture::service(1, replicas));
        let mut objects: Vec<Object> = vec![node.clone().into(), service.clone().into()];
        for slot in 1..=replicas {
            let mut task = fixture::task(slot.into(), &service).slot(slot).on(&node).state(Running);
            if slot == 1 {
                task.status.set_message(TaskReason::Stopped.with("stopped until noon"));
            }
            objects.push(task.into());
        }
        let found = reported(objects, None);
        let [problem] = found.as_slice() else { panic!("{found:?}") };
        assert_eq!(problem.title, "Service svc1 has a stopped container");
        assert_eq!(problem.severity, severity);
        let text = problem.text(false);
        assert!(text.contains("svc1.1 was stopped until noon."), "{text}");
    }
}

#[test]
fn a_scheduled_job_is_a_problem_until_a_run_succeeds() {
    let mut job = fixture::service(1, 1);
    job.spec.mode = Mode::ReplicatedJob { completions: 1, max_concurrent: 1 };
    job.spec.schedule = Some("* * * * *".parse().unwrap());
    job.run = Some(JobRun::new(2));
    let runs = [(0, Complete, 1), (60, Running, 61)];
    check(
        &job,
        &[
            (&[(0, Failed, 1), (60, Running, 61)], 70, "is failing"),
            (&[(0, Failed, 1), (60, Complete, 61)], 70, ""),
            (&[(0, Complete, 1), (60, Pending, 60)], 80, "cannot start"),
            (&runs, 110, ""),
        ],
    );
    job.run = Some(JobRun { skipped: Some(at(120)), ..JobRun::new(2) });
    check(&job, &[(&runs, 125, "has not finished in time")]);
    job.run = Some(JobRun { skipped: Some(at(60)), started: at(59), ..JobRun::new(1) });
    let first = [(59, Running, 60)];
    check(&job, &[(&first, 110, ""), (&first, 120, "has not finished in time")]);
}

#[test]
fn requests_fail_if_many_did_lately_and_todays_tasks_got_them() {
    const FAILING: &str = "Requests to service svc1 are failing";
    let old = (-900, Running, -900);
    // Steps of errors and requests, oldest first.
    for (life, steps, expected) in [
        (old, &[(33, 33), (0, 0)][..], FAILING),
        (old, &[(1, 1), (0, 0), (1, 1), (1, 1)], FAILING),
        (old, &[(3, 10), (4, 10), (0, 2)], FAILING),
        (old, &[(0, 90), (2, 7), (1, 4)], FAILING),
        (old, &[(1, 1)], ""),
        (old, &[(50, 5000)], ""),
        (old, &[(50, 50), (0, 10)], ""),
        ((-20, Running, -10), &[(33, 33)], FAILING),
        ((-90, Running, -10), &[(30, 30), (20, 21)], ""),
        ((-20, Starting, -20), &[(33, 33)], ""),
        ((-60, Starting, -60), &[(33, 33)], "Service svc1 lacks tasks"),
    ] {
        let service = fixture::service(1, 1);
        let step =
            |&(errors, requests)| wire::HttpTraffic { requests, errors, ..Default::default() };
        let mut observations = Observations::default();
        observations.traffic.insert(service.id, (steps.iter().map(step).collect(), at(-1)));
        let found = find(&lived(&service, &[life]), &observations, &Timeline::new(at(0)), at(0))
            .into_iter();
        let titles: String = found.filter(|it| !it.inhibited).map(|it| it.title).collect();
        assert_eq!(titles, expected, "{life:?} {steps:?}");
    }
}
