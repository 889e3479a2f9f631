//! Tests `Version.Index`, and that every update needs it.

use super::services::{cluster_with_web, web};
use super::*;
use tonic::Status;

#[tokio::test]
async fn a_service_has_the_version_of_its_spec() {
    let fake = cluster_with_web();
    let cluster = fake.connect();
    for (version, spec_version, shown) in [(7, 0, 7), (9, 7, 7), (12, 0, 12)] {
        let mut listed = web(2, version);
        listed.services[0].service.as_mut().unwrap().spec_version = spec_version;
        fake.set_response("ListServices", &listed);
        let service = call(&cluster, "GET", "/services/web", "").await.json();
        assert_eq!(service["Version"]["Index"], shown);
    }
}

#[tokio::test]
async fn a_node_can_be_updated_while_it_reports_its_status() {
    let listed = |version| {
        let meta = Some(wire::Meta { version, ..wire::Meta::default() });
        let nodes = vec![wire::Node { meta, spec_version: 7, ..node("c3", "n3") }];
        wire::ListNodesResponse { nodes, ..wire::ListNodesResponse::default() }
    };
    let fake = FakeCluster::default()
        .returns("ListNodes", &listed(8))
        .returns("ListNodes", &listed(9))
        .returns("GetCa", &wire::GetCaResponse::default())
        .fails("UpdateNode", Status::aborted("node n3 was changed meanwhile"))
        .returns("UpdateNode", &wire::UpdateNodeResponse::default());
    let spec = r#"{"Role":"manager","Availability":"drain"}"#;
    let done = call(&fake.connect(), "POST", "/nodes/c3/update?version=7", spec).await;
    assert_eq!(done.status, StatusCode::OK, "{}", done.text);
    let requests: Vec<wire::UpdateNodeRequest> = fake.requests("UpdateNode");
    assert_eq!(requests.iter().map(|request| request.version).collect::<Vec<_>>(), [8, 9]);
}

#[tokio::test]
async fn no_update_succeeds_without_the_current_version() {
    let material = wire::MaterialListing {
        material: Some(wire::Material {
            meta: Some(wire::Meta { version: 5, ..wire::Meta::default() }),
            ..wire::Material::default()
        }),
        used_by: Vec::new(),
        in_use: Vec::new(),
    };
    let materials = wire::ListMaterialsResponse { materials: vec![material], shown: None };
    let fake = two_nodes()
        .returns("ListServices", &web(2, 7))
        .returns("ListNetworks", &wire::ListNetworksResponse::default())
        .returns("ListSecrets", &materials)
        .returns("ListConfigs", &materials);
    let cluster = fake.connect();
    let body = r#"{"TaskTemplate":{"ContainerSpec":{"Image":"a"}}}"#;
    for object in ["/swarm", "/nodes/n1", "/services/web", "/secrets/a", "/configs/a"] {
        for (query, status) in [("", 400), ("?version=x", 400), ("?version=0", 500)] {
            let error = call(&cluster, "POST", &format!("{object}/update{query}"), body).await;
            assert_eq!(error.status.as_u16(), status, "{object}{query}: {}", error.text);
            assert!(error.text.contains(if status == 400 { "version" } else { "out of sequence" }));
        }
    }
    assert_eq!(fake.calls("UpdateCluster") + fake.calls("UpdateNode"), 0);
}
