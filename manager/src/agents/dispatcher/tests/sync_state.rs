//! Tests deltas against whole snapshots.

use crate::agents::dispatcher::assignment::assignments_for;
use crate::agents::dispatcher::delta_log::DeltaEntry;
use crate::agents::dispatcher::encoded::Update;
use crate::agents::dispatcher::snapshot::SnapshotParts;
use crate::agents::dispatcher::sync_state::AgentSyncState;
use crate::store::Store;
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use weft_core::fixture;
use weft_core::fixture::*;
use weft_core::http_routing::NODE_LABEL;
use weft_core::store::{State, View};
use weft_proto::NodeId;
use weft_proto::assignment::{Assignment, AssignmentKey, Assignments};
use weft_proto::command::Change;
use weft_proto::label::KnownLabel;
use weft_proto::object::{WITHHOLD_PORTS_LABEL, *};
use weft_proto::resume::Offer;
use weft_proto::spec::{
    CONTAINER_NAME_LABEL, Image, Labels, NetworkRef, Port, Prefer, Protocol, STACK_LABEL,
};
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;

/// A changing state, and the assignments of the agents that follow it.
pub(super) struct World {
    pub(super) store: Store,
    pub(super) seen: View,
    pub(super) parts: SnapshotParts,
    pub(super) steps: Vec<Arc<DeltaEntry>>,
}

impl World {
    pub(super) fn new(objects: Vec<Object>) -> World {
        let store = Store::default();
        write(&store, objects.into_iter().map(Change::create).collect());
        let seen = store.view();
        World { store, parts: SnapshotParts::of(seen.clone()), seen, steps: Vec::new() }
    }

    /// One step over everything that was written since the last one.
    pub(super) fn step(&mut self) {
        let new = self.store.view();
        let sets = self.store.changes_since(self.seen.revision()).unwrap();
        let keys = sets.iter().flat_map(|set| set.changed.iter().copied()).collect();
        let old = std::mem::replace(&mut self.seen, Arc::clone(&new));
        let step = DeltaEntry::new(old, new, Some(&keys));
        self.parts = step.advance(&self.parts);
        self.steps.push(Arc::new(step));
    }

    fn agent(&self, node: NodeId) -> (AgentSyncState, Assignments) {
        let (agent, snapshot) = AgentSyncState::snapshot(node, &self.parts);
        (agent, snapshot.decode())
    }

    fn look(&self, agent: &mut AgentSyncState, progress: bool) -> Option<Assignments> {
        let known = agent.assignments();
        let sent = self.update(agent, progress)?.into_wire();
        Some(Offer::default().complete(sent, |key| known.get(&key).cloned()).unwrap())
    }

    pub(super) fn update(&self, agent: &mut AgentSyncState, progress: bool) -> Option<Update> {
        let after = |step: &&Arc<DeltaEntry>| step.old.revision() >= agent.seen();
        let steps: Vec<_> = self.steps.iter().filter(after).cloned().collect();
        agent.next_delta(&self.seen, Some(&steps), progress)
    }
}

pub(super) fn write(store: &Store, changes: Vec<Change>) {
    let index = store.view().revision() + 1;
    let command = fixture::command(u128::from(index), Timestamp::default(), changes);
    store.apply(index, &command).unwrap();
}

/// Applies assignments as an agent does.
pub(super) fn apply(known: &mut BTreeMap<AssignmentKey, Assignment>, received: Assignments) {
    if received.snapshot {
        known.clear();
    }
    for key in received.removals {
        known.remove(&key);
    }
    known.extend(received.upserts.into_iter().map(|piece| (piece.key(), piece)));
}

fn base() -> Vec<Object> {
    vec![cluster().into(), node(1).into()]
}

#[test]
fn unassigned_task_is_sent_to_no_node() {
    let mut world = World::new(base());
    let (mut agent, snapshot) = world.agent(node_id(1));
    assert!(snapshot.snapshot);
    let waits = task(7, &service(1, 1)).state(TaskState::Pending).on(&node(1));
    write(&world.store, vec![Change::create(waits)]);
    world.step();
    assert_eq!(world.look(&mut agent, false), None);
    assert_eq!((agent.seen(), agent.sent()), (2, 1));
}

