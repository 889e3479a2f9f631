use crate::agents::logs::LogQuery;
use crate::api::tests::{Harness, harness, refused, rpc};
use futures::StreamExt;
use tonic::{Code, Status};
use weft_core::caller::Scope;
use weft_core::fixture::{TaskFixture, node, service, task, task_id};
use weft_proto::wire;
use weft_proto::wire::control_server::Control;
use weft_proto::wire::{LogLine, ServiceLogsRequest};

fn some_tasks() -> Harness {
    let svc = service(1, 3);
    harness(vec![
        svc.clone().into(),
        service(7, 1).into(),
        node(1).into(),
        task(1, &svc).slot(1).on(&node(1)).into(),
        task(2, &svc).slot(2).on(&node(1)).into(),
        task(3, &svc).slot(3).into(),
    ])
}

async fn read(
    harness: &Harness,
    request: wire::ServiceLogsRequest,
) -> Result<Vec<LogLine>, Status> {
    let stream = harness.control.service_logs(rpc(request)).await?;
    let lines: Vec<_> = stream.into_inner().collect().await;
    lines.into_iter().collect()
}

fn of(target: &str) -> ServiceLogsRequest {
    ServiceLogsRequest { target: target.to_owned(), tail: 10, ..ServiceLogsRequest::default() }
}

#[tokio::test]
async fn the_logs_of_a_service_are_those_of_its_tasks_that_had_a_node() {
    let harness = some_tasks();
    let request = ServiceLogsRequest { follow: true, since_ms: 5, ..of("svc1") };
    let stream = harness.control.service_logs(rpc(request)).await;
    let lines: Vec<_> = stream.unwrap().into_inner().take(2).collect().await;
    assert!(lines.iter().all(Result::is_ok), "{lines:?}");
    let requested = harness.logs.0.lock().pop().unwrap();
    let expected = LogQuery {
        node: None,
        tasks: vec![task_id(1), task_id(2)],
        follow: true,
        tail: 10,
        all: false,
        since_ms: 5,
        until_ms: 0,
        selection: wire::LogSelection {
            service_ids: vec![service(1, 3).id.to_string()],
            ordered: true,
            reader: requested.selection.reader.clone(),
            share: "root".to_owned(),
            ..Default::default()
        },
    };
    assert_eq!(requested, expected);
    let all = ServiceLogsRequest { all: true, ..of("svc1") };
    read(&harness, all).await.unwrap();
    assert!(harness.logs.0.lock().pop().unwrap().all);
}

#[tokio::test]
async fn one_task_is_named_by_slot_or_identifier() {
    let harness = some_tasks();
    for target in ["svc1.2", task_id(2).as_str()] {
        let lines = read(&harness, of(target)).await.unwrap();
        assert_eq!(lines[0].task_id, task_id(2).to_string());
        assert_eq!(lines.len(), 1);
    }
}

#[tokio::test]
async fn logs_of_a_service_without_tasks_have_a_note() {
    let harness = some_tasks();
    let lines = read(&harness, of("svc7")).await.unwrap();
    assert!(lines[0].note.contains("no task"), "{lines:?}");
    let asked = harness.logs.0.lock().pop().unwrap().selection;
    assert_eq!(asked.service_ids, [service(7, 1).id.to_string()], "for its removed tasks");
}

#[tokio::test]
async fn logs_of_an_unknown_target_are_rejected() {
    let harness = some_tasks();
    let unknown = read(&harness, of("svc9")).await;
    refused(unknown, Code::NotFound, &["no service \"svc9\"", "svc1"]);
    refused(read(&harness, of("")).await, Code::InvalidArgument, &["service"]);
    let stack = ServiceLogsRequest { stack: "shop".to_owned(), ..of("") };
    refused(read(&harness, stack).await, Code::NotFound, &["no stack \"shop\""]);
    let search = ServiceLogsRequest { grep: "a(".to_owned(), ..of("svc1") };
    refused(read(&harness, search).await, Code::InvalidArgument, &["unclosed group"]);
}

#[tokio::test]
async fn the_user_of_a_stack_asks_nodes_only_for_removed_tasks_of_that_stack() {
    let harness = some_tasks();
    let (view, scope) = (harness.fake.view(), Scope::stack("shop".parse().unwrap()));
    for request in [of("gone"), ServiceLogsRequest { stack: "bank".to_owned(), ..of("") }] {
        assert!(
            crate::api::task::logs::query(&view, &scope, &request, &*harness.logs).await.is_err()
        );
    }
    let stacks: Vec<_> = harness.logs.0.lock().drain(..).map(|it| it.selection.stack).collect();
    assert_eq!(stacks, ["shop"]);
}
