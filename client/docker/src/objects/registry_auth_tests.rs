use super::*;
use crate::tests::Connect;
use base64::engine::general_purpose::URL_SAFE;
use weft_client::fake::FakeCluster;

fn spec() -> wire::ServiceSpec {
    let image = wire::Image {
        reference: "registry.example:5000/app:1".to_owned(),
        ..wire::Image::default()
    };
    wire::ServiceSpec {
        task: Some(wire::TaskSpec { image: Some(image), ..wire::TaskSpec::default() }),
        ..wire::ServiceSpec::default()
    }
}

fn headers(login: &str) -> HeaderMap {
    let value = URL_SAFE.encode(login).parse().unwrap();
    HeaderMap::from_iter([(HEADER.parse().unwrap(), value)])
}

#[tokio::test]
async fn credentials_are_stored_for_the_registry_of_the_image() {
    let fake = FakeCluster::default()
        .fails("UpdateSecret", Status::not_found("no such secret"))
        .returns("CreateSecret", &wire::CreateMaterialResponse::default());
    let login = headers(r#"{"username":"ci","password":"pw","serveraddress":"x"}"#);
    let warnings = store_from_headers(&fake.connect(), &login, &spec()).await.unwrap();
    assert!(warnings.is_empty());
    let requests: Vec<wire::CreateMaterialRequest> = fake.requests("CreateSecret");
    let (created, text) = (requests[0].spec.clone().unwrap(), &requests[0].data);
    assert_eq!(created.name, "registry.registry.example_5000");
    assert_eq!(created.labels[0].value, "registry.example:5000");
    assert_eq!(text, br#"{"password":"pw","username":"ci"}"#);
}

#[tokio::test]
async fn an_identity_token_is_stored_instead_of_a_password() {
    let fake =
        FakeCluster::default().returns("UpdateSecret", &wire::UpdateMaterialResponse::default());
    let login = headers(r#"{"identitytoken":"t","serveraddress":"x"}"#);
    let warnings = store_from_headers(&fake.connect(), &login, &spec()).await.unwrap();
    assert!(warnings.is_empty(), "{warnings:?}");
    let requests: Vec<wire::UpdateMaterialRequest> = fake.requests("UpdateSecret");
    assert_eq!(requests[0].data, br#"{"identitytoken":"t"}"#);
}

#[tokio::test]
async fn credentials_that_cannot_be_stored_are_only_a_warning() {
    let error = Status::permission_denied("you are limited to stack shop");
    let fake = FakeCluster::default().fails("UpdateSecret", error);
    let login = headers(r#"{"username":"ci","password":"pw"}"#);
    let warnings = store_from_headers(&fake.connect(), &login, &spec()).await.unwrap();
    assert!(warnings[0].contains("limited to stack shop"), "{warnings:?}");
    let token = headers(r#"{"registrytoken":"t"}"#);
    let warnings = store_from_headers(&fake.connect(), &token, &spec()).await.unwrap();
    assert!(warnings[0].contains("weft registry login"), "{warnings:?}");
}

#[tokio::test]
async fn nothing_is_stored_without_credentials() {
    let cluster = FakeCluster::default().connect();
    for headers in [HeaderMap::new(), headers("{}"), headers(r#"{"username":""}"#)] {
        assert!(store_from_headers(&cluster, &headers, &spec()).await.unwrap().is_empty());
    }
    assert!(store_from_headers(&cluster, &headers("x"), &spec()).await.is_err());
}