#[test]
fn agent_is_sent_progress_even_without_changes() {
    let mut world = World::new(base());
    let (mut agent, _) = world.agent(node_id(1));
    write(&world.store, vec![Change::create(service(1, 1))]);
    world.step();
    assert_eq!(world.look(&mut agent, false), None);
    let delta = world.look(&mut agent, true).unwrap();
    assert_eq!(delta.revision, 2);
    assert!(!delta.snapshot && delta.upserts.is_empty() && delta.removals.is_empty());
    assert_eq!(world.look(&mut agent, true), None, "it knows");
}

#[test]
fn when_steps_are_no_longer_kept_everything_is_compared() {
    let mut world = World::new(base());
    let (mut agent, _) = world.agent(node_id(1));
    write(&world.store, vec![Change::create(node(2))]);
    world.step();
    let delta = agent.next_delta(&world.seen, None, false).unwrap().decode();
    assert_eq!(delta.upserts.len(), 1);
    assert!(!delta.snapshot);
}

/// Returns the secret data in these assignments.
fn secrets(received: &Assignments) -> Vec<String> {
    let records = received.upserts.iter().filter_map(|piece| match piece {
        Assignment::SecretOrConfig(record) => Some(&record.data),
        Assignment::Task(_)
        | Assignment::Network(_)
        | Assignment::Endpoint(_)
        | Assignment::Service(_)
        | Assignment::Published(_)
        | Assignment::Peer(_)
        | Assignment::Tunnel(_)
        | Assignment::NodeAddresses(_)
        | Assignment::HttpRouter(_)
        | Assignment::HttpService(_)
        | Assignment::Epochs(_) => None,
    });
    records.map(|data| String::from_utf8(data.bytes().to_vec()).unwrap()).collect()
}

#[test]
fn a_node_has_the_data_of_a_secret_only_while_a_task_on_it_uses_it() {
    let secret = secret(1, 2);
    let mut web = service(1, 2);
    web.spec.task.files = vec![file(&secret, 2)];
    let mut objects = base();
    objects.extend([Object::from(node(2)), secret.clone().into(), web.clone().into()]);
    let mut world = World::new(objects);
    let (mut one, snapshot) = world.agent(node_id(1));
    assert_eq!(secrets(&snapshot), [""; 0], "nothing of it before there is a task");
    let (mut two, _) = world.agent(node_id(2));

    let assigned = task(7, &web).state(TaskState::Assigned).on(&node(1));
    write(&world.store, vec![Change::create(assigned)]);
    world.step();
    let received = world.look(&mut one, false).unwrap();
    assert_eq!(secrets(&received), ["pw1 v2"], "the version of its spec, and no other");
    assert_eq!(world.look(&mut two, true).map(|received| secrets(&received)), Some(vec![]));
    assert_eq!(secrets(&world.agent(node_id(1)).1), ["pw1 v2"], "a new session too");
    assert_eq!(secrets(&world.agent(node_id(2)).1), [""; 0]);

    // The secret stays while the task is stopping, and is removed when it terminates.
    let set = |world: &World, change: fn(&mut Task)| {
        let mut task = Task::clone(world.store.view().task(task_id(7)).unwrap());
        change(&mut task);
        write(&world.store, vec![Change::update(task)]);
    };
    set(&world, |task| task.desired = DesiredState::Shutdown);
    world.step();
    assert_eq!(world.look(&mut one, false).unwrap().removals, []);
    set(&world, |task| task.status.state = TaskState::Shutdown);
    world.step();
    let received = world.look(&mut one, false).unwrap();
    assert_eq!(received.removals, [AssignmentKey::SecretOrConfig(secret.id, 2)]);
    assert_eq!(secrets(&world.agent(node_id(1)).1), [""; 0]);
}

