//! Replays the requests of third-party tools, and checks the response fields that they read.

use super::docker_cli::TestServer;
use super::services::{WEB, cluster_with_web, query, task};
use super::*;
use serde_json::json;

const NODE: &str = "n1id";

/// Two nodes, and a service with one running task.
fn cluster() -> FakeCluster {
    let mut running = task("t1", 1, "httpd");
    running.addresses =
        vec![wire::TaskAddress { network_id: "net".to_owned(), addr: "10.0.1.5".to_owned() }];
    let tasks = wire::ListTasksResponse {
        tasks: vec![running],
        nodes: vec![node(NODE, "n1")],
        ..wire::ListTasksResponse::default()
    };
    let nodes = wire::ListNodesResponse {
        nodes: vec![node(NODE, "n1")],
        ..wire::ListNodesResponse::default()
    };
    cluster_with_web()
        .returns("ListTasks", &tasks)
        .returns("ListNodes", &nodes)
        .returns("Info", &wire::InfoResponse::default())
        .returns("GetCa", &wire::GetCaResponse::default())
        .returns("UpdateService", &wire::UpdateServiceResponse::default())
}

async fn read(cluster: &Cluster, path: &str) -> Value {
    let response = call(cluster, "GET", path, "").await;
    assert_eq!(response.status, StatusCode::OK, "{path}: {}", response.text);
    response.json()
}

#[tokio::test]
async fn traefik_finds_the_addresses_of_tasks_and_of_services() {
    let cluster = cluster().connect();
    // Up to release 3.6.0 it uses the oldest API version, whatever the server reports.
    for version in ["/v1.24", "/v1.44"] {
        let get = async |path: String| read(&cluster, &format!("{version}{path}")).await;
        get("/version".to_owned()).await;
        let service = get("/services".to_owned()).await[0].clone();
        assert_eq!(service["Spec"]["Labels"]["traefik.enable"], "true");
        assert_eq!(service["Spec"]["EndpointSpec"]["Mode"], "vip");
        let vip = &service["Endpoint"]["VirtualIPs"][0];
        assert_eq!(vip["Addr"], "10.0.1.2/24");
        let filter = query(r#"{"scope":{"swarm":true}}"#);
        let networks = get(format!("/networks?filters={filter}")).await;
        assert_eq!(networks[0]["Id"], vip["NetworkID"]);
        let filter = json!({"service": {WEB: true}, "desired-state": {"running": true}});
        let filter = query(&filter.to_string());
        let task = get(format!("/tasks?filters={filter}")).await[0].clone();
        assert_eq!(task["Status"]["State"], "running");
        let attachment = &task["NetworksAttachments"][0];
        assert_eq!(attachment["Network"]["ID"], networks[0]["Id"]);
        assert_eq!(attachment["Addresses"][0], "10.0.1.5/24");
        let node = get(format!("/nodes/{}", task["NodeID"].as_str().unwrap())).await;
        assert_eq!(node["Status"]["Addr"], "192.0.2.1");
    }
}

#[tokio::test]
async fn swarm_cronjob_starts_a_job_by_a_forced_update() {
    let fake = cluster();
    let cluster = fake.connect();
    let filter = query(r#"{"name":{"web":true}}"#);
    let mut service = read(&cluster, &format!("/v1.41/services?filters={filter}")).await[0].clone();
    read(&cluster, "/v1.41/nodes").await;
    let filter = query(&json!({"service": {WEB: true}}).to_string());
    read(&cluster, &format!("/v1.41/tasks?filters={filter}")).await;
    let index = service["Version"]["Index"].as_u64().unwrap();
    service["Spec"]["Mode"]["Replicated"]["Replicas"] = 1.into();
    service["Spec"]["TaskTemplate"]["ForceUpdate"] = index.into();
    let path = format!("/v1.41/services/{WEB}/update?registryAuthFrom=spec&version={index}");
    let done = call(&cluster, "POST", &path, &service["Spec"].to_string()).await;
    assert_eq!(done.status, StatusCode::OK, "{}", done.text);
    let requests: Vec<wire::UpdateServiceRequest> = fake.requests("UpdateService");
    let spec = requests[0].spec.clone().unwrap();
    assert_eq!(spec.task.unwrap().force_update, index);
    assert_eq!(spec.replicated.unwrap().replicas, 1);
}

#[tokio::test]
async fn shepherd_compares_images_before_and_after_an_update() {
    let server = TestServer::start(cluster().connect());
    let version = server.docker(&["version", "-f", "{{.Server.Version}}"]).await;
    assert!(version.as_str() > "17.05", "{version}");
    let names = ["service", "ls", "--quiet", "--filter", "label=traefik.enable"];
    let names = server.docker(&[&names[..], &["--format", "{{.Name}}"]].concat()).await;
    assert_eq!(names.trim(), "web");
    for spec in ["Spec", "PreviousSpec"] {
        let image = format!("{{{{.{spec}.TaskTemplate.ContainerSpec.Image}}}}");
        let image = server.docker(&["service", "inspect", "web", "-f", &image]).await;
        assert_eq!(image.trim(), "weft.local/process", "{spec}");
    }
}

#[tokio::test]
async fn terraform_finds_the_mode_of_an_endpoint_and_no_containers_to_wait_for() {
    let cluster = cluster().connect();
    let service = read(&cluster, &format!("/v1.41/services/{WEB}?insertDefaults=false")).await;
    assert_eq!(service["Endpoint"]["Spec"]["Mode"], "vip");
    let filter = query(&json!({"service": {"web": true}}).to_string());
    let task = read(&cluster, &format!("/v1.41/tasks?filters={filter}")).await[0].clone();
    assert_eq!(task["Status"]["ContainerStatus"]["ContainerID"], "");
    let removed = call(&cluster, "GET", "/v1.41/containers/x/json", "").await;
    assert_eq!(removed.status, StatusCode::NOT_FOUND);
    assert!(removed.text.contains("No such container"), "{}", removed.text);
}
