//! Imports responses recorded from Docker 20.10 in Swarm mode.

mod data;
mod notes;

use super::*;
use crate::tests::Connect;
use axum::Router;
use axum::http::Uri;
use axum::response::IntoResponse;
use serde_json::Value;
use std::path::PathBuf;
use tokio::net::UnixListener;
use tonic::Status;
use weft_client::fake::FakeCluster;
use weft_proto::spec::ServiceSpec;
use weft_proto::{NetworkId, wire};

const RECORDED: &str = include_str!("../recorded.json");

/// Serves the recorded responses on a temporary socket. Other paths return an error.
fn docker(dir: &Path, server: &'static str) -> PathBuf {
    serve(dir, server, serde_json::from_str(RECORDED).unwrap())
}

fn serve(dir: &Path, server: &'static str, recorded: Value) -> PathBuf {
    let socket = dir.join("docker.sock");
    let listener = UnixListener::bind(&socket).unwrap();
    let response = move |uri: Uri| {
        let found = recorded.get(uri.path()).map(Value::to_string);
        async move {
            let error = || (StatusCode::NOT_FOUND, r#"{"message":"page not found"}"#);
            let response =
                found.map_or_else(|| error().into_response(), IntoResponse::into_response);
            ([("Server", server)], response)
        }
    };
    let served = axum::serve(listener, Router::new().fallback(response));
    tokio::spawn(async move { served.await });
    socket
}

fn id(n: u128) -> String {
    NetworkId::from_entropy(n).to_string()
}

fn network(n: u128, name: &str, subnet: &str) -> wire::Network {
    wire::Network {
        id: id(n),
        subnet: subnet.to_owned(),
        spec: Some(wire::NetworkSpec { name: name.to_owned(), ..wire::NetworkSpec::default() }),
        ..wire::Network::default()
    }
}

fn material(n: u128, name: &str, data: &[u8]) -> wire::Material {
    wire::Material {
        id: id(n),
        spec: Some(wire::MaterialSpec { name: name.to_owned(), ..wire::MaterialSpec::default() }),
        versions: vec![wire::MaterialVersion { number: 1, at_ms: 0, data: data.to_vec() }],
        ..wire::Material::default()
    }
}

fn listed(material: Option<wire::Material>) -> wire::ListMaterialsResponse {
    let listing =
        |material| wire::MaterialListing { material: Some(material), ..Default::default() };
    wire::ListMaterialsResponse {
        materials: material.into_iter().map(listing).collect(),
        ..wire::ListMaterialsResponse::default()
    }
}

/// An empty single-node cluster that accepts every change.
fn empty() -> FakeCluster {
    let node = wire::Node {
        id: id(90),
        description: Some(wire::NodeDescription {
            hostname: "n1".to_owned(),
            ..wire::NodeDescription::default()
        }),
        ..wire::Node::default()
    };
    let nodes = wire::ListNodesResponse { nodes: vec![node], ..wire::ListNodesResponse::default() };
    let created = |network| wire::CreateNetworkResponse { network: Some(network) };
    let config = wire::CreateMaterialResponse { material: Some(material(3, "shop_page", b"")) };
    FakeCluster::default()
        .returns("ListNodes", &nodes)
        .returns("UpdateNode", &wire::UpdateNodeResponse::default())
        .returns("CreateNetwork", &created(network(1, "shop_inner", "")))
        .returns("CreateNetwork", &created(network(2, "backend", "")))
        .returns("CreateConfig", &config)
        .fails("ListVolumes", Status::not_found("there is no volume"))
        .returns("CreateVolume", &wire::CreateVolumeResponse::default())
        .returns("CreateService", &wire::CreateServiceResponse::default())
        .returns("CreateStoppedService", &wire::CreateServiceResponse::default())
        .returns("UpdateService", &wire::UpdateServiceResponse::default())
}

fn new() -> FakeCluster {
    empty()
        .returns("ListNetworks", &wire::ListNetworksResponse::default())
        .returns("ListConfigs", &listed(None))
        .returns("ListSecrets", &listed(None))
        .returns("ListServices", &wire::ListServicesResponse::default())
}

/// A cluster with these services and all their dependencies.
fn prepared(services: Vec<wire::Service>) -> FakeCluster {
    let networks =
        vec![network(1, "shop_inner", "10.0.1.0/24"), network(2, "backend", "10.99.0.0/24")];
    let networks = wire::ListNetworksResponse { networks, ..wire::ListNetworksResponse::default() };
    let services = services.into_iter().map(|service| wire::ServiceListing {
        service: Some(service),
        ..wire::ServiceListing::default()
    });
    let services = wire::ListServicesResponse {
        services: services.collect(),
        ..wire::ListServicesResponse::default()
    };
    empty()
        .returns("ListNetworks", &networks)
        .returns("ListConfigs", &listed(Some(material(3, "shop_page", b"port 80\n"))))
        .returns("ListSecrets", &listed(Some(material(4, "shop_pw", b""))))
        .returns("ListServices", &services)
}

async fn run(fake: &FakeCluster, options: &ImportOptions) -> Vec<Imported> {
    let dir = tempfile::tempdir().unwrap();
    let socket = docker(dir.path(), "Docker/20.10.24 (linux)");
    let mut done = import_swarm(&socket, &fake.connect(), options).await.unwrap();
    done.retain(|done| done.outcome != Outcome::Note);
    done
}

fn outcomes(done: &[Imported]) -> Vec<(&str, &str, Outcome)> {
    done.iter().map(|done| (done.kind, done.name.as_str(), done.outcome)).collect()
}

fn created(fake: &FakeCluster) -> Vec<wire::ServiceSpec> {
    let requests: Vec<wire::CreateServiceRequest> = fake.requests("CreateService");
    requests.into_iter().filter_map(|request| request.spec).collect()
}

#[tokio::test]
async fn a_first_import_creates_what_it_can_and_explains_the_rest() {
    let fake = new();
    let done = run(&fake, &ImportOptions::default()).await;
    let expected = [
        ("node", "n1", Outcome::Updated),
        ("network", "shop_inner", Outcome::Created),
        ("network", "backend", Outcome::Created),
        ("config", "shop_page", Outcome::Created),
        ("secret", "shop_pw", Outcome::Waits),
        ("service", "old", Outcome::Waits),
        ("service", "agent", Outcome::Created),
        ("service", "shop_web", Outcome::Waits),
        ("volume", "shop_db", Outcome::Created),
        ("service", "shop_db", Outcome::Created),
        ("service", "job", Outcome::Created),
    ];
    assert_eq!(outcomes(&done), expected, "{done:#?}");
    let command = "weft secret create --label com.docker.stack.namespace=shop shop_pw FILE";
    assert_eq!(done[4].command.as_deref(), Some(command));
    assert_eq!(done[5].details, "create first: shop_pw");

    let networks: Vec<wire::CreateNetworkRequest> = fake.requests("CreateNetwork");
    let network = networks[1].spec.clone().unwrap();
    assert_eq!((&*network.subnet, network.attachable), ("10.99.0.0/24", true));
    let configs: Vec<wire::CreateMaterialRequest> = fake.requests("CreateConfig");
    assert_eq!(configs[0].data, b"port 80\n");
    let volumes: Vec<wire::CreateVolumeRequest> = fake.requests("CreateVolume");
    assert_eq!(volumes[0].spec.as_ref().unwrap().options.len(), 3);
    let [agent, db] = created(&fake).try_into().unwrap();
    let task = agent.task.unwrap();
    assert!(task.networks.is_empty() && task.options.unwrap().host_network);
    assert_eq!(db.name, "shop_db");
    assert_eq!(db.task.unwrap().networks[0].network_id, id(1));
    let jobs: Vec<wire::CreateServiceRequest> = fake.requests("CreateStoppedService");
    assert_eq!(jobs[0].spec.as_ref().unwrap().name, "job", "it would run again");
}

#[tokio::test]
async fn a_dry_run_reports_the_same_and_changes_nothing() {
    let (real, dry) = (new(), new());
    let options = ImportOptions { dry_run: true, ..ImportOptions::default() };
    let done = run(&dry, &options).await;
    assert_eq!(done, run(&real, &ImportOptions::default()).await);
    for call in [
        "UpdateNode",
        "CreateNetwork",
        "CreateConfig",
        "CreateVolume",
        "CreateService",
        "CreateStoppedService",
    ] {
        assert_eq!(dry.calls(call), 0, "{call}");
        assert!(real.calls(call) > 0, "{call}");
    }
}

/// Returns a service as the cluster stores it.
fn stored(mut spec: wire::ServiceSpec, stopped: bool) -> wire::Service {
    for file in &mut spec.task.as_mut().unwrap().files {
        file.version = 1;
        if !file.target.starts_with('/') {
            file.target = format!("/run/secrets/{}", file.target);
        }
    }
    let spec = ServiceSpec::try_from(spec).unwrap();
    wire::Service { id: id(50), spec: Some((&spec).into()), stopped, ..wire::Service::default() }
}

fn only(name: &str) -> ImportOptions {
    ImportOptions { only: vec![name.to_owned()], ..ImportOptions::default() }
}

#[tokio::test]
async fn a_second_import_changes_nothing() {
    let first = prepared(Vec::new());
    run(&first, &ImportOptions::default()).await;
    let made = created(&first);
    let names: Vec<&str> = made.iter().map(|spec| spec.name.as_str()).collect();
    assert_eq!(names, ["old", "agent", "shop_web", "shop_db"]);
    let web = &made[2];
    assert_eq!(web.ports[0].published, 30000, "as Swarm chose it");
    let node = format!("node.id!={}", id(90));
    assert_eq!(made[0].task.as_ref().unwrap().constraints, [node]);

    for spec in made {
        let name = spec.name.clone();
        let second = prepared(vec![stored(spec, false)]);
        let done = run(&second, &only(&name)).await;
        let same = done.iter().all(|done| {
            // The fake stores neither node labels nor volumes.
            ["node", "volume"].contains(&done.kind) || done.outcome == Outcome::Same
        });
        assert!(same && done.len() > 1, "{done:#?}");
    }
}

#[tokio::test]
async fn an_unchanged_job_is_not_reported_as_updated() {
    let first = prepared(Vec::new());
    run(&first, &only("job")).await;
    let mut requests: Vec<wire::CreateServiceRequest> = first.requests("CreateStoppedService");
    let mut spec = requests.remove(0).spec.unwrap();
    // As the managers fill it in.
    spec.task.as_mut().unwrap().restart = Some((&weft_proto::defaults::JOB_RESTART).into());
    let done = run(&prepared(vec![stored(spec, true)]), &only("job")).await;
    assert_eq!(done.last().unwrap().outcome, Outcome::Same, "{done:#?}");
}

#[tokio::test]
async fn a_stopped_service_follows_swarm_and_a_running_one_does_not() {
    let first = prepared(Vec::new());
    run(&first, &only("shop_web")).await;
    let mut spec = created(&first).remove(0);
    // As if it had changed in Swarm since.
    spec.task.as_mut().unwrap().env = vec!["MODE=test".to_owned()];
    spec.replicated = Some(wire::ReplicatedMode { replicas: 7 });
    for (stopped, outcome, calls) in [(true, Outcome::Updated, 1), (false, Outcome::Kept, 0)] {
        let fake = prepared(vec![stored(spec.clone(), stopped)]);
        let done = run(&fake, &only("shop_web")).await;
        let last = done.last().unwrap();
        assert_eq!(last.outcome, outcome);
        assert!(last.details.contains("Env, Replicas"), "{}", last.details);
        assert_eq!(fake.calls("UpdateService"), calls);
    }
}

#[tokio::test]
async fn a_stack_is_selected_by_name_and_an_unknown_name_lists_the_known_ones() {
    let fake = new();
    let done = run(&fake, &only("shop")).await;
    let names = outcomes(&done);
    assert!(names.contains(&("service", "shop_db", Outcome::Created)));
    assert!(!names.iter().any(|(_, name, _)| ["backend", "job"].contains(name)));

    let dir = tempfile::tempdir().unwrap();
    let socket = docker(dir.path(), "Docker/20.10.24 (linux)");
    let error =
        import_swarm(&socket, &fake.connect(), &only("shpo")).await.unwrap_err().to_string();
    assert!(error.contains("no service or stack shpo") && error.contains("shop_web"));
}

#[tokio::test]
async fn importing_from_wefts_own_socket_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let socket = docker(dir.path(), "Weft/0.1.0 (linux)");
    let error = import_swarm(&socket, &new().connect(), &ImportOptions::default()).await;
    assert!(error.unwrap_err().to_string().contains("served by Weft"));
}