#[test]
fn a_new_certificate_reaches_the_nodes_that_route_without_an_update_of_the_service() {
    let mut web = service(1, 1);
    web.spec.labels = route_labels(1, 2);
    let (cert, mut elsewhere) = (secret(2, 1), node(2));
    elsewhere.spec.labels.insert(NODE_LABEL.to_owned(), "us".to_owned());
    let mut objects = base();
    objects.extend([Object::from(elsewhere), web.clone().into(), cert.clone().into()]);
    let mut world = World::new(objects);
    let (mut edge, snapshot) = world.agent(node_id(1));
    assert_eq!(secrets(&snapshot), ["pw2 v1"]);
    let (mut other, snapshot) = world.agent(node_id(2));
    assert_eq!(secrets(&snapshot), [""; 0]);

    write(&world.store, vec![next_version(&world.seen, 2).unwrap()]);
    world.step();
    let received = world.look(&mut edge, false).unwrap();
    assert_eq!(secrets(&received), ["renewed 2"]);
    assert_eq!(received.removals, [AssignmentKey::SecretOrConfig(cert.id, 1)]);
    assert_eq!(received.upserts.len(), 2, "and the service, which names its version");
    assert_eq!(world.look(&mut other, false), None);
}

/// Adds a version to a secret.
fn next_version(view: &View, n: u8) -> Option<Change> {
    let found = view.secret_or_config(secret_or_config_id(n.into()))?;
    let mut secret = SecretOrConfig::clone(found);
    let next = secret.current() + 1;
    let version = SecretOrConfigVersion {
        at: Timestamp::default(),
        data: Data::new(format!("renewed {next}").into_bytes()),
    };
    secret.versions.insert(next, version);
    Some(Change::update(secret))
}

/// Labels for a route of service `n`: with a certificate of its own, one that tasks use too, or none,
/// and in a service cluster or in none.
pub(super) fn route_labels(n: u8, what: u8) -> Labels {
    if what.is_multiple_of(8) {
        return Labels::new();
    }
    let host = format!("svc{n}.example.com");
    let certificate = match what % 4 {
        1 => Some("pw1"),
        2 => Some("pw2"),
        _ => None,
    };
    let cluster = (what % 8 > 3).then_some("eu");
    let labels = [
        ("weft.http.host", Some(host.as_str())),
        ("weft.http.port", Some("80")),
        ("weft.http.tls", certificate),
        ("weft.http.service-cluster", cluster),
    ];
    labels
        .into_iter()
        .filter_map(|(key, value)| Some((key.to_owned(), value?.to_owned())))
        .collect()
}

#[derive(Clone, Debug)]
pub(super) enum Event {
    Create(u8, u8, u8),
    Move(u8, TaskState),
    Leave(u8),
    Remove(u8),
    Node(u8, u8),
    Service(u8, u8),
    Keys(u8),
    Ingress(u8),
    Routes(u8, u8),
    References(u8, u8),
    Step,
    Look(u8),
}

pub(super) fn event() -> impl Strategy<Value = Event> {
    let states =
        vec![TaskState::Assigned, TaskState::Running, TaskState::Running, TaskState::Failed];
    prop_oneof![
        4 => any::<(u8, u8, u8)>().prop_map(|(a, b, c)| Event::Create(a, b, c)),
        6 => (any::<u8>(), prop::sample::select(states)).prop_map(|(n, to)| Event::Move(n, to)),
        1 => any::<u8>().prop_map(Event::Leave),
        2 => any::<u8>().prop_map(Event::Remove),
        2 => any::<(u8, u8)>().prop_map(|(n, what)| Event::Node(n, what)),
        2 => any::<(u8, u8)>().prop_map(|(n, what)| Event::Service(n, what)),
        2 => any::<u8>().prop_map(Event::Keys),
        3 => any::<u8>().prop_map(Event::Ingress),
        4 => any::<(u8, u8)>().prop_map(|(n, what)| Event::Routes(n, what)),
        8 => any::<(u8, u8)>().prop_map(|(n, what)| Event::References(n, what)),
        4 => Just(Event::Step),
        3 => any::<u8>().prop_map(Event::Look),
    ]
}

