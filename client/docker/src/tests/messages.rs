//! Tests that messages, which Docker's CLI prints as they are, cannot control a terminal.

use super::services::{cluster_with_web, task, web};
use super::*;
use tonic::Status;
use weft_client::terminal_text::is_control;

const TEXT: &str = "a\x1b[2J\u{9b}\u{202e}\r\nb";

#[tokio::test]
async fn messages_have_no_control_characters_but_labels_are_exact() {
    let mut services = web(2, 7);
    let service = services.services[0].service.as_mut().unwrap();
    service.spec.as_mut().unwrap().labels = vec![label("note", TEXT)];
    service.update = Some(wire::UpdateStatus {
        state: wire::update_status::State::Updating.into(),
        message: TEXT.to_owned(),
        ..wire::UpdateStatus::default()
    });
    let mut failed = task("t1", 1, "httpd");
    let status = failed.status.as_mut().unwrap();
    (status.message, status.error) = (TEXT.to_owned(), TEXT.to_owned());
    let mut down = node("n1id", "n1");
    down.status.as_mut().unwrap().message = TEXT.to_owned();
    let warnings = vec![TEXT.to_owned()];
    let fake = cluster_with_web()
        .returns(
            "ListTasks",
            &wire::ListTasksResponse { tasks: vec![failed], ..Default::default() },
        )
        .returns("ListNodes", &wire::ListNodesResponse { nodes: vec![down], ..Default::default() })
        .returns("GetCa", &wire::GetCaResponse::default())
        .returns(
            "CreateService",
            &wire::CreateServiceResponse {
                service: None,
                warnings: warnings.clone(),
                image_refused: false,
            },
        )
        .returns("UpdateService", &wire::UpdateServiceResponse { warnings, ..Default::default() })
        .fails("RemoveService", Status::internal(TEXT));
    fake.set_response("ListServices", &services);
    let cluster = fake.connect();
    for (method, path, field) in [
        ("GET", "/services/web", "/UpdateStatus/Message"),
        ("GET", "/tasks/t1", "/Status/Message"),
        ("GET", "/tasks/t1", "/Status/Err"),
        ("GET", "/nodes/n1", "/Status/Message"),
        ("POST", "/services/create", "/Warnings/0"),
        ("POST", "/services/web/update?version=7", "/Warnings/0"),
        ("DELETE", "/services/web", "/message"),
    ] {
        let body = r#"{"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"a"}}}"#;
        let response = call(&cluster, method, path, body).await.json();
        let text = response.pointer(field).and_then(Value::as_str).unwrap_or_default();
        assert!(text.contains("[2J") && !text.contains(is_control), "{path}: {response}");
    }
    let service = call(&cluster, "GET", "/services/web", "").await.json();
    assert_eq!(service["Spec"]["Labels"]["note"], TEXT);
}
