//! Tests the console through HTTP requests, as browsers send them.

mod actions;
mod fixture;
mod following;
mod problems;
mod stats;
mod views;

use crate::assets::FILES;
use crate::cluster::Cluster;
use crate::{Console, Site};
use axum::Router;
use axum::body::Body;
use axum::http::{Request, StatusCode};
use axum::response::Response;
use futures::{FutureExt, StreamExt};
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use tonic::Status;
use tonic::transport::Channel;
use tower::ServiceExt;
use weft_client::fake::{FixedClock, NOW_MS};
use weft_proto::wire;

const ADDRESS: &str = "127.0.0.1:8090";

/// Returns different bytes on every call.
fn random() -> [u8; 32] {
    static NEXT: AtomicU8 = AtomicU8::new(0);
    [NEXT.fetch_add(1, Ordering::Relaxed); 32]
}

/// A browser with the page open.
struct Browser {
    routes: Router,
    cookie: String,
}

impl Browser {
    /// Opens the page through a new link.
    async fn open(user: Cluster) -> Browser {
        let console = Console::new(Site::loopback(8090), Arc::new(FixedClock), random);
        let link = console.invite(user);
        let mut browser = Browser { routes: console.routes(), cookie: String::new() };
        let code = link.strip_prefix("/#sign-in=").unwrap();
        let response = browser.post("/api/sign-in", code).await;
        assert_eq!(response.status(), StatusCode::NO_CONTENT);
        let cookie = response.headers()["set-cookie"].to_str().unwrap();
        browser.cookie = cookie.split(';').next().unwrap().to_owned();
        let again = browser.post("/api/sign-in", code).await;
        assert_eq!(again.status(), StatusCode::UNAUTHORIZED, "it works once");
        browser
    }

    async fn send(&self, method: &str, path: &str, body: &str) -> Response {
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header("host", ADDRESS)
            .header("origin", format!("http://{ADDRESS}"))
            .header("cookie", &self.cookie)
            .body(Body::from(body.to_owned()));
        self.routes.clone().oneshot(request.unwrap()).await.unwrap()
    }

    async fn get(&self, path: &str) -> Response {
        self.send("GET", path, "").await
    }

    async fn post(&self, path: &str, body: &str) -> Response {
        self.send("POST", path, body).await
    }

    /// Confirms a dialog. The fake cluster compares no versions, so any will do.
    async fn confirm(&self, path: &str, body: &str) -> Response {
        self.post(&format!("{path}?version=3"), body).await
    }

    /// Returns the JSON of a request that must succeed.
    async fn json(&self, path: &str) -> Value {
        let response = self.get(path).await;
        assert_eq!(response.status(), StatusCode::OK, "{path}");
        serde_json::from_str(&text(response).await).unwrap()
    }

    /// Opens the stream, and returns its messages.
    async fn live(&self) -> impl StreamExt<Item = Value> + Unpin {
        let response = self.get("/api/live").await;
        assert_eq!(response.status(), StatusCode::OK);
        response
            .into_body()
            .into_data_stream()
            .filter(|line| std::future::ready(line.as_ref().unwrap().len() > 1))
            .map(|line| serde_json::from_slice(&line.unwrap()).unwrap())
    }
}

async fn text(response: Response) -> String {
    let body = axum::body::to_bytes(response.into_body(), usize::MAX).await;
    String::from_utf8(body.unwrap().to_vec()).unwrap()
}

#[tokio::test]
async fn only_signed_in_users_see_the_cluster() {
    let browser = Browser::open(fixture::connect(&fixture::cluster(2), "ada")).await;
    let anonymous =
        Browser { routes: browser.routes.clone(), cookie: "weft-console-8090=guess".to_owned() };
    for path in ["/api/live", "/api/logs?target=web&tail=9", "/api/audit", "/api/history"] {
        let response = anonymous.get(path).await;
        assert_eq!(response.status(), StatusCode::UNAUTHORIZED, "{path}");
        assert!(text(response).await.contains("not signed in"), "{path}");
    }
    let response = anonymous.post("/api/services/web/scale", "{\"replicas\": 0}").await;
    assert_eq!(response.status(), StatusCode::UNAUTHORIZED);
    assert_eq!(browser.get("/api/live").await.status(), StatusCode::OK);
    browser.post("/api/sign-out", "").await;
    let left = browser.get("/api/live").await;
    assert_eq!(left.status(), StatusCode::UNAUTHORIZED);
}

