//! Tests the automatic order of updates, the ports that new tasks must open, and restarts.

use super::*;
use weft_proto::label::KnownLabel;

fn port(published: u16, target: u16) -> Port {
    Port { protocol: Protocol::Tcp, target, published: Some(published), address: None }
}

fn site(replicas: u32) -> Service {
    let mut web = service(1, replicas);
    web.spec.ports = vec![port(9080, 80), port(9443, 443)];
    web.spec.update.automatic_order = true;
    web
}

#[test]
fn without_a_stated_order_a_site_starts_first_where_it_can() {
    let starts_first = |change: fn(&mut ServiceSpec)| {
        [Mode::Replicated { replicas: 1 }, Mode::Global].map(|mode| {
            let mut web = site(1);
            web.spec.mode = mode;
            change(&mut web.spec);
            let mut world = cluster_of(1, web);
            world.update(force);
            while world.plan() {}
            let overlaps = world.live().iter().all(|task| task.replaces.is_none());
            completes(&mut world, 1);
            let note = world.service().update.unwrap().message;
            assert!(note.is_empty() || !overlaps, "{note}");
            overlaps
        })
    };
    assert_eq!(starts_first(|_| {}), [true; 2]);
    assert_eq!(starts_first(|spec| spec.update.automatic_order = false), [false; 2]);
    assert_eq!(starts_first(|spec| spec.ports.clear()), [false; 2]);
    assert_eq!(starts_first(|spec| spec.task.mounts = vec![volume("db")]), [false; 2]);
    assert_eq!(starts_first(|spec| spec.task.host_ports = host_port()), [false; 2]);
    assert_eq!(starts_first(|spec| spec.task.reservations.nano_cpus = 3 * CPU), [false; 2]);
    assert!(!starts_first(|spec| spec.task.max_per_node = NonZeroU32::new(1))[0]);
}

#[test]
fn without_a_stated_order_a_full_network_stalls_no_update() {
    let mut world = on_small_network(5);
    world.may_stop_early = true;
    world.update(|spec| {
        force(spec);
        spec.update.automatic_order = true;
        let route = [("weft.http.host", "a.test"), ("weft.http.port", "80")];
        spec.labels.extend(route.map(|(key, value)| (key.to_owned(), value.to_owned())));
    });
    completes(&mut world, 5);
}

#[test]
fn a_new_task_must_open_the_ports_whose_traffic_all_replicas_served() {
    let required = |listening: [&[u16]; 2], ports: &[Port]| -> Vec<u16> {
        let mut world = cluster_of(1, site(2));
        for (mut task, open) in world.live().into_iter().zip(listening) {
            task.status.listening = open.iter().map(|port| (Protocol::Tcp, *port)).collect();
            world.write(vec![Change::update(task)]);
        }
        world.update(|spec| {
            force(spec);
            spec.ports = ports.to_vec();
        });
        while world.plan() {}
        world
            .live()
            .iter()
            .flat_map(|task| &task.ports)
            .filter(|it| it.required)
            .map(|it| it.target)
            .collect()
    };
    let same = site(2).spec.ports;
    assert_eq!(required([&[80, 443], &[80]], &same), [80]);
    assert_eq!(required([&[80]; 2], &[port(9080, 8000), port(9443, 8443)]), [8000]);
    assert!(required([&[80]; 2], &[port(9090, 90)]).is_empty());
    assert!(required([&[]; 2], &same).is_empty());
}

#[test]
fn a_restart_keeps_the_step_back_and_does_not_take_it_when_it_fails() {
    for failure in [None, Some(FailureAction::Pause), Some(FailureAction::Rollback)] {
        let first = service(1, 2);
        let mut world = cluster_of(1, first.clone());
        world.update(|spec| {
            spec.task.command = vec!["v2".to_owned()];
            spec.update.failure_action = failure.unwrap_or(FailureAction::Pause);
        });
        completes(&mut world, 2);
        world.update(force);
        world.plan();
        if failure.is_some() {
            world.write(
                world
                    .live()
                    .iter()
                    .map(|task| tasks::report(task, TaskState::Failed, world.now()))
                    .collect(),
            );
        }
        world.finish();
        let commands: Vec<_> = world.live().iter().map(|task| task.spec.command.concat()).collect();
        assert_eq!(commands, ["v2"; 2], "{failure:?}");
        world.roll_back();
        assert_eq!(world.service().spec.task, first.spec.task, "{failure:?}");
    }
}

#[test]
fn the_rollback_of_a_service_keeps_the_constraint_of_a_take_over_but_does_not_bring_it_back() {
    let (own, added) = ("node.role!=manager", "node.hostname!=elsewhere");
    let key = KnownLabel::TakeOverConstraint.key();
    let mut moved_in = service(1, 1);
    moved_in.spec.task.constraints = vec![own.parse().unwrap(), added.parse().unwrap()];
    moved_in.spec.labels.insert(key.to_owned(), added.to_owned());
    let held = moved_in.spec.task.constraints.clone();
    let mut world = cluster_of(1, moved_in);

    world.update(|spec| spec.task.command.push("second".to_owned()));
    completes(&mut world, 1);
    world.roll_back();
    world.finish();
    assert_eq!(world.service().spec.task.constraints, held);

    world.update(|spec| {
        spec.task.constraints.truncate(1);
        spec.labels.remove(key);
    });
    world.finish();
    world.roll_back();
    assert_eq!(world.service().spec.task.constraints, [own.parse().unwrap()]);
}
