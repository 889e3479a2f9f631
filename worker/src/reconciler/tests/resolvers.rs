//! Tests that running tasks follow the node's resolv.conf.

use super::*;

#[tokio::test]
async fn a_running_task_gets_a_new_search_domain_unless_it_has_its_own() {
    let mut tasks = [task(1), task(2)];
    for task in &mut tasks {
        task.spec.networks.clear();
    }
    tasks[0].spec.options.dns.search = vec!["own.test".to_owned()];
    let world = World::start();
    let has = |world: &World, n, line: &str| {
        world.runtime.resolv_conf(task_id(n)).is_some_and(|text| text.contains(line))
    };
    world.want(1, tasks);
    let runs = |seen: &&TaskObservation| matches!(seen, TaskObservation::Running { .. });
    world.until(|w| w.runtime.observe().values().filter(runs).count() == 2).await;
    assert!(has(&world, 2, "search .\n"));

    world.resolvers.send_modify(|node| node.search = vec!["lan.test".to_owned()]);
    world.until(|w| has(w, 2, "search lan.test\n")).await;
    assert!(has(&world, 1, "search own.test\n") && !has(&world, 1, "lan.test"));
}
