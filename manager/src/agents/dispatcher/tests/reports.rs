//! Tests how task statuses are recorded.

use crate::agents::dispatcher::SessionTimings;
use crate::agents::dispatcher::status_batcher::{Reporter, in_turn};
use crate::agents::dispatcher::task_status::{Report, plan, read};
use crate::agents::sessions::SessionRegistry;
use crate::consensus::propose::fake::FakeProposer;
use crate::consensus::propose::{ProposeError, Proposer};
use std::sync::Arc;
use weft_core::fixture::*;
use weft_proto::command::Change;
use weft_proto::object::{ContainerId, ContainerStatus, Object, Task, TaskStatus};
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;
use weft_proto::wire;

fn status(state: TaskState) -> TaskStatus {
    TaskStatus::new(state, Timestamp::default(), "seen")
}

fn wire_report(status: TaskStatus) -> wire::TaskReport {
    wire::TaskReport { task_id: task_id(7).to_string(), status: Some((&status).into()) }
}

/// Node 1 with tasks 1 to `tasks`, all assigned.
fn world(tasks: u128) -> (Arc<FakeProposer>, Arc<SessionRegistry>, Arc<Reporter>) {
    let (node, service) = (node(1), service(1, 1));
    let mut objects: Vec<Object> = (1..=tasks)
        .map(|n| task(n, &service).on(&node).state(TaskState::Assigned).into())
        .collect();
    objects.push(node.into());
    let fake = Arc::new(FakeProposer::new(objects));
    let sessions = Arc::new(SessionRegistry::default());
    let reporter = Reporter::new(
        Arc::clone(&fake.store),
        fake.clone(),
        Arc::clone(&sessions),
        SessionTimings::default(),
    );
    (fake, sessions, Arc::new(reporter))
}

async fn until_running(fake: &FakeProposer, n: u128) {
    let mut views = fake.store.subscribe();
    views
        .wait_for(|view| {
            let task = view.task(task_id(n)).unwrap();
            task.status.state == TaskState::Running
        })
        .await
        .unwrap();
}

#[test]
fn the_port_of_an_image_and_the_container_outlive_a_report_without_them() {
    let known = task(1, &service(1, 1)).on(&node(1)).state(TaskState::Assigned);
    let reported = |known: Task, status: TaskStatus| {
        let view = state(vec![node(1).into(), known.into()]);
        let key = (node_id(1), task_id(1));
        let change =
            plan(&view, &[(key, Report { session: 1, status })].into()).changes.remove(&key);
        let Some(Change::Put { object: Object::Task(task), .. }) = change else {
            panic!("{change:?}");
        };
        Task::clone(&task)
    };
    let container = ContainerId::new("c".repeat(64)).map(|id| ContainerStatus { id, pid: 7 });
    let first = TaskStatus {
        image_port: Some(80),
        container: container.clone(),
        ..status(TaskState::Starting)
    };
    let last = reported(reported(known, first), status(TaskState::Running)).status;
    assert_eq!((last.image_port, last.container), (Some(80), container));
}

#[test]
fn node_reports_only_for_its_own_tasks() {
    let (fake, _, _) = world(1);
    let forged = (node_id(2), task_id(1));
    let report = |state| Report { session: 1, status: status(state) };
    for state in [TaskState::Running, TaskState::Failed, TaskState::Complete] {
        let decided = plan(&fake.store.view(), &[(forged, report(state))].into());
        assert!(decided.changes.is_empty(), "{state}");
        assert_eq!(decided.foreign, [forged]);
    }
    let own = (node_id(1), task_id(1));
    let decided = plan(&fake.store.view(), &[(own, report(TaskState::Running))].into());
    assert_eq!(decided.changes.len(), 1);
}

#[test]
fn waiting_task_may_update_its_message_without_a_state_change() {
    let (node, service) = (node(1), service(1, 1));
    let waiting = |state| task(7, &service).on(&node).state(state).into();
    let received = |state, message: &str| {
        let fake = Arc::new(FakeProposer::new(vec![node.clone().into(), waiting(state)]));
        let status = TaskStatus {
            message: message.to_owned(),
            at: Timestamp::from_millis(i64::MAX),
            ..status(state)
        };
        let report = Report { session: 1, status };
        let reports = [((node_id(1), task_id(7)), report)].into();
        plan(&fake.store.view(), &reports).changes.len()
    };
    assert_eq!(received(TaskState::Starting, "waits until it listens"), 1);
    assert_eq!(received(TaskState::Running, "again"), 0);
    assert_eq!(received(TaskState::Failed, "again"), 0);
}

