//! Test support: two nodes in one process, each with a host namespace and a data plane, connected
//! by a veth pair. Assignments are generated from a list of tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tokio::sync::watch;
use weft_desired::{Desired, KeyTable};
use weft_kernel::netlink::{AddressOptions, Alias, IfName, Netlink, OperState, VethEnd};
use weft_kernel::netns::Netns;
use weft_pki::tunnel::TunnelSecret;
use weft_proto::addr::Vni;
use weft_proto::assignment::{
    EndpointRecord, EpochsRecord, NetworkRecord, PeerRecord, ServiceRecord, TunnelRecord,
};
use weft_proto::fixture::TaskFixture;
use weft_proto::key::SecretKey;
use weft_proto::object::{Task, VipBackend, WireguardKind};
use weft_proto::spec::{NetworkRef, TaskSpec, VipScheduler};
use weft_proto::task_state::TaskState;
use weft_proto::{NetworkId, NodeId, ServiceId, TaskId, fixture};
use weft_wireguard::control::Client;
use weft_worker_network::dataplane::{CHECK_EVERY, DataPlane, DataPlaneConfig, Network, NoIngress};
use weft_worker_network::dns::ResolvConf;
use weft_worker_network::encryption::{EncryptionConfig, WireguardChoice, probe};

pub(crate) fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}

pub(crate) fn network_id(n: u8) -> NetworkId {
    NetworkId::from_entropy(u128::from(n) << 100 | u128::from(n))
}

fn node_id(n: usize) -> NodeId {
    NodeId::from_entropy(u128::try_from(n).unwrap())
}

/// A task: `web.1` on node 1, with an address on each of its networks.
#[derive(Clone, Debug)]
pub(crate) struct TestTask {
    pub(crate) name: &'static str,
    pub(crate) node: usize,
    pub(crate) at: Vec<(u8, &'static str)>,
    pub(crate) ready: bool,
    /// It has not been ready yet.
    pub(crate) starting: bool,
    /// Its own DNS servers.
    pub(crate) dns: Vec<IpAddr>,
}

pub(crate) fn placed(name: &'static str, node: usize, at: &[(u8, &'static str)]) -> TestTask {
    TestTask { name, node, at: at.to_vec(), ready: true, starting: false, dns: Vec::new() }
}

impl TestTask {
    pub(crate) fn id(&self) -> TaskId {
        let (service, slot) = self.name.split_once('.').unwrap();
        let slot: u128 = slot.parse().unwrap();
        TaskId::from_entropy(u128::from(service.as_bytes()[0]) << 64 | slot)
    }

    fn service(&self) -> &'static str {
        self.name.split_once('.').unwrap().0
    }

    fn task(&self) -> Task {
        let mut spec = spec(self.at.iter().map(|(network, _)| *network));
        spec.options.dns.servers.clone_from(&self.dns);
        Task {
            id: self.id(),
            service: service_id(self.service()),
            service_name: self.service().parse().unwrap(),
            slot: self.name.split_once('.').unwrap().1.parse().unwrap(),
            node: Some(node_id(self.node)),
            spec: spec.into(),
            addresses: self
                .at
                .iter()
                .map(|(network, address)| (network_id(*network), ip(address)))
                .collect(),
            ..fixture::task(0, &fixture::service(1, 1))
        }
        .state(if self.starting { TaskState::Starting } else { TaskState::Running })
    }
}

/// A node's own key pair.
fn secret(node: usize) -> TunnelSecret {
    TunnelSecret::from_bytes(&[u8::try_from(node).unwrap(); 32]).unwrap()
}

fn service_id(name: &str) -> ServiceId {
    ServiceId::from_entropy(u128::from(name.as_bytes()[0]))
}

fn spec(networks: impl Iterator<Item = u8>) -> TaskSpec {
    let networks = networks.map(|network| NetworkRef {
        id: network_id(network),
        aliases: Vec::new(),
        address: None,
    });
    TaskSpec { networks: networks.collect(), ..TaskSpec::of(["true"]) }
}

/// A service on a network: name, network, virtual address.
pub(crate) type Served = (&'static str, u8, Option<&'static str>);