fn reference(n: u8) -> NetworkRef {
    NetworkRef { id: network_id(u128::from(n)), aliases: vec![], address: None }
}

fn change_of_service(view: &View, n: u8, what: u8) -> Option<Change> {
    let service = view.service(service_id(u128::from(n % 3 + 1)))?;
    let mut service = Service::clone(service);
    service.ports.clear();
    if what & 1 != 0 {
        service.ports.push(tcp_port(8000 + u16::from(n % 3), 80));
    }
    service.spec.prefer = match what >> 6 {
        0 => Prefer::None,
        1 => Prefer::Node,
        _ => Prefer::Label("zone".to_owned()),
    };
    let networks = &mut service.spec.task.networks;
    networks.clear();
    networks.extend((1..=2).filter(|n| what & (n << 1) != 0).map(reference));
    Some(Change::update(service))
}

/// Changes what is routed, by which nodes, or with which certificate.
fn change_of_routes(view: &View, n: u8, what: u8) -> Option<Change> {
    match what % 5 {
        0 | 1 => {
            let service = view.service(service_id(u128::from(n % 3 + 1)))?;
            let mut service = Service::clone(service);
            service.spec.labels = route_labels(n % 3 + 1, what / 5);
            Some(Change::update(service))
        }
        2 => match view.secret_or_config(secret_or_config_id(2)) {
            None => Some(Change::create(secret(2, 1))),
            Some(found) if n.is_multiple_of(4) => {
                Some(Change::remove(SecretOrConfig::clone(found)))
            }
            Some(_) => next_version(view, 2),
        },
        3 => {
            let node = view.node(node_id(u128::from(n % 4 + 1)))?;
            let mut node = Node::clone(node);
            node.spec.labels.remove(NODE_LABEL);
            if let Some(name) = ["us", "eu", "eu"].get(usize::from(what / 5 % 4)) {
                node.spec.labels.insert(NODE_LABEL.to_owned(), (*name).to_owned());
            }
            Some(Change::update(node))
        }
        _ => {
            let mut cluster = Cluster::clone(view.cluster()?);
            let http = &mut cluster.settings.http;
            http.port = 8000 + u16::from(n);
            let constraint =
                (what / 5).is_multiple_of(2).then(|| "node.hostname!=n2".parse().unwrap());
            http.nodes = constraint.into_iter().collect();
            Some(Change::update(cluster))
        }
    }
}

/// Changes which services define and use the middleware `auth`, and what it calls. Service 4 comes
/// and goes.
fn change_of_references(view: &View, n: u8, what: u8) -> Option<Change> {
    let address = format!("http://svc{}:909{}/", what / 8 % 4 + 1, what / 32 % 2);
    if n % 5 == 4 {
        let mut cluster = Cluster::clone(view.cluster()?);
        let (key, value) = match what % 3 {
            0 => ("auth.forwardauth.address", address),
            1 => ("auth.chain.middlewares", "auth@swarm".to_owned()),
            _ => ("zip.compress", "true".to_owned()),
        };
        cluster.settings.routes.middlewares = [(key.to_owned(), value)].into();
        return Some(Change::update(cluster));
    }
    let Some(found) = view.service(service_id(u128::from(n % 5 + 1))) else {
        return Some(Change::create(service(4, 1)));
    };
    let mut service = Service::clone(found);
    let rule = format!("Host(`{}.example.com`)", service.spec.name);
    let uses = |name| {
        vec![
            ("traefik.enable", "true"),
            ("traefik.http.routers.open.rule", rule.as_str()),
            ("traefik.http.routers.r.rule", "Path(`/admin`)"),
            ("traefik.http.routers.r.middlewares", name),
        ]
    };
    let mut labels = match what % 8 {
        0 if n % 5 == 3 => return Some(Change::remove(service)),
        0 | 1 => Vec::new(),
        2 | 3 => vec![("traefik.http.middlewares.auth.forwardauth.address", address.as_str())],
        4 => uses("auth@file"),
        _ => uses("auth"),
    };
    labels.extend((what & 64 != 0).then_some((STACK_LABEL, "shop")));
    labels.extend((what & 128 != 0).then_some((CONTAINER_NAME_LABEL, "svc4")));
    service.spec.labels =
        labels.into_iter().map(|(key, value)| (key.into(), value.into())).collect();
    service.spec.task.image = Some(Image::of("app:1".parse().unwrap()));
    service.spec.task.runtime = weft_proto::spec::Runtime::Container;
    Some(Change::update(service))
}

