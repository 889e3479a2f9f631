//! Every action is checked first, is bound to the version that was shown, and ends with its outcome.

use super::{ACTIONS, BODY, open, outcome, updates};
use crate::tests::{Browser, fixture, text};
use axum::http::StatusCode;
use serde_json::{Value, json};
use tonic::Status;
use weft_client::fake::FakeCluster;
use weft_proto::fixture::web;
use weft_proto::object::Service;
use weft_proto::task_state::TaskState;
use weft_proto::wire;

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
        assert_eq!(browser.post(&path, "{}").await.status(), StatusCode::BAD_REQUEST, "{path}");
    }
    assert_eq!((fake.calls("CheckChange"), changes(&fake)), (3, 0));
}

#[tokio::test]
async fn every_action_is_made_only_at_the_version_of_its_check() {
    let (fake, browser) = open().await;
    for path in ACTIONS {
        let response = browser.post(&format!("{path}?version=other"), BODY).await;
        assert_eq!(response.status(), StatusCode::PRECONDITION_FAILED, "{path}");
    }
    assert_eq!(changes(&fake), 0);
    for path in ACTIONS {
        let checked = check(&browser, path, BODY).await;
        let version = checked["version"].as_str().unwrap().replace(' ', "%20");
        let response = browser.post(&format!("{path}?version={version}"), BODY).await;
        assert_eq!(response.status(), StatusCode::OK, "{path}");
    }
    assert_eq!(fake.requests::<wire::UpdateMaterialRequest>("UpdateConfig")[0].version, 2);
}

#[tokio::test]
async fn a_new_spec_refuses_a_change_and_a_new_status_does_not() {
    let (fake, browser) = open().await;
    let path = "/api/services/s1/rollback?version=3";
    let written = |spec_version| {
        fixture::change_service(&fake, |service| {
            service.meta.as_mut().unwrap().version = 9;
            service.spec_version = spec_version;
        });
    };
    written(0);
    assert!(text(browser.post(path, "{}").await).await.contains("service web was changed"));
    written(3);
    assert_eq!(browser.post(path, "{}").await.status(), StatusCode::OK);
    let sent = fake.requests::<wire::RollbackServiceRequest>("RollbackService");
    assert_eq!(Vec::from_iter(sent.iter().map(|request| request.version)), [9]);
}

#[tokio::test]
async fn adding_a_variable_does_not_replace_one() {
    let (fake, browser) = open().await;
    fixture::change_service(&fake, fixture::add_secret_variable);
    let body = r#"{"name": "URL", "value": "", "is_new": true}"#;
    let response = browser.post("/api/services/s1/variable", body).await;
    assert!(text(response).await.contains("already has a variable URL"));
    assert!(updates(&fake).is_empty());
}

#[tokio::test]
async fn a_secret_of_only_a_line_break_is_not_stored() {
    let (fake, browser) = open().await;
    let response = browser.post("/api/secrets/f1/update", "\r\n").await;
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
    outcome(browser.post("/api/services/web/start", "{}").await).await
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

        let ended = outcome(browser.post(&path, &body).await).await;

        assert!(ended["error"].as_str().unwrap().contains("has ended the drain"), "{ended}");
        let requests = fake.requests::<wire::UpdateNodeRequest>("UpdateNode");
        assert_eq!(Vec::from_iter(requests.iter().map(|it| it.availability())), [sent]);
    }
}
