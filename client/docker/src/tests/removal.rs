//! Tests removing objects that tasks still use.

use super::*;
use tonic::Status;

fn stopping() -> Status {
    Status::failed_precondition("it is used by task web.1, which is still stopping")
}

#[tokio::test]
async fn a_removal_waits_for_tasks_that_are_stopping() {
    let fake = FakeCluster::default()
        .fails("RemoveNetwork", stopping())
        .returns("RemoveNetwork", &wire::RemoveNetworkResponse::default())
        .returns("ListNetworks", &wire::ListNetworksResponse::default())
        .returns("ListServices", &wire::ListServicesResponse::default())
        .fails("RemoveSecret", stopping())
        .returns("RemoveSecret", &wire::RemoveMaterialResponse::default())
        .returns("ListSecrets", &wire::ListMaterialsResponse::default());
    let cluster = fake.connect();
    for (path, method) in [("/networks/net", "RemoveNetwork"), ("/secrets/pw", "RemoveSecret")] {
        let gone = call(&cluster, "DELETE", path, "").await;
        assert_eq!(gone.status, StatusCode::NO_CONTENT, "{}", gone.text);
        assert_eq!(fake.requests::<wire::RemoveNetworkRequest>(method).len(), 2);
    }
}

#[tokio::test]
async fn removing_an_object_that_a_service_uses_fails_immediately() {
    let used = wire::MaterialListing {
        used_by: vec!["web".to_owned()],
        ..wire::MaterialListing::default()
    };
    let found = wire::ListMaterialsResponse {
        materials: vec![used],
        ..wire::ListMaterialsResponse::default()
    };
    let fake = FakeCluster::default()
        .fails("RemoveConfig", Status::failed_precondition("it is used by service web"))
        .returns("ListConfigs", &found)
        .fails("RemoveNetwork", Status::not_found("there is no network"));
    let cluster = fake.connect();
    let error = call(&cluster, "DELETE", "/configs/site", "").await;
    assert_eq!(error.status, StatusCode::BAD_REQUEST);
    assert!(error.text.contains("service web"));
    assert_eq!(fake.requests::<wire::RemoveMaterialRequest>("RemoveConfig").len(), 1);
    let missing = call(&cluster, "DELETE", "/networks/net", "").await;
    assert_eq!(missing.status, StatusCode::NOT_FOUND);
}
