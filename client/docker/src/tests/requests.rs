//! Tests requests that were captured from real clients.

use super::*;
use crate::error::NOT_A_MANAGER;
use tonic::Status;
use tonic::metadata::MetadataValue;

#[tokio::test]
async fn a_ping_reports_version_and_role_with_and_without_a_version_prefix() {
    let cluster = two_nodes().connect();
    for path in ["/_ping", "/v1.24/_ping"] {
        let pong = call(&cluster, "GET", path, "").await;
        assert_eq!((pong.status, pong.text.as_str()), (StatusCode::OK, "OK"));
        assert_eq!(pong.headers["Api-Version"], "1.44");
        assert_eq!(pong.headers["Ostype"], "linux");
        assert_eq!(pong.headers["Swarm"], "active/manager");
        let head = call(&cluster, "HEAD", path, "").await;
        assert_eq!((head.status, head.text.as_str()), (StatusCode::OK, ""));
    }
}

#[tokio::test]
async fn errors_are_json_and_have_the_headers_too() {
    let cluster = two_nodes().connect();
    for (method, path, status, message) in [
        ("GET", "/v1.44/nowhere", 404, "page not found"),
        ("PATCH", "/nodes", 404, "page not found"),
        ("GET", "/v1.99/info", 400, "client version 1.99 is too new"),
        ("GET", "/nodes/zz", 404, "node zz not found"),
        ("GET", "/nodes?filters=%7B%22colour%22%3A%5B%22red%22%5D%7D", 400, "colour"),
        ("POST", "/nodes/n1/update?version=7", 400, "invalid Availability"),
    ] {
        let error = call(&cluster, method, path, "").await;
        assert_eq!(error.status.as_u16(), status, "{path}: {}", error.text);
        // If a charset follows, Docker's client prints the raw JSON.
        assert_eq!(error.headers["Content-Type"], "application/json");
        assert_eq!(error.headers["Api-Version"], "1.44");
        let stderr = error.json()["message"].as_str().unwrap().to_owned();
        assert!(stderr.contains(message), "{path}: {stderr}");
    }
}

#[tokio::test]
async fn an_oversized_or_malformed_body_is_rejected() {
    let cluster = two_nodes().connect();
    let large = format!("{{\"Name\":\"{}\"}}", "x".repeat(5 << 20));
    let error = call(&cluster, "POST", "/nodes/n1/update?version=7", &large).await;
    assert_eq!(error.status, StatusCode::PAYLOAD_TOO_LARGE);
    let error = call(&cluster, "POST", "/swarm/init", "{").await;
    assert!(error.text.contains("invalid JSON"), "{}", error.text);
}

#[tokio::test]
async fn nodes_are_listed_with_what_traefik_prometheus_and_portainer_read() {
    let cluster = two_nodes().connect();
    let nodes = call(&cluster, "GET", "/v1.24/nodes", "").await.json();
    let first = &nodes[0];
    assert_eq!(first["Version"]["Index"], 7);
    assert_eq!(first["CreatedAt"], "2023-11-14T22:13:20.000000000Z");
    assert_eq!(first["Spec"]["Labels"]["disk"], "ssd");
    assert_eq!(first["Status"]["Addr"], "192.0.2.1");
    assert_eq!(first["Status"]["State"], "ready");
    assert_eq!(first["Description"]["Platform"]["Architecture"], "x86_64");
    assert_eq!(first["ManagerStatus"]["Leader"], true);
    assert_eq!(nodes[1]["ManagerStatus"], Value::Null);
    let filters = "/nodes?filters=%7B%22name%22%3A%7B%22n2%22%3Atrue%7D%7D";
    let filtered = call(&cluster, "GET", filters, "").await.json();
    assert_eq!(filtered.as_array().unwrap().len(), 1);
    assert_eq!(filtered[0]["Description"]["Hostname"], "n2");
}

#[tokio::test]
async fn a_node_update_carries_the_version_that_the_client_saw() {
    let fake = two_nodes();
    let cluster = fake.connect();
    let spec = r#"{"Labels":{},"Role":"manager","Availability":"drain"}"#;
    let done = call(&cluster, "POST", "/v1.41/nodes/b2b/update?version=7", spec).await;
    assert_eq!(done.status, StatusCode::OK, "{}", done.text);
    let requests: Vec<wire::UpdateNodeRequest> = fake.requests("UpdateNode");
    assert_eq!((requests[0].version, requests[0].role), (7, None));
    assert_eq!(requests[0].remove_labels, ["disk"]);

    let outdated = Status::aborted("node n1 was changed meanwhile");
    let nodes: wire::ListNodesResponse = wire::ListNodesResponse {
        nodes: vec![node("c3", "n3")],
        ..wire::ListNodesResponse::default()
    };
    let fake = FakeCluster::default()
        .returns("ListNodes", &nodes)
        .returns("GetCa", &wire::GetCaResponse::default())
        .fails("UpdateNode", outdated);
    let late = call(&fake.connect(), "POST", "/nodes/c3/update?version=6", spec).await;
    assert_eq!(late.status, StatusCode::INTERNAL_SERVER_ERROR);
    assert!(late.text.contains("update out of sequence"), "{}", late.text);
}

