//! Tests a peer node that becomes unreachable and recovers.

use crate::traffic::{TIMEOUT, ask, connect, connect_within, dig, run_tool, serve};
use crate::world::{World, ip, placed};
use std::collections::{BTreeMap, BTreeSet};
use std::net::UdpSocket;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use weft_desired::Desired;
use weft_kernel::echo::{Echo, EchoSocket};
use weft_kernel::netlink::IfName;
use weft_kernel::netns::Netns;
use weft_kernel::wireguard::Wireguard;
use weft_proto::assignment::{Backend, PeerRecord, PublishedRecord};
use weft_proto::object::WireguardKind;
use weft_proto::spec::Protocol;
use weft_proto::{NodeId, TaskId};
use weft_wireguard::key::Secret;
use weft_wireguard::spec::DeviceSpec;
use weft_worker_network::dataplane::{DataPlane, IngressPlane, MeshUnderlay, Network};
use weft_worker_network::encryption::tunnel_address;

/// A caller and a backend on node 1, a backend and the only task of another service on node 2.
async fn unreconciled() -> World {
    let tasks = vec![
        placed("ask.1", 1, &[(1, "10.5.1.2")]),
        placed("web.1", 1, &[(1, "10.5.1.3")]),
        placed("web.2", 2, &[(1, "10.5.1.4")]),
        placed("far.1", 2, &[(1, "10.5.1.5")]),
    ];
    let services = vec![("web", 1, Some("10.5.1.101")), ("far", 1, Some("10.5.1.102"))];
    World::new(tasks, services).await.encrypting()
}

