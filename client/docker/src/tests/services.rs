//! Tests requests about services and their tasks.

use super::*;
use tonic::Status;
use weft_proto::task_state::{DesiredState, TaskState};

pub(super) const WEB: &str = "4zv3k7c1m0b9x8w2q5t6r7y8u";

/// A service with this many replicas. `version` is its stored version, and that of its spec.
pub(super) fn web(replicas: u32, version: u64) -> wire::ListServicesResponse {
    let spec = wire::ServiceSpec {
        name: "web".to_owned(),
        labels: vec![label("traefik.enable", "true")],
        replicated: Some(wire::ReplicatedMode { replicas }),
        schedule: "kept".to_owned(),
        prefer: "node".to_owned(),
        task: Some(wire::TaskSpec {
            command: vec!["httpd".to_owned()],
            ..wire::TaskSpec::default()
        }),
        ..wire::ServiceSpec::default()
    };
    let service = wire::Service {
        id: WEB.to_owned(),
        meta: Some(wire::Meta { version, ..wire::Meta::default() }),
        spec: Some(spec),
        vips: vec![wire::VirtualIp { network_id: "net".to_owned(), addr: "10.0.1.2".to_owned() }],
        ..wire::Service::default()
    };
    wire::ListServicesResponse {
        services: vec![wire::ServiceListing {
            service: Some(service),
            running: 1,
            wanted: replicas,
            completed: 0,
            in_use: None,
        }],
        ..wire::ListServicesResponse::default()
    }
}

fn networks() -> wire::ListNetworksResponse {
    let network = wire::Network {
        id: "net".to_owned(),
        subnet: "10.0.1.0/24".to_owned(),
        spec: Some(wire::NetworkSpec {
            name: "shop_default".to_owned(),
            ..wire::NetworkSpec::default()
        }),
        ..wire::Network::default()
    };
    wire::ListNetworksResponse { networks: vec![network], ..wire::ListNetworksResponse::default() }
}

pub(super) fn cluster_with_web() -> FakeCluster {
    FakeCluster::default().returns("ListServices", &web(2, 7)).returns("ListNetworks", &networks())
}

pub(super) fn query(filters: &str) -> String {
    form_urlencoded::byte_serialize(filters.as_bytes()).collect()
}

