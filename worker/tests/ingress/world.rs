//! Test support: three hosts and a client on one wire. Everything is removed when a test ends, even
//! after a panic.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use tempfile::TempDir;
use weft_desired::Desired;
use weft_kernel::netns::Netns;
use weft_proto::addr::{IngressSlice, NodeNumber};
use weft_proto::assignment::{
    Backend, HttpRouterRecord, HttpServiceRecord, NetworkRecord, PeerRecord, PublishedRecord,
};
use weft_proto::fixture::TaskFixture;
use weft_proto::object::Task;
use weft_proto::spec::{Protocol, TaskSpec};
use weft_proto::task_state::TaskState;
use weft_proto::{NetworkId, NodeId, ServiceId, TaskId, fixture};
use weft_worker_network::dataplane::{IngressPlane, MeshUnderlay};
use weft_worker_network::ingress::{Ingress, IngressConfig};

use crate::traffic::TIMEOUT;

/// Address of the external client.
pub(crate) const CLIENT: &str = "192.0.2.9";
pub(crate) const CLIENT6: &str = "fd00:50::9";

/// The hosts: `192.0.2.1` to `192.0.2.3`.
pub(crate) const A: usize = 0;
pub(crate) const B: usize = 1;
pub(crate) const C: usize = 2;

pub(crate) struct World {
    dir: TempDir,
    pub(crate) client: Netns,
    pub(crate) hosts: Vec<Host>,
    pub(crate) desired: Desired,
}

pub(crate) struct Host {
    pub(crate) netns: Netns,
    pub(crate) ip: Ipv4Addr,
    pub(crate) ip6: Ipv6Addr,
    data_addr: IpAddr,
    pub(crate) slice: IngressSlice,
    pub(crate) run_dir: PathBuf,
    pub(crate) id: NodeId,
    pub(crate) ingress: Ingress,
    pub(crate) tasks: BTreeMap<TaskId, Netns>,
}

/// Task with its namespace and its address in the mesh.
#[derive(Clone)]
pub(crate) struct TestTask {
    pub(crate) id: TaskId,
    pub(crate) netns: Netns,
    pub(crate) addr: Ipv4Addr,
}

impl World {
    /// Creates hosts with strict reverse path filtering, as many distributions configure it, and no
    /// mesh yet.
    pub(crate) fn new() -> Self {
        Self::over(|n| Ipv4Addr::new(192, 0, 2, n).into())
    }

    /// The same, with IPv6 between the nodes.
    pub(crate) fn over_v6() -> Self {
        Self::over(|n| format!("fd00:50::{n}").parse().unwrap())
    }

    fn over(data_addr: impl Fn(u8) -> IpAddr) -> Self {
        let dir = TempDir::with_prefix("weft-ingress-").unwrap();
        let make = |name: &str| Netns::create(dir.path().join(name)).unwrap();
        let wire = make("wire");
        ip(&wire, "link add br0 type bridge");
        ip(&wire, "link set br0 up");
        let plug = |netns: &Netns, name: &str, [address, address6]: [&str; 2]| {
            let path = dir.path().join(name);
            let peer = format!("peer name eth0 netns {}", path.display());
            ip(&wire, &format!("link add {name} type veth {peer}"));
            ip(&wire, &format!("link set {name} master br0 up"));
            ip(netns, &format!("addr add {address}/24 dev eth0"));
            ip(netns, &format!("addr add {address6}/64 dev eth0 nodad"));
            // Link-local addresses appear at any time and would disturb comparisons.
            ip(netns, "link set eth0 addrgenmode none up");
            wait_for_carrier(&wire, name);
            wait_for_carrier(netns, "eth0");
        };
        let client = make("client");
        plug(&client, "client", [CLIENT, CLIENT6]);
        let mut desired = Desired::default();
        let hosts = (1..=3u8)
            .map(|n| {
                let name = format!("host{n}");
                let netns = make(&name);
                let address = Ipv4Addr::new(192, 0, 2, n);
                let address6: Ipv6Addr = format!("fd00:50::{n}").parse().unwrap();
                plug(&netns, &name, [&address.to_string(), &address6.to_string()]);
                let data_addr = data_addr(n);
                write_sysctl(&netns, "net/ipv4/conf/all/rp_filter", "1");
                let peer = PeerRecord {
                    ipv6_addrs: vec![address6],
                    ..PeerRecord::at(
                        NodeId::from_entropy(n.into()),
                        name.clone(),
                        number(n),
                        data_addr,
                    )
                };
                let run_dir = dir.path().join(format!("run{n}"));
                desired.peers.insert(peer.node, peer.clone());
                Host {
                    ingress: open(&run_dir, peer.node, data_addr, &netns),
                    netns,
                    ip: address,
                    ip6: address6,
                    data_addr,
                    slice: IngressSlice::of(peer.ingress_pool, peer.number).unwrap(),
                    run_dir,
                    id: peer.node,
                    tasks: BTreeMap::new(),
                }
            })
            .collect();
        Self { dir, client, hosts, desired }
    }

    /// Creates a task on a host, attached to these networks.
    pub(crate) fn task(&mut self, host: usize, networks: &[NetworkId]) -> TestTask {
        let n = u128::try_from(self.desired.tasks.len()).unwrap() + 1;
        let netns = Netns::create(self.dir.path().join(format!("task{n}"))).unwrap();
        let host = &mut self.hosts[host];
        let addr = host.slice.at(10 + u8::try_from(host.tasks.len()).unwrap());
        let id = TaskId::from_entropy(n);
        let task = record(id, host.id, addr, networks);
        self.desired.tasks.insert(id, task);
        host.tasks.insert(id, netns.clone());
        TestTask { id, netns, addr }
    }

