//! Services that are stopped, changed in the meantime, and started again.

use crate::orchestrator::tests::world::World;
use weft_proto::reason::TaskReason;
use weft_proto::task_state::TaskState;

fn world(commands: &[&str]) -> World {
    let mut world = World::new(false);
    for command in ["node n1", "node n2"].iter().chain(commands) {
        world.act(command);
    }
    world
}

/// Runs more script commands and returns their output.
fn after(world: &mut World, commands: &[&str], status: &str) -> String {
    for command in commands {
        world.act(command);
    }
    world.log.clear();
    world.act(&format!("status {status}"));
    world.log.join("\n")
}

#[test]
fn a_stopped_service_has_no_tasks_and_gets_as_many_as_before() {
    let mut world = world(&["service web replicas=3", "service agent mode=global"]);
    let none = after(&mut world, &["stop web", "tick 1m"], "web");
    assert_eq!(none, "web (replicated): 0 run, 0 wanted");
    let none = after(&mut world, &["stop agent", "node n3", "tick 1m"], "agent");
    assert_eq!(none, "agent (global): 0 run, 0 wanted");
    let ended = world.tasks().into_iter().filter(|task| !task.is_wanted());
    assert_eq!(ended.count(), 5, "their records stay");
    let all = after(&mut world, &["start web"], "web");
    assert_eq!(all, "web (replicated): 3 run, 3 wanted");
    let all = after(&mut world, &["start agent"], "agent");
    assert_eq!(all, "agent (global): 3 run, 3 wanted");
}

#[test]
fn no_change_starts_a_stopped_service() {
    let mut world = world(&["service web replicas=2", "stop web"]);
    let changes = [
        "update web command=v2",
        "update web replicas=4",
        "update web force",
        "drain n2",
        "failover",
        "tick 1m",
    ];
    let stopped = after(&mut world, &changes, "web");
    assert!(stopped.contains("0 run, 0 wanted"), "{stopped}");
    let started = after(&mut world, &["start web", "tick 1m"], "web");
    assert!(started.contains("4 run, 4 wanted; completed"), "{started}");
    let mut wanted = world.tasks().into_iter().filter(|task| task.is_wanted());
    assert!(wanted.all(|task| task.spec.command == ["v2"]));
}

#[test]
fn stopped_schedule_skips_missed_runs() {
    let job = "service tidy mode=replicated-job schedule=*/10_*_*_*_*";
    let mut world = world(&["fate v1 completes after 10s", job, "tick 1m", "stop tidy"]);
    let runs = |world: &mut World, commands: &[&str]| {
        world.log.clear();
        for command in commands {
            world.act(command);
        }
        world.log.iter().filter(|line| line.contains("begins")).count()
    };
    assert_eq!(runs(&mut world, &["tick 65m"]), 0);
    assert_eq!(runs(&mut world, &["start tidy", "tick 2m"]), 0);
    assert_eq!(runs(&mut world, &["tick 10m"]), 1);
}

#[test]
fn restarted_job_continues_with_its_incomplete_slots() {
    let mut world = world(&["service sum mode=replicated-job replicas=2"]);
    let commands = ["complete sum.1", "stop sum", "tick 1m", "start sum"];
    let keeps_image = after(&mut world, &commands, "sum");
    let (first, _) = keeps_image.split_once('\n').unwrap_or((&keeps_image, ""));
    assert_eq!(first, "sum (replicated-job): 1 run, 2 wanted, 1 completed");
}

#[test]
fn a_task_whose_container_was_stopped_is_replaced_whatever_its_restart_condition() {
    for condition in ["any", "on-failure", "none"] {
        let mut world = world(&[&format!("service web replicas=1 condition={condition}")]);
        let stopped = world.tasks()[0].id;
        world.set(stopped, |task| {
            task.status.state = TaskState::Orphaned;
            task.status.reason = Some(TaskReason::Stopped);
        });
        let status = after(&mut world, &["tick 1m"], "web");
        assert!(status.contains("1 run, 1 wanted"), "{condition}: {status}");
    }
}

#[test]
fn a_held_task_keeps_its_slot_but_does_not_count_as_running() {
    let mut world = world(&["service web replicas=1"]);
    let held = world.tasks()[0].id;
    world.set(held, |task| task.status.reason = Some(TaskReason::Stopped));
    let status = after(&mut world, &["tick 1m"], "web");
    assert!(status.contains("0 run, 1 wanted"), "{status}");
    assert_eq!(world.tasks().len(), 1);
    let status = after(&mut world, &["update web force", "tick 1m"], "web");
    assert!(status.contains("1 run, 1 wanted"), "{status}");
}
