use crate::api::FlowControl;
use crate::api::task::whole_tasks;
use crate::api::tests::{Harness, harness, refused, rpc};
use crate::consensus::propose::Proposer;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use prost::Message;
use std::time::Duration;
use tonic::body::Body;
use tonic::{Code, Status};
use weft_core::fixture::{TaskFixture, node, service, task, task_id, update_status};
use weft_proto::command::Change;
use weft_proto::object::{Node, NodeState, Object, Task, UpdateState};
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;
use weft_proto::wire;
use weft_proto::wire::control_client::ControlClient;
use weft_proto::wire::control_server::{Control, ControlServer};

/// Service 1 with three tasks on nodes 1 and 2, one of them old; task 9 of a service that is gone.
fn some_tasks() -> Harness {
    let (svc, gone) = (service(1, 2), service(8, 1));
    let harness = harness(vec![
        svc.clone().into(),
        node(1).into(),
        node(2).into(),
        task(2, &svc).slot(2).on(&node(2)).into(),
        task(1, &svc).slot(1).on(&node(1)).into(),
        task(9, &gone).on(&node(1)).into(),
    ]);
    let newer = task(3, &svc).slot(1).on(&node(2)).at(3_000);
    harness.fake.write(vec![Change::create(newer)]);
    harness
}

async fn list(
    harness: &Harness,
    service: &str,
    node: &str,
) -> Result<(Vec<String>, usize), Status> {
    let request = wire::ListTasksRequest {
        service: service.to_owned(),
        node: node.to_owned(),
        ..wire::ListTasksRequest::default()
    };
    let response = harness.control.list_tasks(rpc(request)).await?.into_inner();
    let ids = response.tasks.into_iter().map(|task| task.id).collect();
    Ok((ids, response.nodes.len()))
}

fn ids(numbers: &[u128]) -> Vec<String> {
    numbers.iter().map(|n| task_id(*n).to_string()).collect()
}

#[tokio::test]
async fn tasks_of_a_service_come_by_slot_the_newest_first() {
    let harness = some_tasks();
    let tasks = list(&harness, "svc1", "").await.unwrap();
    assert_eq!(tasks, (ids(&[3, 1, 2]), 2));
    let on_node = list(&harness, "svc1", "n2").await.unwrap();
    assert_eq!(on_node, (ids(&[3, 2]), 1));
}

#[tokio::test]
async fn tasks_of_a_removed_service_are_shown_with_their_node_only() {
    let harness = some_tasks();
    assert_eq!(list(&harness, "", "").await.unwrap().0, ids(&[3, 1, 2]));
    assert_eq!(list(&harness, "", "n1").await.unwrap().0, ids(&[1, 9]));
    assert_eq!(list(&harness, "", "self").await.unwrap().0, ids(&[1, 9]));
}

#[tokio::test]
async fn tasks_of_an_unknown_target_are_rejected() {
    let harness = some_tasks();
    refused(list(&harness, "svc8", "").await, Code::NotFound, &["svc1"]);
    refused(list(&harness, "", "n3").await, Code::NotFound, &["n1, n2"]);
}

#[tokio::test]
async fn waiting_tasks_report_their_deadline() {
    let mut svc = service(1, 3);
    let mut drained = node(2);
    drained.spec.availability = weft_proto::spec::Availability::Drain;
    let old = task(3, &svc).slot(3).on(&node(1)).state(TaskState::Running);
    svc.spec.task.env = vec!["NEW=1".to_owned()];
    svc.spec.update.delay = Duration::from_secs(60);
    svc.update = Some(update_status(UpdateState::Updating, Timestamp::from_millis(1)));
    let mut failed = task(1, &svc).slot(1).on(&node(1)).at(10).state(TaskState::Failed);
    failed.status.at = Timestamp::from_millis(20_000);
    let moves = task(2, &svc).slot(2).on(&drained).at(10).state(TaskState::Running);
    let mut new = task(4, &svc).slot(4).on(&node(1)).at(10).state(TaskState::Running);
    new.status.at = Timestamp::from_millis(30_000);
    let objects = [failed, moves, old, new].map(Object::from).to_vec();
    let nodes = vec![svc.into(), node(1).into(), drained.into()];
    let harness = harness([nodes, objects].concat());
    let request =
        wire::ListTasksRequest { service: "svc1".to_owned(), ..wire::ListTasksRequest::default() };
    let response = harness.control.list_tasks(rpc(request)).await.unwrap().into_inner();
    let received = |n: u128| {
        let id = task_id(n).to_string();
        let wait = response.waits.iter().find(|wait| wait.task_id == id)?;
        let task = response.tasks.iter().find(|task| task.id == id)?;
        let message = task.status.as_ref()?.message.clone();
        Some((message, wait.until_ms))
    };
    let (reason, until) = received(1).unwrap();
    assert!(reason.contains("starts again 5 s after"), "{reason}");
    assert_eq!(until, 25_000);
    let (reason, until) = received(2).unwrap();
    assert!(reason.contains("its node is drained; serving until"), "{reason}");
    assert!(until > 0);
    let turn = ("waiting for its turn in the update".to_owned(), 90_000);
    assert_eq!(received(3), Some(turn));
    assert_eq!(received(4), None);
}