#[tokio::test]
async fn ansible_finds_all_settings_of_the_swarm_and_sends_them_back_unchanged() {
    let fake = two_nodes();
    let cluster = fake.connect();
    let swarm = call(&cluster, "GET", "/v1.44/swarm", "").await.json();
    assert_eq!(swarm["Version"]["Index"], 3);
    assert_eq!(swarm["JoinTokens"]["Worker"], "WEFT-1-secret");
    assert!(swarm["Spec"]["TaskDefaults"].is_object());
    assert_eq!(swarm["Spec"]["CAConfig"]["NodeCertExpiry"], 86_400_000_000_000_u64);
    let spec = swarm["Spec"].to_string();
    let path = "/swarm/update?version=3&rotateWorkerToken=true&rotateManagerToken=false";
    let done = call(&cluster, "POST", path, &spec).await;
    assert_eq!(done.status, StatusCode::OK, "{}", done.text);
    let updates: Vec<wire::UpdateClusterRequest> = fake.requests("UpdateCluster");
    assert_eq!((updates[0].version, updates[0].certificate_ttl_ms), (3, None));
    let tokens: Vec<wire::GetJoinTokenRequest> = fake.requests("GetJoinToken");
    let rotated: Vec<_> = tokens.iter().filter(|token| token.rotate).collect();
    assert_eq!(rotated.len(), 1);
    assert_eq!(rotated[0].role(), wire::NodeRole::Worker);
}

