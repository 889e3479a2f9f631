//! Tests what becomes of the tasks of nodes that are away for a while, or unhealthy.

use super::{cluster_of, force, volume};
use crate::tests::world::tasks::MISSING;
use crate::tests::world::{World, tasks};
use std::collections::{BTreeMap, BTreeSet};
use weft_core::fixture::*;
use weft_proto::command::Change;
use weft_proto::object::*;
use weft_proto::spec::*;
use weft_proto::task_state::TaskState;
use weft_proto::{NodeId, TaskId};

fn with_volume(replicas: u32) -> Service {
    let mut service = service(1, replicas);
    service.spec.task.mounts = vec![volume("db-{{.Task.Slot}}")];
    service
}

fn on_network(mut service: Service) -> World {
    service.spec.task.networks =
        vec![NetworkRef { id: network(1).id, aliases: Vec::new(), address: None }];
    let nodes = (1..=3).map(|n| node(n).into());
    World::settled(nodes.chain([network(1).into(), service.into()]).collect())
}

fn running(world: &World) -> Vec<(TaskId, NodeId)> {
    let live = world.live();
    assert!(
        live.iter().all(|it| it.is_wanted() && it.status.state == TaskState::Running),
        "{live:#?}"
    );
    live.iter().map(|task| (task.id, task.node.unwrap())).collect()
}

/// Takes the node of the first task away, and brings it back with its tasks. Returns true if these
/// are still the ones that run.
fn survives(world: &mut World, meanwhile: impl FnOnce(&mut World)) -> bool {
    let before = running(world);
    world.toggle_power(before[0].1);
    world.settle();
    meanwhile(world);
    world.settle();
    world.fail_over();
    world.change_node(before[0].1, |node| node.status.state = NodeState::Ready);
    world.finish();
    running(world) == before
}

fn sicken(world: &mut World, node: NodeId, condition: NodeCondition) {
    world.sleep(1);
    let since = world.now();
    world.change_node(node, |node| _ = node.status.conditions.insert(condition, since));
}

#[test]
fn a_task_that_nothing_could_replace_stays_when_its_node_returns() {
    let mut job = service(1, 1);
    job.spec.mode = Mode::ReplicatedJob { completions: 1, max_concurrent: 1 };
    let mut tied = service(1, 1);
    tied.spec.task.constraints = vec!["node.hostname==n2".parse().unwrap()];
    for (nodes, service) in [(3, tied), (1, service(1, 1)), (1, job)] {
        assert!(survives(&mut cluster_of(nodes, service), |world| world.sleep(3_600)));
    }
}

#[test]
fn a_task_that_was_replaced_updated_or_drained_meanwhile_stops_when_its_node_returns() {
    assert!(!survives(&mut cluster_of(2, service(1, 1)), |_| ()));
    let mut world = cluster_of(1, service(1, 1));
    world.may_stop_early = true;
    assert!(!survives(&mut world, |world| world.update(force)));
    assert!(!survives(&mut world, |world| world
        .update(|spec| spec.mode = Mode::Replicated { replicas: 0 })));
    let mut world = cluster_of(1, service(1, 1));
    let first = world.live()[0].id;
    world.toggle_power(node_id(1));
    world.settle();
    world.change_node(node_id(1), |node| {
        (node.status.state, node.spec.availability) = (NodeState::Ready, Availability::Drain);
    });
    world.finish();
    assert!(world.live().iter().all(|task| task.id != first));
}

#[test]
fn a_task_waits_for_its_node_as_long_as_the_reschedule_delay_says() {
    let mut patient = service(1, 1);
    patient.spec.labels.insert(RESCHEDULE_DELAY_LABEL.to_owned(), "2m".to_owned());
    assert!(survives(&mut cluster_of(2, patient.clone()), |world| world.sleep(119)));
    assert!(!survives(&mut cluster_of(2, patient), |world| world.sleep(121)));
}

#[test]
fn the_replacement_of_an_update_that_failed_long_ago_does_not_count() {
    let mut world = cluster_of(1, service(1, 1));
    world.update(|spec| spec.task.command = vec![MISSING.to_owned()]);
    world.finish();
    world.roll_back();
    world.finish();
    assert!(survives(&mut world, |_| ()));
}

#[test]
fn a_task_that_fills_every_disk_moves_only_once() {
    let mut world = cluster_of(3, service(1, 0));
    world.update(|spec| spec.mode = Mode::Replicated { replicas: 1 });
    let mut tried = Vec::new();
    for _ in 0..3 {
        while world.plan() || world.run_agents(|task| !task.is_wanted()) {}
        let node = world.live()[0].node.unwrap();
        tried.push(node);
        sicken(&mut world, node, NodeCondition::DiskFull);
    }
    assert!(tried[0] != tried[1] && tried[1] == tried[2], "{tried:?}");
}

#[test]
fn a_job_that_completes_while_its_node_is_down_does_not_run_again() {
    let mut job = service(1, 1);
    job.spec.mode = Mode::ReplicatedJob { completions: 1, max_concurrent: 1 };
    let mut world = cluster_of(1, job);
    world.toggle_power(node_id(1));
    world.settle();
    let first = world.live().into_iter().find(|task| task.node.is_some()).unwrap();
    world.write(vec![tasks::report(&first, TaskState::Complete, world.now())]);
    world.change_node(node_id(1), |node| node.status.state = NodeState::Ready);
    world.finish();
    assert_eq!(world.live(), []);
}

