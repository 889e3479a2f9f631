//! Tests what becomes of the tasks of nodes that are away for a while, or unhealthy.

use super::{MISSING, UpdateRig, cluster_of, force, volume};
use crate::fixture::*;
use std::collections::BTreeMap;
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

fn on_network(mut service: Service) -> UpdateRig {
    service.spec.task.networks =
        vec![NetworkRef { id: network(1).id, aliases: Vec::new(), address: None }];
    let nodes = (1..=3).map(|n| node(n).into());
    UpdateRig::new(nodes.chain([network(1).into(), service.into()]).collect())
}

fn running(rig: &UpdateRig) -> Vec<(TaskId, NodeId)> {
    let live = rig.live();
    assert!(
        live.iter().all(|it| it.is_wanted() && it.status.state == TaskState::Running),
        "{live:#?}"
    );
    live.iter().map(|task| (task.id, task.node.unwrap())).collect()
}

/// Takes the node of the first task away, and brings it back with its tasks. Returns true if these
/// are still the ones that run.
fn survives(rig: &mut UpdateRig, meanwhile: impl FnOnce(&mut UpdateRig)) -> bool {
    let before = running(rig);
    rig.toggle_power(before[0].1);
    rig.settle();
    meanwhile(rig);
    rig.settle();
    rig.fail_over();
    rig.change_node(before[0].1, |node| node.status.state = NodeState::Ready);
    rig.finish();
    running(rig) == before
}

fn sicken(rig: &mut UpdateRig, node: NodeId, condition: NodeCondition) {
    rig.sleep(1);
    let since = rig.time();
    rig.change_node(node, |node| _ = node.status.conditions.insert(condition, since));
}

#[test]
fn a_task_that_nothing_could_replace_stays_when_its_node_returns() {
    let mut job = service(1, 1);
    job.spec.mode = Mode::ReplicatedJob { completions: 1, max_concurrent: 1 };
    let mut tied = service(1, 1);
    tied.spec.task.constraints = vec!["node.hostname==n2".parse().unwrap()];
    for (nodes, service) in [(3, tied), (1, service(1, 1)), (1, job)] {
        assert!(survives(&mut cluster_of(nodes, service), |rig| rig.sleep(3_600)));
    }
}

#[test]
fn a_task_that_was_replaced_updated_or_drained_meanwhile_stops_when_its_node_returns() {
    assert!(!survives(&mut cluster_of(2, service(1, 1)), |_| ()));
    let mut rig = cluster_of(1, service(1, 1));
    rig.may_stop_early = true;
    assert!(!survives(&mut rig, |rig| rig.update(force)));
    assert!(
        !survives(&mut rig, |rig| rig.update(|spec| spec.mode = Mode::Replicated { replicas: 0 }))
    );
    let mut rig = cluster_of(1, service(1, 1));
    let first = rig.live()[0].id;
    rig.toggle_power(node_id(1));
    rig.settle();
    rig.change_node(node_id(1), |node| {
        (node.status.state, node.spec.availability) = (NodeState::Ready, Availability::Drain);
    });
    rig.finish();
    assert!(rig.live().iter().all(|task| task.id != first));
}

#[test]
fn a_task_waits_for_its_node_as_long_as_the_reschedule_delay_says() {
    let mut patient = service(1, 1);
    patient.spec.labels.insert(RESCHEDULE_DELAY_LABEL.to_owned(), "2m".to_owned());
    assert!(survives(&mut cluster_of(2, patient.clone()), |rig| rig.sleep(119)));
    assert!(!survives(&mut cluster_of(2, patient), |rig| rig.sleep(121)));
}

#[test]
fn the_replacement_of_an_update_that_failed_long_ago_does_not_count() {
    let mut rig = cluster_of(1, service(1, 1));
    rig.update(|spec| spec.task.command = vec![MISSING.to_owned()]);
    rig.finish();
    rig.roll_back();
    rig.finish();
    assert!(survives(&mut rig, |_| ()));
}

#[test]
fn a_task_that_fills_every_disk_moves_only_once() {
    let mut rig = cluster_of(3, service(1, 0));
    rig.update(|spec| spec.mode = Mode::Replicated { replicas: 1 });
    let mut tried = Vec::new();
    for _ in 0..3 {
        while rig.plan() || rig.run_agents(|task| !task.is_wanted()) {}
        let node = rig.live()[0].node.unwrap();
        tried.push(node);
        sicken(&mut rig, node, NodeCondition::DiskFull);
    }
    assert!(tried[0] != tried[1] && tried[1] == tried[2], "{tried:?}");
}