pub(super) fn label_as_ingress(node: &mut Node, is: bool) {
    node.spec.labels.insert(KnownLabel::Ingress.key().to_owned(), is.to_string());
}

/// Changes which nodes know all others.
fn change_of_ingress(view: &View, what: u8) -> Option<Change> {
    if what < 128 {
        let mut cluster = Cluster::clone(view.cluster()?);
        cluster.settings.ingress_nodes =
            if what < 32 { IngressNodes::All } else { IngressNodes::Labeled };
        cluster.settings.ingress_encrypted = what & 3 != 0;
        return Some(Change::update(cluster));
    }
    let n = what % 4 + 1;
    let mut node = Node::clone(view.node(node_id(n.into()))?);
    label_as_ingress(&mut node, what & 4 != 0);
    let manager = ManagerStatus { raft_id: n.into(), addr: ([192, 0, 2, n], 2377).into() };
    node.manager = (what & 24 == 0).then_some(manager);
    Some(Change::update(node))
}

/// Returns the changes for an event; empty if it does not apply.
pub(super) fn changes(view: &View, event: &Event, next: &mut u8) -> Vec<Change> {
    let a_task = |n: u8| {
        let tasks: Vec<_> = view.tasks().collect();
        let at = usize::from(n).checked_rem(tasks.len())?;
        Some(Task::clone(tasks[at]))
    };
    let change = match event {
        Event::Create(n, networks, on) if *next < 90 => {
            *next += 1;
            let services: Vec<_> = view.services().collect();
            let service = services[usize::from(*n) % services.len()];
            let mut task = task(u128::from(*next), service).slot(u32::from(*next));
            for network in 1..=2 {
                if networks & network != 0 {
                    let addr = IpAddr::V4(Ipv4Addr::new(10, 0, network, 100 + *next));
                    task.addresses.insert(network_id(u128::from(network)), addr);
                }
            }
            for version in 1..=2 {
                if networks & (version << 2) != 0 {
                    let mut file = file(&secret(1, 2), version.into());
                    file.target = format!("/run/secrets/{version}");
                    task.spec.files.push(file);
                }
            }
            task.ingress_addr = Some(Ipv4Addr::new(10, 255, 1, *next));
            let state = [TaskState::Pending, TaskState::Assigned][usize::from(on & 1)];
            task.node = Some(node_id(u128::from(on % 4 + 1)));
            Some(Change::create(task.state(state)))
        }
        Event::Move(n, to) => a_task(*n).filter(|task| task.status.state < *to).map(|mut task| {
            task.status.state = *to;
            task.status.image_port = Some(8000 + u16::from(n % 2));
            Change::update(task)
        }),
        Event::Leave(n) => a_task(*n).filter(Task::is_wanted).map(|mut task| {
            task.desired = DesiredState::Shutdown;
            Change::update(task)
        }),
        Event::Remove(n) => a_task(*n).map(Change::remove),
        Event::Node(n, what) => {
            let number = u16::from(n % 4 + 1);
            match view.node(node_id(u128::from(number))).map(|node| Node::clone(node)) {
                None => Some(Change::create(node(number))),
                Some(node) if what % 8 == 0 => Some(Change::remove(node)),
                Some(mut node) => {
                    match n >> 6 {
                        0 => _ = node.spec.labels.remove("zone"),
                        zone => _ = node.spec.labels.insert("zone".into(), (zone / 3).to_string()),
                    }
                    match what % 4 {
                        0 => node.status.state = NodeState::Down,
                        1 => node.status.state = NodeState::Ready,
                        2 => node.description.hostname = format!("h{what}"),
                        _ if what % 8 == 3 => {
                            let key = u16::from(*what) * 4 + number;
                            node.tunnel_key = (what % 16 == 3).then(|| tunnel_key(key));
                        }
                        _ => node.data_addr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, *what)),
                    }
                    Some(Change::update(node))
                }
            }
        }
        Event::Service(n, what) => change_of_service(view, *n, *what),
        Event::Routes(n, what) => change_of_routes(view, *n, *what),
        Event::References(n, what) => change_of_references(view, *n, *what),
        Event::Ingress(what) => change_of_ingress(view, *what),
        Event::Keys(what) => Some(match view.key_ring() {
            _ if what % 4 == 0 => {
                let network = view.network(network_id(1)).unwrap();
                let mut network = Network::clone(network);
                network.spec.encrypted = !network.spec.encrypted;
                Change::update(network)
            }
            _ if what % 8 == 2 => {
                let mut cluster = Cluster::clone(view.cluster().unwrap());
                cluster.settings.ingress_encrypted ^= true;
                Change::update(cluster)
            }
            None => Change::create(key_ring(&[(1, KeyPhase::Active)])),
            Some(old) => {
                let number = u8::try_from(old.newest()).unwrap() + 1;
                let phases = [KeyPhase::Retired, KeyPhase::Active, KeyPhase::Distributing];
                let from = usize::from(what % 2);
                let numbered = (number..).zip(phases.into_iter().skip(from));
                let mut ring = key_ring(&numbered.collect::<Vec<_>>());
                ring.meta = old.meta;
                Change::update(ring)
            }
        }),
        Event::Create(..) | Event::Step | Event::Look(_) => None,
    };
    change.into_iter().collect()
}