#[test]
fn strings_are_truncated_and_future_times_are_clamped() {
    let long = TaskStatus {
        at: Timestamp::from_millis(5_000),
        message: "ä".repeat(5_000),
        error: format!("x{}", "ä".repeat(5_000)),
        ..status(TaskState::Failed)
    };
    let (_, read) = read(wire_report(long), None, Timestamp::from_millis(2_000)).unwrap();
    assert_eq!(read.message.len(), 1024);
    assert_eq!(read.error.len(), 1023);
    assert_eq!(read.at, Timestamp::from_millis(2_000));
}

#[test]
fn a_wrong_clock_of_a_node_does_not_matter() {
    let now = Timestamp::from_millis(1_000_000);
    let at = |at, sent: Option<i64>| {
        let at = Timestamp::from_millis(at);
        let report = wire_report(TaskStatus { at, ..status(TaskState::Running) });
        let (_, read) = read(report, sent.map(Timestamp::from_millis), now).unwrap();
        read.at.as_millis()
    };
    assert_eq!(at(400_000, Some(403_000)), 997_000, "it is behind");
    assert_eq!(at(5_000_000, Some(5_003_000)), 997_000, "it is ahead");
    assert_eq!(at(5_000, Some(3_000)), 1_000_000, "it was set back meanwhile");
    assert_eq!(at(400_000, None), 400_000, "an agent that does not say");
}

#[test]
fn malformed_report_is_ignored() {
    let mut other = wire_report(status(TaskState::Running));
    other.task_id = "web.1".to_owned();
    assert_eq!(read(other, None, Timestamp::default()), None);
    let mut other = wire_report(status(TaskState::Running));
    other.status = None;
    assert_eq!(read(other, None, Timestamp::default()), None);
}

#[test]
fn nodes_take_turns() {
    let keys = [(1, 11), (1, 12), (1, 13), (2, 21), (3, 31), (3, 32)];
    let keys = keys.map(|(node, task)| (node_id(node), task_id(task)));
    let report = |key| {
        let status = status(TaskState::Running);
        (key, Report { session: 1, status })
    };
    let mut waiting = keys.map(report).into_iter().collect();
    let mut last = None;
    let mut take = |count| -> Vec<_> {
        in_turn(&mut waiting, &mut last).take(count).map(|(key, _)| key.1).collect()
    };
    assert_eq!(take(2), [11, 21].map(task_id));
    assert_eq!(take(9), [31, 12, 32, 13].map(task_id), "it continues there");
}

#[tokio::test]
async fn reports_of_many_tasks_are_one_transaction() {
    let (fake, sessions, reporter) = world(20);
    let handle = sessions.register(node_id(1), 0);
    for n in 1..=20 {
        let running = status(TaskState::Running);
        reporter.report(node_id(1), handle.session, vec![(task_id(n), running)]);
    }
    tokio::select! {
        () = reporter.run() => {}
        () = until_running(&fake, 20) => {}
    }
    assert_eq!(fake.proposals(), 1);
}

#[tokio::test(start_paused = true)]
async fn intermediate_status_is_coalesced_with_the_next_one() {
    let (fake, sessions, reporter) = world(1);
    let handle = sessions.register(node_id(1), 0);
    let say =
        |state| reporter.report(node_id(1), handle.session, vec![(task_id(1), status(state))]);
    let starts = async {
        for state in [TaskState::Preparing, TaskState::Starting] {
            say(state);
            tokio::time::sleep(SessionTimings::default().overtaken / 4).await;
        }
        say(TaskState::Running);
        until_running(&fake, 1).await;
    };
    tokio::select! { () = reporter.run() => {}, () = starts => {} }
    assert_eq!(fake.proposals(), 1);
}

#[tokio::test]
async fn conflict_on_one_task_does_not_block_others() {
    let (fake, sessions, reporter) = world(2);
    let handle = sessions.register(node_id(1), 0);
    fake.rival_with(|state| {
        let mut task = Task::clone(state.task(task_id(1)).unwrap());
        task.desired = DesiredState::Shutdown;
        vec![Change::update(task)]
    });
    for n in 1..=2 {
        let running = status(TaskState::Running);
        reporter.report(node_id(1), handle.session, vec![(task_id(n), running)]);
    }
    let both = async {
        until_running(&fake, 1).await;
        until_running(&fake, 2).await;
    };
    tokio::select! { () = reporter.run() => {}, () = both => {} }
    let view = fake.store.view();
    let task = view.task(task_id(1)).unwrap();
    assert_eq!(task.desired, DesiredState::Shutdown, "the rival's change stays");
}

