//! Tests how a replicated service keeps its slots filled.

use super::{cluster_of, force};
use crate::tests::world::{World, tasks};
use std::collections::BTreeSet;
use std::time::Duration;
use weft_core::fixture::*;
use weft_core::planner::Planner;
use weft_proto::command::Change;
use weft_proto::defaults::{RESTART_DELAY, TASK_HISTORY};
use weft_proto::object::*;
use weft_proto::spec::*;
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;

/// Three replicas on n1, and an idle n2.
fn three() -> World {
    let mut world = cluster_of(1, service(1, 3));
    world.write(vec![Change::create(node(2))]);
    world
}

fn one(condition: RestartCondition, max_attempts: u32, delay: Duration) -> World {
    let mut web = service(1, 1);
    web.spec.task.restart =
        RestartPolicy { condition, delay, max_attempts, window: Duration::ZERO };
    cluster_of(1, web)
}

impl World {
    /// Returns the slots of the tasks that are wanted once the cluster is at rest.
    fn slots(&mut self) -> Vec<u32> {
        self.settle();
        let mut slots =
            Vec::from_iter(self.live().into_iter().filter(Task::is_wanted).map(|it| it.slot));
        slots.sort_unstable();
        slots
    }

    fn end_task(&mut self, state: TaskState) {
        self.write(vec![tasks::report(&self.live()[0], state, self.now())]);
        self.settle();
    }

    fn count(&self, which: impl Fn(&Task) -> bool) -> usize {
        self.view().tasks().filter(|task| which(task)).count()
    }

    fn updated(&self) -> usize {
        self.count(|task| task.is_wanted() && task.spec.force_update == 1)
    }

    fn wake_at(&self) -> Option<Timestamp> {
        Planner::default().round(&self.view(), None, self.now(), &mut || task_id(0)).wake_at
    }
}

#[test]
fn each_replica_has_a_task_and_scaling_down_deletes_the_highest_slots() {
    let mut world = three();
    for replicas in [3, 1, 2] {
        world.update(|spec| spec.mode = Mode::Replicated { replicas });
        assert_eq!(world.slots(), Vec::from_iter(1..=replicas));
        assert_eq!(world.view().count_tasks(), replicas as usize, "nothing is left of the others");
    }
}

#[test]
fn a_task_that_only_http_routes_lead_to_is_drained_before_it_stops() {
    let routes = [("weft.http.host", "web.example.com"), ("weft.http.port", "80")];
    for (labels, stops_at_once) in [(&[][..], true), (&routes, false)] {
        let mut web = service(1, 1);
        web.spec.labels = labels.iter().map(|&(key, value)| (key.into(), value.into())).collect();
        let mut world = cluster_of(1, web);
        world.lagging = Some((node_id(1), world.view().revision()));
        world.write(vec![Change::update(Service { stopped: true, ..world.service() })]);
        while world.plan() {}
        assert_eq!(world.live()[0].released, stops_at_once);
    }
}

#[test]
fn a_failed_task_is_replaced_in_its_slot_after_the_delay() {
    let mut world = three();
    let at = world.now();
    world.end_task(TaskState::Failed);
    assert_eq!((world.slots(), world.wake_at()), (vec![2, 3], Some(at.after(RESTART_DELAY))));
    world.sleep(RESTART_DELAY.as_secs());
    assert_eq!(world.slots(), [1, 2, 3]);
}

#[test]
fn task_lost_with_its_node_is_replaced_immediately_and_uses_no_attempt() {
    let mut world = one(RestartCondition::Any, 1, RESTART_DELAY);
    (0..3).for_each(|_| world.end_task(TaskState::Orphaned));
    assert_eq!(world.slots(), [1]);
}

#[test]
fn a_task_restarts_as_its_policy_says() {
    for (condition, end, runs) in [
        (RestartCondition::None, TaskState::Failed, 1),
        (RestartCondition::OnFailure, TaskState::Complete, 1),
        (RestartCondition::OnFailure, TaskState::Failed, 3),
        (RestartCondition::Any, TaskState::Complete, 3),
        (RestartCondition::Any, TaskState::Failed, 3),
    ] {
        let mut world = one(condition, 2, Duration::ZERO);
        (0..runs).for_each(|_| world.end_task(end));
        assert_eq!(world.live(), [], "{condition:?} {end:?}");
    }
}

