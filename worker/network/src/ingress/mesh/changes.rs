//! Reduces two states of the mesh to what differs between them, so that rules are built and
//! compared only for that. Pure.

use std::collections::{BTreeMap, BTreeSet};

use super::Mesh;
use crate::diff::unlike;
use weft_proto::spec::Protocol;

impl Mesh {
    /// Returns the mesh without its members: ports, tasks and other nodes. Each member has set
    /// elements, routes and links of its own, and affects no rule.
    fn without_members(&self) -> Mesh {
        Mesh {
            slices: BTreeSet::new(),
            peers: BTreeMap::new(),
            ports: BTreeMap::new(),
            restricted: BTreeMap::new(),
            tasks: BTreeMap::new(),
            nodes: BTreeSet::new(),
            public: BTreeSet::new(),
            with_ipv6: self.with_ipv6.get(&self.slice.net()).copied().into_iter().collect(),
            http: self.http.clone(),
            own: self.own.clone(),
            control: self.control.clone(),
            further: self.further.clone(),
            ..*self
        }
    }

    /// Returns the part of the mesh that the devices of this node depend on.
    pub(in crate::ingress) fn for_devices(&self) -> Mesh {
        let (http, own, control, published_everywhere) = Default::default();
        Mesh { http, own, control, published_everywhere, ..self.without_members() }
    }

    /// Returns this mesh and the `next` one without the members that they have in common. Their rules
    /// differ in the same elements as those of the whole meshes. `None` if more than members differs.
    pub(in crate::ingress) fn differences(&self, next: &Mesh) -> Option<[Mesh; 2]> {
        if self.without_members() != next.without_members() {
            return None;
        }
        let mut ports = BTreeSet::new();
        for (one, other) in [(self, next), (next, self)] {
            ports.extend(unlike(&one.ports, &other.ports).map(|(port, _)| *port));
            ports.extend(unlike(&one.restricted, &other.restricted).map(|(port, _)| *port));
        }
        if self.with_ipv6 != next.with_ipv6 {
            let all = next.ports.iter();
            let moved = all.filter(|(_, to)| self.ipv6_backends(to) != next.ipv6_backends(to));
            ports.extend(moved.map(|(port, _)| *port));
        }
        // The rules for HTTP routes exist unless all their ports are published.
        ports.extend(self.http.iter().map(|port| (Protocol::Tcp, *port)));
        Some([self.beyond(next, &ports), next.beyond(self, &ports)])
    }

    /// Returns the mesh with these ports, and with the other members that `other` lacks.
    fn beyond(&self, other: &Mesh, ports: &BTreeSet<(Protocol, u16)>) -> Mesh {
        fn pick<K: Ord + Copy, V: Clone>(all: &BTreeMap<K, V>, of: &BTreeSet<K>) -> BTreeMap<K, V> {
            of.iter().filter_map(|key| Some((*key, all.get(key)?.clone()))).collect()
        }
        Mesh {
            slices: &self.slices - &other.slices,
            peers: unlike(&self.peers, &other.peers).map(|(key, peer)| (*key, *peer)).collect(),
            ports: pick(&self.ports, ports),
            restricted: pick(&self.restricted, ports),
            tasks: unlike(&self.tasks, &other.tasks).map(|(key, task)| (*key, *task)).collect(),
            nodes: &self.nodes - &other.nodes,
            public: &self.public - &other.public,
            with_ipv6: self.with_ipv6.clone(),
            ..self.without_members()
        }
    }