#[tokio::test]
async fn every_response_has_security_headers_and_foreign_origins_are_rejected() {
    let browser = Browser::open(fixture::connect(&fixture::cluster(2), "ada")).await;
    for path in ["/", "/main.js", "/api/live", "/nothing"] {
        let response = browser.get(path).await;
        let policy = response.headers()["content-security-policy"].to_str().unwrap();
        assert!(policy.contains("default-src 'none'"), "{path}");
        assert!(!policy.contains("unsafe"), "{path}");
        assert_eq!(response.headers()["x-frame-options"], "DENY", "{path}");
        assert_eq!(response.headers()["cache-control"], "no-store", "{path}");
    }
    let foreign = Request::post("/api/sign-out")
        .header("host", ADDRESS)
        .header("origin", "http://weft.invalid")
        .header("cookie", &browser.cookie)
        .body(Body::empty())
        .unwrap();
    let error = browser.routes.clone().oneshot(foreign).await.unwrap();
    assert_eq!(error.status(), StatusCode::FORBIDDEN);
    assert_eq!(browser.get("/api/live").await.status(), StatusCode::OK);
}

#[test]
fn the_page_is_complete_small_and_without_inline_code() {
    let paths: Vec<&str> = FILES.iter().map(|(path, ..)| *path).collect();
    for (path, _, text) in FILES {
        for line in text.lines().filter(|line| line.starts_with("import ")) {
            let file = line.split('\'').nth(1).unwrap().trim_start_matches('.');
            assert!(paths.contains(&file), "{path} imports {file}");
        }
        assert!(!text.contains("innerHTML") && !text.contains("eval("), "{path}");
    }
    let html = FILES[0].2;
    assert!(!html.contains("style=") && !html.contains(" on"), "{html}");
    assert_eq!(html.matches("<script").count(), 1);
    // Preloaded in parallel, instead of one import after another.
    for path in paths.iter().filter(|path| path.ends_with(".js")) {
        assert!(html.contains(&format!("=\"{path}\"")), "{path} is not named");
    }
    let size: usize = FILES.iter().map(|(_, _, text)| text.len()).sum();
    assert!(size < 270_000, "{size} bytes");
}

#[tokio::test]
async fn a_page_gets_a_snapshot_and_then_changes() {
    let fake = fixture::cluster(2);
    let browser = Browser::open(fixture::connect(&fake, "ada, prod")).await;
    let mut live = browser.live().await;
    let first = live.next().await.unwrap();
    assert_eq!(first["me"], json!({"name": "ada, prod", "role": "operator", "stack": ""}));
    assert_eq!(
        first["managers"],
        json!({"known": true, "answered": "n1", "leader": "n1", "voters": 1, "reachable": 1})
    );
    assert_eq!(first["problems"], json!([]));
    // The page's scripts depend on these keys.
    let mut task = first["tasks"]["put"][0].clone();
    assert_eq!(task["since"].take(), json!(NOW_MS - 60_000));
    assert_eq!(
        task,
        json!({
            "id": "t1", "name": "web.1", "service": "s1", "node": "n1", "health": "good",
            "state": "running", "since": null, "says": "", "wanted": true, "outdated": false,
            "addresses": [{"network": "0000000000000000000000net", "addr": "10.0.0.1"}],
        })
    );
    let service = &first["services"]["put"][0];
    for (name, value) in [
        ("name", json!("web")),
        ("stopped", json!(false)),
        ("running", json!(2)),
        ("wanted", json!(2)),
        ("completed", json!(null)),
        ("runs", json!("nginx:1")),
        ("ports", json!(["8080->80/tcp"])),
        ("networks", json!(["0000000000000000000000net"])),
        ("update", json!(null)),
        ("has_previous", json!(false)),
    ] {
        assert_eq!(service[name], value, "{name}");
    }
    assert_eq!(first["nodes"]["put"][0]["manager"], "leader");
    assert_eq!(first["networks"]["put"][0]["encrypted"], true);

    // One task fails, and the watch reports a change.
    fixture::fail_first_task(&fake, 2);
    let mut events = Vec::new();
    let change = loop {
        let message = live.next().await.unwrap();
        assert!(message.get("me").is_none() && message.get("networks").is_none());
        events.extend(message["events"].as_array().cloned().unwrap_or_default());
        if message.get("tasks").is_some() {
            break message;
        }
    };
    assert_eq!(change["tasks"]["put"].as_array().unwrap().len(), 1);
    assert_eq!(change["tasks"]["put"][0]["says"], "exit code 7");
    assert!(events.iter().any(|event| event["text"] == "replicas 1 → 2"), "{events:?}");
}

