use super::*;
use crate::engine::client;
use crate::engine::container_files::TaskFiles;
use crate::engine::fake_engine::{FakeEngine, launch};
use crate::fixture::task_id;
use crate::{Runtime, RuntimeError};
use serde_json::json;

/// Writes a task's files as an earlier daemon left them. With a PID, the task was running.
fn left_by_earlier_daemon(engine: &FakeEngine, task: TaskId, pid: Option<u32>) {
    let files = TaskFiles::open(engine.files()).unwrap();
    files.write(&launch(task)).unwrap();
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
