//! Tests stacks that the Docker CLI deploys.

use super::docker_cli::TestServer;
use super::*;
use std::fs;
use tonic::Status;
use weft_proto::spec::ServiceSpec;

const STACK: &str = r#"
version: "3.8"
services:
  web:
    image: registry.example/site:1
    command: [httpd, -f]
    environment: {MODE: live, LEVEL: "3"}
    ports: ["8080:80"]
    networks: [inner]
    secrets: [pw]
    configs: [{source: site, target: /etc/site.conf, mode: 0440}]
    volumes: ["data:/data", "/srv:/srv:ro"]
    healthcheck: {test: "wget -q -O - localhost", interval: 5s}
    labels: {tier: front}
    deploy:
      replicas: 2
      labels: {traefik.enable: "true"}
      placement: {constraints: [node.role==worker]}
      update_config: {parallelism: 2, delay: 1s, order: start-first}
      resources: {limits: {cpus: "0.5", memory: 64M}}
networks: {inner: {}}
secrets: {pw: {file: pw}}
configs: {site: {file: site}}
volumes: {data: {}}
"#;

fn material(id: &str, name: &str) -> wire::ListMaterialsResponse {
    let object = wire::Material {
        id: id.to_owned(),
        spec: Some(wire::MaterialSpec {
            name: name.to_owned(),
            labels: vec![label("com.docker.stack.namespace", "shop")],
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

/// A cluster with the network, the secret and the config of the stack.
fn prepared(services: &wire::ListServicesResponse) -> FakeCluster {
    with_files(services).returns("CreateService", &wire::CreateServiceResponse::default())
}

fn with_files(services: &wire::ListServicesResponse) -> FakeCluster {
    let network = wire::Network {
        id: id(1),
        subnet: "10.0.1.0/24".to_owned(),
        spec: Some(wire::NetworkSpec {
            name: "shop_inner".to_owned(),
            labels: vec![label("com.docker.stack.namespace", "shop")],
            ..wire::NetworkSpec::default()
        }),
        ..wire::Network::default()
    };
    let networks = wire::ListNetworksResponse {
        networks: vec![network],
        ..wire::ListNetworksResponse::default()
    };
    two_nodes()
        .returns("ListNetworks", &networks)
        .returns("ListSecrets", &material(&id(2), "shop_pw"))
        .returns("ListConfigs", &material(&id(3), "shop_site"))
        .returns("UpdateSecret", &wire::UpdateMaterialResponse::default())
        .returns("UpdateConfig", &wire::UpdateMaterialResponse::default())
        .returns("ListServices", services)
        .returns("UpdateService", &wire::UpdateServiceResponse::default())
}

fn id(n: u128) -> String {
    weft_proto::NetworkId::from_entropy(n).to_string()
}

async fn deploy(fake: &FakeCluster) {
    let server = TestServer::start(fake.connect());
    let dir = server.dir.path();
    for (file, text) in [("stack.yaml", STACK), ("pw", "hunter2"), ("site", "port 80")] {
        fs::write(dir.join(file), text).unwrap();
    }
    let file = dir.join("stack.yaml").display().to_string();
    let words = ["stack", "deploy", "--resolve-image", "never", "-c", &file, "shop"];
    server.docker(&words).await;
}

/// Returns the spec as the cluster stores it: with the network's ID, and the paths and versions of
/// files.
fn stored(mut spec: wire::ServiceSpec) -> ServiceSpec {
    let task = spec.task.as_mut().unwrap();
    for network in &mut task.networks {
        network.network_id = id(1);
    }
    for file in &mut task.files {
        file.version = 1;
        if !file.target.starts_with('/') {
            file.target = format!("/run/secrets/{}", file.target);
        }
    }
    spec.try_into().unwrap()
}

#[tokio::test]
async fn a_stack_that_is_deployed_again_changes_nothing() {
    let first = prepared(&wire::ListServicesResponse::default());
    deploy(&first).await;
    let requests: Vec<wire::CreateServiceRequest> = first.requests("CreateService");
    let created = stored(requests[0].spec.clone().unwrap());
    assert_eq!(created.name.as_str(), "shop_web");
    assert_eq!(created.labels["com.docker.stack.namespace"], "shop");
    assert_eq!(created.task.options.labels["tier"], "front");
    assert_eq!(created.task.networks[0].aliases[0].as_str(), "web");
    assert_eq!((created.task.files.len(), created.task.mounts.len()), (2, 2));
    assert_eq!(created.task.limits.nano_cpus, 500_000_000);

    let service =
        wire::Service { id: id(4), spec: Some((&created).into()), ..wire::Service::default() };
    let services = wire::ListServicesResponse {
        services: vec![wire::ServiceListing {
            service: Some(service),
            ..wire::ServiceListing::default()
        }],
        ..wire::ListServicesResponse::default()
    };
    let second = prepared(&services);
    deploy(&second).await;
    let requests: Vec<wire::UpdateServiceRequest> = second.requests("UpdateService");
    let mut again = stored(requests[0].spec.clone().unwrap());
    again.keep_network_order_of(&created);
    assert_eq!(again.written_like(&created), created);
}

#[tokio::test]
async fn objects_of_a_concurrent_deployment_of_the_stack_count_as_created() {
    let mut services = services::web(2, 7);
    let service = services.services[0].service.as_mut().unwrap();
    let spec = service.spec.as_mut().unwrap();
    spec.labels = vec![label("com.docker.stack.namespace", "shop")];
    let taken = || Status::already_exists("there is one of this name");
    let fake = with_files(&services)
        .fails("CreateService", taken())
        .fails("CreateNetwork", taken())
        .fails("CreateSecret", taken());
    let cluster = fake.connect();
    let service = call(&cluster, "GET", "/services/web", "").await.json();
    let mut other = service["Spec"].clone();
    other["Mode"]["Replicated"]["Replicas"] = 9.into();
    let named = |name: &str, stack: &str| {
        serde_json::json!({
            "Name": name, "Driver": null, "Labels": {"com.docker.stack.namespace": stack}, "Data": "YQ=="
        })
    };
    let network = |stack| {
        let mut network = named("shop_inner", stack);
        network["Driver"] = "overlay".into();
        network.as_object_mut().unwrap().remove("Data");
        network
    };
    for (path, body, status) in [
        ("/services/create", service["Spec"].clone(), StatusCode::CREATED),
        ("/services/create", other, StatusCode::CONFLICT),
        ("/networks/create", network("shop"), StatusCode::CREATED),
        ("/networks/create", network("blog"), StatusCode::CONFLICT),
        ("/secrets/create", named("shop_pw", "shop"), StatusCode::CREATED),
        ("/secrets/create", named("shop_pw", "blog"), StatusCode::CONFLICT),
    ] {
        let response = call(&cluster, "POST", path, &body.to_string()).await;
        assert_eq!(response.status, status, "{body}: {}", response.text);
    }
    let changed: Vec<wire::UpdateMaterialRequest> = fake.requests("UpdateSecret");
    assert_eq!((changed.len(), changed[0].data.as_slice()), (1, &b"a"[..]));
}

#[tokio::test]
async fn a_stack_is_removed_without_errors() {
    let network = wire::RemoveNetworkResponse::default();
    let fake = prepared(&wire::ListServicesResponse::default())
        .fails("RemoveNetwork", Status::failed_precondition("still stopping"))
        .returns("RemoveNetwork", &network)
        .returns("RemoveSecret", &wire::RemoveMaterialResponse::default())
        .returns("RemoveConfig", &wire::RemoveMaterialResponse::default());
    let server = TestServer::start(fake.connect());
    server.docker(&["stack", "rm", "shop"]).await;
    let removed: Vec<wire::RemoveNetworkRequest> = fake.requests("RemoveNetwork");
    assert_eq!((removed.len(), removed[0].target.as_str()), (2, id(1).as_str()));
    assert_eq!(fake.requests::<wire::RemoveMaterialRequest>("RemoveSecret").len(), 1);
}
