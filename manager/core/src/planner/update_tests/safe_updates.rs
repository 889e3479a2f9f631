//! Tests the automatic order of updates, the ports that new tasks must open, and restarts.

use super::*;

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
            let mut rig = cluster_of(1, web);
            rig.update(force);
            while rig.plan() {}
            let overlaps = rig.live().iter().all(|task| task.replaces.is_none());
            completes(&mut rig, 1);
            assert_eq!(rig.service().update.unwrap().message, "");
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
    let mut rig = on_small_network(5);
    rig.may_stop_early = true;
    rig.update(|spec| {
        force(spec);
        spec.update.automatic_order = true;
        let route = [("weft.http.host", "a.test"), ("weft.http.port", "80")];
        spec.labels.extend(route.map(|(key, value)| (key.to_owned(), value.to_owned())));
    });
    completes(&mut rig, 5);
}

#[test]
fn a_new_task_must_open_the_ports_whose_traffic_all_replicas_served() {
    let required = |listening: [&[u16]; 2], ports: &[Port]| -> Vec<u16> {
        let mut rig = cluster_of(1, site(2));
        for (mut task, open) in rig.live().into_iter().zip(listening) {
            task.status.listening = open.iter().map(|port| (Protocol::Tcp, *port)).collect();
            rig.write(vec![Change::update(task)]);
        }
        rig.update(|spec| {
            force(spec);
            spec.ports = ports.to_vec();
        });
        while rig.plan() {}
        rig.live()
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
        let mut rig = cluster_of(1, first.clone());
        rig.update(|spec| {
            spec.task.command = vec!["v2".to_owned()];
            spec.update.failure_action = failure.unwrap_or(FailureAction::Pause);
        });
        completes(&mut rig, 2);
        rig.update(force);
        rig.plan();
        if failure.is_some() {
            rig.write(rig.live().iter().map(|task| rig.report(task, TaskState::Failed)).collect());
        }
        rig.finish();
        let commands: Vec<_> = rig.live().iter().map(|task| task.spec.command.concat()).collect();
        assert_eq!(commands, ["v2"; 2], "{failure:?}");
        rig.roll_back();
        assert_eq!(rig.service().spec.task, first.spec.task, "{failure:?}");
    }
}
