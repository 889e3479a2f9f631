//! Simulates the failure detectors of all nodes of a large cluster.

use super::failure_detector::{FailureDetector, Others, TICK};
use super::neighbors::{Group, RINGS, groups, neighbors, position};
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use weft_desired::Desired;
use weft_proto::NodeId;
use weft_proto::assignment::PeerRecord;

fn address(n: u32) -> Ipv4Addr {
    Ipv4Addr::from_bits(0xa9fe_0000 + n)
}

fn group(nodes: u32) -> Group {
    (1..=nodes).map(address).collect()
}

/// Finds the neighbors of all nodes at once, by sorting them into the rings.
fn graph(group: &Group) -> BTreeMap<Ipv4Addr, BTreeSet<Ipv4Addr>> {
    let mut graph = BTreeMap::<_, BTreeSet<_>>::new();
    for ring in 0..RINGS {
        let mut sorted: Vec<_> = group.iter().copied().collect();
        sorted.sort_by_cached_key(|node| position(ring, *node));
        for (one, next) in sorted.iter().zip(sorted.iter().cycle().skip(1)) {
            graph.entry(*one).or_default().insert(*next);
            graph.entry(*next).or_default().insert(*one);
        }
    }
    graph
}

struct Cluster {
    now: Instant,
    nodes: BTreeMap<Ipv4Addr, FailureDetector>,
    /// Pairs that have exchanged a packet, and so need a WireGuard session.
    sessions: BTreeSet<(Ipv4Addr, Ipv4Addr)>,
    probes: usize,
}

impl Cluster {
    /// Starts nodes that are all backends for each other, and lets every neighbor reply once.
    fn of(nodes: u32) -> Cluster {
        let (now, group) = (Instant::now(), Arc::new(group(nodes)));
        let start = |(node, neighbors)| {
            let mut detector = FailureDetector::new(now);
            let others = Others { peers: Arc::clone(&group), backends: Arc::clone(&group) };
            detector.set_neighbors(&neighbors, others, now);
            (node, detector)
        };
        let nodes = graph(&group).into_iter().map(start).collect();
        let mut cluster = Cluster { now, nodes, sessions: BTreeSet::new(), probes: 0 };
        cluster.run(4, |_, _| true);
        cluster
    }

    /// Runs ticks. A probe is delivered after all nodes have had their tick: the worst case.
    fn run(&mut self, ticks: usize, connected: impl Fn(Ipv4Addr, Ipv4Addr) -> bool) {
        for _ in 0..ticks {
            self.now += TICK;
            let mut delivered = Vec::new();
            for (from, detector) in &mut self.nodes {
                for probe in detector.tick(self.now) {
                    detector.record_sent(&probe, self.now);
                    self.probes += 1;
                    if connected(*from, probe.to) {
                        detector.record_reply(probe.to, probe.number, self.now);
                        delivered.push((*from, probe));
                    }
                }
            }
            for (from, probe) in delivered {
                self.sessions.insert((from.min(probe.to), from.max(probe.to)));
                if let Some(receiver) = self.nodes.get_mut(&probe.to) {
                    receiver.record_suspects(&probe.suspects, self.now);
                }
            }
        }
    }

    /// Stops nodes, and returns the time until all others have ejected them and nobody else.
    fn kill(&mut self, dead: &BTreeSet<Ipv4Addr>) -> Duration {
        self.nodes.retain(|node, _| !dead.contains(node));
        let begun = self.now;
        while !self.nodes.values().all(|detector| detector.unresponsive() == *dead) {
            self.run(1, |_, to| !dead.contains(&to));
            assert!(self.now - begun < Duration::from_secs(3), "some never learn of it");
        }
        self.now - begun
    }

    /// Lists who has ejected whom.
    fn ejections(&self) -> Vec<(Ipv4Addr, Ipv4Addr)> {
        let of = |(node, detector): (&Ipv4Addr, &FailureDetector)| {
            let node = *node;
            detector.unresponsive().into_iter().map(move |peer| (node, peer))
        };
        self.nodes.iter().flat_map(of).collect()
    }
}

#[test]
fn each_node_finds_its_neighbors_by_itself_and_one_that_joins_changes_few() {
    let (before, after) = (graph(&group(2_000)), graph(&group(2_001)));
    for node in (1..=2_000).step_by(250).map(address) {
        assert_eq!(neighbors(node, &group(2_000)), before[&node]);
    }
    assert!(before.values().all(|neighbors| (17..=20).contains(&neighbors.len())));
    let changed = before.iter().filter(|(node, neighbors)| after[*node] != **neighbors);
    assert_eq!(changed.count(), after[&address(2_001)].len());
    assert_eq!(neighbors(address(1), &group(21)).len(), 20);
}