/// Environment variable that selects the VIP backend of these tests; nftables by default.
pub(crate) const BACKEND_VARIABLE: &str = "WEFT_TEST_VIP_BACKEND";

#[expect(
    clippy::disallowed_methods,
    reason = "the same program runs in guests, which are told so by a variable"
)]
pub(crate) fn vip_backend() -> VipBackend {
    std::env::var(BACKEND_VARIABLE)
        .ok()
        .map_or(VipBackend::Nftables, |name| VipBackend::from_name(&name).unwrap())
}

pub(crate) struct World {
    dir: TempDir,
    pub(crate) planes: Vec<DataPlane<NoIngress>>,
    pub(crate) tasks: Vec<TestTask>,
    pub(crate) services: Vec<Served>,
    pub(crate) internal: bool,
    pub(crate) scheduler: VipScheduler,
    /// Whether networks are encrypted.
    pub(crate) encrypted: bool,
    /// The WireGuard backend of each node.
    pub(crate) with: [Result<WireguardKind, String>; 2],
    /// The keys last sent to each node.
    keys: [watch::Sender<Arc<KeyTable>>; 2],
    /// Repair count of each node.
    pub(crate) repairs: [watch::Sender<u64>; 2],
    /// Whether each node's MTU is too small for IPv6.
    pub(crate) ipv4_only: [watch::Sender<bool>; 2],
    /// Interval of full resyncs with the kernel.
    check_every: Duration,
    /// The subnet of each network.
    subnets: fn(u8) -> String,
    /// Whether networks are dual-stack.
    pub(crate) ipv6: bool,
    /// Prefix of the underlay addresses.
    underlay: &'static str,
}

impl World {
    pub(crate) async fn new(tasks: Vec<TestTask>, services: Vec<Served>) -> Self {
        Self::over("192.168.50.", tasks, services).await
    }

    pub(crate) async fn over(
        underlay: &'static str,
        tasks: Vec<TestTask>,
        services: Vec<Served>,
    ) -> Self {
        let mut world = Self {
            underlay,
            dir: TempDir::with_prefix("weft-dataplane-").unwrap(),
            planes: Vec::new(),
            tasks,
            services,
            internal: true,
            scheduler: VipScheduler::Rr,
            encrypted: false,
            with: [Ok(WireguardKind::Userspace), Ok(WireguardKind::Userspace)],
            keys: [watch::Sender::default(), watch::Sender::default()],
            repairs: [watch::Sender::default(), watch::Sender::default()],
            ipv4_only: [watch::Sender::default(), watch::Sender::default()],
            check_every: CHECK_EVERY,
            subnets: |n| format!("10.5.{n}.0/24"),
            ipv6: true,
        };
        world.connect_hosts().await;
        // Like the daemon, prefer the kernel's WireGuard.
        let found = probe(WireguardChoice::Auto, world.dir.path()).await;
        world.with = [found.clone(), found];
        for node in [1, 2] {
            let plane = world.open(node).await;
            world.planes.push(plane);
        }
        world
    }

    pub(crate) fn with_subnets(mut self, subnets: fn(u8) -> String) -> Self {
        self.subnets = subnets;
        self
    }

    /// A world whose networks are encrypted; both nodes know the first key.
    pub(crate) fn encrypting(mut self) -> Self {
        self.encrypted = true;
        for node in [1, 2] {
            self.send_keys(node, &[1], 1);
        }
        self
    }

    /// Restarts both daemons with this WireGuard backend.
    pub(crate) async fn encrypt_with(&mut self, with: Result<WireguardKind, String>) {
        self.with = [with.clone(), with];
        self.restart().await;
    }

    /// Restarts both daemons with this resync interval.
    pub(crate) async fn check_every(&mut self, every: Duration) {
        self.check_every = every;
        self.restart().await;
    }

    async fn restart(&mut self) {
        for node in [1, 2] {
            let plane = self.open(node).await;
            self.planes[node - 1] = plane;
        }
    }

