//! Tests the API through HTTP requests, as clients send them.

mod docker_cli;
mod engine;
mod kept_labels;
mod messages;
mod prune;
mod removal;
mod requests;
mod secrets;
mod services;
mod stacks;
mod stop_and_start;
mod third_party_tools;
mod versions;

use crate::cluster::Cluster;
use crate::engine::Engine;
use crate::server::routes;
use axum::body::{Body, to_bytes};
use axum::http::{HeaderMap, Request, StatusCode};
use serde_json::Value;
use std::sync::Arc;
use tower::ServiceExt;
use weft_client::fake::{FakeCluster, FixedClock};
use weft_proto::wire;

/// Connects the API's handlers to a fake cluster.
pub(crate) trait Connect {
    /// Connects as the local daemon does, with a container engine.
    fn connect_with(&self, engine: Engine) -> Cluster;

    /// Connects as the local daemon does, without a container engine.
    fn connect(&self) -> Cluster {
        self.connect_with(Engine::none())
    }
}

impl Connect for FakeCluster {
    fn connect_with(&self, engine: Engine) -> Cluster {
        Cluster::local(self.channel(), engine, Arc::new(FixedClock))
    }
}

/// A response as a client sees it.
#[derive(Debug)]
struct TestResponse {
    status: StatusCode,
    headers: HeaderMap,
    text: String,
}

impl TestResponse {
    fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or_else(|err| panic!("{err}: {}", self.text))
    }
}

async fn call(cluster: &Cluster, method: &str, path: &str, body: &str) -> TestResponse {
    let request =
        Request::builder().method(method).uri(path).body(Body::from(body.to_owned())).unwrap();
    let response = routes(cluster.clone()).oneshot(request).await.unwrap();
    let (parts, body) = response.into_parts();
    let body = to_bytes(body, usize::MAX).await.unwrap();
    TestResponse {
        status: parts.status,
        headers: parts.headers,
        text: String::from_utf8(body.to_vec()).unwrap(),
    }
}

fn label(key: &str, value: &str) -> wire::Label {
    wire::Label { key: key.to_owned(), value: value.to_owned() }
}

fn node(id: &str, hostname: &str) -> wire::Node {
    wire::Node {
        id: id.to_owned(),
        meta: Some(wire::Meta {
            version: 7,
            created_at_ms: 1_700_000_000_000,
            updated_at_ms: 1_700_000_001_000,
        }),
        spec: Some(wire::NodeSpec {
            role: wire::NodeRole::Manager.into(),
            availability: wire::Availability::Active.into(),
            labels: vec![label("disk", "ssd")],
        }),
        description: Some(wire::NodeDescription {
            hostname: hostname.to_owned(),
            os: "linux".to_owned(),
            arch: "x86_64".to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            ..wire::NodeDescription::default()
        }),
        status: Some(wire::NodeStatus {
            state: wire::NodeState::Ready.into(),
            ..wire::NodeStatus::default()
        }),
        data_addr: "192.0.2.1".to_owned(),
        ..wire::Node::default()
    }
}

/// A cluster with two nodes. The first is the leader, and serves the requests.
fn two_nodes() -> FakeCluster {
    let ids = ["a1".repeat(12) + "x", "b2".repeat(12) + "x"];
    let member = wire::ManagerMember {
        node_id: ids[0].clone(),
        addr: "192.0.2.1:2377".to_owned(),
        leader: true,
        reachable: true,
        ..wire::ManagerMember::default()
    };
    let nodes = wire::ListNodesResponse {
        nodes: vec![node(&ids[0], "n1"), node(&ids[1], "n2")],
        members: vec![member],
        ..wire::ListNodesResponse::default()
    };
    let info = wire::InfoResponse {
        state: "manager".to_owned(),
        node_id: ids[0].clone(),
        hostname: "n1".to_owned(),
        data_addr: "192.0.2.1".to_owned(),
        ..wire::InfoResponse::default()
    };
    let cluster = wire::GetClusterResponse {
        id: "c".repeat(25),
        settings: Some(wire::ClusterSettings {
            address_pools: vec!["10.0.0.0/9".to_owned()],
            subnet_prefix: 24,
            certificate_ttl_ms: 86_400_000,
            ..wire::ClusterSettings::default()
        }),
        meta: Some(wire::Meta { version: 3, ..wire::Meta::default() }),
        ..wire::GetClusterResponse::default()
    };
    let token = wire::GetJoinTokenResponse {
        token: "WEFT-1-secret".to_owned(),
        ..wire::GetJoinTokenResponse::default()
    };
    FakeCluster::default()
        .returns("ListNodes", &nodes)
        .returns("Info", &info)
        .returns("GetCluster", &cluster)
        .returns("GetCa", &wire::GetCaResponse::default())
        .returns("GetJoinToken", &token)
        .returns("UpdateCluster", &wire::UpdateClusterResponse::default())
        .returns("UpdateNode", &wire::UpdateNodeResponse::default())
}
