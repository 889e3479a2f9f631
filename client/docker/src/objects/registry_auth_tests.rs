use super::*;
use crate::tests::Connect;
use base64::engine::general_purpose::URL_SAFE;
use tonic::Status;
use weft_client::fake::FakeCluster;
use weft_proto::object::Feature;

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

/// A cluster whose node `n1` has these features.
fn cluster(features: &[Feature]) -> FakeCluster {
    let description = wire::NodeDescription {
        hostname: "n1".to_owned(),
        features: features.iter().map(|feature| feature.name().to_owned()).collect(),
        ..wire::NodeDescription::default()
    };
    let nodes = vec![wire::Node { description: Some(description), ..wire::Node::default() }];
    FakeCluster::default()
        .returns("ListNodes", &wire::ListNodesResponse { nodes, ..Default::default() })
}

/// Returns the login that the spec gets, and the warnings.
async fn send(
    fake: &FakeCluster,
    headers: &HeaderMap,
) -> Result<(Option<wire::RegistryCredentials>, Vec<String>)> {
    let mut spec = spec();
    let warnings = attach(&fake.connect(), headers, &mut spec).await?;
    Ok((spec.task.unwrap().image.unwrap().login, warnings))
}

const PASSWORD: &str = r#"{"username":"ci","password":"pw","serveraddress":"x"}"#;

#[tokio::test]
async fn credentials_go_with_their_service_and_replace_no_others() {
    let of_one_stack = FakeCluster::default().fails("ListNodes", Status::permission_denied("no"));
    for fake in [cluster(&Feature::ALL), of_one_stack] {
        for (header, expected) in [
            (PASSWORD, Credentials::basic("ci", "pw")),
            (r#"{"identitytoken":"t","serveraddress":"x"}"#, Credentials::token("t")),
        ] {
            let sent = send(&fake, &headers(header)).await.unwrap();
            assert_eq!(sent, (Some(expected.into()), Vec::new()));
        }
        assert_eq!(fake.calls("UpdateSecret") + fake.calls("CreateSecret"), 0);
    }
}

#[tokio::test]
async fn with_an_older_node_credentials_are_stored_for_the_whole_registry() {
    let fake = cluster(&[])
        .fails("UpdateSecret", Status::not_found("no such secret"))
        .returns("CreateSecret", &wire::CreateMaterialResponse::default());
    let (login, warnings) = send(&fake, &headers(PASSWORD)).await.unwrap();
    assert!(login.is_none() && warnings[0].contains("n1 runs an older release"), "{warnings:?}");
    let requests: Vec<wire::CreateMaterialRequest> = fake.requests("CreateSecret");
    let (created, text) = (requests[0].spec.clone().unwrap(), &requests[0].data);
    assert_eq!(created.name, "registry.registry.example_5000");
    assert_eq!(created.labels[0].value, "registry.example:5000");
    assert_eq!(text, br#"{"password":"pw","username":"ci"}"#);
}

#[tokio::test]
async fn a_short_lived_token_is_only_a_warning() {
    let token = headers(r#"{"registrytoken":"t"}"#);
    let (login, warnings) = send(&FakeCluster::default(), &token).await.unwrap();
    assert!(login.is_none() && warnings[0].contains("weft registry login"), "{warnings:?}");
}

#[tokio::test]
async fn nothing_is_sent_without_credentials() {
    let fake = FakeCluster::default();
    for headers in [HeaderMap::new(), headers("{}"), headers(r#"{"username":""}"#)] {
        assert_eq!(send(&fake, &headers).await.unwrap(), (None, Vec::new()));
    }
    assert!(send(&fake, &headers("x")).await.is_err());
}