    /// Creates a network for tasks.
    pub(crate) fn network(&mut self, n: u32, internal: bool) -> NetworkId {
        let id = NetworkId::from_entropy(n.into());
        let record = NetworkRecord {
            id,
            name: format!("net{n}").parse().unwrap(),
            vni: (5000 + n).try_into().unwrap(),
            subnet: "10.0.1.0/24".parse().unwrap(),
            added_subnets: Vec::new(),
            subnet6: None,
            internal,
            encrypted: false,
        };
        self.desired.networks.insert(id, record);
        id
    }

    /// Publishes a port, or changes its backends, which listen at port 8000.
    pub(crate) fn publish(&mut self, protocol: Protocol, port: u16, tasks: &[&TestTask]) {
        let backends =
            tasks.iter().map(|task| Backend { task: task.id, addr: task.addr, port: 8000 });
        let record = PublishedRecord {
            protocol,
            port,
            service_name: "web".parse().unwrap(),
            target: Some(8000),
            address: None,
            more_addresses: Vec::new(),
            backends: backends.collect(),
            prefer: None,
            yields: false,
        };
        self.desired.published.insert((protocol, port), record);
    }

    /// Makes every host serve an HTTP route on ports 80 and 443.
    pub(crate) fn route(&mut self) {
        self.desired.http_router = Some(HttpRouterRecord {
            port: 80,
            tls_port: 443,
            service_cluster: None,
            trusted_proxies: Vec::new(),
            challenges: Vec::new(),
            access_log: true,
        });
        let service = HttpServiceRecord {
            service: ServiceId::from_entropy(1),
            name: "web".parse().unwrap(),
            labels: BTreeMap::new(),
            ports: Vec::new(),
            called_ports: Vec::new(),
            stopped: false,
            context: Default::default(),
            backends: Vec::new(),
            secrets: Vec::new(),
            prefer: None,
        };
        let services = &mut self.desired.http_services;
        services.insert(service.service, Arc::new(service));
    }

    /// Reconciles every host and expects no problems.
    pub(crate) async fn settle(&mut self) {
        for host in &mut self.hosts {
            let problems =
                host.ingress.reconcile(&self.desired, &host.tasks, &MeshUnderlay::Direct).await;
            assert_eq!(problems, BTreeMap::new());
        }
    }

    /// Invalidates and reconciles every host, as the data plane does when it detects drift.
    pub(crate) async fn repair(&mut self) {
        for host in &mut self.hosts {
            host.ingress.invalidate();
        }
        self.settle().await;
    }

    /// Restarts a host's daemon.
    pub(crate) fn restart(&mut self, host: usize) {
        let host = &mut self.hosts[host];
        host.ingress = open(&host.run_dir, host.id, host.data_addr, &host.netns);
    }

    pub(crate) fn inner(&self, host: usize) -> Netns {
        Netns::open(self.hosts[host].run_dir.join("netns/ingress")).unwrap()
    }
}

impl Drop for World {
    fn drop(&mut self) {
        let inner = self.hosts.iter().map(|host| host.run_dir.join("netns"));
        for dir in inner.chain([self.dir.path().to_owned()]) {
            for path in Netns::list(dir).unwrap() {
                Netns::delete(path).unwrap();
            }
        }
    }
}

fn open(run_dir: &std::path::Path, me: NodeId, data_addr: IpAddr, host: &Netns) -> Ingress {
    let config =
        IngressConfig { run_dir: run_dir.to_owned(), me, data_addr, host: Some(host.clone()) };
    Ingress::open(config).unwrap()
}

fn number(n: u8) -> NodeNumber {
    u16::from(n).try_into().unwrap()
}

fn record(id: TaskId, node: NodeId, addr: Ipv4Addr, networks: &[NetworkId]) -> Task {
    let on = |(at, network): (usize, &NetworkId)| {
        let host = u8::try_from(at).unwrap() + 2;
        (*network, IpAddr::from([10, 0, 1, host]))
    };
    Task {
        id,
        service: ServiceId::from_entropy(1),
        service_name: "web".parse().unwrap(),
        node: Some(node),
        spec: TaskSpec::of(["serve"]).into(),
        addresses: networks.iter().enumerate().map(on).collect(),
        ingress_addr: Some(addr),
        gpus: Vec::new(),
        ..fixture::task(0, &fixture::service(1, 1))
    }
    .state(TaskState::Running)
}

pub(crate) fn write_sysctl(netns: &Netns, key: &str, value: &str) {
    weft_kernel::sysctl::set(netns, key, value).unwrap();
}

/// Waits until a link has a carrier.
fn wait_for_carrier(netns: &Netns, link: &str) {
    let started = Instant::now();
    while !ip(netns, &format!("link show {link}")).contains("state UP") {
        assert!(started.elapsed() < TIMEOUT, "{link} stays down");
        sleep(Duration::from_millis(10));
    }
}

/// Runs `ip`.
pub(crate) fn ip(netns: &Netns, arguments: &str) -> String {
    run_tool(netns, "ip", arguments)
}

/// Returns the output of a program run in `netns`.
pub(crate) fn run_tool(netns: &Netns, program: &str, arguments: &str) -> String {
    let arguments = arguments.split_whitespace();
    let output = netns.run_in(|| Command::new(program).args(arguments).output()).unwrap().unwrap();
    assert!(output.status.success(), "{program}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}