#[tokio::test]
async fn users_of_one_stack_see_the_nodes_of_their_tasks() {
    let fake = fixture::cluster(2);
    fixture::set_permissions(&fake, wire::UserRole::Operator, "shop");
    fake.set_error("ListNodes", Status::permission_denied("not for you"));
    let browser = Browser::open(fixture::connect(&fake, "bob")).await;
    let first = browser.live().await.next().await.unwrap();
    assert_eq!(first["me"]["stack"], "shop");
    assert_eq!(first["managers"]["known"], false);
    assert_eq!(first["nodes"]["put"][0]["name"], "n1");
    assert!(fake.requests::<wire::ListNodesRequest>("ListNodes").is_empty());
}

#[tokio::test]
async fn a_page_is_notified_when_no_manager_is_reachable() {
    let nobody = || {
        let error: Result<Channel, _> = Err("no manager answers".to_owned());
        std::future::ready(error).boxed()
    };
    let browser = Browser::open(Cluster::new("ada", Arc::new(nobody))).await;
    let first = browser.live().await.next().await.unwrap();
    assert_eq!(first["trouble"], "no manager answers");
}

#[tokio::test]
async fn a_managers_error_message_is_passed_through() {
    let fake = fixture::cluster(2);
    let why = "weft audit is not permitted for users of role operator: ask an admin";
    fake.set_error("ListAudit", Status::permission_denied(why));
    let browser = Browser::open(fixture::connect(&fake, "ada")).await;
    let response = browser.get("/api/audit").await;
    assert_eq!(response.status(), StatusCode::FORBIDDEN);
    assert_eq!(text(response).await, json!({ "error": why }).to_string());
}

#[tokio::test]
async fn scaling_changes_only_replicas_and_sends_the_version() {
    let fake = fixture::cluster(2);
    fake.set_response("UpdateService", &wire::UpdateServiceResponse::default());
    let browser = Browser::open(fixture::connect(&fake, "ada")).await;
    let response = browser.confirm("/api/services/s1/scale", "{\"replicas\": 5}").await;
    assert_eq!(response.status(), StatusCode::OK);
    let requests: Vec<wire::UpdateServiceRequest> = fake.requests("UpdateService");
    let mut spec = fixture::service(2).spec.unwrap();
    spec.replicated = Some(wire::ReplicatedMode { replicas: 5 });
    assert_eq!(requests[0].spec, Some(spec));
    assert_eq!(requests[0].version, 3);
    let wrong = browser.confirm("/api/services/s1/scale", "{}").await;
    assert_eq!(wrong.status(), StatusCode::BAD_REQUEST);
    assert!(text(wrong).await.contains("replicas"));
}

#[tokio::test]
async fn a_stopped_service_can_be_started() {
    let fake = fixture::cluster(2);
    fake.set_response("StartService", &wire::StartServiceResponse::default());
    let browser = Browser::open(fixture::connect(&fake, "ada")).await;
    let response = browser.confirm("/api/services/s1/start", "{}").await;
    assert_eq!(response.status(), StatusCode::OK);
    let requests: Vec<wire::StartServiceRequest> = fake.requests("StartService");
    assert_eq!(requests[0].target, "s1");
}
