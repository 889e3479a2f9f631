use super::*;
use crate::fixture::{service, settings, update};
use crate::services::Services;
use std::net::Ipv4Addr;
use std::time::SystemTime;
use weft_proto::assignment::Assignment;
use weft_proto::wire::ResponseTimes;

fn exchange(service: Option<&'static str>, status: u16, error: &'static str) -> Exchange<'static> {
    Exchange {
        client: Ipv4Addr::LOCALHOST.into(),
        tls: false,
        version: "HTTP/1.1",
        method: "GET",
        host: "a.test",
        target: "/",
        status,
        sent: 100,
        duration: Duration::from_millis(25),
        response_time: Duration::from_millis(2),
        task_duration: None,
        task_id: None,
        service,
        task: None,
        request_id: "",
        error,
        logged: true,
        is_probe: false,
    }
}

fn metrics(requests: Vec<RequestCounts>) -> Metrics {
    Metrics {
        shared: Arc::new(Shared::new(1).unwrap()),
        requests,
        lost_lines: Arc::default(),
        last_batch: Arc::default(),
        started: Timestamp::from_millis(1500),
    }
}

#[test]
fn the_page_has_the_sum_of_all_threads() {
    let threads = vec![RequestCounts::default(), RequestCounts::default()];
    for thread in &threads {
        thread.add(&exchange(Some("web"), 200, ""));
        thread.add(&exchange(None, 404, "no route"));
    }
    threads[0].add(&exchange(Some("web"), 502, "refused"));
    let metrics = metrics(threads);
    let open = metrics.shared.connections.open(Scheme::Https);
    let page = metrics.page();
    for line in [
        "weft_http_requests_total{service=\"web\",status=\"2xx\"} 2",
        "weft_http_requests_total{service=\"web\",status=\"5xx\"} 1",
        "weft_http_requests_total{service=\"\",status=\"4xx\"} 2",
        "weft_http_request_duration_seconds_bucket{service=\"web\",le=\"0.01\"} 0",
        "weft_http_request_duration_seconds_bucket{service=\"web\",le=\"0.025\"} 3",
        "weft_http_request_duration_seconds_bucket{service=\"web\",le=\"+Inf\"} 3",
        "weft_http_request_duration_seconds_sum{service=\"web\"} 0.075",
        "weft_http_request_duration_seconds_count{service=\"web\"} 3",
        "weft_http_response_bytes_total{service=\"web\"} 300",
        "weft_http_task_errors_total{service=\"web\"} 1",
        "weft_http_open_connections{scheme=\"https\"} 1",
        "weft_http_open_connections{scheme=\"http\"} 0",
        "weft_http_access_log_lost_lines_total 0",
        "weft_http_start_timestamp_seconds 1.5",
    ] {
        assert!(page.lines().any(|one| one == line), "{line}\n{page}");
    }
    drop(open);
    let page = metrics.page();
    assert!(page.contains("weft_http_open_connections{scheme=\"https\"} 0\n"));
    assert!(page.contains("weft_http_connections_total{scheme=\"https\"} 1\n"));
}

#[test]
fn a_removed_service_disappears_from_the_page() {
    let thread = RequestCounts::default();
    for service in [Some("web"), Some("shop"), None] {
        thread.add(&exchange(service, 200, ""));
    }
    thread.retain(&["shop"].into());
    let page = metrics(vec![thread]).page();
    assert!(!page.contains("\"web\""), "{page}");
    assert!(page.contains("{service=\"shop\",status=\"2xx\"} 1"));
    assert!(page.contains("{service=\"\",status=\"2xx\"} 1"));
}

