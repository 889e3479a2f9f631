//! Tests that packets from non-members do not enter an encrypted network.

use super::attacker::{Flood, Listener, frame, impersonate_peer, missed, send_datagrams, whole};
use super::capture::Recorder;
use super::{clear, encrypted, unreconciled};
use crate::traffic::{ask, connect, run_tool, serve};
use crate::world::{World, ip, placed};
use std::net::SocketAddr;

/// The VNIs of networks 1 and 2.
const ONE: u32 = 4097;
const TWO: u32 = 4098;

const COUNT: usize = 100;

/// Packets sent in each of the twelve states of a network's lifecycle.
const PER_STATE: usize = 10_000;

const VXLAN: u16 = 4789;
const WIREGUARD: u16 = 51840;

/// Captures a member's packets to a task, as they arrive on the wire at this port of the task's
/// node.
fn capture(world: &World, listener: &Listener, port: u16) -> Vec<Vec<u8>> {
    let recorder = Recorder::on(&world.host(1));
    send_datagrams(&world.netns("web.1"), ip("10.5.1.2"), COUNT);
    assert_eq!(listener.received(), COUNT, "what a member says arrives");
    let packets = recorder.packets(SocketAddr::new(world.data_addr(1), port));
    assert!(packets.len() > COUNT / 2, "{} were recorded", packets.len());
    packets
}

/// An attacker on the underlay, and a task that would detect its packets.
struct InjectionTest {
    world: World,
    flood: Flood,
    listener: Option<Listener>,
}

impl InjectionTest {
    /// Sends the packets for one state, and asserts that the task receives none.
    fn hold(&mut self, state: &str) {
        self.flood.send(PER_STATE);
        self.quiet(state);
    }

    /// The same while `change` runs, and until enough packets were sent.
    async fn during(&mut self, state: &str, change: impl AsyncFnOnce(&mut World)) {
        let running_flood = self.flood.run_in_background();
        change(&mut self.world).await;
        let sent = running_flood.end();
        self.flood.send(PER_STATE.saturating_sub(sent));
        self.quiet(state);
    }

    /// Starts the task's listener, and asserts that nothing arrived earlier.
    fn listen(&mut self, state: &str) {
        let task = self.world.netns("ask.1");
        assert_eq!(missed(&task), 0, "{state}");
        self.listener = Some(Listener::of(&task));
    }

    fn quiet(&self, state: &str) {
        let received = self.listener.as_ref().map_or(0, Listener::received);
        assert_eq!(received, 0, "{state}");
    }

    /// Captures a member's current packets and replays them from now on.
    fn replay(&mut self) {
        let to = SocketAddr::new(self.world.data_addr(1), WIREGUARD);
        let listener = self.listener.as_ref().unwrap();
        let output = capture(&self.world, listener, WIREGUARD);
        self.flood.add(None, to, &output);
    }

    /// Asserts that members can still communicate.
    fn works(&self) {
        let mut stream = connect(&self.world.netns("ask.1"), ip("10.5.1.101")).unwrap();
        assert_eq!(ask(&mut stream), "web.1 10.5.1.2");
    }
}

/// The only other node leaves the network and joins it again, while tasks on this node do the same.
async fn leave_and_rejoin(world: &mut World) {
    let all = world.tasks.clone();
    for _ in 0..3 {
        world.tasks.retain(|task| task.name != "web.1");
        world.tasks.push(placed("more.1", 1, &[(1, "10.5.1.9")]));
        world.reconcile().await;
        world.tasks = all.clone();
        world.reconcile().await;
    }
    serve(&world.netns("web.1"), "web.1");
}

