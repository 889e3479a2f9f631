//! Creates the nodes and services of a simulated cluster.
//!
//! Uses the gRPC messages, whose defaults apply to fields that are added later.

use anyhow::Context;
use std::net::{IpAddr, Ipv4Addr};
use weft_manager::ca::{BootstrapParams, bootstrap};
use weft_proto::command::Change;
use weft_proto::object::{Node, NodeDescription, Object, Service};
use weft_proto::time::{Clock, SystemClock};
use weft_proto::{ClusterId, NodeId, ServiceId, defaults, wire};

/// Address of a simulated machine, in the range reserved for benchmarks (RFC 2544). Nothing is ever
/// sent to it.
pub(crate) fn address(number: u16) -> Ipv4Addr {
    let [high, low] = number.to_be_bytes();
    Ipv4Addr::new(198, 18, high, low)
}

/// The beginning of a cluster.
pub(crate) struct Founding {
    pub(crate) cluster: ClusterId,
    /// Its first transaction.
    pub(crate) changes: Vec<Change>,
    /// The node in it, which has the number 1.
    pub(crate) manager: Node,
}

pub(crate) fn founding() -> anyhow::Result<Founding> {
    let mut settings = defaults::settings();
    // Large enough for thousands of nodes, each with a /24.
    settings.ingress_pool = "100.64.0.0/10".parse()?;
    let founding = bootstrap(BootstrapParams {
        unlock_key: None,
        settings,
        description: NodeDescription {
            features: Default::default(),
            ..NodeDescription::from(wire::NodeDescription {
                hostname: "sim-1".to_owned(),
                os: "linux".to_owned(),
                arch: "x86_64".to_owned(),
                version: env!("CARGO_PKG_VERSION").to_owned(),
                resources: Some(wire::Resources {
                    nano_cpus: 64_000_000_000,
                    memory_bytes: 256 << 30,
                }),
                runtimes: vec!["process".to_owned()],
                ..Default::default()
            })
        },
        data_addr: IpAddr::V4(address(1)),
        advertise_addr: (address(1), 2377).into(),
        now: SystemClock.now(),
        cluster: rand::random(),
        node: 1,
    })?;
    let cluster = founding.credentials.identity().cluster;
    let manager = founding.changes.iter().find_map(|change| match change {
        Change::Put { object: Object::Node(node), .. } => Some(node.clone()),
        Change::Put { .. }
        | Change::Delete { .. }
        | Change::Guard { .. }
        | Change::UpdateRelease(_) => None,
    });
    let manager = manager.context("the initial state has no node")?;
    Ok(Founding { cluster, changes: founding.changes, manager })
}

/// A node like `first`, with another number; a manager if it has a Raft ID.
pub(crate) fn worker(first: &Node, number: u16, raft_id: Option<u64>) -> anyhow::Result<Node> {
    let mut node = wire::Node::from(first);
    let addr = address(number);
    node.id = NodeId::from_entropy(u128::from(number)).to_string();
    node.number = number.into();
    node.data_addr = addr.to_string();
    node.manager =
        raft_id.map(|raft_id| wire::ManagerStatus { raft_id, addr: format!("{addr}:2377") });
    let description = node.description.get_or_insert_default();
    description.hostname = format!("sim-{number}");
    let spec = node.spec.get_or_insert_default();
    let (role, availability) = match raft_id {
        // Managers run no tasks, so that all nodes with tasks are equal.
        Some(_) => (wire::NodeRole::Manager, wire::Availability::Drain),
        None => (wire::NodeRole::Worker, wire::Availability::Active),
    };
    spec.role = role.into();
    spec.availability = availability.into();
    let status = node.status.get_or_insert_default();
    status.state = wire::NodeState::Ready.into();
    Node::try_from(node).context("a simulated node")
}

/// A service with this many tasks, without networks or ports.
pub(crate) fn service(number: u32, replicas: u32) -> anyhow::Result<Service> {
    let spec = wire::ServiceSpec {
        name: format!("sim-{number}"),
        task: Some(wire::TaskSpec {
            runtime: wire::Runtime::Process.into(),
            command: vec!["sleep".to_owned(), "infinity".to_owned()],
            env: vec!["MODE=benchmark".to_owned()],
            ..Default::default()
        }),
        replicated: Some(wire::ReplicatedMode { replicas }),
        ..Default::default()
    };
    let service = wire::Service {
        id: ServiceId::from_entropy(rand::random()).to_string(),
        spec: Some(spec),
        ..Default::default()
    };
    Service::try_from(service).context("a simulated service")
}
