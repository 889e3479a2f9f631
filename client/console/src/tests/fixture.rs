//! A cluster with one node and one service.

use crate::cluster::Cluster;
use futures::FutureExt;
use std::sync::Arc;
use weft_client::fake::{FakeCluster, NOW_MS};
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::wire;

/// Connects a user to a fake cluster.
pub(super) fn connect(fake: &FakeCluster, user: &str) -> Cluster {
    let fake = fake.clone();
    Cluster::new(user, Arc::new(move || std::future::ready(Ok(fake.channel())).boxed()))
}

fn shown(revision: u64) -> Option<wire::Shown> {
    Some(wire::Shown { revision, node_id: "n1".to_owned(), hostname: "n1".to_owned() })
}

pub(super) fn node(name: &str) -> wire::Node {
    wire::Node {
        id: name.to_owned(),
        description: Some(wire::NodeDescription {
            hostname: name.to_owned(),
            encrypts: true,
            ..wire::NodeDescription::default()
        }),
        status: Some(wire::NodeStatus {
            state: wire::NodeState::Ready.into(),
            ..wire::NodeStatus::default()
        }),
        ..wire::Node::default()
    }
}

fn nodes() -> wire::ListNodesResponse {
    wire::ListNodesResponse {
        nodes: vec![node("n1")],
        leader_node_id: "n1".to_owned(),
        self_node_id: "n1".to_owned(),
        members: vec![wire::ManagerMember {
            node_id: "n1".to_owned(),
            voter: true,
            leader: true,
            reachable: true,
            ..wire::ManagerMember::default()
        }],
        ..wire::ListNodesResponse::default()
    }
}

fn task_spec() -> wire::TaskSpec {
    wire::TaskSpec {
        image: Some(wire::Image { reference: "nginx:1".to_owned(), ..wire::Image::default() }),
        networks: vec![wire::NetworkAttachment {
            network_id: "0000000000000000000000net".to_owned(),
            ..wire::NetworkAttachment::default()
        }],
        ..wire::TaskSpec::default()
    }
}

pub(super) fn service(replicas: u32) -> wire::Service {
    wire::Service {
        id: "s1".to_owned(),
        meta: Some(wire::Meta { version: 3, created_at_ms: 1, updated_at_ms: NOW_MS - 60_000 }),
        spec: Some(wire::ServiceSpec {
            name: "web".to_owned(),
            task: Some(task_spec()),
            replicated: Some(wire::ReplicatedMode { replicas }),
            ..wire::ServiceSpec::default()
        }),
        ports: vec![wire::Port {
            protocol: wire::Protocol::Tcp.into(),
            target: 80,
            published: 8080,
            ..wire::Port::default()
        }],
        ..wire::Service::default()
    }
}

/// A service list in which `running` of the `wanted` tasks are up.
pub(super) fn services(running: u32, wanted: u32) -> wire::ListServicesResponse {
    wire::ListServicesResponse {
        services: vec![wire::ServiceListing {
            service: Some(service(wanted)),
            running,
            wanted,
            completed: 0,
            in_use: None,
        }],
        shown: shown(5),
        role: wire::UserRole::Operator.into(),
        ..wire::ListServicesResponse::default()
    }
}

pub(super) fn task(slot: u32) -> wire::Task {
    wire::Task {
        id: format!("t{slot}"),
        service_id: "s1".to_owned(),
        service_name: "web".to_owned(),
        slot,
        node_id: "n1".to_owned(),
        spec: Some(task_spec()),
        status: Some(wire::TaskStatus {
            state: TaskState::Running.number(),
            at_ms: NOW_MS - 60_000,
            message: "running".to_owned(),
            ..wire::TaskStatus::default()
        }),
        desired_state: DesiredState::Running.number(),
        addresses: vec![wire::TaskAddress {
            network_id: "0000000000000000000000net".to_owned(),
            addr: format!("10.0.{}.{}", slot / 250, slot % 250),
        }],
        ..wire::Task::default()
    }
}

pub(super) fn failed(slot: u32) -> wire::Task {
    wire::Task {
        status: Some(wire::TaskStatus {
            state: TaskState::Failed.number(),
            at_ms: NOW_MS - 1_000,
            exit_code: Some(7),
            ..wire::TaskStatus::default()
        }),
        ..task(slot)
    }
}

pub(super) fn tasks(tasks: Vec<wire::Task>) -> wire::ListTasksResponse {
    wire::ListTasksResponse {
        tasks,
        nodes: vec![node("n1")],
        shown: shown(5),
        ..wire::ListTasksResponse::default()
    }
}

pub(super) fn networks() -> wire::ListNetworksResponse {
    let network = wire::Network {
        id: "0000000000000000000000net".to_owned(),
        subnet: "10.0.0.0/16".to_owned(),
        spec: Some(wire::NetworkSpec {
            name: "front".to_owned(),
            encrypted: true,
            ..wire::NetworkSpec::default()
        }),
        ..wire::Network::default()
    };
    wire::ListNetworksResponse { networks: vec![network], shown: shown(5) }
}

/// A scaling event that is newer than the lists, so that they are read again.
fn scaled() -> wire::WatchEvent {
    let object =
        |replicas| wire::Object { kind: Some(wire::object::Kind::Service(service(replicas))) };
    let step = wire::WatchStep {
        kind: Some(wire::watch_step::Kind::Put(object(2))),
        before: Some(object(1)),
    };
    wire::WatchEvent {
        kind: Some(wire::watch_event::Kind::Change(wire::WatchChange {
            revision: 9,
            previous: 5,
            at_ms: NOW_MS,
            steps: vec![step],
        })),
    }
}

/// A cluster with this many running tasks.
pub(super) fn cluster(count: u32) -> FakeCluster {
    lists(count).streams_and_stays_open("Watch", &[scaled(), wire::WatchEvent::default()])
}