#[test]
fn a_larger_cluster_costs_a_node_no_more_at_rest_and_all_eject_a_dead_node() {
    for nodes in [300, 2_000] {
        let mut cluster = Cluster::of(nodes);
        cluster.probes = 0;
        cluster.run(4, |_, _| true);
        let nodes = cluster.nodes.len();
        // Four ticks are a fifth of a second, and a session has two ends.
        let (rate, sessions) = (5 * cluster.probes / nodes, 2 * cluster.sessions.len() / nodes);
        assert!(rate <= 100 && sessions <= 20, "{rate} probes a second, {sessions} sessions");
        let took = cluster.kill(&BTreeSet::from([address(77)]));
        println!("{nodes} nodes: {rate} probes/s, {sessions} sessions, ejected after {took:?}");
        assert!(took <= Duration::from_millis(1_400), "{took:?}");
    }
}

#[test]
fn many_nodes_that_die_together_are_all_ejected_and_used_again_when_they_return() {
    let mut cluster = Cluster::of(300);
    let dead = group(30);
    let took = cluster.kill(&dead);
    assert!(took <= Duration::from_millis(1_500), "{took:?}");
    cluster.run(25, |_, _| true);
    assert_eq!(cluster.ejections(), []);
}

#[test]
fn a_broken_path_between_neighbors_concerns_only_them_and_their_neighbors() {
    let mut cluster = Cluster::of(300);
    let (one, before) = (address(1), cluster.sessions.len());
    let other = neighbors(one, &group(300)).pop_first().unwrap();
    cluster.run(30, |from, to| (from.min(to), from.max(to)) != (one, other));
    assert_eq!(cluster.ejections(), [(one, other), (other, one)]);
    assert!((1..=40).contains(&(cluster.sessions.len() - before)));
}

#[test]
fn one_lost_probe_is_not_passed_on() {
    let mut cluster = Cluster::of(300);
    let before = cluster.sessions.len();
    cluster.run(1, |_, _| false);
    cluster.run(12, |_, _| true);
    assert_eq!((cluster.sessions.len(), cluster.ejections()), (before, Vec::new()));
}

#[test]
fn a_checked_peer_is_probed_until_it_replies_or_is_no_backend() {
    let mut now = Instant::now();
    let mut detector = FailureDetector::new(now);
    let others = Others { peers: Arc::new(group(3)), backends: Arc::new(group(1)) };
    detector.set_neighbors(&BTreeSet::new(), others, now);
    // The third replies, and there is no tunnel to the fourth.
    detector.record_suspects(&[1, 2, 3, 4].map(address), now);
    let mut run = |seconds: u32| {
        let mut probes = BTreeMap::<_, u32>::new();
        for _ in 0..seconds * 20 {
            now += TICK;
            for probe in detector.tick(now) {
                detector.record_sent(&probe, now);
                *probes.entry(probe.to).or_default() += 1;
                if probe.to == address(3) {
                    detector.record_reply(probe.to, probe.number, now);
                }
            }
        }
        (probes, detector.unresponsive())
    };
    let (probes, unresponsive) = run(61);
    assert_eq!((probes[&address(3)], probes.get(&address(4))), (1, None));
    assert_eq!(unresponsive, group(1));
    assert_eq!(run(10).0, BTreeMap::from([(address(1), 10)]));
}

#[test]
fn only_a_large_cluster_has_groups() {
    let of = |nodes: u16, encrypted, ingress_nodes: bool| {
        let (mut desired, mut addresses) = (Desired::default(), BTreeMap::new());
        for n in 1..=nodes {
            let node = NodeId::from_entropy(n.into());
            let peer = PeerRecord::at(node, String::new(), n.try_into().unwrap(), [1; 4].into());
            desired.peers.insert(node, PeerRecord { encrypted, ..peer });
            addresses.insert(node, address(n.into()));
        }
        desired.node_addresses.extend(ingress_nodes.then(|| (0_u16, Arc::default())));
        groups(&desired, NodeId::from_entropy(1), &BTreeSet::new(), &addresses)
    };
    assert_eq!(of(255, true, false), None);
    assert_eq!(of(256, true, false), Some(vec![group(256)]));
    assert_eq!(of(256, false, false), Some(Vec::new()), "it shares no encrypted network");
    assert_eq!(of(256, true, true), None, "it has few backends");
}
