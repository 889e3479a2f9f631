//! Every action is checked first, is bound to the version that was shown, and ends with its outcome.

use super::{ACTIONS, BODY, open, outcome, updates};
use crate::tests::{Browser, fixture, text};
use axum::http::StatusCode;
use futures::StreamExt;
use serde_json::{Value, json};
use tonic::Status;
use weft_client::fake::FakeCluster;
use weft_proto::fixture::web;
use weft_proto::object::Service;
use weft_proto::task_state::TaskState;
use weft_proto::wire::seen_version::Object;
use weft_proto::{seen, wire};

async fn check(browser: &Browser, path: &str, body: &str) -> Value {
    outcome(browser.post(&format!("{path}?check=true"), body).await).await
}

fn changes(fake: &FakeCluster) -> usize {
    fixture::CHANGES.into_iter().chain(["RollbackStack"]).map(|method| fake.calls(method)).sum()
}

#[tokio::test]
async fn every_check_shows_the_managers_refusal_and_changes_nothing() {
    let (fake, browser) = open().await;
    let paths = || ACTIONS.into_iter().chain(["/api/tasks/t1/access"]);
    for path in paths() {
        assert_eq!(check(&browser, path, BODY).await["refusal"], Value::Null, "{path}");
    }
    fake.set_error("CheckChange", Status::permission_denied("it has a bind mount"));
    for path in paths() {
        assert_eq!(check(&browser, path, BODY).await["refusal"], "it has a bind mount", "{path}");
    }
    assert_eq!(changes(&fake), 0);
}

#[tokio::test]
async fn a_manager_without_the_check_refuses_nothing_in_advance() {
    let (fake, browser) = open().await;
    fake.set_error("CheckChange", Status::unimplemented("unknown call"));
    assert_eq!(check(&browser, "/api/services/s1/stop", "{}").await["refusal"], Value::Null);
}

#[tokio::test]
async fn only_a_check_may_lack_the_new_value() {
    let (fake, browser) = open().await;
    for action in ["scale", "image", "variable"] {
        let path = format!("/api/services/s1/{action}");
        let checked = check(&browser, &path, "{}").await;
        assert_eq!(checked["shown"], json!({"replicas": 2, "image": "nginx:1", "variables": []}));
        assert_eq!(browser.confirm(&path, "{}").await.status(), StatusCode::BAD_REQUEST, "{path}");
    }
    assert_eq!((fake.calls("CheckChange"), changes(&fake)), (3, 0));
}

#[tokio::test]
async fn no_action_is_made_without_a_version() {
    let (fake, browser) = open().await;
    for path in ACTIONS {
        let response = browser.post(path, BODY).await;
        assert_eq!(response.status(), StatusCode::BAD_REQUEST, "{path}");
    }
    assert_eq!(changes(&fake), 0);
}

#[tokio::test]
async fn every_action_tells_the_manager_the_version_that_was_shown() {
    let (fake, browser) = open().await;
    for method in fixture::CHANGES.into_iter().chain(["RollbackStack"]) {
        fake.set_error(method, seen::refusal("no".to_owned()));
    }
    // The ID of an image names its content.
    let paths = ACTIONS.into_iter().filter(|path| !path.starts_with("/api/images/"));
    for (number, path) in paths.enumerate() {
        let response = browser.post(&format!("{path}?version={number}"), BODY).await;

        assert_eq!(response.status(), StatusCode::PRECONDITION_FAILED, "{path}");
        assert!(text(response).await.contains("was changed while this dialog was open"), "{path}");
        assert_eq!(fake.seen()[number].version, number.to_string(), "{path}");
    }
}

#[tokio::test]
async fn a_dialog_says_that_its_service_was_removed_while_it_was_open() {
    let (fake, browser) = open().await;
    fake.set_error("ListServices", Status::not_found("there is no service \"s1\""));
    let response = browser.post("/api/services/s1/scale?version=1", BODY).await;
    assert!(text(response).await.contains("was removed while this dialog was open"));
    assert_eq!(changes(&fake), 0);
}

#[tokio::test]
async fn the_version_of_a_service_moves_with_its_spec_and_not_with_its_status() {
    let (fake, browser) = open().await;
    let path = "/api/services/s1/rollback";
    for (spec_version, shown) in [(0, "9"), (3, "3")] {
        fixture::change_service(&fake, |service| {
            service.meta.as_mut().unwrap().version = 9;
            service.spec_version = spec_version;
        });
        assert_eq!(check(&browser, path, "{}").await["version"], shown);
    }
    assert_eq!(browser.confirm(path, "{}").await.status(), StatusCode::OK);
    assert_eq!(fake.seen(), [seen::at(Object::Service("s1".to_owned()), 3)]);
    let sent = fake.requests::<wire::RollbackServiceRequest>("RollbackService");
    assert_eq!(Vec::from_iter(sent.iter().map(|request| request.version)), [9]);
}

#[tokio::test]
async fn adding_a_variable_does_not_replace_one() {
    let (fake, browser) = open().await;
    fixture::change_service(&fake, fixture::add_secret_variable);
    let body = r#"{"name": "URL", "value": "", "is_new": true}"#;
    let response = browser.confirm("/api/services/s1/variable", body).await;
    assert!(text(response).await.contains("already has a variable URL"));
    assert!(updates(&fake).is_empty());
}

