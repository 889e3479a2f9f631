//! The use of CPU and memory, and the traffic of routes. The page's scripts depend on these keys.

use super::{Browser, fixture};
use axum::http::StatusCode;
use futures::StreamExt;
use serde_json::json;
use weft_proto::wire;

fn measured() -> wire::GetStatsResponse {
    let row = |id: &str, bytes: u64| wire::UsageStats {
        id: id.to_owned(),
        usage: Some(wire::ResourceUsage {
            memory_bytes: Some(bytes),
            memory_bytes_history: vec![1, bytes],
            disk_bytes_history: vec![3],
            ..wire::ResourceUsage::default()
        }),
        reserved: Some(wire::Resources { nano_cpus: 5, memory_bytes: 10 }),
        limit: Some(wire::Resources { nano_cpus: 0, memory_bytes: 99 }),
        ..wire::UsageStats::default()
    };
    let busy = wire::HttpTraffic { requests: 4, errors: 1, duration_us: 100, abandoned: 0 };
    wire::GetStatsResponse {
        nodes: vec![row("n1", 70)],
        services: vec![row("s1", 30)],
        tasks: vec![row("t1", 20)],
        routes: vec![wire::RouteStats {
            service_id: "s1".to_owned(),
            service: "web".to_owned(),
            recent: Some(busy),
            history: vec![wire::HttpTraffic::default()],
        }],
        response_times: None,
        missing: vec![wire::MissingStats {
            node_id: "n2".to_owned(),
            hostname: "two".to_owned(),
            reason: "it did not respond".to_owned(),
        }],
        step_seconds: 30,
        shown: None,
        end_ms: 7,
    }
}

#[tokio::test]
async fn use_stands_beside_reservation_and_limit_and_only_plots_ask_for_a_history() {
    let fake = fixture::cluster(2).returns("GetStats", &measured());
    let browser = Browser::open(fixture::connect(&fake, "ada")).await;
    let stats = browser.json("/api/stats").await;
    let task = json!({
        "cpu": {"used": null, "reserved": 5, "limit": 0},
        "memory": {"used": 20, "reserved": 10, "limit": 99},
    });
    assert_eq!(stats["tasks"]["t1"], task);
    assert_eq!(stats["routes"]["s1"], json!({"requests": 4, "errors": 1, "latency_us": 25}));
    let missing = json!([{"id": "n2", "name": "two", "reason": "it did not respond"}]);
    assert_eq!(stats["missing"], missing);

    let node = json!({"step_seconds": 30, "end": 7, "cpu": [], "memory": [1, 70], "disk": [3], "traffic": []});
    assert_eq!(browser.json("/api/stats/nodes/n1?seconds=86400").await, node);
    let service = browser.json("/api/stats/services/s1").await;
    assert_eq!(service["memory"], json!([1, 30]));
    assert_eq!(service["traffic"], json!([{"requests": 0, "errors": 0, "latency_us": null}]));

    let requests = fake.requests::<wire::GetStatsRequest>("GetStats");
    let asked: Vec<(bool, usize)> =
        requests.iter().map(|request| (request.history, request.services.len())).collect();
    assert_eq!(asked, [(false, 0), (true, 0), (true, 1)]);
    assert_eq!(requests[1].range_seconds, 86_400);
}

#[tokio::test]
async fn response_times_come_with_their_paths_and_the_nodes_that_are_missing() {
    let latencies = Some(wire::Latencies { first_bucket: 0, counts: vec![2] });
    let path = wire::PathStats {
        path: "GET /pay".to_owned(),
        latencies: latencies.clone(),
        duration_us: 16,
        errors: 1,
        error_status: 503,
    };
    let total = Some(wire::ResponseTimes { latencies, paths: vec![path], ..Default::default() });
    let services = vec![wire::ServiceResponseTimes { total, ..Default::default() }];
    let response_times = Some(wire::ResponseTimesReport { services });
    let response = wire::GetStatsResponse { response_times, ..measured() };
    let fake = fixture::cluster(2).returns("GetStats", &response);
    let browser = Browser::open(fixture::connect(&fake, "ada")).await;
    let shown = browser.json("/api/routes/s1/stats?seconds=86400").await;
    let pay = json!({
        "path": "GET /pay", "requests": 2, "p50_us": 8, "p95_us": 8, "p99_us": 8,
        "errors": 1, "error_status": 503,
    });
    assert_eq!(shown["stats"]["failing_paths"], json!([pay]));
    assert_eq!(shown["missing"], json!([{"name": "two", "reason": "it did not respond"}]));
    let request = fake.requests::<wire::GetStatsRequest>("GetStats").remove(0);
    assert!(request.response_times && request.range_seconds == 86_400);
}

#[tokio::test]
async fn stats_need_a_session_and_the_first_view_does_not_wait_for_them() {
    let fake = fixture::cluster(2);
    let browser = Browser::open(fixture::connect(&fake, "ada")).await;
    browser.live().await.next().await.unwrap();
    let anonymous = Browser { routes: browser.routes.clone(), cookie: String::new() };
    for path in
        ["/api/stats", "/api/stats/nodes/n1", "/api/stats/services/s1", "/api/routes/s1/stats"]
    {
        assert_eq!(anonymous.get(path).await.status(), StatusCode::UNAUTHORIZED, "{path}");
    }
    assert_eq!(fake.calls("GetStats"), 0);
}