async fn index(harness: &Harness, max_tasks: u32) -> Vec<wire::TaskIndexEntry> {
    let request = wire::ListTasksRequest { max_tasks, ..Default::default() };
    let listed = harness.control.list_tasks(rpc(request)).await.unwrap().into_inner();
    assert_ne!(listed.tasks.is_empty(), listed.index.is_empty());
    listed.index
}

#[tokio::test]
async fn many_tasks_come_as_an_index_that_changes_with_them_and_then_in_pages() {
    let harness = some_tasks();
    assert_eq!(index(&harness, 3).await, []);
    let first = index(&harness, 2).await.remove(0);
    assert_eq!(first.count, 3);
    let request = wire::ListTasksRequest {
        service_ids: vec![first.service_id.clone(); 2],
        ..Default::default()
    };
    let page = harness.control.list_tasks(rpc(request)).await.unwrap().into_inner();
    assert_eq!(Vec::from_iter(page.tasks.into_iter().map(|task| task.id)), ids(&[3, 1, 2]));

    harness.fake.write(vec![Change::create(node(3))]);
    assert_eq!(index(&harness, 2).await[0], first);
    let view = harness.fake.local_view();
    let mut down = Node::clone(view.node(node(2).id).unwrap());
    down.status.state = NodeState::Down;
    let failed = Task::clone(view.task(task_id(2)).unwrap()).state(TaskState::Failed);
    for change in [Change::update(down), Change::update(failed)] {
        let before = index(&harness, 2).await;
        harness.fake.write(vec![change]);
        assert_ne!(index(&harness, 2).await, before);
    }
}

/// A service with a variable of 100 KB, and its tasks.
fn large_replicas(count: u32) -> (Harness, Vec<Task>) {
    let mut svc = service(1, count);
    svc.spec.task.env = vec![format!("A={}", "a".repeat(100_000))];
    let tasks = Vec::from_iter((1..=count).map(|slot| task(slot.into(), &svc).slot(slot)));
    let objects = tasks.iter().cloned().map(Object::from);
    (harness(objects.chain([svc.into()]).collect()), tasks)
}

#[tokio::test]
async fn a_list_has_the_spec_of_replicas_once() {
    let (harness, tasks) = large_replicas(100);
    let listed = harness.control.list_tasks(rpc(wire::ListTasksRequest::all())).await;
    let mut listed = listed.unwrap().into_inner();
    assert!(listed.encoded_len() < 150_000, "{}", listed.encoded_len());
    let read = listed.read_tasks().unwrap();
    assert_eq!(read.len(), 100);
    assert!(read.iter().all(|it| it.spec.is_same(&read[0].spec) && it.spec == tasks[0].spec));
}

#[tokio::test]
async fn a_large_list_with_a_spec_in_each_task_is_sent_in_pieces() {
    let (harness, tasks) = large_replicas(100);
    let listed = harness.control.list_tasks(rpc(wire::ListTasksRequest::default())).await;
    let (_, message, extensions) = listed.unwrap().into_parts();
    let length = u32::try_from(message.encoded_len()).unwrap().to_be_bytes();
    let encoded = [&[0], &length[..], &message.encode_to_vec()].concat();
    let mut response = http::Response::new(Body::new(Full::new(Bytes::from(encoded))));
    *response.extensions_mut() = extensions;
    let mut body = whole_tasks::complete(response).into_body();
    let mut received = Vec::new();
    while let Some(frame) = body.frame().await {
        let piece = frame.unwrap().into_data().unwrap();
        assert!(piece.len() < 400_000, "{}", piece.len());
        received.extend_from_slice(&piece);
    }
    assert_eq!(received[1..5], u32::try_from(received.len() - 5).unwrap().to_be_bytes());
    let whole = wire::ListTasksResponse::decode(&received[5..]).unwrap();
    assert_eq!(whole.shown, message.shown);
    let read = whole.tasks.into_iter().map(|it| Task::try_from(it).unwrap());
    assert!(read.map(|it| (it.id, it.spec)).eq(tasks.into_iter().map(|it| (it.id, it.spec))));
}

#[tokio::test]
async fn a_client_that_does_not_ask_for_shared_specs_gets_one_in_each_task_of_a_large_list() {
    let (harness, tasks) = large_replicas(30);
    let store = harness.control.replica.store.clone();
    let server = FlowControl::new(ControlServer::new(harness.control), store);
    let listed = ControlClient::new(server).list_tasks(rpc(Default::default())).await;
    let read = listed.unwrap().into_inner().tasks.into_iter().map(|it| Task::try_from(it).unwrap());
    assert!(read.map(|it| (it.id, it.spec)).eq(tasks.into_iter().map(|it| (it.id, it.spec))));
}

#[tokio::test]
async fn a_list_that_no_client_would_accept_is_refused_with_its_limit() {
    let (harness, _) = large_replicas(5_400);
    refused(list(&harness, "", "").await, Code::ResourceExhausted, &["limit 512 MiB"]);
}