#[test]
fn tasks_leave_a_dead_or_drained_node_and_are_stopped_there() {
    for (state, availability) in
        [(NodeState::Down, Availability::Active), (NodeState::Ready, Availability::Drain)]
    {
        let mut world = three();
        world.change_node(node_id(1), |it| {
            (it.status.state, it.spec.availability) = (state, availability)
        });
        assert_eq!(world.slots(), [1, 2, 3]);
        assert_eq!(world.count(|task| task.node == Some(node_id(2))), 3);
        world.change_node(node_id(1), |node| node.status.state = NodeState::Ready);
        world.settle();
        assert_eq!(world.live().len(), 3);
    }
}

#[test]
fn a_drain_starts_the_replacement_of_a_single_replica_before_stopping_it() {
    let mut world = cluster_of(2, service(1, 1));
    let old = world.live()[0].node.unwrap();
    world.change_node(old, |node| node.spec.availability = Availability::Drain);
    assert_eq!(fewest_serving(&mut world), 1);
    assert!(matches!(&world.live()[..], [task] if task.node != Some(old)));
}

#[test]
fn tasks_of_a_removed_node_are_orphaned_and_replaced() {
    let mut world = three();
    world.write(vec![Change::remove(Node::clone(world.view().node(node_id(1)).unwrap()))]);
    assert_eq!(world.slots(), [1, 2, 3]);
    assert_eq!(world.count(|task| task.status.state == TaskState::Orphaned), 3);
}

/// Runs the cluster, and returns the lowest number of slots that had a serving task.
fn fewest_serving(world: &mut World) -> usize {
    let mut fewest = usize::MAX;
    for _ in 0..60 {
        world.sleep(1);
        world.run(1);
        let running = world.live().into_iter().filter(|it| it.status.state == TaskState::Running);
        let slots = BTreeSet::from_iter(running.filter(Task::is_wanted).map(|it| it.slot));
        fewest = fewest.min(slots.len());
    }
    fewest
}

#[test]
fn an_update_takes_one_slot_at_a_time_and_none_if_it_starts_first() {
    for (order, fewest) in [(UpdateOrder::StopFirst, 2), (UpdateOrder::StartFirst, 3)] {
        let mut world = three();
        world.update(|spec| (spec.update.order, spec.task.force_update) = (order, 1));
        assert_eq!(fewest_serving(&mut world), fewest);
        assert_eq!((world.slots(), world.updated()), (vec![1, 2, 3], 3));
    }
}

#[test]
fn the_update_delay_is_kept_between_slots() {
    let mut world = three();
    world.update(|spec| (spec.update.delay, spec.task.force_update) = (Duration::from_secs(30), 1));
    for updated in [1, 2] {
        world.settle();
        assert_eq!((world.updated(), world.wake_at().is_some()), (updated, true));
        world.sleep(30);
    }
}

#[test]
fn removing_a_service_stops_the_tasks_that_have_a_node_and_then_deletes_all() {
    for (nodes, stopping) in [(0, 0), (1, 3)] {
        let mut world = cluster_of(nodes, service(1, 3));
        world.write(vec![Change::remove(world.service())]);
        while world.plan() {}
        assert_eq!(world.count(|task| task.desired == DesiredState::Remove), stopping);
        world.settle();
        assert_eq!(world.view().count_tasks(), 0);
    }
}

#[test]
fn the_history_of_a_slot_is_bounded() {
    let mut world = one(RestartCondition::Any, 0, Duration::ZERO);
    (0..10).for_each(|_| world.end_task(TaskState::Failed));
    assert_eq!(world.view().count_tasks(), 1 + TASK_HISTORY);
}

#[test]
fn task_with_a_bad_spec_does_not_block_the_next_update() {
    let mut world = cluster_of(0, service(1, 2));
    world.update(force);
    assert_eq!((world.slots(), world.updated()), (vec![1, 2], 2));
}