    /// Sends a node the keys that it shares with the other one.
    pub(crate) fn send_keys(&self, node: usize, epochs: &[u64], active: u64) {
        let other = 3 - node;
        let key = |epoch: &u64| (*epoch, SecretKey::new([u8::try_from(*epoch).unwrap(); 32]));
        let record = TunnelRecord {
            node: node_id(other),
            public_key: secret(other).public(),
            data_addr: self.data_addr(other),
            keys: epochs.iter().map(key).collect(),
        };
        let table = KeyTable {
            epochs: EpochsRecord {
                active,
                newest: *epochs.last().unwrap(),
                ..EpochsRecord::default()
            },
            peers: BTreeMap::from([(record.node, record)]),
        };
        self.keys[node - 1].send_replace(Arc::new(table));
    }

    /// Clears a node's keys, as if it started without a reachable manager.
    pub(crate) fn clear_keys(&self, node: usize) {
        self.keys[node - 1].send_replace(Arc::default());
    }

    pub(crate) fn tunnel_netns(&self, node: usize) -> Netns {
        Netns::open(self.run_dir(node).join("netns/encryption")).unwrap()
    }

    /// Connects to a node's userspace WireGuard process.
    pub(crate) fn encryptor(&self, node: usize) -> Client {
        Client::connect(&self.run_dir(node).join("encryption/control.sock")).unwrap()
    }

    async fn connect_hosts(&self) {
        let [one, two] = [1, 2].map(|node| Netlink::open(&self.host(node)).unwrap());
        let end = VethEnd {
            name: IfName::new("eth0").unwrap(),
            alias: Alias::new("cable").unwrap(),
            mtu: 1500,
            mac: None,
        };
        let ends = one.ensure_veth(&end, &two, &end).await.unwrap();
        for (node, device) in [(1, &ends.0), (2, &ends.1)] {
            let net = ipnet::IpNet::new(self.data_addr(node), 24).unwrap();
            let options = AddressOptions { nodad: true, no_prefix_route: false };
            device.add_address(net, options).await.unwrap();
            device.set_up().await.unwrap();
        }
        // The kernel may take up to a second to notice, and drops what is sent until then.
        let started = Instant::now();
        for device in [ends.0, ends.1] {
            while device.observe().await.unwrap().oper != OperState::Up {
                assert!(started.elapsed() < Duration::from_secs(10));
                tokio::task::yield_now().await;
            }
        }
    }

    pub(crate) fn data_addr(&self, n: usize) -> IpAddr {
        ip(&format!("{}{n}", self.underlay))
    }

    pub(crate) fn host(&self, node: usize) -> Netns {
        Netns::ensure(self.dir.path().join(format!("host{node}"))).unwrap()
    }

    pub(crate) fn run_dir(&self, node: usize) -> PathBuf {
        self.dir.path().join(format!("node{node}"))
    }

    pub(crate) async fn open(&self, node: usize) -> DataPlane<NoIngress> {
        DataPlane::open(self.config(node), NoIngress).await.unwrap()
    }

    pub(crate) fn config(&self, node: usize) -> DataPlaneConfig {
        DataPlaneConfig {
            paths: Default::default(),
            answering: Default::default(),
            manager_aliases: Default::default(),
            run_dir: self.run_dir(node),
            me: node_id(node),
            data_addr: self.data_addr(node),
            resolv_conf: watch::channel(ResolvConf::default()).1,
            vip_backend: vip_backend(),
            host: self.host(node),
            encryption: EncryptionConfig {
                with: self.with[node - 1].clone(),
                private_key: secret(node).expose().clone(),
                keys: self.keys[node - 1].subscribe(),
                program: PathBuf::from(env!("CARGO_BIN_EXE_weft-worker-child")),
                cgroup_base: None,
            },
            check_every: self.check_every,
            repairs: self.repairs[node - 1].clone(),
            ipv4_only: self.ipv4_only[node - 1].clone(),
            peers: watch::Sender::default(),
            names: watch::Sender::default(),
        }
    }

    pub(crate) fn placed(&self, name: &str) -> &TestTask {
        self.tasks.iter().find(|task| task.name == name).unwrap()
    }

    pub(crate) fn netns(&self, name: &str) -> Netns {
        let task = self.placed(name);
        let file = format!("netns/task-{}", task.id());
        Netns::open(self.run_dir(task.node).join(file)).unwrap()
    }

