//! Tests that the work of the dispatcher follows the change, not the size of the cluster.

use super::support::{Agent, TestBed, eventually, hello, worker};
use crate::agents::dispatcher::delta_log::DeltaEntry;
use crate::agents::dispatcher::snapshot::SnapshotParts;
use crate::agents::dispatcher::sync_state::AgentSyncState;
use crate::consensus::propose::fake::FakeProposer;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::Arc;
use weft_core::fixture::*;
use weft_proto::command::Change;
use weft_proto::key::TunnelKey;
use weft_proto::object::{Node, Object, ObjectKey, Service, Task};
use weft_proto::spec::{HostPort, Port, Protocol};
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::wire;
use weft_proto::wire::agent_message::Kind as FromAgent;
use weft_proto::wire::manager_message::Kind as ToAgent;

/// Node n has task n. The first two are on network 1, and all others on network 2.
fn world(nodes: u8, service: Service) -> FakeProposer {
    let mut objects: Vec<Object> = vec![cluster().into(), network(1).into(), network(2).into()];
    for n in 1..=nodes {
        let (node, network) = (node(n.into()), if n <= 2 { 1 } else { 2 });
        let mut task = task(n.into(), &service).slot(n.into()).on(&node).state(TaskState::Assigned);
        task.addresses
            .insert(network_id(network.into()), Ipv4Addr::new(10, 0, network, n + 1).into());
        objects.extend([node.into(), task.into()]);
    }
    objects.push(service.into());
    FakeProposer::new(objects)
}

fn change_task(world: &FakeProposer, n: u128, change: impl FnOnce(&mut Task)) -> DeltaEntry {
    let old = world.store.view();
    let mut task = Task::clone(old.task(task_id(n)).unwrap());
    change(&mut task);
    world.write(vec![Change::update(task)]);
    DeltaEntry::new(old, world.store.view(), Some(&[ObjectKey::Task(task_id(n))].into()))
}

fn woken(step: &DeltaEntry) -> usize {
    step.new.nodes().filter(|node| step.concerns(node.id)).count()
}

#[test]
fn a_task_wakes_its_node_and_those_on_its_networks_however_many_others_there_are() {
    for nodes in [5, 100] {
        let world = world(nodes, service(1, 1));
        let to = |state| woken(&change_task(&world, 1, |task| task.status.state = state));
        assert_eq!([TaskState::Preparing, TaskState::Running].map(to), [1, 2]);
    }
}

#[test]
fn a_draining_task_wakes_all_nodes_that_it_waits_for_even_if_it_was_never_a_backend() {
    let mut published = service(1, 1);
    published.ports =
        vec![Port { protocol: Protocol::Tcp, target: 80, published: Some(80), address: None }];
    let world = world(5, published);
    assert_eq!(woken(&change_task(&world, 1, |task| task.desired = DesiredState::Shutdown)), 5);
}

#[test]
fn in_a_large_cluster_a_node_that_joins_wakes_no_other_and_one_that_leaves_wakes_all() {
    for (others, woken_by_join) in [(5, 6), (300, 1)] {
        let nodes = (1..=others).map(|n| worker(n).into());
        let mut cluster = cluster();
        cluster.settings.ingress_encrypted = true;
        let world = FakeProposer::new(nodes.chain([cluster.into()]).collect());
        let id = worker(others + 1).id;
        let woken_by = |change| {
            let old = world.store.view();
            world.write(vec![change]);
            woken(&DeltaEntry::new(old, world.store.view(), Some(&[ObjectKey::Node(id)].into())))
        };
        let with_key = |byte| Node {
            tunnel_key: Some(TunnelKey::try_from(&[byte; 32][..]).unwrap()),
            ..Node::clone(world.store.view().node(id).unwrap())
        };
        assert_eq!(woken_by(Change::create(worker(others + 1))), woken_by_join);
        assert_eq!(woken_by(Change::update(with_key(1))), woken_by_join);
        assert_eq!(woken_by(Change::update(with_key(2))), usize::from(others) + 1);
        assert_eq!(woken_by(Change::remove(with_key(2))), usize::from(others));
    }
}

#[test]
fn in_a_large_cluster_a_host_port_that_opens_wakes_only_its_node() {
    for (nodes, expected) in [(5, 5), (300, 1)] {
        let mut service = service(1, 1);
        let port = HostPort { protocol: Protocol::Tcp, target: 80, published: 80, address: None };
        service.spec.task.host_ports = vec![port];
        let task = task(1, &service).on(&worker(1)).state(TaskState::Starting);
        let nodes = (1..=nodes).map(|n| worker(n).into());
        let world = FakeProposer::new(
            nodes.chain([cluster().into(), service.into(), task.into()]).collect(),
        );
        let step = change_task(&world, 1, |task| task.status.state = TaskState::Running);
        assert_eq!((step.changed_peers.len(), woken(&step)), (1, expected));
    }
}

