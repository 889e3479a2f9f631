//! Tests which nodes a draining task waits for.

use crate::fixture::*;
use crate::http_routing::NODE_LABEL;
use crate::network::drain::{TrafficSources, plan};
use crate::store::State;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use weft_proto::command::Change;
use weft_proto::object::*;
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::{NetworkId, NodeId, TaskId};

/// Nodes 1 and 2 have tasks on network 1, node 3 has none there. The task of node 1 is to end.
struct World {
    nodes: [Node; 3],
    service: Service,
    leaving: Task,
    other: Task,
}

const NET: u128 = 1;

fn on_network(task: Task, host: u8) -> Task {
    let addr = Ipv4Addr::new(10, 0, 1, host).into();
    let addresses = BTreeMap::from([(network_id(NET), addr)]);
    Task { addresses, ..task }
}

impl World {
    fn new() -> Self {
        let nodes = [node(1), node(2), node(3)];
        let service = service(1, 2);
        let running = |n: u8| {
            let task = task(u128::from(n), &service)
                .slot(u32::from(n))
                .on(&nodes[usize::from(n) - 1])
                .state(TaskState::Running);
            on_network(task, n)
        };
        let leaving = running(1).desired(DesiredState::Shutdown);
        let other = running(2);
        World { nodes, service, leaving, other }
    }

    fn published(mut self) -> Self {
        self.service.ports = vec![tcp_port(8080, 80)];
        self
    }

    fn state(&self) -> State {
        let mut objects: Vec<Object> = self.nodes.iter().cloned().map(Object::from).collect();
        objects.push(cluster().into());
        objects.push(self.service.clone().into());
        objects.push(self.leaving.clone().into());
        objects.push(self.other.clone().into());
        state(objects)
    }

    /// Plans with each node's applied revision at this offset from the task's last change.
    fn plan(&self, progress: [i64; 3]) -> (Vec<TaskId>, BTreeMap<NodeId, usize>) {
        let state = self.state();
        let version = state.task(self.leaving.id).unwrap().meta.version;
        let at = |by: i64| version.checked_add_signed(by).unwrap();
        let applied = self.nodes.iter().zip(progress).map(|(node, by)| (node.id, at(by))).collect();
        let plan = plan(&state, &applied);
        let released = plan.changes.iter().map(|change| match change {
            Change::Put { object: Object::Task(task), .. }
                if task.released && task.desired == DesiredState::Shutdown =>
            {
                task.id
            }
            other @ (Change::Put { .. }
            | Change::Delete { .. }
            | Change::Guard { .. }
            | Change::UpdateRelease(_)) => {
                panic!("{other:?}")
            }
        });
        (released.collect(), plan.waiting)
    }
}

#[test]
fn a_task_is_released_when_all_nodes_on_its_networks_know_that_it_ends() {
    let world = World::new();
    let released = (vec![world.leaving.id], BTreeMap::new());
    let waits_for = |n: usize| (vec![], BTreeMap::from([(world.nodes[n].id, 1)]));
    assert_eq!(world.plan([0, 0, 0]), released);
    assert_eq!(world.plan([5, 1, 0]), released);
    assert_eq!(world.plan([0, -1, 0]), waits_for(1));
    assert_eq!(world.plan([-1, 0, 0]), waits_for(0), "its own node sends too");
    assert_eq!(world.plan([0, 0, -1]), released, "it has no task there");
}

#[test]
fn only_a_task_whose_replacement_runs_waits_for_a_daemon_that_is_away() {
    let mut world = World::new().published();
    world.nodes[2].status.away = true;
    assert_eq!(world.plan([0, 0, -1]).0, [world.leaving.id]);
    world.other.slot = world.leaving.slot;
    assert_eq!(world.plan([0, 0, -1]).0, []);
}

#[test]
fn published_port_waits_for_all_nodes() {
    let world = World::new().published();
    let last = BTreeMap::from([(world.nodes[2].id, 1)]);
    assert_eq!(world.plan([0, 0, -1]), (vec![], last));
    assert_eq!(world.plan([0, 0, 0]).0, [world.leaving.id]);
}