    pub(crate) fn network_netns(&self, node: usize, network: u8) -> Netns {
        let file = format!("netns/net-{}", network_id(network));
        Netns::open(self.run_dir(node).join(file)).unwrap()
    }

    /// Returns the assignments of a node.
    pub(crate) fn desired(&self, node: usize) -> Desired {
        let own: Vec<_> = self.tasks.iter().filter(|task| task.node == node).collect();
        let networks: BTreeSet<u8> =
            own.iter().flat_map(|task| &task.at).map(|(network, _)| *network).collect();
        let mut desired = Desired {
            tasks: own.iter().map(|task| (task.id(), task.task())).collect(),
            ..Desired::default()
        };
        for n in [1, 2] {
            let peer = PeerRecord::at(
                node_id(n),
                format!("n{n}"),
                u16::try_from(n).unwrap().try_into().unwrap(),
                self.data_addr(n),
            );
            desired.peers.insert(peer.node, peer);
        }
        for &n in &networks {
            let id = network_id(n);
            let record = NetworkRecord {
                id,
                name: format!("net{n}").parse().unwrap(),
                vni: Vni::try_from(4096 + u32::from(n)).unwrap(),
                subnet: (self.subnets)(n).parse().unwrap(),
                added_subnets: Vec::new(),
                subnet6: self.ipv6.then(|| format!("fd05:{n}::/64").parse().unwrap()),
                internal: self.internal,
                encrypted: self.encrypted,
            };
            desired.networks.insert(id, record);
            for task in &self.tasks {
                for (_, address) in task.at.iter().filter(|(at, _)| *at == n) {
                    let mut endpoint = endpoint(task, id, ip(address));
                    endpoint.node_data_addr = self.data_addr(task.node);
                    desired.endpoints.insert((id, task.id()), endpoint.into());
                }
            }
        }
        for (name, network, vip) in &self.services {
            if networks.contains(network) {
                let record = ServiceRecord {
                    network: network_id(*network),
                    service: service_id(name),
                    name: name.parse().unwrap(),
                    aliases: vec![format!("{name}-alias").parse().unwrap()],
                    vip: vip.map(ip),
                    scheduler: self.scheduler,
                    prefer: None,
                };
                desired.services.insert((record.network, record.service), record);
            }
        }
        desired
    }

    pub(crate) fn active(&self, node: usize) -> BTreeSet<TaskId> {
        self.tasks.iter().filter(|task| task.node == node).map(TestTask::id).collect()
    }

    /// One round on each node; nothing may fail.
    pub(crate) async fn reconcile(&mut self) {
        for node in [1, 2] {
            self.reconcile_on(node).await;
        }
    }

    /// The same on one node.
    pub(crate) async fn reconcile_on(&mut self, node: usize) {
        let (desired, active) = (self.desired(node), self.active(node));
        let round = self.planes[node - 1].reconcile(&desired, &active).await;
        assert_eq!(round.problems, Vec::<String>::new());
        let failed: BTreeMap<_, _> = round.tasks.iter().filter(|(_, it)| it.is_err()).collect();
        assert!(failed.is_empty(), "{failed:?}");
        assert_eq!(round.tasks.len(), active.len());
    }
}

fn endpoint(task: &TestTask, network: NetworkId, addr: IpAddr) -> EndpointRecord {
    EndpointRecord {
        network,
        task: task.id(),
        service: service_id(task.service()),
        name: task.name.to_owned(),
        hostname: None,
        addr,
        node: node_id(task.node),
        node_data_addr: IpAddr::from([0; 4]),
        ready: task.ready && !task.starting,
        starting: task.starting,
    }
}

impl Drop for World {
    fn drop(&mut self) {
        for node in [1, 2] {
            let socket = self.run_dir(node).join("encryption/control.sock");
            if let Ok(client) = Client::connect(&socket) {
                // Best effort.
                let _ = client.end();
            }
        }
        for dir in ["", "node1/netns", "node2/netns"] {
            for path in Netns::list(self.dir.path().join(dir)).unwrap_or_default() {
                // Best effort.
                let _ = Netns::delete(path);
            }
        }
    }
}