#[test]
fn tasks_that_do_not_start_leave_a_full_disk_and_those_that_run_stay() {
    let mut world = cluster_of(2, service(1, 2));
    let (sick, before) = (node_id(2), running(&world));
    world.update(|spec| spec.mode = Mode::Replicated { replicas: 4 });
    while world.plan() {}
    sicken(&mut world, sick, NodeCondition::DiskFull);
    while world.plan() {}
    world.update(|spec| spec.mode = Mode::Replicated { replicas: 6 });
    world.finish();
    let on_sick =
        |tasks: Vec<(TaskId, NodeId)>| Vec::from_iter(tasks.into_iter().filter(|it| it.1 == sick));
    assert_eq!(running(&world).len(), 6);
    assert_eq!(on_sick(running(&world)), on_sick(before));
}

#[test]
fn a_start_that_hangs_is_replaced_without_waiting_for_its_node_to_stop_it() {
    let mut world = cluster_of(2, service(1, 1));
    world.update(|spec| spec.mode = Mode::Replicated { replicas: 2 });
    while world.plan() {}
    let hung = world.live().into_iter().find(|task| task.slot == 2).unwrap();
    world.write(vec![tasks::report(&hung, TaskState::Starting, world.now())]);
    sicken(&mut world, hung.node.unwrap(), NodeCondition::DiskStalled);
    while world.plan() {}
    let replaces = |task: &Task| task.slot == 2 && task.is_wanted() && task.node != hung.node;
    assert!(world.live().iter().any(replaces), "{:#?}", world.live());
}

#[test]
fn a_task_that_was_placed_before_the_condition_was_committed_leaves() {
    let mut world = cluster_of(2, service(1, 0));
    let proposed = world.now();
    world.sleep(1);
    world.update(|spec| spec.mode = Mode::Replicated { replicas: 1 });
    while world.plan() {}
    let sick = world.live()[0].node.unwrap();
    world.change_node(sick, |node| {
        node.status.conditions.insert(NodeCondition::DiskStalled, proposed);
    });
    while world.plan() {}
    let is_elsewhere = |task: &Task| task.is_wanted() && task.node.is_some_and(|it| it != sick);
    assert!(world.live().iter().any(is_elsewhere), "{:#?}", world.live());
}

#[test]
fn a_task_that_only_the_unhealthy_node_suits_is_not_placed_over_and_over() {
    let (mut world, sick) = (on_network(service(1, 0)), node_id(2));
    let mut encrypted = Network::clone(world.view().network(network(1).id).unwrap());
    encrypted.spec.encrypted = true;
    world.write(vec![Change::update(encrypted)]);
    world.change_node(sick, |node| node.description.encrypts = true);
    sicken(&mut world, sick, NodeCondition::DiskFull);
    world.update(|spec| spec.mode = Mode::Replicated { replicas: 1 });
    let mut tried = BTreeSet::new();
    while world.plan() || world.run_agents(|task| !task.is_wanted()) {
        tried.extend(world.live().iter().filter(|it| it.node == Some(sick)).map(|it| it.id));
        assert!(tried.len() <= 2);
    }
    let stays = |task: &Task| task.is_wanted() && task.node == Some(sick);
    assert!(world.live().iter().any(stays), "{:#?}", world.live());
}

#[test]
fn a_task_without_another_node_tries_the_unhealthy_one_once() {
    let mut world = cluster_of(1, service(1, 0));
    sicken(&mut world, node_id(1), NodeCondition::DiskFull);
    world.update(|spec| spec.mode = Mode::Replicated { replicas: 1 });
    while world.plan() {}
    assert!(matches!(&world.live()[..], [task] if task.node == Some(node_id(1))));
}

#[test]
fn an_isolated_node_loses_the_tasks_that_have_clients_and_no_data() {
    let moves = |mut world: World| {
        let before = running(&world);
        sicken(&mut world, before[0].1, NodeCondition::Isolated);
        world.finish();
        running(&world)[0].1 != before[0].1
    };
    assert!(moves(on_network(service(1, 1))));
    assert!(!moves(on_network(with_volume(1))));
    assert!(!moves(cluster_of(3, service(1, 1))));
}

#[test]
fn replicas_with_data_keep_their_addresses_through_a_power_cut() {
    for is_noticed in [true, false] {
        let mut world = on_network(with_volume(3));
        let mut other = service(2, 3);
        other.spec.task.networks.clone_from(&world.service().spec.task.networks);
        world.write(vec![Change::create(other)]);
        world.finish();
        let addresses = |world: &World| -> BTreeMap<_, _> {
            let with_data = world.live().into_iter().filter(|task| task.service == service_id(1));
            with_data.map(|task| (task.slot, task.addresses)).collect()
        };
        let (before, tasks) = (addresses(&world), running(&world));
        for _ in 0..2 {
            (1..=3).for_each(|n| world.toggle_power(node_id(n)));
            if is_noticed {
                world.settle();
            }
            world.fail_over();
        }
        world.finish();
        assert!(running(&world).iter().all(|task| !tasks.contains(task)));
        assert_eq!(addresses(&world), before);
    }
}

#[test]
fn replicas_with_data_keep_their_addresses_through_an_update_of_all_at_once() {
    let mut service = with_volume(3);
    service.spec.update.parallelism = 0;
    let mut world = on_network(service);
    world.finish();
    let addresses = |world: &World| -> BTreeMap<_, _> {
        world.live().into_iter().map(|task| (task.slot, task.addresses)).collect()
    };
    let (before, tasks) = (addresses(&world), running(&world));
    world.update(force);
    world.finish();
    assert!(running(&world).iter().all(|task| !tasks.contains(task)));
    assert_eq!(addresses(&world), before);
}
