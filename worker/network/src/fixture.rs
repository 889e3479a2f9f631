//! Builds assignments for the tests of pure plans.
#![allow(missing_docs, clippy::unwrap_used, reason = "only tests use it")]

use std::net::IpAddr;
use weft_desired::Desired;
use weft_proto::addr::Vni;
use weft_proto::assignment::{EndpointRecord, NetworkRecord, PeerRecord, ServiceRecord};
use weft_proto::fixture::TaskFixture;
use weft_proto::object::Task;
use weft_proto::spec::{NetworkRef, TaskSpec};
use weft_proto::task_state::TaskState;
use weft_proto::{NetworkId, NodeId, ServiceId, TaskId, fixture};

/// A task's name, its node, and its address on each of its networks.
pub type Row<'a> = (&'a str, u8, &'a [(u8, &'a str)]);

/// Tasks of node 1 and their networks; the endpoints of all.
#[derive(Debug)]
pub struct Cluster {
    pub desired: Desired,
}

pub fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}

pub fn network(n: u8) -> NetworkId {
    NetworkId::from_entropy(n.into())
}

pub fn node(n: u8) -> NodeId {
    NodeId::from_entropy(n.into())
}

/// Returns the address at which a node receives VXLAN packets.
pub fn data_addr(n: u8) -> IpAddr {
    IpAddr::from([192, 168, 50, n])
}

impl Cluster {
    pub fn of(rows: &[Row<'_>]) -> Self {
        let mut cluster = Self { desired: Desired::default() };
        for row in rows {
            cluster.place(row);
        }
        cluster
    }

    fn place(&mut self, &(name, on, at): &Row<'_>) {
        let task = task(name, on, at);
        for &(n, address) in at {
            let id = network(n);
            let record = NetworkRecord {
                id,
                name: format!("net{n}").parse().unwrap(),
                vni: Vni::try_from(4096 + u32::from(n)).unwrap(),
                subnet: format!("10.5.{n}.0/24").parse().unwrap(),
                added_subnets: Vec::new(),
                subnet6: None,
                internal: false,
                encrypted: false,
            };
            self.desired.networks.insert(id, record);
            let endpoint = EndpointRecord {
                network: id,
                task: task.id,
                service: task.service,
                name: name.to_owned(),
                hostname: None,
                addr: ip(address),
                node: node(on),
                node_data_addr: data_addr(on),
                ready: true,
                starting: false,
            };
            self.desired.endpoints.insert((id, task.id), endpoint.into());
        }
        if on == 1 {
            self.desired.tasks.insert(task.id, task);
        }
    }

    pub fn serve(&mut self, name: &str, n: u8, vip: Option<&str>) {
        let record = ServiceRecord {
            network: network(n),
            service: service(name),
            name: name.parse().unwrap(),
            aliases: Vec::new(),
            vip: vip.map(ip),
            scheduler: weft_proto::spec::VipScheduler::Rr,
            prefer: None,
        };
        let key = (record.network, record.service);
        self.desired.services.insert(key, record);
    }

    pub fn alias(&mut self, name: &str, n: u8, alias: &str) {
        let record = self.desired.services.get_mut(&(network(n), service(name)));
        record.unwrap().aliases.push(alias.parse().unwrap());
    }

    /// Enables IPv6 on these of the two nodes.
    pub fn with_ipv6(&mut self, able: &[u8]) {
        for n in [1, 2] {
            let peer = PeerRecord {
                ipv6: able.contains(&n),
                ..PeerRecord::at(
                    node(n),
                    format!("n{n}"),
                    u16::from(n).try_into().unwrap(),
                    data_addr(n),
                )
            };
            self.desired.peers.insert(peer.node, peer);
        }
    }

    /// Makes a task one that has not been ready yet.
    pub fn start(&mut self, name: &str) {
        for endpoint in self.desired.endpoints.values_mut().filter(|one| one.name == name) {
            (endpoint.ready, endpoint.starting) = (false, true);
        }
        for task in self.desired.tasks.values_mut().filter(|task| task.name() == name) {
            task.status.state = TaskState::Starting;
        }
    }

    pub fn task(&self, name: &str) -> TaskId {
        self.desired.tasks.values().find(|task| task.name() == name).unwrap().id
    }

    pub fn endpoint(&mut self, name: &str) -> &mut EndpointRecord {
        self.desired.endpoints.values_mut().find(|endpoint| endpoint.name == name).unwrap()
    }
}

fn service(name: &str) -> ServiceId {
    ServiceId::from_entropy(u128::from(name.as_bytes()[0]))
}

fn task(name: &str, on: u8, at: &[(u8, &str)]) -> Task {
    let (service_name, slot) = name.split_once('.').unwrap();
    let slot: u32 = slot.parse().unwrap();
    let networks =
        at.iter().map(|(n, _)| NetworkRef { id: network(*n), aliases: Vec::new(), address: None });
    let key = u128::from(name.as_bytes()[0]) << 64 | u128::from(slot);
    Task {
        id: TaskId::from_entropy(key),
        service: service(service_name),
        service_name: service_name.parse().unwrap(),
        slot,
        node: Some(node(on)),
        spec: TaskSpec { networks: networks.collect(), ..TaskSpec::of(["true"]) }.into(),
        addresses: at.iter().map(|(n, a)| (network(*n), ip(a))).collect(),
        ..fixture::task(0, &fixture::service(1, 1))
    }
    .state(TaskState::Running)
}