/// The same, once node 2 has replied to a probe.
async fn world() -> World {
    let mut world = unreconciled().await;
    world.reconcile().await;
    for name in ["web.1", "web.2", "far.1"] {
        serve(&world.netns(name), name);
    }
    // Only a peer that has replied once can become unresponsive. This socket sees the replies to
    // node 1's probes.
    let own = u16::try_from(std::process::id() & 0xffff).unwrap();
    let listener = EchoSocket::open(&world.tunnel_netns(1), own).unwrap();
    let started = Instant::now();
    while !matches!(listener.receive().unwrap(), Some((_, Echo::Reply(_)))) {
        assert!(started.elapsed() < 6 * TIMEOUT, "node 2 does not answer");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    world
}

/// Runs rounds on node 1 whenever the data plane requests one, until DNS returns these tasks.
async fn until_web_is(world: &mut World, tasks: &[&str]) {
    let from = world.netns("ask.1");
    while dig(&from, &["tasks.web"]) != tasks {
        let changed = world.planes[0].changed();
        let waited = tokio::time::timeout(6 * TIMEOUT, changed).await;
        assert!(waited.is_ok(), "node 1 should see that something changed");
        world.reconcile_on(1).await;
    }
}

fn who_answers(world: &World) -> BTreeSet<String> {
    let from = world.netns("ask.1");
    (0..24).map(|_| ask(&mut connect(&from, ip("10.5.1.101")).unwrap())).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unresponsive_node_gets_no_new_connections_and_keeps_open_ones() {
    let mut world = world().await;
    let from = world.netns("ask.1");
    let both = BTreeSet::from(["web.1 10.5.1.2".to_owned(), "web.2 10.5.1.2".to_owned()]);
    assert_eq!(who_answers(&world), both);
    let mut open = connect(&from, ip("10.5.1.4")).unwrap();
    assert_eq!(ask(&mut open), "web.2 10.5.1.2");
    let near = world.netns("web.1").run_in(|| UdpSocket::bind("0.0.0.0:7000")).unwrap().unwrap();
    near.set_read_timeout(Some(TIMEOUT)).unwrap();
    let flows: Vec<_> =
        (0..4).map(|_| from.run_in(|| UdpSocket::bind("0.0.0.0:0")).unwrap().unwrap()).collect();

    let cable = |state| run_tool(&world.host(2), "ip", &["link", "set", "eth0", state]);
    cable("down");
    // Half of these connections go to the dead node before its failure is detected.
    let early: Vec<_> = (0..8)
        .map(|_| {
            let from = from.clone();
            thread::spawn(move || {
                let stream = connect_within(&from, ip("10.5.1.101"), 6 * TIMEOUT);
                ask(&mut stream.unwrap())
            })
        })
        .collect();
    for flow in &flows {
        flow.send_to(b"lost, perhaps", "10.5.1.101:7000").unwrap();
    }
    until_web_is(&mut world, &["10.5.1.3"]).await;
    assert_eq!(who_answers(&world), BTreeSet::from(["web.1 10.5.1.2".to_owned()]));
    for caller in early {
        assert_eq!(caller.join().unwrap(), "web.1 10.5.1.2");
    }
    for flow in &flows {
        flow.send_to(b"now", "10.5.1.101:7000").unwrap();
    }
    let (mut arrived, mut buffer) = (0, [0; 16]);
    while arrived < flows.len() {
        let (length, _) = near.recv_from(&mut buffer).unwrap();
        arrived += usize::from(&buffer[..length] == b"now");
    }
    assert_eq!(dig(&from, &["tasks.far"]), ["10.5.1.5"], "nobody else is there");

    let cable = |state| run_tool(&world.host(2), "ip", &["link", "set", "eth0", state]);
    cable("up");
    until_web_is(&mut world, &["10.5.1.3", "10.5.1.4"]).await;
    assert_eq!(who_answers(&world), both);
    assert_eq!(ask(&mut open), "web.2 10.5.1.2");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_peer_that_is_removed_from_the_tunnel_is_restored() {
    let mut world = world().await;
    let from = world.netns("ask.1");
    let far = |limit| connect_within(&from, ip("10.5.1.102"), limit).is_ok();
    assert!(far(TIMEOUT));
    match &world.with[0] {
        Ok(WireguardKind::Kernel) => {
            let mut kernel = Wireguard::open_in(&world.tunnel_netns(1)).unwrap();
            let name = IfName::new("wg0").unwrap();
            let peers = kernel.peers(&name).unwrap();
            let keys: Vec<_> = peers.iter().map(|peer| peer.public_key).collect();
            kernel.remove_peers(&name, &keys).unwrap();
        }
        Ok(WireguardKind::Userspace) => {
            let alone = DeviceSpec {
                private_key: Secret::new([1; 32]),
                peers: Vec::new(),
                keep: BTreeSet::new(),
            };
            world.encryptor(1).configure(&alone).unwrap();
        }
        Err(why) => panic!("{why}"),
    }
    let soon = Duration::from_millis(500);
    assert!(!far(soon));
    while !far(soon) {
        let changed = world.planes[0].changed();
        let waited = tokio::time::timeout(6 * TIMEOUT, changed).await;
        assert!(waited.is_ok(), "nobody saw that it is missing");
        world.reconcile_on(1).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn in_a_large_cluster_a_node_that_is_no_neighbor_is_ejected_when_traffic_gets_no_answer() {
    let mut world = unreconciled().await;
    let (mut desired, active) = (world.desired(1), world.active(1));
    // Nothing is sent to these nodes, since they have no keys.
    for n in 3..=300_u16 {
        let node = NodeId::from_entropy(n.into());
        let peer = PeerRecord::at(node, format!("n{n}"), n.try_into().unwrap(), world.data_addr(2));
        desired.peers.insert(node, peer);
    }
    desired.peers.values_mut().for_each(|peer| peer.encrypted = true);
    world.reconcile_on(2).await;
    world.planes[0].reconcile(&desired, &active).await;
    let from = world.netns("ask.1");
    serve(&world.netns("web.2"), "web.2");
    assert_eq!(ask(&mut connect(&from, ip("10.5.1.4")).unwrap()), "web.2 10.5.1.2");

    let client = from.run_in(|| UdpSocket::bind("0.0.0.0:0")).unwrap().unwrap();
    for (cable, tasks) in [("down", &["10.5.1.3"][..]), ("up", &["10.5.1.3", "10.5.1.4"])] {
        run_tool(&world.host(2), "ip", &["link", "set", "eth0", cable]);
        let started = Instant::now();
        while dig(&from, &["tasks.web"]) != tasks {
            assert!(started.elapsed() < 6 * TIMEOUT, "node 1 missed that the cable is {cable}");
            client.send_to(b"anybody there?", "10.5.1.4:7000").unwrap();
            let changed = world.planes[0].changed();
            drop(tokio::time::timeout(Duration::from_millis(200), changed).await);
            world.planes[0].reconcile(&desired, &active).await;
        }
    }
}

/// A routing mesh that only tells how many backends it was last given.
struct CountBackends(watch::Sender<usize>);

impl IngressPlane for CountBackends {
    async fn reconcile(
        &mut self,
        desired: &Desired,
        _: &BTreeMap<TaskId, Netns>,
        _: &MeshUnderlay,
    ) -> BTreeMap<TaskId, String> {
        self.0.send_replace(desired.published.values().map(|port| port.backends.len()).sum());
        BTreeMap::new()
    }

    async fn clear(&mut self) {}
}

/// Returns the assignments of node 1 as an ingress node, whose port has a backend on each of `nodes`.
fn ingress_node(world: &World, nodes: u16) -> Desired {
    let mut desired = Desired::default();
    desired.node_addresses.insert(0, Arc::default());
    let mut backends = Vec::new();
    for n in 1..=nodes {
        let (node, addr) = (NodeId::from_entropy(n.into()), world.data_addr(n.min(2).into()));
        let peer = PeerRecord {
            encrypted: true,
            ingress_pool: "10.128.0.0/9".parse().unwrap(),
            ..PeerRecord::at(node, format!("n{n}"), n.try_into().unwrap(), addr)
        };
        let addr = peer.slices().next().unwrap().at(10);
        backends.push(Backend { task: TaskId::from_entropy(n.into()), addr, port: 80 });
        desired.peers.insert(node, peer);
    }
    let port = PublishedRecord {
        protocol: Protocol::Tcp,
        port: 8080,
        service_name: "web".parse().unwrap(),
        target: Some(80),
        address: None,
        more_addresses: Vec::new(),
        backends,
        prefer: None,
        yields: false,
    };
    desired.published.insert((port.protocol, port.port), port);
    desired
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_ingress_node_of_a_large_cluster_does_not_take_a_dead_backend_back() {
    // Node 2 never starts. Nothing is sent to the others, since they have no keys.
    let world = World::new(Vec::new(), Vec::new()).await.encrypting();
    let desired = ingress_node(&world, 300);
    let (counts, backends) = watch::channel(0);
    let mut plane = DataPlane::open(world.config(1), CountBackends(counts)).await.unwrap();
    let mut round = async || {
        plane.reconcile(&desired, &BTreeSet::new()).await;
        drop(tokio::time::timeout(Duration::from_millis(200), plane.changed()).await);
        *backends.borrow()
    };
    assert_eq!(round().await, 300);

    let client = EchoSocket::open(&world.tunnel_netns(1), 0).unwrap();
    let started = Instant::now();
    let remaining = loop {
        client.send_request(tunnel_address(2.try_into().unwrap()), 0, &[]).unwrap();
        match round().await {
            300 => assert!(started.elapsed() < 6 * TIMEOUT, "node 2 is not ejected"),
            remaining => break remaining,
        }
    };
    for _ in 0..10 {
        assert!(round().await <= remaining, "a node that never answered is a backend again");
    }
}