async fn change_keys(world: &mut World) {
    for epoch in 2..8 {
        for node in [1, 2] {
            world.send_keys(node, &[epoch - 1, epoch], epoch);
        }
        world.reconcile().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_a_hundred_thousand_foreign_packets_none_enters_an_encrypted_network_at_any_time() {
    let forged = frame(ONE, [10, 5, 1, 3], [10, 5, 1, 2]);
    // First show that the test detects both forged and replayed packets.
    let world = clear().await;
    let send = |packets: &[Vec<u8>]| {
        let mut flood = Flood::from(&world.host(2));
        flood.add(None, SocketAddr::new(world.data_addr(1), VXLAN), packets);
        flood.send(COUNT);
    };
    let task = world.netns("ask.1");
    send(std::slice::from_ref(&forged));
    assert_eq!(missed(&task), COUNT);
    let listener = Listener::of(&task);
    let output: Vec<_> = capture(&world, &listener, VXLAN).into_iter().map(whole).collect();
    for packets in [std::slice::from_ref(&forged), output.as_slice()] {
        send(packets);
        assert_eq!(listener.received(), COUNT);
    }
    drop((listener, world));

    let world = unreconciled("192.168.50.").await.encrypting();
    impersonate_peer(&world);
    let mut flood = Flood::from(&world.host(2));
    // Use every relevant source (the peer's underlay and tunnel addresses) and destination (the
    // node's underlay and tunnel addresses).
    let tunnel = |n: u8| ip(&format!("169.254.0.{n}"));
    let frames: Vec<_> = [forged].into_iter().chain(output).collect();
    for source in [world.data_addr(2), tunnel(2)] {
        for to in [world.data_addr(1), tunnel(1)] {
            flood.add(Some(source), SocketAddr::new(to, VXLAN), &frames);
        }
    }
    let mut injection = InjectionTest { world, flood, listener: None };
    injection.hold("before it exists");
    injection.during("while it is made", World::reconcile).await;
    injection.listen("while it is made");
    injection.hold("before a handshake");
    serve(&injection.world.netns("web.1"), "web.1");
    injection.works();
    // From here on, also replay a member's encrypted packets.
    injection.replay();
    injection.hold("with tasks that speak");
    injection.during("while members come and go", leave_and_rejoin).await;
    injection.works();
    injection.during("while keys change", change_keys).await;
    injection.works();
    for node in [1, 2] {
        run_tool(&injection.world.host(node), "nft", &["flush", "ruleset"]);
    }
    run_tool(&injection.world.tunnel_netns(1), "nft", &["flush", "ruleset"]);
    injection.hold("without any rule");
    injection.world.planes.clear();
    injection.hold("without a daemon");
    let device = ["link", "delete", "wg0"];
    run_tool(&injection.world.tunnel_netns(1), "ip", &device);
    injection.hold("without a tunnel");
    for node in [1, 2] {
        let plane = injection.world.open(node).await;
        injection.world.planes.push(plane);
    }
    injection.world.reconcile().await;
    injection.works();
    let tasks = std::mem::take(&mut injection.world.tasks);
    injection.during("while it is removed", World::reconcile).await;
    injection.hold("after it");
    injection.world.tasks = tasks;
    injection.during("while it is made again", World::reconcile).await;
    injection.listen("while it is made again");
    let sent = injection.flood.sent();
    assert!(sent >= 100_000, "{sent} were sent");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_peer_sends_into_the_networks_it_shares_and_no_others() {
    let mut world = encrypted("192.168.50.").await;
    let mut stream = connect(&world.netns("ask.1"), ip("10.5.1.101")).unwrap();
    ask(&mut stream);
    let (ask_listener, lone_listener) =
        (Listener::of(&world.netns("ask.1")), Listener::of(&world.netns("lone.1")));
    let peer = world.tunnel_netns(2);
    let to = SocketAddr::new(ip("169.254.0.1"), VXLAN);
    let send = |vni, from, task| {
        let mut flood = Flood::from(&peer);
        flood.add(None, to, &[frame(vni, from, task)]);
        flood.send(COUNT);
    };
    let shared = || send(ONE, [10, 5, 1, 3], [10, 5, 1, 2]);
    let foreign = || send(TWO, [10, 5, 2, 3], [10, 5, 2, 2]);
    shared();
    foreign();
    assert_eq!((ask_listener.received(), lone_listener.received()), (COUNT, 0));
    // Show that the filter is what blocks the peer: without it, the frames arrive.
    run_tool(&world.tunnel_netns(1), "nft", &["flush", "ruleset"]);
    foreign();
    assert_eq!(lone_listener.received(), COUNT);
    // The filter is restored.
    world.reconcile().await;
    foreign();
    assert_eq!(lone_listener.received(), 0);
    assert_eq!(ask(&mut stream), "web.1 10.5.1.2");
}