/// The same without a watch.
pub(super) fn lists(count: u32) -> FakeCluster {
    FakeCluster::default()
        .returns("ListNodes", &nodes())
        .returns("ListServices", &services(count, count))
        .returns("ListTasks", &tasks((1..=count).map(task).collect()))
        .returns("ListNetworks", &networks())
        .returns("ListProblems", &wire::ListProblemsResponse::default())
}

/// Makes the first task fail.
pub(super) fn fail_first_task(fake: &FakeCluster, count: u32) {
    let others = (2..=count).map(task);
    let all = [failed(1)].into_iter().chain(others);
    fake.set_response("ListServices", &services(count - 1, count));
    fake.set_response("ListTasks", &tasks(all.collect()));
}

/// Gives the user a role, and restricts them to a stack unless it is empty.
pub(super) fn set_permissions(fake: &FakeCluster, role: wire::UserRole, stack: &str) {
    let services =
        wire::ListServicesResponse { role: role.into(), stack: stack.to_owned(), ..services(2, 2) };
    fake.set_response("ListServices", &services);
}

/// The methods that the actions call.
pub(super) const CHANGES: [&str; 15] = [
    "UpdateSecret",
    "UpdateConfig",
    "MuteProblem",
    "UpdateService",
    "StartService",
    "StopService",
    "RollbackService",
    "RemoveService",
    "StartVolumeJob",
    "RemoveVolume",
    "RemoveImage",
    "RemoveSecret",
    "RemoveConfig",
    "UpdateNode",
    "Explain",
];

/// Lets all changes succeed.
pub(super) fn accept_changes(fake: &FakeCluster) {
    for method in CHANGES {
        // An empty message is a valid response of any type.
        fake.set_response(method, &wire::StopServiceResponse::default());
    }
}

/// Changes the service in the list.
pub(super) fn change_service(fake: &FakeCluster, change: impl FnOnce(&mut wire::Service)) {
    let mut listed = services(2, 2);
    change(listed.services[0].service.as_mut().unwrap());
    fake.set_response("ListServices", &listed);
}

/// Gives the service the variable `URL`, which has the secret `key` in it.
pub(super) fn add_secret_variable(service: &mut wire::Service) {
    let task = service.spec.as_mut().unwrap().task.as_mut().unwrap();
    task.env = vec!["URL=db://app:${secret:key}@db".to_owned()];
    task.files = vec![wire::FileReference {
        kind: wire::MaterialKind::Secret.into(),
        material_id: "0000000000000000000000key".to_owned(),
        name: "key".to_owned(),
        version: 2,
        variable: true,
        ..wire::FileReference::default()
    }];
}

pub(super) fn label(key: &str, value: &str) -> wire::Label {
    wire::Label { key: key.to_owned(), value: value.to_owned() }
}

/// Adds a volume, an unused image, a secret and a config.
pub(super) fn add_storage(fake: &FakeCluster) {
    let spec = wire::VolumeSpec {
        name: "db".to_owned(),
        labels: vec![label("weft.stack", "shop")],
        ..wire::VolumeSpec::default()
    };
    let standby = wire::SpareCopy {
        volume: "db".to_owned(),
        role: "standby".to_owned(),
        at_ms: 5,
        bytes: 50,
        data_id: 0,
    };
    let volume = wire::VolumeListing {
        volume: Some(wire::Volume { id: "v1".to_owned(), spec: Some(spec), ..Default::default() }),
        source: "db".to_owned(),
        users: vec!["service web".to_owned()],
        services: vec!["web".to_owned()],
        copies: vec![wire::CopyListing {
            node_id: "n1".to_owned(),
            hostname: "n1".to_owned(),
            state: "current".to_owned(),
            ..wire::CopyListing::default()
        }],
        protection: Some(wire::VolumeProtection {
            backup_at_ms: 7,
            backup_target: "offsite".to_owned(),
            spares: vec![wire::SpareListing { spare: Some(standby), hostname: "n2".to_owned() }],
            ..wire::VolumeProtection::default()
        }),
        ..wire::VolumeListing::default()
    };
    let bind = wire::VolumeListing { source: "/srv".to_owned(), volume: None, ..volume.clone() };
    let volumes = wire::ListVolumesResponse {
        volumes: vec![volume, bind],
        removed: Vec::new(),
        shown: shown(5),
    };
    fake.set_response("ListVolumes", &volumes);

    let image = wire::StoredImage {
        id: "i1".to_owned(),
        name: "app:1".to_owned(),
        blobs: vec![wire::Blob { size: 20, ..wire::Blob::default() }; 2],
        ..wire::StoredImage::default()
    };
    let images = vec![wire::ImageListing { image: Some(image), copies: 1, services: Vec::new() }];
    let images = wire::ListImagesResponse { images, managers: 1, ..Default::default() };
    fake.set_response("ListImages", &images);

    // Managers never send the data of a secret. Here it shows that the console would not either.
    let file = wire::Material {
        id: "f1".to_owned(),
        spec: Some(wire::MaterialSpec { name: "key".to_owned(), ..wire::MaterialSpec::default() }),
        versions: vec![wire::MaterialVersion { number: 2, at_ms: 9, data: b"hunter2".to_vec() }],
        ..wire::Material::default()
    };
    let used_by = vec!["web".to_owned()];
    let in_use = vec![wire::VersionInUse { version: 2, services: used_by.clone() }];
    let listing = wire::MaterialListing { material: Some(file), used_by, in_use };
    let files = wire::ListMaterialsResponse { materials: vec![listing], shown: shown(5) };
    fake.set_response("ListSecrets", &files);
    fake.set_response("ListConfigs", &files);
}
