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
            network_id: "net1".to_owned(),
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
            network_id: "net1".to_owned(),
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
        id: "net1".to_owned(),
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
    FakeCluster::default()
        .returns("ListNodes", &nodes())
        .returns("ListServices", &services(count, count))
        .returns("ListTasks", &tasks((1..=count).map(task).collect()))
        .returns("ListNetworks", &networks())
        .streams_and_stays_open("Watch", &[scaled(), wire::WatchEvent::default()])
}

/// Makes the first task fail.
pub(super) fn fail_first_task(fake: &FakeCluster, count: u32) {
    let others = (2..=count).map(task);
    let all = [failed(1)].into_iter().chain(others);
    fake.set_response("ListServices", &services(count - 1, count));
    fake.set_response("ListTasks", &tasks(all.collect()));
}

/// Adds a node that is down and a paused update, and makes the user a viewer.
pub(super) fn show_trouble_to_viewer(fake: &FakeCluster) {
    let mut all = nodes();
    let mut dead = node("n2");
    dead.status = Some(wire::NodeStatus {
        state: wire::NodeState::Down.into(),
        message: "its agent is not responding".to_owned(),
        ..wire::NodeStatus::default()
    });
    all.nodes.push(dead);
    fake.set_response("ListNodes", &all);
    let mut listed = services(1, 2);
    listed.role = wire::UserRole::Viewer.into();
    for listing in &mut listed.services {
        if let Some(service) = &mut listing.service {
            service.update = Some(wire::UpdateStatus {
                state: wire::update_status::State::Paused.into(),
                started_ms: NOW_MS,
                message: "1 of 2 tasks failed".to_owned(),
                ..wire::UpdateStatus::default()
            });
        }
    }
    fake.set_response("ListServices", &listed);
}

/// Restricts the user to a stack.
pub(super) fn limit_to_stack(fake: &FakeCluster, stack: &str) {
    let services = wire::ListServicesResponse { stack: stack.to_owned(), ..services(2, 2) };
    fake.set_response("ListServices", &services);
}