pub(super) fn four_nodes() -> Vec<Object> {
    let mut objects = base();
    objects.extend((2..=4).map(|n| {
        let mut node = node(n);
        node.tunnel_key = Some(tunnel_key(n));
        Object::from(node)
    }));
    objects.extend((1..=2).map(|n| {
        let mut network = network(n);
        network.spec.encrypted = true;
        Object::from(network)
    }));
    objects.push(secret(1, 2).into());
    objects.extend((1..=3).map(|n| Object::from(service(n, 1))));
    objects
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(60))]
    #[test]
    fn agents_that_follow_the_steps_know_what_is_theirs(
        events in prop::collection::vec(event(), 1..120),
    ) {
        let mut world = World::new(four_nodes());
        let mut agents: Vec<_> = (1..=4_u128)
            .map(|n| {
                let (agent, snapshot) = world.agent(node_id(n));
                let mut known = BTreeMap::new();
                apply(&mut known, snapshot);
                (node_id(n), agent, known)
            })
            .collect();
        let mut next = 0;
        let all = events.into_iter().chain([Event::Step]).chain((0..4).map(Event::Look));
        for event in all {
            match event {
                Event::Step => {
                    world.step();
                    let step = world.steps.last().unwrap();
                    for (node, ..) in &agents {
                        let now = assignments_for(&step.new, *node);
                        let same = assignments_for(&step.old, *node) == now;
                        prop_assert!(same || step.concerns(*node), "{node} is not woken");
                        // Shared parts must not outlive what they were made of.
                        let mut newcomer = BTreeMap::new();
                        apply(&mut newcomer, world.agent(*node).1);
                        prop_assert_eq!(newcomer, now);
                    }
                }
                Event::Look(n) => {
                    let (node, agent, known) = &mut agents[usize::from(n) % 4];
                    if let Some(told) = world.look(agent, false) {
                        prop_assert_eq!(told.revision, world.seen.revision());
                        apply(known, told);
                    }
                    prop_assert_eq!(&*known, &assignments_for(&world.seen, *node));
                    // The indexes must not depend on the order in which objects came.
                    let mut snapshot = world.seen.to_snapshot();
                    if n & 4 != 0 {
                        snapshot.objects.reverse();
                    }
                    let restored = State::from_snapshot(snapshot);
                    prop_assert_eq!(&*known, &assignments_for(&restored, *node));
                }
                Event::Create(..)
                | Event::Move(..)
                | Event::Leave(_)
                | Event::Remove(_)
                | Event::Node(..)
                | Event::Service(..)
                | Event::Routes(..)
                | Event::References(..)
                | Event::Ingress(_)
                | Event::Keys(_) => {
                    let changes = changes(&world.store.view(), &event, &mut next);
                    if !changes.is_empty() {
                        write(&world.store, changes);
                    }
                }
            }
        }
    }
}