#[tokio::test]
async fn portainer_finds_a_manager_and_the_keys_of_its_snapshot() {
    let cluster = two_nodes().connect();
    let info = call(&cluster, "GET", "/info", "").await.json();
    assert_eq!(info["Swarm"]["ControlAvailable"], true);
    assert_eq!(info["Swarm"]["LocalNodeState"], "active");
    assert!(!info["Swarm"]["NodeID"].as_str().unwrap().is_empty());
    assert_eq!(info["Swarm"]["Nodes"], 2);
    assert!(info["MemTotal"].as_u64().unwrap() > 0 && info["NCPU"].as_u64().unwrap() > 0);
    for (path, expected) in [
        ("/containers/json?all=1", "[]"),
        ("/images/json", "[]"),
        ("/plugins", "[]"),
        ("/volumes", r#"{"Volumes":[],"Warnings":[]}"#),
    ] {
        assert_eq!(call(&cluster, "GET", path, "").await.text, expected);
    }
}

#[tokio::test]
async fn a_node_without_a_cluster_responds_with_dockers_code_and_message() {
    let mut status = Status::failed_precondition("this node is not part of a cluster");
    let metadata = status.metadata_mut();
    metadata.insert(NOT_A_MANAGER, MetadataValue::from_static("1"));
    let info = wire::InfoResponse { state: "none".to_owned(), ..wire::InfoResponse::default() };
    let fake = FakeCluster::default()
        .fails("GetCluster", status.clone())
        .fails("ListNodes", status)
        .returns("Info", &info);
    let cluster = fake.connect();
    for path in ["/swarm", "/nodes"] {
        let error = call(&cluster, "GET", path, "").await;
        assert_eq!(error.status, StatusCode::SERVICE_UNAVAILABLE);
        assert!(error.text.contains("This node is not a swarm manager"));
    }
    let info = call(&cluster, "GET", "/info", "").await.json();
    assert_eq!(info["Swarm"]["LocalNodeState"], "inactive");
    let left = call(&cluster, "POST", "/swarm/leave?force=1", "").await;
    assert_eq!(left.status, StatusCode::SERVICE_UNAVAILABLE);
}

#[tokio::test]
async fn logs_and_events_are_streamed_until_they_end() {
    let service = wire::Service { id: "s1".to_owned(), ..wire::Service::default() };
    let found = wire::ListServicesResponse {
        services: vec![wire::ServiceListing {
            service: Some(service),
            ..wire::ServiceListing::default()
        }],
        ..wire::ListServicesResponse::default()
    };
    let line = wire::LogLine {
        task_id: "t1".to_owned(),
        line: b"hello".to_vec(),
        ..wire::LogLine::default()
    };
    let network = wire::Network {
        id: "w1".to_owned(),
        spec: Some(wire::NetworkSpec { name: "shop".to_owned(), ..wire::NetworkSpec::default() }),
        ..wire::Network::default()
    };
    let kind = wire::object::Kind::Network(network);
    let put = wire::watch_step::Kind::Put(wire::Object { kind: Some(kind) });
    let change = wire::WatchChange {
        revision: 9,
        at_ms: 1_600_000_000_000,
        steps: vec![wire::WatchStep { kind: Some(put), before: None }],
        ..wire::WatchChange::default()
    };
    let progress = wire::WatchProgress { revision: 9 };
    let events =
        [wire::watch_event::Kind::Change(change), wire::watch_event::Kind::Progress(progress)];
    let events = events.map(|kind| wire::WatchEvent { kind: Some(kind) });
    let present = wire::GetClusterResponse { revision: 9, ..wire::GetClusterResponse::default() };
    let fake = FakeCluster::default()
        .returns("ListServices", &found)
        .returns("GetCluster", &present)
        .streams("ServiceLogs", &[line])
        .streams("Watch", &events);
    let cluster = fake.connect();
    let logs = call(&cluster, "GET", "/v1.44/services/web/logs?stdout=1", "").await;
    assert_eq!(logs.headers["Content-Type"], "application/vnd.docker.multiplexed-stream");
    assert_eq!(logs.text, "\u{1}\0\0\0\0\0\0\u{6}hello\n");
    let path = "/events?since=1500000000&until=1650000000";
    let events = call(&cluster, "GET", path, "").await;
    assert_eq!(events.text.lines().count(), 1, "{}", events.text);
    assert_eq!(events.json()["Actor"]["Attributes"]["type"], "overlay");
    let requests: Vec<wire::WatchRequest> = fake.requests("Watch");
    assert_eq!((requests[0].since_ms, requests[0].until_revision), (1_500_000_000_000, 9));
}

#[tokio::test]
async fn a_remote_cluster_is_served_without_node_local_calls() {
    let mut nodes = wire::ListNodesResponse {
        nodes: vec![node("a1", "n1")],
        ..wire::ListNodesResponse::default()
    };
    nodes.self_node_id = "a1".to_owned();
    let fake = FakeCluster::default()
        .returns("ListNodes", &nodes)
        .returns("GetCluster", &wire::GetClusterResponse::default())
        .returns("GetCa", &wire::GetCaResponse::default());
    let cluster = Cluster::remote(fake.channel(), Arc::new(FixedClock));
    let info = call(&cluster, "GET", "/info", "").await.json();
    assert_eq!(info["Name"], "n1");
    assert_eq!(info["Swarm"]["ControlAvailable"], true);
    let error = call(&cluster, "POST", "/swarm/leave", "").await;
    assert_eq!(error.status, StatusCode::NOT_IMPLEMENTED);

    // Users who are restricted to a stack may not list nodes.
    let denied = Status::permission_denied("only your stack");
    let fake = FakeCluster::default().fails("ListNodes", denied);
    let cluster = Cluster::remote(fake.channel(), Arc::new(FixedClock));
    let pong = call(&cluster, "GET", "/_ping", "").await;
    assert_eq!(pong.headers["Swarm"], "active/manager");
    let info = call(&cluster, "GET", "/info", "").await.json();
    assert_eq!(info["Swarm"]["Error"], "");
}

#[tokio::test]
async fn a_user_of_one_stack_gets_the_nodes_of_its_tasks() {
    let nodes = vec![super::node(&"b".repeat(25), "n2")];
    let fake =
        two_nodes().returns("ListTasks", &wire::ListTasksResponse { nodes, ..Default::default() });
    for call in ["ListNodes", "GetCa"] {
        fake.set_error(call, tonic::Status::permission_denied("you are limited to shop"));
    }
    let listed = call(&fake.connect(), "GET", "/nodes", "").await.json();
    assert_eq!(listed.as_array().unwrap().len(), 1, "{listed}");
    assert_eq!(listed[0]["Description"]["Hostname"], "n2");
}

#[tokio::test]
async fn a_request_that_is_too_large_is_told_the_limit() {
    let cluster = FakeCluster::default().connect();
    let body = format!("{{}}{}", " ".repeat(4 << 20));
    for path in ["/services/create", "/secrets/create", "/networks/create"] {
        let response = call(&cluster, "POST", path, &body).await;
        assert_eq!(response.status, StatusCode::PAYLOAD_TOO_LARGE, "{path}");
        assert!(response.text.contains("(limit 4 MiB)"), "{}", response.text);
    }
}
