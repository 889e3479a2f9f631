use super::*;
use crate::engine::container_files::{PERMIT, StartGuard, TaskFiles};
use crate::engine::fake_engine::{FakeEngine, launch};
use crate::engine::{EngineRuntime, client};
use crate::fixture::task_id;
use crate::{Hold, Runtime, RuntimeError, StopPolicy};
use futures::FutureExt;
use serde_json::{Value, json};

/// Writes a task's files as an earlier daemon left them. With a PID, the task was running.
fn left_by_earlier_daemon(engine: &FakeEngine, task: TaskId, pid: Option<u32>) {
    let files = TaskFiles::open(engine.files()).unwrap();
    files.write(&launch(task), StartGuard::Mount).unwrap();
    if let Some(pid) = pid {
        let started_at = UNIX_EPOCH;
        let record = RunningRecord { pid, started_at };
        files.set_running(task, record).unwrap();
    }
}

fn exited(reason: ExitReason) -> TaskObservation {
    TaskObservation::Exited(Exit { reason, oom_killed: false, at: UNIX_EPOCH })
}

#[tokio::test(start_paused = true)]
async fn a_node_whose_engine_is_gone_takes_no_tasks_and_keeps_those_that_run() {
    let engine = FakeEngine::new();
    let (alive, dead) = (task_id(1), task_id(2));
    left_by_earlier_daemon(&engine, alive, Some(std::process::id()));
    left_by_earlier_daemon(&engine, dead, Some(u32::MAX));
    std::fs::write(engine.record(), "{}").unwrap();
    let runtime = engine.runtime();
    let mut support = runtime.support();
    assert!(support.borrow().usable, "it may just be restarting");

    let error = runtime.prepare(launch(task_id(3))).await.unwrap_err();
    let RuntimeError::Engine { why, .. } = error else {
        panic!("{error}");
    };
    let why = why.to_string();
    assert!(why.contains("no response for more than 2 minutes"), "{why}");
    let text = support.wait_for(|support| !support.usable).await;
    assert!(text.unwrap().note.contains("no response"));

    let mut changes = runtime.changes();
    let ended = |runtime: &dyn Runtime| runtime.observe()[&dead].exit().is_some();
    while !ended(&runtime) {
        changes.changed().await.unwrap();
    }
    let seen = runtime.observe().remove(&alive);
    assert!(matches!(seen, Some(TaskObservation::Running { .. })), "{seen:?}");
}

#[tokio::test]
async fn only_new_containers_wait_for_an_engine_that_is_slow_to_report_its_configuration() {
    let mut engine = FakeEngine::new();
    let (old, new) = (task_id(1), task_id(2));
    left_by_earlier_daemon(&engine, old, None);
    std::fs::write(engine.record(), "{}").unwrap();
    let state = json!({ "Status": "running", "Pid": 7, "StartedAt": "2026-12-21T22:00:00Z" });
    let found = json!({ "Id": "c1", "Config": { "Labels": { TASK_LABEL: old } }, "State": state });
    engine.respond("GET /containers/web.1.id/json", 200, found);
    engine.respond("POST /containers/create", 201, json!({ "Id": "c2", "Warnings": [] }));
    engine.hold(Some("GET /info"));
    engine.start();
    let runtime = engine.runtime();
    client::ready(&runtime.shared.state).await.unwrap();
    assert!(matches!(runtime.observe()[&old], TaskObservation::Running { pid: 7, .. }));

    let mut prepared = runtime.prepare(launch(new));
    assert!((&mut prepared).now_or_never().is_none());
    assert_eq!(runtime.progress(new).as_deref(), Some("waiting for the container engine"));
    engine.hold(None);
    prepared.await.unwrap();
}

#[tokio::test]
async fn a_container_is_tracked_by_id_and_recreated_if_removed_before_its_start() {
    let mut engine = FakeEngine::new();
    let (here, gone) = (task_id(1), task_id(2));
    left_by_earlier_daemon(&engine, here, None);
    let labels = json!({ TASK_LABEL: here });
    let state = json!({ "Status": "running", "Pid": 7, "StartedAt": "2026-12-21T22:00:00Z" });
    let found = json!({ "Id": "c1", "Config": { "Labels": labels }, "State": state });
    engine.respond("GET /containers/web.1.id/json", 200, found.clone());
    engine.start();
    let runtime = engine.runtime();
    client::wait_until_responsive(&runtime.shared.state).await;
    let entry = runtime.shared.tasks.get(here).unwrap();
    assert_eq!(entry.container, "c1");
    assert!(matches!(entry.observation, TaskObservation::Running { pid: 7, .. }));

    // Removed manually while the daemon was down, and again while it is watching.
    removed(&runtime.shared, "c1");
    assert!(runtime.observe()[&here].exit().is_some());
    drop(runtime);
    left_by_earlier_daemon(&engine, gone, None);
    engine.respond("GET /containers/web.1.id/json", 404, json!({ "message": "" }));
    let runtime = engine.runtime();
    client::wait_until_responsive(&runtime.shared.state).await;
    assert!(!runtime.observe().contains_key(&gone), "it is prepared again");
}