#[tokio::test]
async fn a_secret_of_only_a_line_break_is_not_stored() {
    let (fake, browser) = open().await;
    let response = browser.confirm("/api/secrets/f1/update", "\r\n").await;
    assert_eq!((response.status(), changes(&fake)), (StatusCode::BAD_REQUEST, 0));
}

/// Starts a service whose tasks then have these states, and returns the outcome.
async fn start(service: &Service, states: &[TaskState]) -> Value {
    let (fake, browser) = open().await;
    let started = wire::StartServiceResponse { service: Some(service.into()) };
    let task = |(state, number): (&TaskState, u32)| {
        wire::Task::from(&web::task(service, 1, number, *state))
    };
    let tasks = states.iter().zip(1..).map(task).collect();
    fixture::change_service(&fake, |listed| *listed = service.into());
    fake.set_response("StartService", &started);
    fake.set_response("ListTasks", &wire::ListTasksResponse { tasks, ..Default::default() });
    fake.set_response("GetProgrammed", &wire::GetProgrammedResponse::default());
    outcome(browser.confirm("/api/services/web/start", "{}").await).await
}

#[tokio::test]
async fn a_start_succeeds_only_once_the_task_runs() {
    let service = web::service(1);
    assert_eq!(start(&service, &[TaskState::Running]).await, json!({"notes": []}));
    let failed = start(&service, &[TaskState::Failed; 3]).await;
    assert!(failed["error"].as_str().unwrap().contains("web cannot converge"), "{failed}");
}

#[tokio::test]
async fn activating_a_node_ends_its_drain_and_is_not_undone() {
    let before = wire::Node::from(&weft_proto::fixture::node(1));
    let mut activated = before.clone();
    activated.meta.as_mut().unwrap().version += 2;
    let listed = |node| wire::ListNodesResponse { nodes: vec![node], ..Default::default() };
    let path = format!("/api/nodes/{}/availability", before.id);
    for (move_volumes, sent) in
        [(true, wire::Availability::Pause), (false, wire::Availability::Drain)]
    {
        let (fake, browser) = open().await;
        fake.set_response("ListNodes", &listed(before.clone()));
        let fake = fake.returns("ListNodes", &listed(activated.clone()));
        let body = json!({"availability": "drain", "move_volumes": move_volumes}).to_string();

        let ended = outcome(browser.confirm(&path, &body).await).await;

        assert!(ended["error"].as_str().unwrap().contains("has ended the drain"), "{ended}");
        let requests = fake.requests::<wire::UpdateNodeRequest>("UpdateNode");
        assert_eq!(Vec::from_iter(requests.iter().map(|it| it.availability())), [sent]);
    }
}

/// Drains the first of three managers, which has no tasks, and returns the first line of the response.
async fn first_step_of_a_drain(names: Vec<wire::ManagedName>, third_is_reachable: bool) -> Value {
    let mut node = wire::Node::from(&weft_proto::fixture::node(1));
    node.spec.as_mut().unwrap().set_availability(wire::Availability::Drain);
    let id = node.id.clone();
    let member = |(id, reachable): (&str, bool)| wire::ManagerMember {
        node_id: id.to_owned(),
        voter: true,
        reachable,
        ..Default::default()
    };
    let members =
        [(id.as_str(), true), ("n2", true), ("n3", third_is_reachable)].map(member).into();
    let in_dns = |id: &str| wire::DnsNode {
        id: id.to_owned(),
        addresses: vec![id.to_owned()],
        ..Default::default()
    };
    let (fake, browser) = open().await;
    let listed = wire::ListNodesResponse { nodes: vec![node], members, ..Default::default() };
    fake.set_response("ListNodes", &listed);
    fake.set_response("ListTasks", &wire::ListTasksResponse::default());
    let nodes = vec![in_dns(&id), in_dns("n2")];
    fake.set_response("ListDnsNames", &wire::ListDnsNamesResponse { names, nodes });

    let response = browser.confirm(&format!("/api/nodes/{id}/availability"), BODY).await;

    let lines = response.into_body().into_data_stream();
    let mut lines = lines.filter(|line| std::future::ready(line.as_ref().unwrap().len() > 1));
    serde_json::from_slice(&lines.next().await.unwrap().unwrap()).unwrap()
}

#[tokio::test]
async fn a_drain_waits_until_no_public_name_leads_to_the_node() {
    let served = vec![weft_proto::fixture::node(1).id.to_string()];
    let name = wire::ManagedName { name: "shop.test".to_owned(), served, ..Default::default() };
    let line = first_step_of_a_drain(vec![name], true).await;
    assert!(line["step"].as_str().unwrap().starts_with("shop.test still points to"), "{line}");
}

#[tokio::test]
async fn a_drain_waits_until_enough_other_managers_are_reachable() {
    let line = first_step_of_a_drain(Vec::new(), false).await;
    assert!(line["step"].as_str().unwrap().contains("1 of 3 managers"), "{line}");
}
