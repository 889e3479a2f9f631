//! Each action sends the request of its command, and only for the page's signed-in user.

mod dialogs;

use super::{ADDRESS, Browser, fixture, text};
use axum::body::Body;
use axum::http::{Request, StatusCode};
use axum::response::Response;
use serde_json::Value;
use tonic::Status;
use tower::ServiceExt;
use weft_client::fake::FakeCluster;
use weft_proto::wire;

const ACTIONS: [&str; 20] = [
    "/api/stacks/shop/releases/3/rollback",
    "/api/services/s1/variable",
    "/api/volumes/db/restore",
    "/api/secrets/f1/update",
    "/api/configs/f1/update",
    "/api/problems/mute",
    "/api/services/s1/scale",
    "/api/services/s1/image",
    "/api/services/s1/restart",
    "/api/services/s1/run",
    "/api/services/s1/stop",
    "/api/services/s1/start",
    "/api/services/s1/rollback",
    "/api/services/s1/remove",
    "/api/volumes/db/backup",
    "/api/volumes/db/remove",
    "/api/images/i1/remove",
    "/api/secrets/f1/remove",
    "/api/configs/f1/remove",
    "/api/nodes/n1/availability",
];

/// Fits every action.
const BODY: &str = r#"{"replicas": 3, "image": "nginx:2", "availability": "drain", "task": "web.1", "name": "db",
    "key": "service/s1", "duration_ms": 1}"#;

async fn open() -> (FakeCluster, Browser) {
    let fake = fixture::cluster(2);
    fixture::accept_changes(&fake);
    fixture::add_storage(&fake);
    fake.set_response("CheckChange", &wire::CheckChangeResponse {});
    fake.set_response("ListReleases", &wire::ListReleasesResponse::default());
    fake.set_response("RollbackStack", &wire::RollbackStackResponse::default());
    let browser = Browser::open(fixture::connect(&fake, "ada")).await;
    (fake, browser)
}

/// Returns the last line of a change's response.
async fn outcome(response: Response) -> Value {
    assert_eq!(response.status(), StatusCode::OK);
    serde_json::from_str(text(response).await.trim_end().lines().last().unwrap()).unwrap()
}

fn updates(fake: &FakeCluster) -> Vec<wire::UpdateServiceRequest> {
    fake.requests("UpdateService")
}

#[tokio::test]
async fn no_action_works_without_a_session_from_another_site_or_by_a_link() {
    let (fake, browser) = open().await;
    let anonymous = Browser { routes: browser.routes.clone(), cookie: String::new() };
    for path in ACTIONS.into_iter().chain(["/api/explain", "/api/tasks/t1/access"]) {
        assert_eq!(anonymous.post(path, BODY).await.status(), StatusCode::UNAUTHORIZED, "{path}");
        assert_eq!(browser.get(path).await.status(), StatusCode::METHOD_NOT_ALLOWED, "{path}");
        let foreign = Request::post(path)
            .header("host", ADDRESS)
            .header("origin", "http://weft.invalid")
            .header("cookie", &browser.cookie)
            .body(Body::from(BODY))
            .unwrap();
        let response = browser.routes.clone().oneshot(foreign).await.unwrap();
        assert_eq!(response.status(), StatusCode::FORBIDDEN, "{path}");
    }
    assert_eq!(fixture::CHANGES.map(|method| fake.calls(method)), [0; 15]);
}

#[tokio::test]
async fn every_action_passes_on_the_managers_refusal() {
    let (fake, browser) = open().await;
    let paths = || ACTIONS.into_iter().chain(["/api/explain"]);
    for path in paths() {
        assert_eq!(browser.confirm(path, BODY).await.status(), StatusCode::OK, "{path}");
    }
    for method in fixture::CHANGES.into_iter().chain(["RollbackStack"]) {
        fake.set_error(method, Status::permission_denied("ask an operator"));
    }
    for path in paths() {
        let response = browser.confirm(path, BODY).await;
        assert_eq!(response.status(), StatusCode::FORBIDDEN, "{path}");
        assert!(text(response).await.contains("ask an operator"), "{path}");
    }
}

#[tokio::test]
async fn a_change_of_a_variable_keeps_the_secret_variables() {
    let (fake, browser) = open().await;
    fixture::change_service(&fake, fixture::add_secret_variable);
    for body in [
        r#"{"name": "MODE", "value": "fast"}"#,
        r#"{"name": "MODE"}"#,
        r#"{"name": "URL", "value": "db://app:${secret:key}@other"}"#,
    ] {
        browser.confirm("/api/services/s1/variable", body).await;
        let task = updates(&fake).pop().unwrap().spec.unwrap().task.unwrap();
        assert!(task.env[0].starts_with("URL=db://app:${secret:key}@"), "{body}");
        assert!(task.files.len() == 1 && task.files[0].variable, "{body}");
    }
    assert_eq!(fake.calls("UpdateService"), 3);
}

#[tokio::test]
async fn a_restart_forces_an_update_and_starts_a_stopped_service_instead() {
    let (fake, browser) = open().await;
    browser.confirm("/api/services/s1/restart", "{}").await;
    let mut spec = fixture::service(2).spec.unwrap();
    spec.task.as_mut().unwrap().force_update = 1;
    assert_eq!(updates(&fake)[0].spec, Some(spec));
    fixture::change_service(&fake, |service| service.stopped = true);
    browser.confirm("/api/services/s1/restart", "{}").await;
    assert_eq!((fake.calls("UpdateService"), fake.calls("StartService")), (1, 1));
}

