use crate::fixture::*;
use crate::scheduler::misplaced;
use proptest::prelude::*;
use std::collections::BTreeMap;
use weft_proto::NodeId;
use weft_proto::object::*;
use weft_proto::spec::*;
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;

const NOW: Timestamp = Timestamp::from_millis(10);

/// A running task on each of these nodes, in the order of the slots.
fn tasks(service: &Service, nodes: &[&Node]) -> Vec<Task> {
    let task = |(slot, node): (u32, &&Node)| {
        let task = task(u128::from(slot), service).slot(slot);
        task.on(node).state(TaskState::Running)
    };
    (1..).zip(nodes).map(task).collect()
}

/// No slot.
const NONE: [u32; 0] = [];

fn moved(nodes: &[&Node], service: &Service, tasks: &[Task]) -> Vec<u32> {
    let mut objects: Vec<Object> = vec![cluster().into(), service.clone().into()];
    objects.extend(nodes.iter().map(|node| Object::from(Node::clone(node))));
    objects.extend(tasks.iter().cloned().map(Object::from));
    let misplaced = misplaced(&state(objects), service, NOW);
    misplaced.iter().map(|task| task.slot).collect()
}

fn zone(mut node: Node, zone: &str) -> Node {
    let labels = &mut node.spec.labels;
    labels.insert("zone".to_owned(), zone.to_owned());
    node
}

#[test]
fn a_node_that_joined_gets_its_share_and_no_more_tasks_move_than_that_takes() {
    let (a, b, c) = (node(1), node(2), node(3));
    let web = service(1, 6);
    let six = tasks(&web, &[&a, &b, &a, &b, &a, &b]);
    assert_eq!(moved(&[&a, &b], &web, &six), NONE, "it is even");
    assert_eq!(moved(&[&a, &b, &c], &web, &six), [5, 6], "one from each");
    assert_eq!(moved(&[&a, &b, &c], &web, &six[..3]), [3]);
    assert_eq!(moved(&[&a, &b, &c], &web, &six[..2]), NONE);
}

#[test]
fn repeated_rebalance_moves_no_more_tasks() {
    let (a, b) = (node(1), node(2));
    let web = service(1, 6);
    let mut six = tasks(&web, &[&a, &a, &a, &a, &a, &a]);
    assert_eq!(moved(&[&a, &b], &web, &six), [6, 5, 4]);
    // Two are marked as moving, and the replacement of one has its node.
    (six[5].moving, six[4].moving) = (true, true);
    six.push(task(7, &web).slot(6).on(&b).state(TaskState::Assigned));
    assert_eq!(moved(&[&a, &b], &web, &six), [4]);
    six[3].moving = true;
    assert_eq!(moved(&[&a, &b], &web, &six), NONE);
}

#[test]
fn tasks_stay_where_no_other_node_may_have_them() {
    let (a, b) = (node(1), zone(node(2), "east"));
    let mut web = service(1, 4);
    web.spec.task.constraints = vec!["node.labels.zone != east".parse().unwrap()];
    let four = tasks(&web, &[&a, &a, &a, &a]);
    assert_eq!(moved(&[&a, &b], &web, &four), NONE);
    let mut drained = node(3);
    drained.spec.availability = Availability::Drain;
    assert_eq!(moved(&[&a, &b, &drained], &web, &four), NONE);
    assert_eq!(moved(&[&a, &b, &node(4)], &web, &four), [4, 3]);
}

#[test]
fn groups_of_nodes_get_equal_shares_before_nodes_do() {
    let east = [1, 2, 3].map(|n| zone(node(n), "east"));
    let west = zone(node(4), "west");
    let mut web = service(1, 4);
    web.spec.task.preferences = vec!["spread=node.labels.zone".parse().unwrap()];
    let [a, b, c] = &east;
    let nodes = [a, b, c, &west];
    let four = tasks(&web, &[a, b, c, &west]);
    assert_eq!(moved(&nodes, &web, &four), [1], "two for each zone");
    let even = tasks(&web, &[a, b, &west, &west]);
    assert_eq!(moved(&nodes, &web, &even), NONE);
    let crowded = tasks(&web, &[a, a, &west, &west]);
    assert_eq!(moved(&nodes, &web, &crowded), [2], "within the zone");
}

#[test]
fn outdated_tasks_and_global_services_are_not_rebalanced() {
    let (a, b) = (node(1), node(2));
    let mut web = service(1, 3);
    let old = tasks(&web, &[&a, &a, &a]);
    web.spec.task.force_update = 1;
    assert_eq!(moved(&[&a, &b], &web, &old), NONE);
    web.spec.mode = Mode::Global;
    let new = tasks(&web, &[&a, &a, &a]);
    assert_eq!(moved(&[&a, &b], &web, &new), NONE);
}

proptest! {
    /// Simulates the moves: each goes to the node with the fewest tasks, as the scheduler would
    /// choose.
    #[test]
    fn afterwards_no_node_has_two_more_than_another(places in prop::collection::vec(0..5_usize, 0..40)) {
        let nodes = [1, 2, 3, 4, 5].map(node);
        let web = service(1, 40);
        let on: Vec<&Node> = places.iter().map(|place| &nodes[*place]).collect();
        let all = tasks(&web, &on);
        let mut counts: BTreeMap<NodeId, usize> = nodes.iter().map(|node| (node.id, 0)).collect();
        for task in &all {
            *counts.get_mut(&task.node.unwrap()).unwrap() += 1;
        }
        let surplus: usize = {
            let (share, more) = (all.len() / 5, all.len() % 5);
            let mut sorted: Vec<usize> = counts.values().copied().collect();
            sorted.sort_by(|a, b| b.cmp(a));
            let fair = |rank: usize| share + usize::from(rank < more);
            sorted.iter().enumerate().map(|(rank, count)| count.saturating_sub(fair(rank))).sum()
        };
        let nodes: Vec<&Node> = nodes.iter().collect();
        let moves = moved(&nodes, &web, &all);
        prop_assert_eq!(moves.len(), surplus, "the fewest that do");
        for slot in moves {
            let task = all.iter().find(|task| task.slot == slot).unwrap();
            *counts.get_mut(&task.node.unwrap()).unwrap() -= 1;
            *counts.values_mut().min().unwrap() += 1;
        }
        let (least, most) = (counts.values().min().unwrap(), counts.values().max().unwrap());
        prop_assert!(most - least <= 1, "{:?}", counts);
    }
}