const INSPECT: &str = "GET /containers/c1/json";
const START: &str = "POST /containers/c1/start";
const KILL: &str = "POST /containers/c1/kill";

/// The container of task 1, whose process `pid` started at that second of a minute.
fn container(status: &str, pid: u32, code: i32) -> Value {
    let at = format!("2026-12-21T22:00:{pid:02}Z");
    let state = json!({ "Status": status, "Pid": pid, "ExitCode": code, "StartedAt": at });
    json!({ "Id": "c1", "Config": { "Labels": { TASK_LABEL: task_id(1) } }, "State": state })
}

async fn prepared() -> (FakeEngine, EngineRuntime) {
    let mut engine = FakeEngine::new();
    engine.respond("POST /containers/create", 201, json!({ "Id": "c1", "Warnings": [] }));
    engine.respond(START, 204, Value::Null);
    engine.respond(KILL, 204, Value::Null);
    engine.start();
    let runtime = engine.runtime();
    runtime.prepare(launch(task_id(1))).await.unwrap();
    (engine, runtime)
}

/// Delivers an event for the container, and returns the state of its task.
async fn after_event(engine: &FakeEngine, runtime: &EngineRuntime, now: Value) -> TaskObservation {
    engine.respond(INSPECT, 200, now);
    let connection = client::wait_until_responsive(&runtime.shared.state).await;
    refresh(&runtime.shared, &connection, "c1").await.unwrap();
    runtime.observe().remove(&task_id(1)).unwrap()
}

fn reason(seen: &TaskObservation) -> Option<&ExitReason> {
    seen.exit().map(|exit| &exit.reason)
}

#[tokio::test]
async fn a_command_that_exits_at_once_on_podman_has_its_exit_code() {
    let (engine, runtime) = prepared().await;
    engine.respond(INSPECT, 200, container("exited", 7, 3));
    engine.respond_once(INSPECT, 200, container("stopped", 7, 3));
    let seen = runtime.start(task_id(1)).await.unwrap();
    assert_eq!(reason(&seen), Some(&ExitReason::Code(3)));
}

#[tokio::test]
async fn a_container_has_no_permit_to_start_before_and_after_its_start() {
    let (engine, runtime) = prepared().await;
    let permit = engine.files().join(task_id(1).to_string()).join(PERMIT);
    assert!(!permit.exists());
    engine.respond(INSPECT, 200, container("running", 7, 0));
    runtime.start(task_id(1)).await.unwrap();
    assert!(!permit.exists());
}

#[tokio::test]
async fn a_container_that_was_pruned_is_not_created_again_by_its_start() {
    let (engine, runtime) = prepared().await;
    engine.respond(START, 404, json!({ "message": "no such container" }));
    let seen = runtime.start(task_id(1)).await.unwrap();
    assert!(matches!(reason(&seen), Some(ExitReason::NotStarted(_))), "{seen:?}");
    assert_eq!(engine.calls().iter().filter(|call| call.ends_with("/create")).count(), 1);
}

#[tokio::test]
async fn a_container_that_runs_again_is_killed_and_counts_as_running_until_then() {
    for (first, expected) in [("exited", ExitReason::Code(0)), ("running", ExitReason::Stopped)] {
        let (engine, runtime) = prepared().await;
        after_event(&engine, &runtime, container(first, 7, 0)).await;
        after_event(&engine, &runtime, container(first, 7, 0)).await;
        assert!(!engine.calls().contains(&KILL.to_owned()));
        let seen = after_event(&engine, &runtime, container("running", 8, 0)).await;
        assert!(matches!(seen, TaskObservation::Running { pid: 8, .. }), "{seen:?}");
        assert!(engine.calls().contains(&KILL.to_owned()));
        let seen = after_event(&engine, &runtime, container("exited", 8, 1)).await;
        assert_eq!(reason(&seen), Some(&expected));
    }
}

#[tokio::test]
async fn a_container_that_has_run_is_never_prepared_again() {
    let (engine, runtime) = prepared().await;
    after_event(&engine, &runtime, container("running", 7, 0)).await;
    let seen = after_event(&engine, &runtime, container("created", 7, 0)).await;
    assert!(seen.exit().is_some(), "{seen:?}");
}

/// Returns a task whose container was stopped under a hold, and has exited with 0.
async fn held() -> (FakeEngine, EngineRuntime) {
    let (engine, runtime) = prepared().await;
    after_event(&engine, &runtime, container("running", 7, 0)).await;
    runtime.begin_hold(task_id(1)).await.unwrap();
    let seen = after_event(&engine, &runtime, container("exited", 7, 0)).await;
    assert_eq!(seen, TaskObservation::Prepared);
    (engine, runtime)
}

