//! Removal of what tasks still use.

use super::*;
use tonic::Status;

fn stopping() -> Status {
    Status::failed_precondition("it is used by task web.1, which is still stopping")
}

#[tokio::test]
async fn a_removal_waits_for_tasks_that_are_stopping() {
    let fake = FakeCluster::default()
        .refuses("RemoveNetwork", stopping())
        .answers("RemoveNetwork", &wire::RemoveNetworkResponse::default())
        .answers("ListNetworks", &wire::ListNetworksResponse::default())
        .answers("ListServices", &wire::ListServicesResponse::default())
        .refuses("RemoveSecret", stopping())
        .answers("RemoveSecret", &wire::RemoveMaterialResponse::default())
        .answers("ListSecrets", &wire::ListMaterialsResponse::default());
    let cluster = fake.connect();
    for (path, method) in [("/networks/net", "RemoveNetwork"), ("/secrets/pw", "RemoveSecret")] {
        let gone = ask(&cluster, "DELETE", path, "").await;
        assert_eq!(gone.status, StatusCode::NO_CONTENT, "{}", gone.text);
        assert_eq!(fake.asked::<wire::RemoveNetworkRequest>(method).len(), 2);
    }
}

#[tokio::test]
async fn what_a_service_uses_is_refused_at_once() {
    let used = wire::MaterialListing {
        used_by: vec!["web".to_owned()],
        ..wire::MaterialListing::default()
    };
    let found = wire::ListMaterialsResponse {
        materials: vec![used],
        ..wire::ListMaterialsResponse::default()
    };
    let fake = FakeCluster::default()
        .refuses("RemoveConfig", Status::failed_precondition("it is used by service web"))
        .answers("ListConfigs", &found)
        .refuses("RemoveNetwork", Status::not_found("there is no network"));
    let cluster = fake.connect();
    let refused = ask(&cluster, "DELETE", "/configs/site", "").await;
    assert_eq!(refused.status, StatusCode::BAD_REQUEST);
    assert!(refused.text.contains("service web"));
    assert_eq!(fake.asked::<wire::RemoveMaterialRequest>("RemoveConfig").len(), 1);
    let missing = ask(&cluster, "DELETE", "/networks/net", "").await;
    assert_eq!(missing.status, StatusCode::NOT_FOUND);
}
