//! Tests `docker network prune`.

use super::services::query;
use super::*;
use serde_json::json;
use tonic::Status;
use weft_client::fake::NOW_MS;

fn networks() -> FakeCluster {
    let network = |name: &str, minutes: i64, labels| wire::Network {
        id: name.to_owned(),
        meta: Some(wire::Meta { created_at_ms: NOW_MS - minutes * 60_000, ..Default::default() }),
        spec: Some(wire::NetworkSpec { name: name.to_owned(), labels, ..Default::default() }),
        ..wire::Network::default()
    };
    let networks = vec![
        network("new", 1, vec![label("keep", "no")]),
        network("used", 90, Vec::new()),
        network("old", 90, vec![label("keep", "yes")]),
    ];
    FakeCluster::default()
        .returns("ListNetworks", &wire::ListNetworksResponse { networks, shown: None })
        .handles("RemoveNetwork", |request: wire::RemoveNetworkRequest| match &*request.target {
            "used" => Err(Status::failed_precondition("it is used by service web")),
            _ => Ok(wire::RemoveNetworkResponse::default()),
        })
}

async fn prune(fake: &FakeCluster, filters: &str) -> TestResponse {
    call(&fake.connect(), "POST", &format!("/networks/prune?filters={}", query(filters)), "").await
}

#[tokio::test]
async fn the_unused_networks_that_match_the_filters_are_removed() {
    for (filters, removed) in [
        ("", json!(["new", "old"])),
        (r#"{"until":{"1h":true}}"#, json!(["old"])),
        (r#"{"until":["2023-11-14T22:00:00Z"]}"#, json!(["old"])),
        (r#"{"until":["1600000000"]}"#, json!([])),
        (r#"{"label":["keep=no"]}"#, json!(["new"])),
        (r#"{"label!":["keep=yes"]}"#, json!(["new"])),
        (r#"{"label!":["keep"]}"#, json!([])),
    ] {
        let fake = networks();
        assert_eq!(prune(&fake, filters).await.json()["NetworksDeleted"], removed, "{filters}");
        let mut asked: Vec<wire::RemoveNetworkRequest> = fake.requests("RemoveNetwork");
        asked.retain(|request| request.target != "used");
        assert_eq!(asked.into_iter().map(|it| it.target).collect::<Value>(), removed);
    }
}

#[tokio::test]
async fn an_invalid_filter_removes_nothing() {
    let fake = networks();
    for filters in [r#"{"name":["a"]}"#, r#"{"until":["soon"]}"#, r#"{"until":["1h","2h"]}"#] {
        assert_eq!(prune(&fake, filters).await.status, StatusCode::BAD_REQUEST, "{filters}");
    }
    assert_eq!(fake.calls("RemoveNetwork"), 0);
}

#[tokio::test]
async fn a_worker_has_nothing_to_remove_but_a_refusal_is_reported() {
    let fake = networks();
    fake.set_error("RemoveNetwork", Status::permission_denied("viewers only read"));
    assert_eq!(prune(&fake, "").await.status, StatusCode::FORBIDDEN);
    let mut worker = Status::failed_precondition("this node is a worker");
    worker.metadata_mut().insert(crate::NOT_A_MANAGER, "1".parse().unwrap());
    fake.set_error("ListNetworks", worker);
    assert_eq!(prune(&fake, "").await.json()["NetworksDeleted"], json!([]));
}
