//! Tests tasks whose containers are stopped and started again.

use super::*;
use std::time::UNIX_EPOCH;
use weft_runtime::Hold;

#[tokio::test]
async fn a_held_task_keeps_its_network_and_is_reported_until_it_runs_again() {
    let mut world = World::start();
    world.want(1, [task(1)]);
    let running = world.reported(1, TaskState::Running).await;
    world.want(2, [Task { status: running, ..task(1) }]);
    world.applied.wait_for(|applied| *applied == 2).await.unwrap();
    world.runtime.take_calls();

    world.runtime.set_hold(task_id(1), Hold::Until(UNIX_EPOCH));
    world.runtime.set(task_id(1), TaskObservation::Prepared);
    let held = world.reported(1, TaskState::Running).await;
    assert!(held.is_held(), "{held:?}");
    assert_eq!(world.runtime.take_calls(), []);
    assert!(world.network.0.lock().active.contains(&task_id(1)));

    world.runtime.set_hold(task_id(1), Hold::Released);
    while world.reported(1, TaskState::Running).await.is_held() {}
    assert!(world.runtime.take_calls().contains(&Call::Start(task_id(1))));

    // The managers record the hold only now.
    world.want(3, [Task { status: held, ..task(1) }]);
    assert!(!world.reported(1, TaskState::Running).await.is_held());
}