#[test]
fn a_job_that_completes_while_its_node_is_down_does_not_run_again() {
    let mut job = service(1, 1);
    job.spec.mode = Mode::ReplicatedJob { completions: 1, max_concurrent: 1 };
    let mut rig = cluster_of(1, job);
    rig.toggle_power(node_id(1));
    rig.settle();
    let first = rig.live().into_iter().find(|task| task.node.is_some()).unwrap();
    rig.write(vec![rig.report(&first, TaskState::Complete)]);
    rig.change_node(node_id(1), |node| node.status.state = NodeState::Ready);
    rig.finish();
    assert_eq!(rig.live(), []);
}

#[test]
fn tasks_that_do_not_start_leave_a_full_disk_and_those_that_run_stay() {
    let mut rig = cluster_of(2, service(1, 2));
    let (sick, before) = (node_id(2), running(&rig));
    rig.update(|spec| spec.mode = Mode::Replicated { replicas: 4 });
    while rig.plan() {}
    sicken(&mut rig, sick, NodeCondition::DiskFull);
    while rig.plan() {}
    rig.update(|spec| spec.mode = Mode::Replicated { replicas: 6 });
    rig.finish();
    let on_sick =
        |tasks: Vec<(TaskId, NodeId)>| Vec::from_iter(tasks.into_iter().filter(|it| it.1 == sick));
    assert_eq!(running(&rig).len(), 6);
    assert_eq!(on_sick(running(&rig)), on_sick(before));
}

#[test]
fn a_start_that_hangs_is_replaced_without_waiting_for_its_node_to_stop_it() {
    let mut rig = cluster_of(2, service(1, 1));
    rig.update(|spec| spec.mode = Mode::Replicated { replicas: 2 });
    while rig.plan() {}
    let hung = rig.live().into_iter().find(|task| task.slot == 2).unwrap();
    rig.write(vec![rig.report(&hung, TaskState::Starting)]);
    sicken(&mut rig, hung.node.unwrap(), NodeCondition::DiskStalled);
    while rig.plan() {}
    let replaces = |task: &Task| task.slot == 2 && task.is_wanted() && task.node != hung.node;
    assert!(rig.live().iter().any(replaces), "{:#?}", rig.live());
}

#[test]
fn a_task_without_another_node_tries_the_unhealthy_one_once() {
    let mut rig = cluster_of(1, service(1, 0));
    sicken(&mut rig, node_id(1), NodeCondition::DiskFull);
    rig.update(|spec| spec.mode = Mode::Replicated { replicas: 1 });
    while rig.plan() {}
    assert!(matches!(&rig.live()[..], [task] if task.node == Some(node_id(1))));
}

#[test]
fn an_isolated_node_loses_the_tasks_that_have_clients_and_no_data() {
    let moves = |mut rig: UpdateRig| {
        let before = running(&rig);
        sicken(&mut rig, before[0].1, NodeCondition::Isolated);
        rig.finish();
        running(&rig)[0].1 != before[0].1
    };
    assert!(moves(on_network(service(1, 1))));
    assert!(!moves(on_network(with_volume(1))));
    assert!(!moves(cluster_of(3, service(1, 1))));
}

#[test]
fn replicas_with_data_keep_their_addresses_through_a_power_cut() {
    for is_noticed in [true, false] {
        let mut rig = on_network(with_volume(3));
        let mut other = service(2, 3);
        other.spec.task.networks.clone_from(&rig.service().spec.task.networks);
        rig.write(vec![Change::create(other)]);
        rig.finish();
        let addresses = |rig: &UpdateRig| -> BTreeMap<_, _> {
            let with_data = rig.live().into_iter().filter(|task| task.service == service_id(1));
            with_data.map(|task| (task.slot, task.addresses)).collect()
        };
        let (before, tasks) = (addresses(&rig), running(&rig));
        for _ in 0..2 {
            (1..=3).for_each(|n| rig.toggle_power(node_id(n)));
            if is_noticed {
                rig.settle();
            }
            rig.fail_over();
        }
        rig.finish();
        assert!(running(&rig).iter().all(|task| !tasks.contains(task)));
        assert_eq!(addresses(&rig), before);
    }
}

#[test]
fn replicas_with_data_keep_their_addresses_through_an_update_of_all_at_once() {
    let mut service = with_volume(3);
    service.spec.update.parallelism = 0;
    let mut rig = on_network(service);
    rig.finish();
    let addresses = |rig: &UpdateRig| -> BTreeMap<_, _> {
        rig.live().into_iter().map(|task| (task.slot, task.addresses)).collect()
    };
    let (before, tasks) = (addresses(&rig), running(&rig));
    rig.update(force);
    rig.finish();
    assert!(running(&rig).iter().all(|task| !tasks.contains(task)));
    assert_eq!(addresses(&rig), before);
}