#[tokio::test]
async fn another_image_is_checked_and_resolved_again_and_warnings_are_shown() {
    let (fake, browser) = open().await;
    fixture::change_service(&fake, |service| {
        let task = service.spec.as_mut().unwrap().task.as_mut().unwrap();
        task.image.as_mut().unwrap().digest = "sha256:old".to_owned();
    });
    let warnings = vec!["it is stopped".to_owned()];
    let updated = wire::UpdateServiceResponse { warnings, ..Default::default() };
    fake.set_response("UpdateService", &updated);
    let invalid = browser.confirm("/api/services/s1/image", r#"{"image": "NGINX"}"#).await;
    assert_eq!(invalid.status(), StatusCode::BAD_REQUEST);
    let response = browser.confirm("/api/services/s1/image", BODY).await;
    assert_eq!(outcome(response).await["notes"][0], "it is stopped");
    let request = updates(&fake).remove(0);
    assert!(request.resolve_image);
    let image = request.spec.unwrap().task.unwrap().image.unwrap();
    assert_eq!((image.reference.as_str(), image.digest.as_str()), ("nginx:2", ""));
}

#[tokio::test]
async fn an_update_is_repeated_after_a_conflict_and_retried_during_an_election() {
    let fake = fixture::cluster(2)
        .fails("UpdateService", Status::aborted("it was changed"))
        .fails("UpdateService", Status::unavailable("no leader"))
        .returns("UpdateService", &wire::UpdateServiceResponse::default());
    let browser = Browser::open(fixture::connect(&fake, "ada")).await;
    assert_eq!(browser.confirm("/api/services/s1/run", "{}").await.status(), StatusCode::OK);
    let sent = updates(&fake);
    assert_eq!((sent.len(), fake.calls("ListServices")), (3, 2));
    assert_ne!(sent[0].request_id, sent[1].request_id);
    assert_eq!(sent[1].request_id, sent[2].request_id, "so that the job runs once");
}

#[tokio::test]
async fn a_backup_names_its_volume_and_no_removal_is_forced() {
    let (fake, browser) = open().await;
    browser.confirm("/api/volumes/db/backup", r#"{"to": "offsite"}"#).await;
    let job = fake.requests::<wire::StartVolumeJobRequest>("StartVolumeJob").remove(0);
    assert_eq!((job.action.as_str(), job.target.as_str()), ("backup", "offsite"));
    assert_eq!(job.volumes, ["db"]);
    browser.confirm("/api/volumes/db/remove", r#"{"force": true}"#).await;
    browser.confirm("/api/images/i1/remove", r#"{"force": true}"#).await;
    assert!(!fake.requests::<wire::RemoveVolumeRequest>("RemoveVolume")[0].force);
    assert!(!fake.requests::<wire::RemoveImageRequest>("RemoveImage")[0].force);
}

#[tokio::test]
async fn looking_at_the_rollback_of_a_stack_changes_nothing() {
    let (fake, browser) = open().await;
    assert_eq!(browser.get("/api/stacks/shop/releases/3/changes").await.status(), StatusCode::OK);
    assert_eq!(
        browser.confirm("/api/stacks/shop/releases/3/rollback", "{}").await.status(),
        StatusCode::OK
    );
    let sent = fake.requests::<wire::RollbackStackRequest>("RollbackStack");
    assert_eq!(Vec::from_iter(sent.iter().map(|it| (it.to, it.dry_run))), [(3, true), (3, false)]);
}

#[tokio::test]
async fn one_variable_is_set_or_removed_and_the_others_stay() {
    let (fake, browser) = open().await;
    fixture::change_service(&fake, |service| {
        let task = service.spec.as_mut().unwrap().task.as_mut().unwrap();
        task.env = vec!["A=1".to_owned(), "AB=2".to_owned()];
    });
    for body in [r#"{"name": "A", "value": " x=y"}"#, r#"{"name": "A"}"#, r#"{"name": "A=B"}"#] {
        browser.confirm("/api/services/s1/variable", body).await;
    }
    let sent = updates(&fake).into_iter().map(|it| it.spec.unwrap().task.unwrap().env.join(","));
    assert_eq!(sent.collect::<Vec<_>>(), ["A= x=y,AB=2", "AB=2"]);
}

#[tokio::test]
async fn a_secret_of_the_largest_size_arrives_unchanged() {
    let (fake, browser) = open().await;
    let data = " \n".repeat(250 << 10);
    assert_eq!(browser.confirm("/api/secrets/f1/update", &data).await.status(), StatusCode::OK);
    let sent = fake.requests::<wire::UpdateMaterialRequest>("UpdateSecret").remove(0);
    assert_eq!(sent.data, data.into_bytes());
}

#[tokio::test]
async fn a_request_that_is_too_large_is_told_the_limit() {
    let (_, browser) = open().await;
    for (path, kib) in
        [("/api/services/s1/variable", 17), ("/api/sign-in", 17), ("/api/secrets/f1/update", 2000)]
    {
        let response = browser.confirm(path, &" ".repeat(kib << 10)).await;
        assert_eq!(response.status(), StatusCode::PAYLOAD_TOO_LARGE, "{path}");
        let text = super::text(response).await;
        assert!(text.contains("limit 16 KiB, and 500 KiB for the data"), "{text}");
    }
}
