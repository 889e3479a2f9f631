//! The page in a real browser, with a thousand tasks. `make console` runs it: CI has no browser.

use super::{fixture, random};
use crate::server::{Console, Site, serve};
use axum::Router;
use axum::http::header::CONTENT_TYPE;
use axum::routing::{get, post};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::process::Command;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};
use weft_client::fake::FakeCluster;
use weft_proto::time::SystemClock;
use weft_proto::wire;
use weft_proto::wire::access_frame::Kind;

/// Opens a page, and returns its DOM after a few seconds, along with its console errors.
async fn open(url: &str) -> (String, String) {
    let home = tempfile::tempdir().unwrap();
    let output = Command::new("chromium")
        .args(["--headless", "--no-sandbox", "--disable-gpu", "--dump-dom"])
        .args(["--virtual-time-budget=3000", "--enable-logging=stderr"])
        .arg(format!("--user-data-dir={}", home.path().display()))
        .arg(url)
        .output()
        .await
        .expect("chromium is missing: run make console");
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    let messages = errors.lines().filter(|line| line.contains("CONSOLE"));
    let document = String::from_utf8_lossy(&output.stdout).into_owned();
    (document, messages.collect::<Vec<_>>().join("\n"))
}

/// The page of a cluster.
struct Page {
    console: Console,
    cluster: FakeCluster,
    address: String,
    _stop: DropGuard,
}

impl Page {
    async fn serve(cluster: FakeCluster) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let console = Console::new(Site::loopback(port), Arc::new(SystemClock), random);
        let stop = CancellationToken::new();
        tokio::spawn(serve(listener, console.clone(), stop.clone()));
        Page {
            console,
            cluster,
            address: format!("http://127.0.0.1:{port}"),
            _stop: stop.drop_guard(),
        }
    }

    /// Signs a user in, and returns the DOM once the page has loaded the cluster. A headless
    /// browser may dump it too early.
    async fn load_signed_in(&self) -> String {
        for _ in 0..ATTEMPTS {
            let link = self.console.invite(fixture::connect(&self.cluster, "ada"));
            let (document, messages) = open(&format!("{}{link}", self.address)).await;
            assert_eq!(messages, "", "the scripts complain");
            if !document.contains("Loading the cluster") {
                return document;
            }
        }
        panic!("the page shows nothing");
    }
}

/// How often to load a page before giving up.
const ATTEMPTS: usize = 20;

fn has(document: &str, words: &[&str]) {
    for word in words {
        assert!(document.contains(word), "no {word:?} in {document}");
    }
}

#[tokio::test]
#[ignore = "needs Chromium: run make console"]
async fn a_browser_shows_a_thousand_tasks_and_nothing_without_a_session() {
    let page = Page::serve(fixture::cluster(1_000)).await;
    let words = ["Nothing needs attention", "1,000", "1000/1000", "Live"];
    has(&page.load_signed_in().await, &words);
    let (document, _) = open(&page.address).await;
    has(&document, &["You are not signed in"]);
    assert!(!document.contains("1000/1000"), "{document}");
}

#[tokio::test]
#[ignore = "needs Chromium: run make console"]
async fn a_browser_shows_a_dead_node_and_a_paused_update_to_a_viewer() {
    let cluster = fixture::cluster(2);
    fixture::show_trouble_to_viewer(&cluster);
    let document = Page::serve(cluster).await.load_signed_in().await;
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
    let (document, _) = open(&format!("file://{}", page.display())).await;
    has(&document, &["390 fits", "1440 fits"]);
}

/// Lets `clicks.js` confirm every action that the page offers, and returns its report.
async fn click_everything(cluster: &FakeCluster) -> String {
    fixture::add_storage(cluster);
    fixture::accept_changes(cluster);
    let shell = [
        Kind::Begun(wire::AccessBegun::default()),
        Kind::Data("\x1b[1m<b>bold</b>\x1b[m".into()),
        Kind::Ended(wire::AccessEnded { code: 3, message: String::new() }),
    ];
    cluster.clone().streams("Access", &shell.map(wire::AccessFrame::from));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let console = Console::new(Site::loopback(port), Arc::new(SystemClock), random);
    let link = console.invite(fixture::connect(cluster, "ada"));
    let (sender, mut reports) = mpsc::unbounded_channel::<String>();
    let html = concat!(
        include_str!("../../page/index.html"),
        "<script type=\"module\" src=\"/clicks.js\"></script>"
    );
    let script = include_str!("clicks.js");
    let report = move |text: String| {
        drop(sender.send(text));
        std::future::ready(())
    };
    let routes = Router::new()
        .route("/clicks", get(move || async move { ([(CONTENT_TYPE, "text/html")], html) }))
        .route(
            "/clicks.js",
            get(move || async move { ([(CONTENT_TYPE, "text/javascript")], script) }),
        )
        .route("/report", post(report))
        .merge(console.routes());
    let server = tokio::spawn(async move { axum::serve(listener, routes).await });
    let home = tempfile::tempdir().unwrap();
    let mut browser = Command::new("chromium")
        .args(["--headless", "--no-sandbox", "--disable-gpu"])
        .arg(format!("--user-data-dir={}", home.path().display()))
        .arg(format!("http://127.0.0.1:{port}/clicks{}", link.trim_start_matches('/')))
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .expect("chromium is missing: run make console");
    let report = timeout(Duration::from_secs(120), reports.recv()).await.unwrap().unwrap();
    browser.kill().await.unwrap();
    server.abort();
    report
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
            "No problems found.",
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