#[tokio::test]
async fn conflict_in_a_batch_does_not_cost_each_report_a_proposal() {
    let (fake, sessions, reporter) = world(64);
    let handle = sessions.register(node_id(1), 0);
    fake.rival_with(|state| vec![Change::update(Task::clone(state.task(task_id(1)).unwrap()))]);
    let reports = (1..=64).map(|n| (task_id(n), status(TaskState::Running)));
    reporter.report(node_id(1), handle.session, reports.collect());
    let all = async {
        for n in 1..=64 {
            until_running(&fake, n).await;
        }
    };
    tokio::select! { () = reporter.run() => {}, () = all => {} }
    assert_eq!(fake.proposals(), 3);
}

#[tokio::test]
async fn oversized_batch_of_reports_is_halved() {
    let (fake, sessions, reporter) = world(64);
    let handle = sessions.register(node_id(1), 0);
    fake.fail(ProposeError::TooLarge("test".to_owned()));
    for n in 1..=64 {
        let running = status(TaskState::Running);
        reporter.report(node_id(1), handle.session, vec![(task_id(n), running)]);
    }
    let all = async {
        for n in 1..=64 {
            until_running(&fake, n).await;
        }
    };
    tokio::select! { () = reporter.run() => {}, () = all => {} }
    assert_eq!(fake.proposals(), 3);
}

#[tokio::test]
async fn reports_wait_until_there_is_a_leader() {
    let (fake, sessions, reporter) = world(1);
    let handle = sessions.register(node_id(1), 0);
    for _ in 0..5 {
        fake.fail(ProposeError::NoLeader("test".to_owned()));
    }
    let running = status(TaskState::Running);
    reporter.report(node_id(1), handle.session, vec![(task_id(1), running)]);
    tokio::select! {
        () = reporter.run() => {}
        () = until_running(&fake, 1) => {}
    }
    assert_eq!(fake.proposals(), 6);
}

#[tokio::test]
async fn an_end_that_its_node_has_withdrawn_is_not_committed() {
    let (fake, sessions, reporter) = world(1);
    let handle = sessions.register(node_id(1), 0);
    for state in [TaskState::Failed, TaskState::Running] {
        reporter.report(node_id(1), handle.session, vec![(task_id(1), status(state))]);
    }
    tokio::select! { () = reporter.run() => {}, () = until_running(&fake, 1) => {} }
    assert_eq!(fake.proposals(), 1);
}

#[tokio::test]
async fn without_a_leader_reports_of_a_closed_session_are_dropped() {
    let (fake, sessions, reporter) = world(2);
    let handle = sessions.register(node_id(1), 0);
    fake.fail(ProposeError::NoLeader("test".to_owned()));
    let running = status(TaskState::Running);
    reporter.report(node_id(1), handle.session, vec![(task_id(1), running)]);
    drop(handle);
    let second = async {
        while fake.proposals() < 1 {
            tokio::time::sleep(SessionTimings::default().gather).await;
        }
        let handle = sessions.register(node_id(1), 0);
        let running = status(TaskState::Running);
        reporter.report(node_id(1), handle.session, vec![(task_id(2), running)]);
        until_running(&fake, 2).await;
    };
    tokio::select! { () = reporter.run() => {}, () = second => {} }
    let view = fake.store.view();
    assert_eq!(view.task(task_id(1)).unwrap().status.state, TaskState::Assigned);
}

#[tokio::test(start_paused = true)]
async fn a_prepared_replacement_is_not_held_back() {
    let (fake, sessions, reporter) = world(2);
    let mut new = weft_proto::object::Task::clone(fake.local_view().task(task_id(2)).unwrap());
    new.replaces = Some(task_id(1));
    fake.write(vec![Change::update(new)]);
    let handle = sessions.register(node_id(1), 0);
    reporter.report(node_id(1), handle.session, vec![(task_id(2), status(TaskState::Starting))]);
    drop(tokio::time::timeout(SessionTimings::default().overtaken / 2, reporter.run()).await);
    assert_eq!(fake.local_view().task(task_id(2)).unwrap().status.state, TaskState::Starting);
}