#[test]
fn a_service_with_routes_is_reached_from_every_node_that_serves_them() {
    let mut world = World::new();
    let labels = [("weft.http.host", "web.example.com"), ("weft.http.port", "80")];
    let labels = labels.map(|(key, value)| (key.to_owned(), value.to_owned()));
    world.service.spec.labels = labels.into();
    let last = BTreeMap::from([(world.nodes[2].id, 1)]);
    assert_eq!(world.plan([0, 0, -1]), (vec![], last));
    assert_eq!(world.plan([0, 0, 0]).0, [world.leaving.id]);
    let state = world.state();
    let applied = world.nodes.iter().map(|node| (node.id, 0)).collect();
    let behind = TrafficSources::new(&state, &applied).behind([(&world.other, 1)]);
    assert!(behind.contains(&world.nodes[2].id), "{behind:?}");

    let label = (NODE_LABEL.to_owned(), "eu".to_owned());
    world.nodes[2].spec.labels = [label].into();
    let released = world.plan([0, 0, -1]).0;
    assert_eq!(released, [world.leaving.id], "it serves other routes");
}

#[test]
fn a_node_that_is_down_or_has_not_appeared_yet_is_not_waited_for() {
    let mut world = World::new().published();
    for state in [NodeState::Down, NodeState::Unknown] {
        world.nodes[2].status.state = state;
        assert_eq!(world.plan([0, 0, -1]).0, [world.leaving.id]);
        let state = world.state();
        let task = state.task(world.other.id).unwrap();
        let heard = world.nodes[..2].iter().map(|node| (node.id, 9)).collect();
        let behind = TrafficSources::new(&state, &heard).behind([(&**task, 9)]);
        assert!(behind.is_empty(), "{behind:?}");
    }
}

#[test]
fn node_that_has_not_reported_to_a_new_leader_is_waited_for() {
    let world = World::new();
    let plan = plan(&world.state(), &BTreeMap::new());
    assert!(plan.changes.is_empty());
    assert_eq!(plan.waiting.values().sum::<usize>(), 1);
}

#[test]
fn running_terminated_and_released_tasks_are_ignored() {
    let all = |mut world: World, change: fn(&mut Task)| {
        change(&mut world.leaving);
        world.plan([1, 1, 1]).0
    };
    assert_eq!(all(World::new(), |task| task.desired = DesiredState::Running), []);
    assert_eq!(all(World::new(), |task| task.released = true), []);
    assert_eq!(all(World::new(), |task| task.status.state = TaskState::Shutdown), []);
}

#[test]
fn lagging_nodes_are_named() {
    let world = World::new().published();
    let state = world.state();
    let task = state.task(world.other.id).unwrap();
    let version = task.meta.version;
    let [a, b, c] = [0, 1, 2].map(|n: usize| world.nodes[n].id);
    let applied = BTreeMap::from([(a, version), (b, version - 1)]);
    let behind = TrafficSources::new(&state, &applied).behind([(&**task, version)]);
    assert_eq!(behind, [b, c].into());
}

#[test]
fn the_index_of_leaving_tasks_follows_every_change_and_a_snapshot() {
    let world = World::new();
    let state = world.state();
    let leaving = |state: &State| state.leaving().map(|task| task.id).collect::<Vec<_>>();
    assert_eq!(leaving(&state), [world.leaving.id]);
    let again = State::from_snapshot(state.to_snapshot());
    assert_eq!(leaving(&again), [world.leaving.id]);
    let gone = World { leaving: Task { released: true, ..world.leaving.clone() }, ..world };
    assert_eq!(leaving(&gone.state()), []);
}

/// A network without tasks has no traffic sources.
#[test]
fn task_without_networks_and_ports_waits_for_no_node() {
    let mut world = World::new();
    world.leaving.addresses = BTreeMap::<NetworkId, _>::new();
    assert_eq!(world.plan([-1, -1, -1]).0, [world.leaving.id]);
}

#[test]
fn a_published_port_waits_only_for_ingress_nodes() {
    let World { service, leaving, .. } = World::new().published();
    let state = state(vec![
        cluster_with_ingress_nodes().into(),
        node(1).into(),
        node(2).into(),
        ingress_node(3).into(),
        service.into(),
        leaving.clone().into(),
    ]);
    let applied = BTreeMap::from([(node_id(1), 9), (node_id(2), 1), (node_id(3), 5)]);
    let mut sources = TrafficSources::new(&state, &applied);
    assert_eq!(sources.slowest(&leaving), Some((5, node_id(3))));
    assert_eq!(Vec::from_iter(sources.behind([(&leaving, 9)])), [node_id(3)]);
}