#[tokio::test]
async fn services_are_filtered_as_in_swarm_mode() {
    let cluster = cluster_with_web().connect();
    for (filters, found) in [
        (r#"{"name":{"we":true}}"#, 1),
        (r#"{"name":{"eb":true}}"#, 0),
        (r#"{"label":["traefik.enable=true"]}"#, 1),
        (r#"{"label":["traefik.enable=no"]}"#, 0),
        (r#"{"mode":["global"]}"#, 0),
        (r#"{"id":["4zv3"],"mode":["replicated"]}"#, 1),
    ] {
        let path = format!("/v1.41/services?status=true&filters={}", query(filters));
        let services = call(&cluster, "GET", &path, "").await.json();
        assert_eq!(services.as_array().unwrap().len(), found, "{filters}");
    }
    let all = call(&cluster, "GET", "/services?status=1", "").await.json();
    assert_eq!(all[0]["ServiceStatus"]["DesiredTasks"], 2);
    assert_eq!(all[0]["Endpoint"]["VirtualIPs"][0]["Addr"], "10.0.1.2/24");
    let one = call(&cluster, "GET", "/services/web", "").await.json();
    assert_eq!(one["Spec"]["Name"], "web");
    assert_eq!(one.get("ServiceStatus"), None);
}

#[tokio::test]
async fn an_update_succeeds_while_a_rolling_update_changes_the_service() {
    let mut progressed = web(2, 8);
    progressed.services[0].service.as_mut().unwrap().spec_version = 7;
    let fake = cluster_with_web()
        .returns("ListServices", &web(2, 7))
        .returns("ListServices", &progressed)
        .fails("UpdateService", Status::aborted("changed meanwhile"))
        .returns("UpdateService", &wire::UpdateServiceResponse::default());
    let cluster = fake.connect();
    let mut service = call(&cluster, "GET", "/services/web", "").await.json();
    service["Spec"]["Mode"]["Replicated"]["Replicas"] = 5.into();
    let version = &service["Version"]["Index"];
    let path = format!("/services/web/update?version={version}&registryAuthFrom=spec");
    let done = call(&cluster, "POST", &path, &service["Spec"].to_string()).await;
    assert_eq!(done.status, StatusCode::OK, "{}", done.text);
    assert_eq!(done.json()["Warnings"], serde_json::json!([]));
    let requests: Vec<wire::UpdateServiceRequest> = fake.requests("UpdateService");
    let versions: Vec<u64> = requests.iter().map(|request| request.version).collect();
    assert_eq!(versions, [7, 8]);
    let spec = requests[1].spec.as_ref().unwrap();
    assert_eq!(spec.replicated.unwrap().replicas, 5);
    assert_eq!(spec.schedule, "kept", "Docker's form cannot say it");
    assert_eq!(spec.prefer, "node");
}

#[tokio::test]
async fn a_stopped_service_has_no_replicas_and_keeps_their_number() {
    let mut stored = web(3, 7);
    stored.services[0].service.as_mut().unwrap().stopped = true;
    let fake = FakeCluster::default()
        .returns("ListServices", &stored)
        .returns("ListNetworks", &networks())
        .returns("UpdateService", &wire::UpdateServiceResponse::default());
    let cluster = fake.connect();
    let mut service = call(&cluster, "GET", "/services/web", "").await.json();
    assert_eq!(service["Spec"]["Mode"]["Replicated"]["Replicas"], 0);
    assert_eq!(service["UpdateStatus"]["State"], "completed");
    let path = format!("/services/web/update?version={}", service["Version"]["Index"]);
    for (sent, replicas) in [(0, 3), (5, 5)] {
        service["Spec"]["Mode"]["Replicated"]["Replicas"] = sent.into();
        let done = call(&cluster, "POST", &path, &service["Spec"].to_string()).await;
        assert_eq!(done.status, StatusCode::OK, "{}", done.text);
        let requests: Vec<wire::UpdateServiceRequest> = fake.requests("UpdateService");
        let spec = requests.last().unwrap().spec.as_ref().unwrap();
        assert_eq!(spec.replicated.unwrap().replicas, replicas);
    }
}

#[tokio::test]
async fn a_network_that_is_sent_by_name_keeps_its_fixed_address() {
    let mut stored = web(2, 7);
    let service = stored.services[0].service.as_mut().unwrap();
    let task = service.spec.as_mut().unwrap().task.as_mut().unwrap();
    task.networks = vec![wire::NetworkAttachment {
        network_id: "net".to_owned(),
        address: "10.0.1.9".to_owned(),
        ..wire::NetworkAttachment::default()
    }];
    let fake = FakeCluster::default()
        .returns("ListServices", &stored)
        .returns("ListNetworks", &networks())
        .returns("UpdateService", &wire::UpdateServiceResponse::default());
    let cluster = fake.connect();
    let mut service = call(&cluster, "GET", "/services/web", "").await.json();
    service["Spec"]["TaskTemplate"]["Networks"][0]["Target"] = "shop_default".into();
    let version = &service["Version"]["Index"];
    let path = format!("/services/web/update?version={version}");
    let done = call(&cluster, "POST", &path, &service["Spec"].to_string()).await;
    assert_eq!(done.status, StatusCode::OK, "{}", done.text);
    let requests: Vec<wire::UpdateServiceRequest> = fake.requests("UpdateService");
    let task = requests[0].spec.as_ref().unwrap().task.as_ref().unwrap();
    assert_eq!(task.networks[0].address, "10.0.1.9");
}

#[tokio::test]
async fn an_updated_service_stays_in_the_network_of_its_owner() {
    let mut stored = web(1, 7);
    let spec = stored.services[0].service.as_mut().unwrap().spec.as_mut().unwrap();
    let task = spec.task.as_mut().unwrap();
    let owner = wire::NetworkOwner { service: "vpn".to_owned(), healthy: true };
    task.networks.clear();
    task.options.get_or_insert_default().network_owner = Some(owner.clone());
    let fake = FakeCluster::default()
        .returns("ListServices", &stored)
        .returns("ListNetworks", &networks())
        .returns("UpdateService", &wire::UpdateServiceResponse::default());
    let cluster = fake.connect();
    let mut service = call(&cluster, "GET", "/services/web", "").await.json();
    let container = &mut service["Spec"]["TaskTemplate"]["ContainerSpec"];
    (container["Env"], container["ReadOnly"]) = (serde_json::json!(["A=2"]), true.into());
    let path = format!("/services/web/update?version={}", service["Version"]["Index"]);
    let done = call(&cluster, "POST", &path, &service["Spec"].to_string()).await;
    assert_eq!(done.status, StatusCode::OK, "{}", done.text);
    let requests: Vec<wire::UpdateServiceRequest> = fake.requests("UpdateService");
    let task = requests[0].spec.clone().unwrap().task.unwrap();
    assert_eq!(task.env, ["A=2"]);
    assert_eq!(task.options.unwrap().network_owner, Some(owner));
}

#[tokio::test]
async fn an_update_of_a_concurrently_changed_spec_is_rejected_unless_both_changes_agree() {
    let fake = cluster_with_web().returns("ListServices", &web(3, 9));
    let cluster = fake.connect();
    let service = call(&cluster, "GET", "/services/web", "").await.json();
    let path = format!("/services/web/update?version={}", service["Version"]["Index"]);
    let error = call(&cluster, "POST", &path, &service["Spec"].to_string()).await;
    assert_eq!(error.status, StatusCode::INTERNAL_SERVER_ERROR);
    assert!(error.text.contains("update out of sequence"));
    let without = call(&cluster, "POST", "/services/web/update", "{}").await;
    assert_eq!(without.status, StatusCode::BAD_REQUEST);

    // Two clients make the same change concurrently, as two deployments of a stack do.
    let mut spec = service["Spec"].clone();
    spec["Mode"]["Replicated"]["Replicas"] = 3.into();
    let done = call(&cluster, "POST", &path, &spec.to_string()).await;
    assert_eq!(done.status, StatusCode::OK, "{}", done.text);
    assert!(fake.requests::<wire::UpdateServiceRequest>("UpdateService").is_empty());
}

#[tokio::test]
async fn a_rollback_ignores_the_spec_that_comes_with_it() {
    let fake =
        cluster_with_web().returns("RollbackService", &wire::RollbackServiceResponse::default());
    let cluster = fake.connect();
    let service = call(&cluster, "GET", "/services/web", "").await.json();
    let version = &service["Version"]["Index"];
    let path = format!("/services/web/update?version={version}&rollback=previous");
    let done = call(&cluster, "POST", &path, &service["Spec"].to_string()).await;
    assert_eq!(done.status, StatusCode::OK, "{}", done.text);
    let requests: Vec<wire::RollbackServiceRequest> = fake.requests("RollbackService");
    assert_eq!((requests[0].target.as_str(), requests[0].version), (WEB, 7));
}

#[tokio::test]
async fn an_unnamed_service_gets_a_name_and_ignored_settings_get_warnings() {
    let fake =
        FakeCluster::default().returns("CreateService", &wire::CreateServiceResponse::default());
    let spec = r#"{"TaskTemplate":{"ContainerSpec":{"Image":"reg.example/team/my_app:1","Env":["A=1","B"],
        "Init":false,"DNSConfig":{},"Privileges":{"CredentialSpec":null,"SELinuxContext":null},
        "HealthCheck":{"Test":["CMD","true"]},"Mounts":null}},"Mode":{"Replicated":{}}}"#;
    let created = call(&fake.connect(), "POST", "/services/create", spec).await;
    assert_eq!(created.status, StatusCode::CREATED, "{}", created.text);
    let warning = created.json()["Warnings"][0].to_string();
    assert!(warning.contains("variable B"), "{warning}");
    let requests: Vec<wire::CreateServiceRequest> = fake.requests("CreateService");
    let spec = requests[0].spec.clone().unwrap();
    assert!(spec.name.starts_with("my-app-"), "{}", spec.name);
    let task = spec.task.unwrap();
    assert_eq!(task.env, ["A=1"]);
    assert_eq!(task.health.unwrap().command, ["true"]);
}

#[tokio::test]
async fn the_docker_cli_attaches_a_service_to_the_host_network() {
    let fake = FakeCluster::default()
        .fails("ListNetworks", Status::not_found("there is no network host"))
        .returns("CreateService", &wire::CreateServiceResponse::default());
    let cluster = fake.connect();
    let network = call(&cluster, "GET", "/networks/host?scope=swarm", "").await;
    assert_eq!(network.status, StatusCode::OK, "{}", network.text);
    let missing = call(&cluster, "GET", "/networks/none?scope=swarm", "").await;
    assert_eq!(missing.status, StatusCode::NOT_FOUND);
    let id = network.json()["Id"].to_string();
    let spec = format!(
        r#"{{"Name":"a","TaskTemplate":{{"ContainerSpec":{{"Image":"a"}},"Networks":[{{"Target":{id}}}]}}}}"#
    );
    let created = call(&cluster, "POST", "/services/create", &spec).await;
    assert_eq!(created.status, StatusCode::CREATED, "{}", created.text);
    let requests: Vec<wire::CreateServiceRequest> = fake.requests("CreateService");
    let task = requests[0].spec.clone().unwrap().task.unwrap();
    assert!(task.networks.is_empty() && task.options.unwrap().host_network);
}

#[tokio::test]
async fn unsupported_fields_are_rejected_by_name() {
    let cluster = FakeCluster::default().connect();
    for (field, name) in [
        (r#""Isolation":"hyperv""#, "Isolation"),
        (r#""Privileges":{"CredentialSpec":{"File":"x"}}"#, "CredentialSpec"),
        (r#""Future":{"Strict":true}"#, "ContainerSpec.Future"),
    ] {
        let spec =
            format!(r#"{{"Name":"a","TaskTemplate":{{"ContainerSpec":{{"Image":"a",{field}}}}}}}"#);
        let error = call(&cluster, "POST", "/services/create", &spec).await;
        assert_eq!(error.status, StatusCode::NOT_IMPLEMENTED, "{field}");
        assert!(error.text.contains(name), "{}", error.text);
    }
}

pub(super) fn task(id: &str, slot: u32, command: &str) -> wire::Task {
    wire::Task {
        id: id.to_owned(),
        service_id: WEB.to_owned(),
        service_name: "web".to_owned(),
        slot,
        node_id: "n1id".to_owned(),
        spec: Some(wire::TaskSpec {
            command: vec![command.to_owned()],
            ..wire::TaskSpec::default()
        }),
        status: Some(wire::TaskStatus {
            state: TaskState::Running.number(),
            ..wire::TaskStatus::default()
        }),
        desired_state: DesiredState::Running.number(),
        ..wire::Task::default()
    }
}

#[tokio::test]
async fn tasks_are_filtered_as_waiting_clients_request() {
    let tasks = wire::ListTasksResponse {
        tasks: vec![task("t1", 1, "httpd"), task("t2", 2, "old")],
        nodes: vec![node("n1id", "n1")],
        ..wire::ListTasksResponse::default()
    };
    let cluster = cluster_with_web().returns("ListTasks", &tasks).connect();
    for (filters, found) in [
        (r#"{"_up-to-date":{"true":true},"service":{"web":true}}"#, "t1"),
        (r#"{"name":["web.2"]}"#, "t2"),
        (r#"{"node":["n1"],"desired-state":["running","accepted"]}"#, "t1 t2"),
        (r#"{"desired-state":["shutdown"]}"#, ""),
        (r#"{"label":["traefik.enable"]}"#, "t1 t2"),
        (r#"{"label":["com.docker.stack.namespace=shop"]}"#, ""),
    ] {
        let path = format!("/tasks?filters={}", query(filters));
        let tasks = call(&cluster, "GET", &path, "").await.json();
        let ids = tasks.as_array().unwrap().iter().map(|task| task["ID"].as_str().unwrap());
        assert_eq!(ids.collect::<Vec<_>>().join(" "), found, "{filters}");
    }
    let one = call(&cluster, "GET", "/tasks/t2", "").await.json();
    assert_eq!(one["Slot"], 2);
    assert_eq!(call(&cluster, "GET", "/tasks/t", "").await.status, StatusCode::BAD_REQUEST);
    assert_eq!(call(&cluster, "GET", "/tasks/x", "").await.status, StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn a_client_that_waits_for_a_global_service_gets_only_the_tasks_that_it_can_expect() {
    let on = |id: &str, node: &str, state: TaskState, desired: DesiredState| wire::Task {
        node_id: node.to_owned(),
        status: Some(wire::TaskStatus { state: state.number(), ..wire::TaskStatus::default() }),
        desired_state: desired.number(),
        ..task(id, 1, "httpd")
    };
    let down =
        wire::NodeStatus { state: wire::NodeState::Down.into(), ..wire::NodeStatus::default() };
    let tasks = wire::ListTasksResponse {
        tasks: vec![
            on("runs", "up", TaskState::Running, DesiredState::Running),
            on("drained", "up", TaskState::Shutdown, DesiredState::Shutdown),
            on("lost", "off", TaskState::Running, DesiredState::Running),
            on("done", "off", TaskState::Complete, DesiredState::Running),
        ],
        nodes: vec![node("up", "n1"), wire::Node { status: Some(down), ..node("off", "n2") }],
        ..wire::ListTasksResponse::default()
    };
    let waiting = r#"{"_up-to-date":{"true":true},"service":{"web":true}}"#;
    for (is_job, filters, found) in [
        (false, waiting, "runs"),
        (true, waiting, "runs drained done"),
        (false, r#"{"service":{"web":true}}"#, "runs drained lost done"),
    ] {
        let mut services = web(2, 7);
        let spec = services.services[0].service.as_mut().unwrap().spec.as_mut().unwrap();
        spec.replicated = None;
        spec.global = (!is_job).then(Default::default);
        spec.global_job = is_job.then(Default::default);
        let fake = FakeCluster::default().returns("ListServices", &services);
        let cluster =
            fake.returns("ListNetworks", &networks()).returns("ListTasks", &tasks).connect();
        let path = format!("/tasks?filters={}", query(filters));
        let listed = call(&cluster, "GET", &path, "").await.json();
        let ids = listed.as_array().unwrap().iter().map(|task| task["ID"].as_str().unwrap());
        assert_eq!(ids.collect::<Vec<_>>().join(" "), found, "{filters}");
    }
}
