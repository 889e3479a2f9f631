//! Tests that reading a service and sending it back over HTTP changes nothing, for every spec that
//! Weft can store.
#![expect(clippy::unwrap_used, reason = "an unreadable response should fail the test")]

use axum::body::{Body, to_bytes};
use axum::http::{Request, StatusCode};
use proptest::prelude::*;
use serde_json::Value;
use std::sync::Arc;
use tower::ServiceExt;
use weft_client::fake::{FakeCluster, FixedClock};
use weft_docker::{Cluster, Engine};
use weft_proto::{
    BackupRepositoryId, BackupTargetId, SecretText, ServiceId, TaskId, UserId, VolumeJobId, access,
    addr, defaults, key, log_retention, migrate, name, object, problem, protocol, spec, time,
    window, wire,
};

#[expect(dead_code, reason = "more kinds of objects than are needed here")]
mod convert;
/// Modules of `weft-proto`, at the paths where its strategies expect them.
mod id {
    pub(crate) use weft_proto::*;
}
mod role {
    pub(crate) use weft_proto::Role;
}

const ID: &str = "4zv3k7c1m0b9x8w2q5t6r7y8u";

async fn call(cluster: &Cluster, method: &str, path: &str, body: String) -> Value {
    let request = Request::builder().method(method).uri(path).body(Body::from(body)).unwrap();
    let response = weft_docker::routes(cluster.clone()).oneshot(request).await;
    let (parts, body) = response.unwrap().into_parts();
    let body = to_bytes(body, usize::MAX).await.unwrap();
    let text = String::from_utf8_lossy(&body);
    assert_eq!(parts.status, StatusCode::OK, "{text}");
    serde_json::from_slice(&body).unwrap()
}

/// Reads a service and sends it back. Returns the spec that would be stored.
async fn read_and_send_back(stored: &wire::ServiceSpec) -> wire::ServiceSpec {
    let service =
        wire::Service { id: ID.to_owned(), spec: Some(stored.clone()), ..wire::Service::default() };
    let listing =
        wire::ServiceListing { service: Some(service), ..wire::ServiceListing::default() };
    let services = wire::ListServicesResponse {
        services: vec![listing],
        ..wire::ListServicesResponse::default()
    };
    let fake = FakeCluster::default()
        .returns("ListServices", &services)
        .returns("ListNetworks", &wire::ListNetworksResponse::default())
        .returns("UpdateService", &wire::UpdateServiceResponse::default());
    let cluster = Cluster::local(fake.channel(), Engine::none(), Arc::new(FixedClock));
    let shown = call(&cluster, "GET", &format!("/services/{ID}"), String::new()).await;
    let update = format!("/services/{ID}/update?version={}", shown["Version"]["Index"]);
    call(&cluster, "POST", &update, shown["Spec"].to_string()).await;
    let mut requests: Vec<wire::UpdateServiceRequest> = fake.requests("UpdateService");
    requests.remove(0).spec.unwrap()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn a_spec_that_is_read_and_sent_back_changes_nothing(
        spec in convert::arbitrary_service::service_spec()
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let sent = runtime.unwrap().block_on(read_and_send_back(&(&spec).into()));
        prop_assert_eq!(spec::ServiceSpec::try_from(sent), Ok(spec));
    }
}
