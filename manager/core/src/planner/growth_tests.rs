//! Tests how the leader's rounds make networks grow.

use super::tests::Rig;
use crate::fixture::*;
use std::collections::BTreeSet;
use weft_proto::Role;
use weft_proto::command::Change;
use weft_proto::object::*;
use weft_proto::spec::*;
use weft_proto::task_state::TaskState;

/// A network with five addresses.
fn small(n: u8) -> Network {
    Network { subnet: format!("10.0.{n}.0/29").parse().unwrap(), ..network(n) }
}

fn attached(replicas: u32, networks: &[u8]) -> Service {
    let mut service = service(1, replicas);
    let reference = |n: &u8| NetworkRef { id: network(*n).id, aliases: vec![], address: None };
    service.spec.task.networks = networks.iter().map(reference).collect();
    service
}

/// Runs rounds until nothing changes. No task ever has an address outside of its network.
fn settle(rig: &mut Rig) {
    for _ in 0..10 {
        let before = rig.store.view();
        let changes = rig.round();
        if changes.is_empty() {
            return;
        }
        rig.write(changes);
        for (id, addr) in rig.tasks().into_iter().flat_map(|task| task.addresses) {
            assert!(before.network(id).unwrap().subnets().containing(addr).is_some(), "{addr}");
        }
    }
    panic!("the leader does not come to rest");
}

fn added(rig: &Rig, n: u8) -> String {
    format!("{:?}", rig.store.view().network(network(n).id).unwrap().added_subnets)
}

fn waiting(rig: &Rig) -> Vec<String> {
    let waits = |task: &Task| task.is_wanted() && task.status.state < TaskState::Assigned;
    rig.tasks().into_iter().filter(waits).map(|task| task.status.message).collect()
}

fn set_upgraded(rig: &Rig, upgraded: bool) {
    let mut node = Node::clone(rig.store.view().node(node_id(1)).unwrap());
    node.description.features = Feature::ALL.into();
    node.description.features.retain(|feature| upgraded || *feature != Feature::NetworkGrowth);
    rig.write(vec![Change::update(node)]);
}

#[test]
fn networks_grow_in_one_step_by_what_their_new_tasks_need() {
    let web = attached(600, &[1, 2]);
    let mut rig = Rig::new(vec![cluster().into(), small(1).into(), small(2).into(), web.into()]);
    settle(&mut rig);
    assert_eq!([added(&rig, 1), added(&rig, 2)], ["[10.127.252.0/22]", "[10.127.248.0/22]"]);
    let addresses = rig.tasks().into_iter().flat_map(|task| task.addresses.into_values());
    assert_eq!(addresses.collect::<BTreeSet<_>>().len(), 1_200);
}

#[test]
fn a_full_network_grows_when_the_last_node_is_upgraded_and_then_keeps_older_ones_out() {
    let web = attached(5, &[1]);
    let mut rig = Rig::new(vec![cluster().into(), small(1).into(), node(1).into(), web.into()]);
    set_upgraded(&rig, false);
    let older = rig.store.view().node(node_id(1)).unwrap().description.features.clone();
    let missing = |rig: &Rig| rig.store.view().missing_feature(&older, Role::Worker);
    settle(&mut rig);
    let reasons = waiting(&rig);
    assert!(matches!(&reasons[..], [one] if one.contains("once node n1")), "{reasons:?}");
    assert_eq!(missing(&rig), None);

    set_upgraded(&rig, true);
    settle(&mut rig);
    assert_eq!((added(&rig, 1), waiting(&rig)), ("[10.127.255.0/24]".to_owned(), vec![]));
    assert_eq!(missing(&rig), Some(Feature::NetworkGrowth));
}

#[test]
fn a_downgraded_node_keeps_no_task_of_a_grown_network() {
    for mode in [Mode::Replicated { replicas: 1 }, Mode::Global] {
        let grown = Network { added_subnets: vec!["10.9.0.0/24".parse().unwrap()], ..small(1) };
        let mut web = attached(1, &[1]);
        web.spec.mode = mode;
        let mut rig = Rig::new(vec![cluster().into(), grown.into(), node(1).into(), web.into()]);
        settle(&mut rig);
        let [first] = <[Task; 1]>::try_from(rig.tasks()).unwrap();
        assert_eq!(first.status.state, TaskState::Assigned);
        set_upgraded(&rig, false);
        settle(&mut rig);
        let evicted = Task::clone(rig.store.view().task(first.id).unwrap());
        assert!(!evicted.is_wanted(), "{mode:?}");
        rig.write(vec![Change::update(evicted.state(TaskState::Shutdown))]);
        settle(&mut rig);
        let reasons = waiting(&rig);
        assert!(matches!(&reasons[..], [one] if one.contains("added subnets")), "{reasons:?}");
    }
}
