//! The daemon sends route updates and receives reports.

use super::fixture::{TIMEOUT, TestRouter, get, get_over, task, until};
use crate::fixture::service;
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::fs::PermissionsExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};
use tokio::time::timeout;
use weft_proto::ServiceId;
use weft_proto::assignment::{Assignment, AssignmentKey};

/// A service with one task on a port of this machine.
fn web(host: &str, port: u16) -> Assignment {
    let port = port.to_string();
    let labels = [("weft.http.host", host), ("weft.http.port", &port)];
    Assignment::HttpService(service(1, &labels, &[1]))
}

#[tokio::test]
async fn an_acknowledged_update_is_active_and_outlives_the_daemon() {
    let mut router = TestRouter::start().await;
    let (http, port) = (router.settings.port, task("one").await);
    let report = router.reset(vec![web("a.test", port)]).await;
    assert_eq!((report.revision, report.drained_revision), (1, 1));
    assert_eq!(report.ports.len(), 1);
    assert_eq!(report.ports[0].error, "");
    assert!(get(http, "a.test").await.unwrap().contains("\r\n\r\none\n"));
    router.change(vec![web("b.test", port)], vec![]).await;
    assert!(get(http, "a.test").await.unwrap().contains(" 404 "));
    assert!(get(http, "b.test").await.unwrap().contains(" 200 "));

    // A daemon is disconnected if it sends an invalid message or another one replaces it.
    let mode = |name| std::fs::metadata(router.dir().join(name)).unwrap().permissions().mode();
    assert_eq!((mode("") & 0o777, mode("control.sock") & 0o777), (0o700, 0o600));
    let mut earlier = router.connect_again().await;
    let mut rest = Vec::new();
    let end = timeout(TIMEOUT, earlier.read_to_end(&mut rest)).await;
    end.expect("it is disconnected").unwrap();
    router.send_invalid_message().await;
    router.connect_again().await;
    assert!(get(http, "b.test").await.unwrap().contains(" 200 "));
    let removed = vec![AssignmentKey::HttpService(ServiceId::from_entropy(1))];
    router.change(vec![], removed).await;
    assert!(get(http, "b.test").await.unwrap().contains(" 404 "));
    router.end().await;
    assert!(get(http, "b.test").await.is_err());
}

#[tokio::test]
async fn a_port_in_use_is_left_to_its_program_until_it_is_released() {
    let mut router = TestRouter::start().await;
    let (http, https) = (router.settings.port, router.settings.tls_port);
    let other = TcpListener::bind((Ipv4Addr::UNSPECIFIED, https)).unwrap();
    let port = task("one").await.to_string();
    let labels = [
        ("weft.http.host", "a.test"),
        ("weft.http.port", &port),
        ("weft.http.tls", "shop"),
        ("weft.http.https-only", "false"),
    ];
    let mut record = service(1, &labels, &[1]);
    record.secrets.push(crate::fixture::named("shop", 1));
    let report = router.reset(vec![Assignment::HttpService(record)]).await;
    let error = |port: u16| {
        report.ports.iter().find(|one| one.port == u32::from(port)).unwrap().error.clone()
    };
    assert_eq!(error(http), "");
    assert_eq!(error(https), format!("port {https} is in use by another program"));
    assert!(get(http, "a.test").await.unwrap().contains(" 200 "));
    drop(other);
    let left = |report: &weft_proto::wire::RouterReport| {
        report.ports.iter().any(|one| one.error.contains("may be restarting"))
    };
    router.report_with(left).await;
    drop(TcpListener::bind((Ipv4Addr::UNSPECIFIED, https)).expect("the program can restart"));
    std::fs::remove_file(router.dir().join(crate::ports_in_use::FILE)).unwrap();
    let open = |report: &weft_proto::wire::RouterReport| {
        report.ports.iter().all(|one| one.error.is_empty())
    };
    router.report_with(open).await;
    assert!(TcpStream::connect((Ipv4Addr::LOCALHOST, https)).await.is_ok());
    router.end().await;
}

#[tokio::test]
async fn a_stopped_service_does_not_open_the_https_port() {
    let mut router = TestRouter::start().await;
    let labels =
        [("weft.http.host", "b.test"), ("weft.http.port", "80"), ("weft.http.tls", "auto")];
    let mut record = service(2, &labels, &[]);
    for (stopped, ports) in [(true, 1), (false, 2)] {
        record.stopped = stopped;
        let services = vec![web("a.test", 80), Assignment::HttpService(record.clone())];
        assert_eq!(router.reset(services).await.ports.len(), ports);
    }
    router.end().await;
}

#[tokio::test]
async fn a_revision_is_drained_once_requests_to_its_removed_tasks_complete() {
    let mut router = TestRouter::start().await;
    let listener = tokio::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let slow = listener.local_addr().unwrap().port();
    router.reset(vec![web("a.test", slow)]).await;
    let http = router.settings.port;
    let client = tokio::spawn(async move { get(http, "a.test").await.unwrap() });
    let accepted = timeout(TIMEOUT, listener.accept()).await;
    let (stream, _) = accepted.expect("the task is called").unwrap();
    // The task is removed while its request is in flight.
    let removed = vec![AssignmentKey::HttpService(ServiceId::from_entropy(1))];
    let report = router.change(vec![], removed).await;
    assert_eq!((report.revision, report.drained_revision), (2, 1));
    tokio::spawn(super::fixture::serve_task(stream, "slow"));
    assert!(client.await.unwrap().contains("slow"));
    router.report_with(|report| report.drained_revision == 2).await;
    router.end().await;
}

#[tokio::test]
async fn only_trusted_proxies_can_set_the_client_address() {
    let mut router = TestRouter::start().await;
    let port = task("one").await;
    router.reset(vec![web("a.test", port)]).await;
    let http = router.settings.port;
    let through_proxy = async || {
        let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, http)).await.unwrap();
        let header = b"PROXY TCP4 192.0.2.7 192.0.2.1 5000 80\r\n";
        stream.write_all(header).await.unwrap();
        get_over(stream, "a.test").await.unwrap_or_default()
    };
    assert!(!through_proxy().await.contains(" 200 "));
    router.settings.trusted_proxies = vec!["127.0.0.0/8".parse().unwrap()];
    router.reset(vec![web("a.test", port)]).await;
    let response = through_proxy().await;
    assert!(response.contains("192.0.2.7"), "{response}");
    assert!(get(http, "a.test").await.unwrap().contains("127.0.0.1"));
    router.end().await;
}

#[tokio::test]
async fn requests_are_in_the_metrics_and_in_the_access_log() {
    let mut router = TestRouter::start().await;
    router.reset(vec![web("a.test", task("one").await)]).await;
    get(router.settings.port, "a.test").await.unwrap();
    let metrics = router.dir().join("metrics.sock");
    let counted = "weft_http_requests_total{service=\"s1\",status=\"2xx\"} 1\n";
    until("the request is counted", async || {
        let stream = UnixStream::connect(&metrics).await.unwrap();
        let request = b"GET /metrics HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n";
        let mut stream = stream;
        stream.write_all(request).await.unwrap();
        let mut page = String::new();
        stream.read_to_string(&mut page).await.unwrap();
        page.contains(counted)
    })
    .await;
    let log = router.dir().join("access.log");
    until("the request is in the log", async || {
        let text = std::fs::read_to_string(&log).unwrap_or_default();
        text.contains("\"target\":\"/x\"") && text.contains("\"service\":\"s1\"")
    })
    .await;
    router.end().await;
}
