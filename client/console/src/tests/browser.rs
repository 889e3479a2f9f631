//! The page in a real browser, with a thousand tasks. `make console` runs it: CI has no browser.

use super::{fixture, random};
use crate::security::POLICY;
use crate::{Console, Site};
use axum::Router;
use axum::http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE};
use axum::routing::{get, post};
use std::fs::File;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::process::Command;
use tokio::sync::mpsc;
use tokio::time::timeout;
use weft_client::fake::FakeCluster;
use weft_proto::time::SystemClock;
use weft_proto::wire;
use weft_proto::wire::access_frame::Kind;

/// Returns a command that opens a page in a new profile.
fn chromium(profile: &TempDir, url: &str) -> Command {
    let mut command = Command::new("chromium");
    command
        .args(["--headless", "--no-sandbox", "--disable-gpu", "--enable-logging=stderr"])
        .arg(format!("--user-data-dir={}", profile.path().display()))
        .arg(url)
        .kill_on_drop(true);
    command
}

const NO_CHROMIUM: &str = "chromium is missing: run make console";

/// Runs a script in the page, signed in if there is a cluster, and returns what it posts to
/// `/report`. Fails if the browser's console has errors of scripts or of the security policy.
async fn run(script: &'static str, cluster: Option<&FakeCluster>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let console = Console::new(Site::loopback(port), Arc::new(SystemClock), random);
    let link = cluster.map(|cluster| console.invite(fixture::connect(cluster, "ada")));
    let (sender, mut reports) = mpsc::unbounded_channel::<String>();
    let html = concat!(
        include_str!("../../page/index.html"),
        "<script type=\"module\" src=\"/test.js\"></script>"
    );
    let page = ([(CONTENT_TYPE, "text/html"), (CONTENT_SECURITY_POLICY, POLICY)], html);
    let report = move |text: String| {
        drop(sender.send(text));
        ready(())
    };
    let routes = Router::new()
        .route("/test", get(move || ready(page)))
        .route("/test.js", get(move || ready(([(CONTENT_TYPE, "text/javascript")], script))))
        .route("/report", post(report))
        .merge(console.routes());
    let server = tokio::spawn(async move { axum::serve(listener, routes).await });
    let profile = tempfile::tempdir().unwrap();
    let log = profile.path().join("stderr");
    let fragment = link.as_deref().unwrap_or_default().trim_start_matches('/');
    let mut browser = chromium(&profile, &format!("http://127.0.0.1:{port}/test{fragment}"))
        .stderr(File::create(&log).unwrap())
        .spawn()
        .expect(NO_CHROMIUM);
    let report = timeout(Duration::from_secs(120), reports.recv()).await;
    browser.kill().await.unwrap();
    server.abort();
    let log = std::fs::read_to_string(log).unwrap();
    let errors: Vec<_> = log.lines().filter(|line| line.contains("CONSOLE")).collect();
    assert_eq!(errors, [""; 0]);
    report.unwrap().unwrap()
}

/// Returns the HTML of the first view.
async fn first_view(cluster: Option<&FakeCluster>) -> String {
    run(include_str!("first-view.js"), cluster).await
}

fn has(document: &str, words: &[&str]) {
    for word in words {
        assert!(document.contains(word), "no {word:?} in {document}");
    }
}

#[tokio::test]
#[ignore = "needs Chromium: run make console"]
async fn a_browser_shows_a_thousand_tasks_and_nothing_without_a_session() {
    let words = ["Nothing needs attention", "1,000", "1000/1000", "Live"];
    has(&first_view(Some(&fixture::cluster(1_000))).await, &words);
    let document = first_view(None).await;
    has(&document, &["You are not signed in"]);
    assert!(!document.contains("1000/1000"), "{document}");
}

#[tokio::test]
#[ignore = "needs Chromium: run make console"]
async fn a_browser_shows_a_dead_node_and_a_paused_update_to_a_viewer() {
    let cluster = fixture::cluster(2);
    fixture::show_trouble_to_viewer(&cluster);
    let document = first_view(Some(&cluster)).await;
    let words = [
        "2 things need attention",
        "Node n2 is down",
        "The update of web is paused",
        "1 of 2 tasks failed",
        "You are viewer",
    ];
    has(&document, &words);
    assert!(!document.contains("#/audit"), "that is for admins");
}