#[test]
fn a_service_that_is_stopped_or_on_standby_leaves_its_ports_alone_until_it_takes_them() {
    let mut proxy = service(1, 1);
    let protocol = Protocol::Tcp;
    proxy.ports = vec![Port { protocol, target: 80, published: Some(80), address: None }];
    proxy.spec.task.host_ports =
        vec![weft_proto::spec::HostPort { protocol, target: 443, published: 443, address: None }];
    let running = task(7, &proxy).state(TaskState::Running).on(&node(1));
    let mut objects = base();
    objects.extend([Object::from(proxy), running.into()]);
    let mut world = World::new(objects);
    let (mut agent, snapshot) = world.agent(node_id(1));
    let mut known = BTreeMap::new();
    apply(&mut known, snapshot);
    for (stopped, label, value, taken) in [
        (false, STANDBY_LABEL, "true", false),
        (false, STANDBY_LABEL, "false", true),
        (false, WITHHOLD_PORTS_LABEL, "true", false),
        (false, WITHHOLD_PORTS_LABEL, "false", true),
        (true, WITHHOLD_PORTS_LABEL, "false", false),
    ] {
        let mut proxy = Service::clone(world.seen.service(service_id(1)).unwrap());
        proxy.stopped = stopped;
        proxy.spec.labels.insert(label.to_owned(), value.to_owned());
        write(&world.store, vec![Change::update(proxy)]);
        world.step();
        apply(&mut known, world.look(&mut agent, true).unwrap());
        assert_eq!(known, assignments_for(&world.seen, node_id(1)));
        assert_eq!(known.contains_key(&AssignmentKey::Published(protocol, 80)), taken);
        let Assignment::Task(task) = &known[&AssignmentKey::Task(task_id(7))] else {
            panic!("{known:?}");
        };
        assert_eq!(!task.spec.host_ports.is_empty(), taken);
    }
}

#[test]
fn a_changed_node_label_changes_the_zones_of_virtual_ips_ports_and_routes() {
    let mut web = service(1, 1);
    web.spec.prefer = Prefer::Label("zone".to_owned());
    web.spec.labels = route_labels(1, 3);
    web.spec.task.networks = vec![reference(1)];
    web.ports =
        vec![Port { protocol: Protocol::Tcp, target: 80, published: Some(81), address: None }];
    let mut running = task(7, &web).state(TaskState::Running).on(&node(1));
    running.addresses.insert(network_id(1), IpAddr::from([10, 0, 1, 7]));
    let mut objects = base();
    objects.extend([Object::from(node(2)), network(1).into(), web.into(), running.into()]);
    let mut world = World::new(objects);
    let (mut agent, snapshot) = world.agent(node_id(1));
    let mut known = BTreeMap::new();
    apply(&mut known, snapshot);
    // Only the second step forms a zone, and the third dissolves it.
    for (n, zone, changed) in [(1, "a", 0), (2, "a", 3), (2, "b", 3)] {
        let mut node = Node::clone(world.seen.node(node_id(n)).unwrap());
        node.spec.labels.insert("zone".to_owned(), zone.to_owned());
        write(&world.store, vec![Change::update(node)]);
        world.step();
        let delta = world.look(&mut agent, true).unwrap();
        assert_eq!(delta.upserts.len(), changed, "{delta:?}");
        apply(&mut known, delta);
        assert_eq!(known, assignments_for(&world.seen, node_id(1)));
    }
}
