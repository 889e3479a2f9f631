//! Counts the tasks that are read to plan one change of a large service.

use crate::fixture::{TaskFixture, cluster, node, service, state, task};
use crate::orchestrator::tests::world::World;
use weft_proto::object::Object;
use weft_proto::spec::Mode;
use weft_proto::task_state::TaskState;

const SIZE: u16 = 60;

/// A cluster with a task of svc1 on each node.
fn running(mode: Mode) -> World {
    let mut large = service(1, 0);
    large.spec.mode = mode;
    let mut objects: Vec<Object> = vec![cluster().into(), large.clone().into()];
    for n in 1..=SIZE {
        objects.push(node(n).into());
        let task = task(n.into(), &large).slot(n.into()).on(&node(n));
        objects.push(task.state(TaskState::Running).into());
    }
    let mut world = World::new(false);
    world.state = state(objects);
    world.settle();
    world
}

/// Returns the most tasks that one plan reads after these commands.
fn most_read(world: &mut World, lines: &[&str]) -> usize {
    world.most_read = 0;
    lines.iter().for_each(|line| world.act(line));
    world.most_read
}

#[test]
fn a_failure_or_a_new_node_is_planned_without_the_other_slots() {
    for mode in [Mode::Replicated { replicas: SIZE.into() }, Mode::Global] {
        let mut world = running(mode);
        let fail = format!("fail {}", world.tasks()[7].name());
        let read = most_read(&mut world, &[fail.as_str(), "tick 60s", "node n61"]);
        assert!((1..=5).contains(&read), "{mode}: {read}");
    }
}

#[test]
fn one_more_replica_is_planned_without_the_other_slots() {
    let mut world = running(Mode::Replicated { replicas: SIZE.into() });
    let read = most_read(&mut world, &["update svc1 replicas=61"]);
    assert!((1..=5).contains(&read), "{read}");
}

#[test]
fn a_step_of_an_update_is_planned_without_the_other_slots() {
    for mode in [Mode::Replicated { replicas: SIZE.into() }, Mode::Global] {
        let mut world = running(mode);
        world.act("update svc1 command=v2 update-delay=60s");
        let before = world.state.count_tasks();
        let read = most_read(&mut world, &["tick 200s"]);
        assert!(world.state.count_tasks() > before, "it advanced");
        assert!((1..=10).contains(&read), "{mode}: {read}");
    }
}