#[tokio::test]
async fn the_heartbeat_that_acknowledges_a_delta_is_not_answered() {
    let heartbeat = std::time::Duration::from_secs(4);
    let bed = TestBed::with_heartbeat(vec![cluster().into(), node(1).into()], heartbeat).await;
    let (mut agent, ..) = bed.session(&node(1)).await;
    agent.say(FromAgent::Heartbeat(wire::Heartbeat::default())).await;
    agent.assignments().await;
    tokio::time::sleep(heartbeat / 2).await;
    bed.fake.write(vec![Change::create(node(2))]);
    let applied_revision = agent.news().await.revision;
    agent
        .say(FromAgent::Heartbeat(wire::Heartbeat { applied_revision, ..Default::default() }))
        .await;
    agent.say(FromAgent::ImageQuestion(wire::ImageQuestion::default())).await;
    assert!(matches!(agent.hear().await, ToAgent::ImageAnswer(_)));
}

#[tokio::test]
async fn old_versions_stay_in_memory_only_until_the_agents_have_applied_newer_ones() {
    let bed = TestBed::new(vec![cluster().into(), node(1).into()]).await;
    let (mut agent, ..) = bed.session(&node(1)).await;
    let add_node = async |agent: &mut Agent, n| {
        bed.fake.write(vec![Change::create(node(n))]);
        agent.news().await.revision
    };
    let first = Arc::downgrade(&bed.dispatcher.shared.delta_log.view());
    add_node(&mut agent, 2).await;
    let applied_revision = add_node(&mut agent, 3).await;
    assert!(first.upgrade().is_some(), "a slow agent may need it");
    agent
        .say(FromAgent::Heartbeat(wire::Heartbeat { applied_revision, ..Default::default() }))
        .await;
    eventually("it has applied", || bed.sessions.oldest_applied() == Some(applied_revision)).await;
    add_node(&mut agent, 4).await;
    eventually("the first state is freed", || first.upgrade().is_none()).await;
}

#[test]
fn snapshots_share_the_encoding_of_everything_that_has_not_changed() {
    let world = world(100, service(1, 1));
    let parts = SnapshotParts::of(world.store.view());
    let (_, first) = AgentSyncState::snapshot(node_id(3), &parts);
    let step = change_task(&world, 1, |task| task.status.state = TaskState::Running);
    let (_, second) = AgentSyncState::snapshot(node_id(4), &step.advance(&parts));
    let known: BTreeSet<_> = first.parts.iter().map(|part| part.as_ptr()).collect();
    let bytes = |shared: bool| -> usize {
        let parts = second.parts.iter().filter(|part| known.contains(&part.as_ptr()) == shared);
        parts.map(|part| part.len()).sum()
    };
    assert!(bytes(false) * 20 < bytes(true), "{} own, {} shared", bytes(false), bytes(true));
}

#[test]
fn deltas_share_the_encoding_of_an_endpoint() {
    let world = world(5, service(1, 1));
    let parts = SnapshotParts::of(world.store.view());
    let step = [change_task(&world, 3, |task| task.status.state = TaskState::Running).into()];
    let [one, other] = [4, 5].map(|n| {
        let (mut agent, _) = AgentSyncState::snapshot(node_id(n), &parts);
        agent.next_delta(&world.store.view(), Some(&step), false).unwrap().parts
    });
    assert_eq!((one.len(), one[0].as_ptr()), (1, other[0].as_ptr()));
}

#[tokio::test]
async fn an_agent_that_waits_for_its_snapshot_is_heard_and_is_sent_no_delta() {
    let bed = TestBed::new(vec![cluster().into(), node(1).into()]).await;
    let turns = &bed.dispatcher.shared.snapshot_permits;
    let others = turns.acquire_many(turns.available_permits().try_into().unwrap()).await;
    let mut agent = bed.dial(Some(&node(1))).await.unwrap();
    agent.say(hello(&node(1))).await;
    assert!(matches!(agent.hear().await, ToAgent::Welcome(_)));
    agent
        .say(FromAgent::Heartbeat(wire::Heartbeat { applied_revision: 1, ..Default::default() }))
        .await;
    agent.say(FromAgent::KeysHeld(wire::KeysHeld { epoch: 7 })).await;
    let heard = || bed.sessions.heard().iter().any(|heard| heard.key_epoch == 7);
    eventually("its messages are read", heard).await;
    drop(others);
    assert!(agent.assignments().await.snapshot);
}

#[tokio::test]
async fn a_heartbeat_is_answered_with_one_message_that_has_the_new_revision() {
    let heartbeat = std::time::Duration::from_secs(1);
    let bed = TestBed::with_heartbeat(vec![cluster().into(), node(1).into()], heartbeat).await;
    let (mut agent, _, snapshot) = bed.session(&node(1)).await;
    agent.say(FromAgent::Heartbeat(wire::Heartbeat::default())).await;
    assert_eq!(agent.assignments().await.revision, snapshot.revision);
    bed.fake.store.advance(9);
    bed.dispatcher.shared.delta_log.reached(9).await;
    tokio::time::sleep(heartbeat / 2).await;
    agent.say(FromAgent::Heartbeat(wire::Heartbeat::default())).await;
    assert_eq!(agent.assignments().await.revision, 9);
}