    /// Returns true if any route leads to a member of this mesh.
    pub(in crate::ingress) fn has_routed_members(&self) -> bool {
        !(self.slices.is_empty() && self.peers.is_empty() && self.tasks.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ingress::{host_rules, netns_rules};
    use crate::rules::Ruleset;
    use proptest::collection::btree_map;
    use proptest::prelude::*;
    use std::net::{IpAddr, Ipv4Addr};
    use weft_desired::Desired;
    use weft_desired::fixture::task;
    use weft_proto::NodeId;
    use weft_proto::assignment::{Backend, PeerRecord, PublishedRecord};
    use weft_proto::spec::NodeAccess;

    /// Other nodes and whether they have IPv6; tasks and whether they may reach nodes; TCP ports,
    /// whether they are restricted, and the nodes of their backends.
    type Members = (BTreeMap<u8, bool>, BTreeMap<u8, bool>, BTreeMap<u16, (bool, Vec<u8>)>);

    fn mesh((peers, tasks, ports): &Members) -> Mesh {
        let mut desired = Desired::default();
        let node = |n: u8| NodeId::from_entropy(n.into());
        for (n, ipv6) in peers.iter().chain([(&1, &true)]) {
            let (number, addr) = (u16::from(*n).try_into().unwrap(), [192, 0, 2, *n].into());
            let peer = PeerRecord::at(node(*n), format!("n{n}"), number, addr);
            desired.peers.insert(peer.node, PeerRecord { ipv6: *ipv6, ..peer });
        }
        for (n, access) in tasks {
            let mut task = task((*n).into());
            task.ingress_addr = Some(Ipv4Addr::new(10, 255, 1, *n));
            task.spec.options.granted_node_access =
                if *access { NodeAccess::All } else { NodeAccess::None };
            desired.tasks.insert(task.id, task);
        }
        for (port, (restricted, nodes)) in ports {
            let backend =
                |n: &u8| Backend { task: task(1).id, addr: [10, 255, *n, 10].into(), port: 80 };
            let record = PublishedRecord {
                protocol: Protocol::Tcp,
                port: *port,
                service_name: "web".parse().unwrap(),
                target: Some(80),
                address: restricted.then(|| "192.0.2.0/24".parse().unwrap()),
                more_addresses: Vec::new(),
                backends: nodes.iter().map(backend).collect(),
                prefer: None,
                yields: false,
            };
            desired.published.insert((record.protocol, record.port), record);
        }
        let active = desired.tasks.keys().copied().collect();
        let own = [IpAddr::from([192, 0, 2, 1])];
        let (mesh, _) = Mesh::of(&desired, node(1), &own, &active).unwrap();
        Mesh { http: [80, 443].into(), ..mesh }
    }

    fn members() -> impl Strategy<Value = Members> {
        let ports = prop::sample::select(vec![80_u16, 443, 2375, 8080]);
        let backends = prop::sample::select(vec![vec![], vec![2], vec![1, 3]]);
        (
            btree_map(2..5_u8, any::<bool>(), 0..4),
            btree_map(10..13_u8, any::<bool>(), 0..4),
            btree_map(ports, (prop::bool::weighted(0.2), backends), 0..5),
        )
    }

    const TABLES: [fn(&Mesh) -> Ruleset; 3] =
        [host_rules::rules, netns_rules::rules, netns_rules::reply_rules];

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(128))]
        #[test]
        fn the_differences_change_the_same_elements_as_the_whole_meshes(
            before in members(), mut after in members(), same_ports: bool,
        ) {
            if same_ports {
                after.2.clone_from(&before.2);
            }
            let whole = [mesh(&before), mesh(&after)];
            let parts = whole[0].differences(&whole[1]).unwrap();
            for rules in TABLES {
                let [from, to] = whole.each_ref().map(rules);
                let [part_from, part_to] = parts.each_ref().map(rules);
                prop_assert!(to.expected_chains().eq(part_to.expected_chains()));
                if from.expected_chains().eq(to.expected_chains()) {
                    prop_assert_eq!(part_to.changes_since(&part_from), to.changes_since(&from));
                }
            }
        }
    }

    #[test]
    fn the_differences_for_one_port_are_the_same_in_a_small_and_a_large_mesh() {
        let differences = |size: u8| {
            let mut members: Members = (
                (2..size).map(|n| (n, false)).collect(),
                (10..size).map(|n| (n, false)).collect(),
                (1000..).zip(2..size).map(|(port, n)| (port, (false, vec![n]))).collect(),
            );
            let before = mesh(&members);
            members.2.insert(8080, (false, vec![2]));
            before.differences(&mesh(&members)).unwrap()
        };
        let [from, to] = differences(240);
        assert_eq!((from.ports.len(), to.ports.len()), (0, 1));
        assert!(!from.has_routed_members() && !to.has_routed_members());
        assert_eq!([from, to], differences(3));
    }

    #[test]
    fn a_new_address_of_the_node_concerns_all_rules_but_no_device() {
        let before = mesh(&Members::default());
        let mut after = before.clone();
        after.own.insert([192, 0, 2, 99].into());
        assert_eq!(before.differences(&after), None);
        assert_eq!(before.for_devices(), after.for_devices());
    }
}