#[tokio::test]
#[ignore = "needs Chromium: run make console"]
async fn the_menu_and_a_long_event_fit_a_phone_and_a_desktop() {
    let dir = tempfile::tempdir().unwrap();
    let page = dir.path().join("layout.html");
    std::fs::write(&page, include_str!("layout.html")).unwrap();
    std::fs::write(dir.path().join("console.css"), include_str!("../../page/console.css")).unwrap();
    let mut browser = chromium(&dir, &format!("file://{}", page.display()));
    let output = browser.args(["--dump-dom", "--virtual-time-budget=3000"]).output().await;
    has(&String::from_utf8_lossy(&output.expect(NO_CHROMIUM).stdout), &["390 fits", "1440 fits"]);
}

/// Lets `clicks.js` confirm every action that the page offers, and returns its report.
async fn click_everything(cluster: &FakeCluster) -> String {
    fixture::add_storage(cluster);
    fixture::accept_changes(cluster);
    let warning = wire::Finding {
        grade: wire::finding::Grade::Warning.into(),
        says: "n2 did not respond".to_owned(),
        ..wire::Finding::default()
    };
    let explained = wire::ExplainResponse { findings: vec![warning], ..Default::default() };
    cluster.set_response("Explain", &explained);
    let shell = [
        Kind::Begun(wire::AccessBegun::default()),
        Kind::Data("\x1b[1m<b>bold</b>\x1b[m".into()),
        Kind::Ended(wire::AccessEnded { code: 3, message: String::new() }),
    ];
    cluster.clone().streams("Access", &shell.map(wire::AccessFrame::from));
    run(include_str!("clicks.js"), Some(cluster)).await
}

#[tokio::test]
#[ignore = "needs Chromium: run make console"]
async fn admins_and_users_of_a_stack_confirm_each_action_with_its_command() {
    for (role, stack) in [(wire::UserRole::Admin, ""), (wire::UserRole::Operator, "shop")] {
        let cluster = fixture::cluster(2);
        fixture::set_permissions(&cluster, role, stack);
        let expected = [
            "weft service restart web",
            "weft service scale web=2",
            "weft service update web --image nginx:1",
            "weft service stop web",
            "weft service rm web",
            "weft volume backup db",
            "weft volume rm db",
            "weft image rm i1",
            "weft secret rm key",
            "weft config rm key",
            "weft node update n1 --availability drain",
            "Warning: n2 did not respond",
            "<b>bold</b> Closed: the shell exited with code 3.",
            "finished",
        ];
        let has_nodes = stack.is_empty();
        let expected: Vec<_> =
            expected.into_iter().filter(|line| has_nodes || !line.contains("node")).collect();
        assert_eq!(click_everything(&cluster).await, expected.join("\n"));
        let calls = fixture::CHANGES.map(|method| cluster.calls(method));
        assert_eq!(calls, [3, 0, 1, 0, 1, 1, 1, 1, 1, 1, has_nodes.into(), 1]);
    }
}

#[tokio::test]
#[ignore = "needs Chromium: run make console"]
async fn a_stopped_service_offers_a_start_and_a_job_a_run() {
    let cluster = fixture::cluster(2);
    fixture::change_service(&cluster, |service| {
        service.stopped = true;
        service.previous = service.spec.clone();
    });
    let report = click_everything(&cluster).await;
    has(&report, &["weft service start web", "weft service rollback web", "finished"]);
    assert!(!report.contains("restart") && !report.contains("stop"), "{report}");
    fixture::change_service(&cluster, |service| {
        let spec = service.spec.as_mut().unwrap();
        spec.replicated = None;
        spec.global_job = Some(wire::GlobalJobMode {});
    });
    has(&click_everything(&cluster).await, &["weft service update web --force", "finished"]);
}

#[tokio::test]
#[ignore = "needs Chromium: run make console"]
async fn a_viewer_is_offered_no_action_and_no_secrets() {
    let cluster = fixture::cluster(2);
    fixture::show_trouble_to_viewer(&cluster);
    assert_eq!(click_everything(&cluster).await, "finished");
    assert_eq!(cluster.calls("ListSecrets") + cluster.calls("ListConfigs"), 0);
}