#[test]
fn each_service_with_routes_reports_its_ready_tasks() {
    let metrics = metrics(Vec::new());
    let mut services = Services::default();
    let labels = |host| [("weft.http.host", host), ("weft.http.port", "80")];
    let moved = [("weft.http.host", "old.test"), ("weft.http.redirect", "https://new.test")];
    let all = vec![
        settings(None),
        Assignment::HttpService(service(1, &labels("a.test,b.test"), &[1, 2])),
        Assignment::HttpService(service(2, &labels("c.test"), &[])),
        Assignment::HttpService(service(3, &moved, &[])),
    ];
    services.update(update(true, all, vec![]), SystemTime::UNIX_EPOCH);
    let state = services.state().unwrap();
    metrics.shared.state.store(Arc::new(state));
    let page = metrics.page();
    let ready = page.lines().filter(|line| line.starts_with("weft_http_ready_tasks"));
    let expected =
        ["weft_http_ready_tasks{service=\"s1\"} 2", "weft_http_ready_tasks{service=\"s2\"} 0"];
    assert_eq!(ready.collect::<Vec<_>>(), expected);
}

#[test]
fn the_latest_requests_of_a_task_are_summed_over_the_threads() {
    let (threads, task) = (vec![RequestCounts::default(), RequestCounts::default()], TaskId::FIRST);
    for (thread, status) in [(0, 500), (1, 503), (1, 404)] {
        threads[thread].add(&Exchange { task_id: Some(task), ..exchange(Some("web"), status, "") });
    }
    let page = metrics(threads).page();
    for end in [r#""5xx"} 2"#, r#""other"} 1"#] {
        let line = format!(r#"_latest_requests{{service="web",task_id="{task}",status={end}"#);
        assert!(page.contains(&line), "{page}");
    }
}

fn request(thread: &RequestCounts, target: &str, status: u16, millis: u64) {
    let response_time = Duration::from_millis(millis);
    thread.add(&Exchange { target, response_time, ..exchange(Some("web"), status, "") });
}

fn response_times(thread: RequestCounts) -> ResponseTimes {
    metrics(vec![thread]).response_batch(0).services.remove(0).total.unwrap()
}

#[test]
fn a_scanner_does_not_displace_the_slow_or_the_failing_path() {
    // Letters, since digits would be folded into one path.
    let word = |n: u32| String::from_iter(n.to_string().bytes().map(|it| char::from(it + 49)));
    for status in [200, 404] {
        let thread = RequestCounts::default();
        for n in 1..=10_000 {
            request(&thread, &format!("/{}", word(n)), status, u64::from(n % 20));
            if n % 2000 == 0 {
                request(&thread, &format!("/users/{n}/report?year={n}"), 200, 80);
                request(&thread, "/pay", 503, 1);
            }
        }
        let times = response_times(thread);
        let (slow, failing) = (times.slowest(10)[0], times.failing(10)[0]);
        assert_eq!((slow.path.as_str(), slow.duration_us), ("GET /users/*/report", 400_000));
        assert_eq!((failing.path.as_str(), failing.errors), ("GET /pay", 5));
        assert!(times.paths.len() <= 32);
        assert_eq!(times.has_more_paths, status == 200);
        assert_eq!(times.latencies.unwrap().requests(), 10_010);
    }
}

#[test]
fn a_long_stream_counts_with_the_time_until_it_began() {
    let thread = RequestCounts::default();
    for status in [101, 200] {
        let duration = Duration::from_secs(3600);
        thread.add(&Exchange { duration, ..exchange(Some("web"), status, "") });
    }
    let p99 = response_times(thread).latencies.unwrap().percentile(99);
    assert_eq!(p99.map(|time| time.as_micros().div_ceil(1000)), Some(2));
}

#[test]
fn response_times_are_sent_until_the_daemon_has_confirmed_them() {
    let threads = vec![RequestCounts::default(), RequestCounts::default()];
    let metrics = metrics(threads.clone());
    let errors_after = |confirmed: u64| {
        threads.iter().for_each(|thread| request(thread, "/", 500, 1));
        let mut batch = metrics.response_batch(confirmed);
        (batch.number, batch.services.remove(0).total.unwrap().errors)
    };
    assert_eq!([0, 0, 2].map(errors_after), [(1, 2), (2, 4), (3, 2)]);
}
