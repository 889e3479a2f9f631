//! Tests that packets from non-members do not enter an encrypted network.

use super::attacker::{Ear, Storm, frame, missed, pretend, speak, whole};
use super::record::Recorder;
use super::{clear, encrypted, unmade};
use crate::traffic::{ask, connect, oracle, serve};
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
fn overheard(world: &World, ear: &Ear, port: u16) -> Vec<Vec<u8>> {
    let recorder = Recorder::on(&world.host(1));
    speak(&world.netns("web.1"), ip("10.5.1.2"), COUNT);
    assert_eq!(ear.heard(), COUNT, "what a member says arrives");
    let packets = recorder.packets(SocketAddr::new(world.data_addr(1), port));
    assert!(packets.len() > COUNT / 2, "{} were recorded", packets.len());
    packets
}

/// An attacker on the underlay, and a task that would detect its packets.
struct Siege {
    world: World,
    storm: Storm,
    ear: Option<Ear>,
}

impl Siege {
    /// Sends the packets for one state, and asserts that the task receives none.
    fn hold(&mut self, state: &str) {
        self.storm.send(PER_STATE);
        self.quiet(state);
    }

    /// The same while `change` runs, and until enough packets were sent.
    async fn during(&mut self, state: &str, change: impl AsyncFnOnce(&mut World)) {
        let blowing = self.storm.blow();
        change(&mut self.world).await;
        let sent = blowing.end();
        self.storm.send(PER_STATE.saturating_sub(sent));
        self.quiet(state);
    }

    /// Starts the task's listener, and asserts that nothing arrived earlier.
    fn listen(&mut self, state: &str) {
        let task = self.world.netns("ask.1");
        assert_eq!(missed(&task), 0, "{state}");
        self.ear = Some(Ear::of(&task));
    }

    fn quiet(&self, state: &str) {
        let heard = self.ear.as_ref().map_or(0, Ear::heard);
        assert_eq!(heard, 0, "{state}");
    }

    /// Captures a member's current packets and replays them from now on.
    fn replay(&mut self) {
        let to = SocketAddr::new(self.world.data_addr(1), WIREGUARD);
        let ear = self.ear.as_ref().unwrap();
        let said = overheard(&self.world, ear, WIREGUARD);
        self.storm.add(None, to, &said);
    }

    /// Asserts that members can still communicate.
    fn works(&self) {
        let mut stream = connect(&self.world.netns("ask.1"), ip("10.5.1.101")).unwrap();
        assert_eq!(ask(&mut stream), "web.1 10.5.1.2");
    }
}

/// The only other node leaves the network and joins it again, while tasks on this node do the same.
async fn come_and_go(world: &mut World) {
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
            world.tell_keys(node, &[epoch - 1, epoch], epoch);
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
        let mut storm = Storm::from(&world.host(2));
        storm.add(None, SocketAddr::new(world.data_addr(1), VXLAN), packets);
        storm.send(COUNT);
    };
    let task = world.netns("ask.1");
    send(std::slice::from_ref(&forged));
    assert_eq!(missed(&task), COUNT);
    let ear = Ear::of(&task);
    let said: Vec<_> = overheard(&world, &ear, VXLAN).into_iter().map(whole).collect();
    for packets in [std::slice::from_ref(&forged), said.as_slice()] {
        send(packets);
        assert_eq!(ear.heard(), COUNT);
    }
    drop((ear, world));

    let world = unmade("192.168.50.").await.encrypting();
    pretend(&world);
    let mut storm = Storm::from(&world.host(2));
    // Use every relevant source (the peer's underlay and tunnel addresses) and destination (the
    // node's underlay and tunnel addresses).
    let tunnel = |n: u8| ip(&format!("169.254.0.{n}"));
    let frames: Vec<_> = [forged].into_iter().chain(said).collect();
    for source in [world.data_addr(2), tunnel(2)] {
        for to in [world.data_addr(1), tunnel(1)] {
            storm.add(Some(source), SocketAddr::new(to, VXLAN), &frames);
        }
    }
    let mut siege = Siege { world, storm, ear: None };
    siege.hold("before it exists");
    siege.during("while it is made", World::reconcile).await;
    siege.listen("while it is made");
    siege.hold("before a handshake");
    serve(&siege.world.netns("web.1"), "web.1");
    siege.works();
    // From here on, also replay a member's encrypted packets.
    siege.replay();
    siege.hold("with tasks that speak");
    siege.during("while members come and go", come_and_go).await;
    siege.works();
    siege.during("while keys change", change_keys).await;
    siege.works();
    for node in [1, 2] {
        oracle(&siege.world.host(node), "nft", &["flush", "ruleset"]);
    }
    oracle(&siege.world.tunnel_netns(1), "nft", &["flush", "ruleset"]);
    siege.hold("without any rule");
    siege.world.planes.clear();
    siege.hold("without a daemon");
    let device = ["link", "delete", "wg0"];
    oracle(&siege.world.tunnel_netns(1), "ip", &device);
    siege.hold("without a tunnel");
    for node in [1, 2] {
        let plane = siege.world.open(node).await;
        siege.world.planes.push(plane);
    }
    siege.world.reconcile().await;
    siege.works();
    let tasks = std::mem::take(&mut siege.world.tasks);
    siege.during("while it is removed", World::reconcile).await;
    siege.hold("after it");
    siege.world.tasks = tasks;
    siege.during("while it is made again", World::reconcile).await;
    siege.listen("while it is made again");
    let sent = siege.storm.sent();
    assert!(sent >= 100_000, "{sent} were sent");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_peer_sends_into_the_networks_it_shares_and_no_others() {
    let mut world = encrypted("192.168.50.").await;
    let mut stream = connect(&world.netns("ask.1"), ip("10.5.1.101")).unwrap();
    ask(&mut stream);
    let (ask_ear, lone_ear) = (Ear::of(&world.netns("ask.1")), Ear::of(&world.netns("lone.1")));
    let peer = world.tunnel_netns(2);
    let to = SocketAddr::new(ip("169.254.0.1"), VXLAN);
    let send = |vni, from, task| {
        let mut storm = Storm::from(&peer);
        storm.add(None, to, &[frame(vni, from, task)]);
        storm.send(COUNT);
    };
    let shared = || send(ONE, [10, 5, 1, 3], [10, 5, 1, 2]);
    let foreign = || send(TWO, [10, 5, 2, 3], [10, 5, 2, 2]);
    shared();
    foreign();
    assert_eq!((ask_ear.heard(), lone_ear.heard()), (COUNT, 0));
    // Show that the filter is what blocks the peer: without it, the frames arrive.
    oracle(&world.tunnel_netns(1), "nft", &["flush", "ruleset"]);
    foreign();
    assert_eq!(lone_ear.heard(), COUNT);
    // The filter is restored.
    world.reconcile().await;
    foreign();
    assert_eq!(lone_ear.heard(), 0);
    assert_eq!(ask(&mut stream), "web.1 10.5.1.2");
}
