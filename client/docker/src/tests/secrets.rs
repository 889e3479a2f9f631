//! Secrets and configs, as `docker stack deploy` and Ansible change them.

use super::*;

fn found(name: &str) -> wire::ListMaterialsResponse {
    let object = wire::Material {
        id: "pwid".to_owned(),
        spec: Some(wire::MaterialSpec {
            name: name.to_owned(),
            labels: vec![label("a", "1")],
            template: false,
        }),
        versions: vec![wire::MaterialVersion { number: 1, ..wire::MaterialVersion::default() }],
        ..wire::Material::default()
    };
    wire::ListMaterialsResponse {
        materials: vec![wire::MaterialListing { material: Some(object), ..Default::default() }],
        ..wire::ListMaterialsResponse::default()
    }
}

#[tokio::test]
async fn labels_and_data_change_and_the_same_labels_do_not() {
    let fake = FakeCluster::default()
        .returns("ListSecrets", &found("pw"))
        .returns("UpdateSecret", &wire::UpdateMaterialResponse::default());
    let cluster = fake.connect();
    let secret = call(&cluster, "GET", "/secrets/pw", "").await.json();
    let path = format!("/secrets/pwid/update?version={}", secret["Version"]["Index"]);
    for spec in [
        r#"{"Name":"pw","Labels":{"a":"1"}}"#,
        r#"{"Name":"pw","Labels":{"a":"2"}}"#,
        r#"{"Name":"pw","Labels":{"a":"1"},"Data":"bmV3"}"#,
    ] {
        let done = call(&cluster, "POST", &path, spec).await;
        assert_eq!(done.status, StatusCode::OK, "{}", done.text);
    }
    let requests: Vec<wire::UpdateMaterialRequest> = fake.requests("UpdateSecret");
    assert_eq!(requests.len(), 2, "the first one changes nothing");
    let labels = requests[0].labels.clone().unwrap().labels;
    assert_eq!((labels, requests[0].data.len()), (vec![label("a", "2")], 0));
    assert_eq!((&requests[1].labels, requests[1].data.as_slice()), (&None, &b"new"[..]));
    let old = call(&cluster, "POST", "/secrets/pwid/update?version=1", "{}").await;
    assert!(old.text.contains("update out of sequence"));
}

#[tokio::test]
async fn new_labels_of_a_config_do_not_ask_for_its_newest_data() {
    let mut listed = found("site");
    listed.materials[0].material.as_mut().unwrap().versions[0].data = b"new".to_vec();
    let fake = FakeCluster::default()
        .returns("ListConfigs", &listed)
        .returns("UpdateConfig", &wire::UpdateMaterialResponse::default());
    let cluster = fake.connect();
    let config = call(&cluster, "GET", "/configs/site", "").await.json();
    let path = format!("/configs/pwid/update?version={}", config["Version"]["Index"]);
    for label in ["2", "1"] {
        let spec = format!(r#"{{"Name":"site","Labels":{{"a":"{label}"}},"Data":"bmV3"}}"#);
        assert_eq!(call(&cluster, "POST", &path, &spec).await.status, StatusCode::OK);
    }
    let requests: Vec<wire::UpdateMaterialRequest> = fake.requests("UpdateConfig");
    assert_eq!([requests[0].data.as_slice(), &requests[1].data], [&b""[..], b"new"]);
}

#[tokio::test]
async fn secrets_are_found_by_all_names_of_a_stack_at_once() {
    let cluster = FakeCluster::default().returns("ListConfigs", &found("site")).connect();
    for (filter, count) in [
        (r#"{"name":{"site":true,"other":true}}"#, 1),
        (r#"{"names":["sit"]}"#, 0),
        (r#"{"label":["a=1"]}"#, 1),
    ] {
        let filter: String = form_urlencoded::byte_serialize(filter.as_bytes()).collect();
        let path = format!("/configs?filters={filter}");
        let list = call(&cluster, "GET", &path, "").await.json();
        assert_eq!(list.as_array().unwrap().len(), count, "{filter}");
    }
    assert_eq!(call(&cluster, "GET", "/configs", "").await.json()[0]["ID"], "pwid");
}

#[tokio::test]
async fn data_that_is_not_base64_is_rejected() {
    let cluster = FakeCluster::default().connect();
    let body = r#"{"Name":"pw","Data":"not base64"}"#;
    let error = call(&cluster, "POST", "/secrets/create", body).await;
    assert_eq!(error.status, StatusCode::BAD_REQUEST);
    assert!(error.text.contains("base64"));
}