#[tokio::test]
async fn a_held_container_outlasts_the_daemon_and_runs_again_once_it_is_released() {
    let (engine, runtime) = held().await;
    drop(runtime);
    engine.respond("GET /containers/web.1.id/json", 200, container("exited", 7, 0));
    let runtime = engine.runtime();
    client::wait_until_responsive(&runtime.shared.state).await;
    assert_eq!(runtime.start(task_id(1)).await.unwrap(), TaskObservation::Prepared);
    assert!(!engine.calls().contains(&START.to_owned()));

    runtime.release_hold(task_id(1));
    engine.respond(INSPECT, 200, container("running", 8, 0));
    let running = runtime.start(task_id(1)).await.unwrap();
    assert!(matches!(running, TaskObservation::Running { pid: 8, .. }), "{running:?}");
    let late = after_event(&engine, &runtime, container("exited", 7, 0)).await;
    assert_eq!(late, running, "that was the end of the first run");
    let seen = after_event(&engine, &runtime, container("exited", 8, 0)).await;
    assert_eq!(reason(&seen), Some(&ExitReason::Code(0)));
}

#[tokio::test]
async fn a_command_that_finishes_after_a_refused_stop_does_not_run_again() {
    let (engine, runtime) = prepared().await;
    after_event(&engine, &runtime, container("running", 7, 0)).await;
    runtime.begin_hold(task_id(1)).await.unwrap();
    runtime.cancel_hold(task_id(1));
    let seen = after_event(&engine, &runtime, container("exited", 7, 0)).await;
    assert_eq!(reason(&seen), Some(&ExitReason::Code(0)));
}

#[tokio::test]
async fn a_hold_ends_after_an_hour() {
    let (_engine, runtime) = held().await;
    let end = (runtime.shared.config.now)() + Duration::from_secs(3600);
    assert!(!runtime.shared.holds.expire(end - Duration::from_secs(1)));
    assert_eq!(runtime.hold(task_id(1)), Some(Hold::Until(end)));
    assert!(runtime.shared.holds.expire(end));
    assert_eq!(runtime.hold(task_id(1)), None);
}

#[tokio::test]
async fn a_held_task_that_cannot_run_again_has_neither_completed_nor_failed() {
    let (_engine, runtime) = held().await;
    let policy = StopPolicy { signal: 15, grace: Duration::ZERO };
    let seen = runtime.stop(task_id(1), policy).await.unwrap();
    assert_eq!(reason(&seen), Some(&ExitReason::Stopped));

    let (_engine, runtime) = held().await;
    removed(&runtime.shared, "c1");
    assert_eq!(reason(&runtime.observe()[&task_id(1)]), Some(&ExitReason::Stopped));

    let (engine, runtime) = held().await;
    drop(runtime);
    std::fs::remove_dir_all(engine.files()).unwrap();
    let seen = after_event(&engine, &engine.runtime(), container("exited", 7, 0)).await;
    assert_eq!(reason(&seen), Some(&ExitReason::Rebooted));
}

#[tokio::test]
async fn an_exit_after_a_stop_through_the_engine_is_no_completion() {
    for (action, signal, expected) in [
        ("kill", "15", ExitReason::Stopped),
        ("stop", "", ExitReason::Stopped),
        ("kill", "1", ExitReason::Code(0)),
    ] {
        let (engine, runtime) = prepared().await;
        after_event(&engine, &runtime, container("running", 7, 0)).await;
        let actor = json!({ "Attributes": { TASK_LABEL: task_id(1), "signal": signal } });
        let event = json!({ "Action": action, "Actor": actor, "timeNano": i64::MAX });
        let connection = client::wait_until_responsive(&runtime.shared.state).await;
        let event = serde_json::from_value(event).unwrap();
        stop_events::note(&runtime.shared, &connection, &event).await;
        let seen = after_event(&engine, &runtime, container("exited", 7, 0)).await;
        assert_eq!(reason(&seen), Some(&expected), "{action} {signal}");
    }
}

#[test]
fn an_unresponsive_engine_counts_as_gone_only_after_two_minutes() {
    let silent_for = |seconds| verdict(&EngineError::Missing, true, Duration::from_secs(seconds));
    assert_eq!(silent_for(119), None);
    assert_eq!(silent_for(240), silent_for(120));
    assert!(silent_for(120).is_some());
    let never = verdict(&EngineError::Missing, false, Duration::ZERO);
    assert!(never.is_some(), "a node without an engine says so at once");
    let swarm = EngineError::NotReady("in Swarm mode".to_owned());
    let swarm = verdict(&swarm, true, Duration::ZERO);
    assert_eq!(swarm.as_deref(), Some("in Swarm mode"));
}

#[test]
fn a_task_stopped_by_a_power_failure_has_not_failed() {
    let rebooted = exited(ExitReason::Rebooted);
    let after = |seen| after_reboot(seen, UNIX_EPOCH);
    assert_eq!(after(exited(ExitReason::Code(255))), rebooted);
    assert_eq!(after(TaskObservation::Prepared), rebooted);
    let done = exited(ExitReason::Code(0));
    assert_eq!(after(done.clone()), done, "a job that had succeeded");
}
