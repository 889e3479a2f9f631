//! Tests that updates prepare a task before they stop the one that it replaces, across
//! orchestrator, allocator and scheduler.

mod replicas;
mod safe_updates;
mod sick_nodes;
mod steps;
mod uploads;

use crate::tests::world::tasks::{MISSING, REFUSED};
use crate::tests::world::{World, tasks};
use proptest::prelude::*;
use std::num::NonZeroU32;
use weft_core::fixture::*;
use weft_core::orchestrator;
use weft_proto::command::Change;
use weft_proto::object::*;
use weft_proto::spec::*;
use weft_proto::task_state::TaskState;

const CPU: u64 = 1_000_000_000;

fn cluster_of(nodes: u16, service: Service) -> World {
    World::settled((1..=nodes).map(|n| node(n).into()).chain([service.into()]).collect())
}

fn volume(name: &str) -> Mount {
    let source = VolumeSource { name: Some(name.to_owned()), ..VolumeSource::default() };
    Mount { target: format!("/{name}"), read_only: false, source: MountSource::Volume(source) }
}

fn bind() -> Mount {
    let source = BindSource { path: "/srv/db".to_owned(), ..BindSource::default() };
    Mount { target: "/data".to_owned(), read_only: false, source: MountSource::Bind(source) }
}

fn host_port() -> Vec<HostPort> {
    vec![HostPort { protocol: Protocol::Tcp, target: 80, published: 8080, address: None }]
}

fn force(spec: &mut ServiceSpec) {
    spec.task.force_update += 1;
}

#[track_caller]
fn completes(world: &mut World, tasks: usize) {
    world.finish();
    let (service, live) = (world.service(), world.live());
    assert_eq!(service.update.map(|status| status.state), Some(UpdateState::Completed));
    let done =
        |task: &Task| task.status.state == TaskState::Running && task.spec == service.spec.task;
    assert!(live.len() == tasks && live.iter().all(done), "{live:#?}");
}

/// Checks that an update pauses with all tasks untouched, and returns its message.
#[track_caller]
fn pauses(world: &mut World, change: impl FnOnce(&mut ServiceSpec)) -> String {
    let before = world.live();
    world.update(change);
    world.finish();
    assert_eq!(world.live(), before);
    let status = world.service().update.unwrap();
    assert_eq!(status.state, UpdateState::Paused);
    status.message
}

#[test]
fn a_replacement_gets_what_only_its_predecessor_can_free() {
    let needs: [fn(&mut TaskSpec); 5] = [
        |spec| spec.host_ports = host_port(),
        |spec| spec.reservations.nano_cpus = 3 * CPU,
        |spec| spec.reservations.memory_bytes = 6 << 30,
        |spec| spec.reserved_generic = [("gpu".to_owned(), 1)].into(),
        |spec| spec.max_per_node = NonZeroU32::new(1),
    ];
    for need in needs {
        for mode in [Mode::Replicated { replicas: 2 }, Mode::Global] {
            let mut web = service(1, 2);
            (web.spec.mode, web.spec.update.parallelism) = (mode, 0);
            need(&mut web.spec.task);
            let mut nodes = [1, 2].map(node);
            nodes.iter_mut().for_each(|n| n.description.generic = [("gpu".to_owned(), 1)].into());
            let objects = nodes.into_iter().map(Object::from).chain([web.into()]);
            let mut world = World::settled(objects.collect());
            world.update(force);
            completes(&mut world, 2);
        }
    }
}

#[test]
fn a_task_and_its_replacement_reserve_the_larger_of_their_amounts() {
    for (old, new, other, fits) in [(2, 2, 2, true), (1, 3, 2, false), (3, 1, 2, false)] {
        let mut web = service(1, 1);
        web.spec.task.reservations.nano_cpus = old * CPU;
        let mut world = cluster_of(1, web);
        world.update(|spec| {
            force(spec);
            spec.task.reservations.nano_cpus = new * CPU;
        });
        world.plan();
        let mut second = service(2, 1);
        second.spec.task.reservations.nano_cpus = other * CPU;
        world.write(vec![Change::create(second)]);
        world.plan();
        assert_eq!(world.live().iter().all(|task| task.node.is_some()), fits, "{old} {new}");
    }
}

#[test]
fn replacements_spread_as_if_the_old_tasks_were_gone() {
    let mut web = service(1, 4);
    web.spec.update.parallelism = 0;
    let mut world = cluster_of(1, web);
    world.write(vec![Change::create(node(2))]);
    world.update(force);
    completes(&mut world, 4);
    assert_eq!(world.live().iter().filter(|task| task.node == Some(node_id(2))).count(), 2);
}

#[test]
fn an_update_that_no_node_can_take_pauses_soon_and_stops_nothing() {
    for mode in [Mode::Replicated { replicas: 2 }, Mode::Global] {
        let mut web = service(1, 2);
        web.spec.mode = mode;
        let constraint = "node.labels.disk==sdd".parse().unwrap();
        let message =
            pauses(&mut cluster_of(2, web.clone()), |s| s.task.constraints.push(constraint));
        assert!(
            message.contains("not scheduled within 30 s") && message.contains("sdd"),
            "{message}"
        );
        let message = pauses(&mut cluster_of(2, web), |s| s.task.reservations.nano_cpus = 5 * CPU);
        assert!(message.contains("5 CPU"), "{message}");
    }
}

#[test]
fn the_old_spec_runs_again_if_the_engine_refuses_to_start_the_new_one() {
    let web = service(1, 1);
    let mut world = cluster_of(1, web.clone());
    world.update(|spec| spec.task.command = vec![REFUSED.to_owned()]);
    world.finish();
    assert_eq!(world.service().update.unwrap().state, UpdateState::Paused);
    let live: Vec<_> =
        world.live().into_iter().map(|task| (task.status.state, task.spec)).collect();
    assert_eq!(live, [(TaskState::Running, web.spec.task)]);
}

#[test]
fn start_first_stops_first_if_only_the_old_task_can_free_a_host_port() {
    for mode in [Mode::Replicated { replicas: 2 }, Mode::Global] {
        let mut web = service(1, 2);
        (web.spec.mode, web.spec.update.order) = (mode, UpdateOrder::StartFirst);
        web.spec.task.host_ports = host_port();
        let mut world = cluster_of(2, web);
        world.update(force);
        completes(&mut world, 2);
    }
}

#[test]
fn an_update_to_volumes_on_different_nodes_stops_nothing() {
    let services = [(1, "files"), (2, "db")].map(|(n, name)| {
        let mut service = service(n, 1);
        service.spec.task.mounts = vec![volume(name)];
        service.into()
    });
    let nodes = [(1, "files"), (2, "db")].map(|(n, name)| {
        let mut node = node(n);
        node.description.volumes.insert(name.to_owned());
        Object::from(node)
    });
    let mut world = World::settled([nodes, services].concat());
    let message = pauses(&mut world, |spec| spec.task.mounts.push(volume("db")));
    assert!(message.contains("volume files is on n1, volume db is on n2"), "{message}");
    assert!(message.contains("`weft volume move db n1` brings them together"), "{message}");
}

/// Returns a cluster whose network has five addresses.
fn on_small_network(replicas: u32) -> World {
    let mut small = network(1);
    small.subnet = "10.0.1.0/29".parse().unwrap();
    small.spec.subnet = Some(small.subnet);
    let mut web = service(1, replicas);
    web.spec.task.networks = vec![NetworkRef { id: small.id, aliases: vec![], address: None }];
    (web.spec.endpoint_mode, web.spec.update.parallelism) = (EndpointMode::Dnsrr, 2);
    World::settled(vec![node(1).into(), small.into(), web.into()])
}

#[test]
fn one_spare_address_is_enough_to_prepare_every_replacement() {
    let mut world = on_small_network(4);
    world.update(force);
    completes(&mut world, 4);
    pauses(&mut world, |spec| spec.task.command = vec![MISSING.to_owned()]);
}

#[test]
fn without_a_spare_address_the_old_task_stops_first() {
    let mut world = on_small_network(5);
    world.may_stop_early = true;
    world.update(force);
    completes(&mut world, 5);
    pauses(&mut world, |spec| spec.task.constraints.push("node.labels.a==b".parse().unwrap()));
}

#[test]
fn a_full_network_grows_for_an_update_and_no_task_stops_early() {
    for order in [UpdateOrder::StopFirst, UpdateOrder::StartFirst] {
        let small = Network { subnet: "10.0.1.0/29".parse().unwrap(), ..network(1) };
        let mut web = service(1, 5);
        web.spec.task.networks = vec![NetworkRef { id: small.id, aliases: vec![], address: None }];
        (web.spec.endpoint_mode, web.spec.update.order) = (EndpointMode::Dnsrr, order);
        let mut world = World::settled(vec![node(1).into(), small.into(), web.into()]);
        world.update(force);
        completes(&mut world, 5);
    }
}

#[test]
fn on_a_node_without_a_spare_ingress_address_the_old_task_stops_first() {
    let others = weft_proto::addr::IngressSlice::TASK_OFFSETS.count() - 1;
    let others = service(2, others.try_into().unwrap());
    // The pool has no second slice for the node.
    let mut cluster = cluster();
    cluster.settings.ingress_pool = "10.255.0.0/23".parse().unwrap();
    let objects = vec![cluster.into(), node(1).into(), service(1, 1).into(), others.into()];
    let mut world = World::new(objects);
    world.settle();
    world.may_stop_early = true;
    world.update(force);
    world.finish();
    assert_eq!(world.service().update.unwrap().state, UpdateState::Completed);
}

#[test]
fn replacements_that_fill_a_node_wait_for_its_next_slice_and_stop_no_task_early() {
    let others = service(2, (weft_proto::addr::IngressSlice::TASKS - 4).try_into().unwrap());
    let mut web = service(1, 3);
    web.spec.update.parallelism = 0;
    let mut world = World::settled(vec![node(1).into(), web.into(), others.into()]);
    world.update(force);
    world.finish();
    assert_eq!(world.service().update.unwrap().state, UpdateState::Completed);
}

#[test]
fn a_task_on_the_host_network_frees_its_port_before_it_is_published() {
    let mut web = service(1, 1);
    web.spec.task.options.host_network = true;
    let mut world = cluster_of(1, web);
    world.may_stop_early = true;
    world.update(|spec| {
        (spec.task.options.host_network, spec.task.host_ports) = (false, host_port())
    });
    world.plan();
    assert!(!world.live().iter().any(Task::is_wanted));
    completes(&mut world, 1);
}

#[test]
fn an_image_volume_that_becomes_known_late_stops_the_old_task() {
    let mut db = service(1, 1);
    db.spec.task = TaskSpec::of_image(Image::of("db".parse().unwrap())).into();
    db.spec.task.command = vec!["serve".to_owned()];
    db.spec.update.order = UpdateOrder::StartFirst;
    let mut host = node(1);
    host.description.runtimes.push(Runtime::Container);
    let mut world = World::settled(vec![host.into(), db.into()]);
    world.update(force);
    world.plan();
    // The node prepares the replacement, and holds it.
    world.run_agents(|_| true);
    while world.plan() {}
    assert!(world.live().iter().all(|task| task.is_wanted() && task.replaces.is_none()));
    let name = world.live()[0].slot_volume("/data");
    world.change_node(node_id(1), |node| node.description.volumes = [name].into());
    world.plan();
    let old = &world.live()[0];
    assert!(!old.is_wanted() && old.status.message.contains("stopping first"), "{old:?}");
}

#[derive(Clone, Debug)]
enum Event {
    Update,
    WrongTag,
    WrongConstraint,
    Rollback,
    Scale(u32),
    StopOrStart,
    Availability(u128, Availability),
    Power(u128),
    /// A task exits, or is removed by hand while it waits.
    End(usize),
    FailOver,
    Sleep(u64),
    /// The agents advance the tasks whose bits are set, and the leader plans.
    Step(u8),
}

fn event() -> impl Strategy<Value = Event> {
    let availability = [Availability::Active, Availability::Drain, Availability::Pause];
    prop_oneof![
        4 => Just(Event::Update),
        1 => Just(Event::WrongTag),
        1 => Just(Event::WrongConstraint),
        1 => Just(Event::Rollback),
        1 => (1..4_u32).prop_map(Event::Scale),
        1 => Just(Event::StopOrStart),
        2 => (1..4_u128, 0..3_usize).prop_map(move |(n, a)| Event::Availability(n, availability[a])),
        2 => (1..4_u128).prop_map(Event::Power),
        2 => (0..8_usize).prop_map(Event::End),
        1 => Just(Event::FailOver),
        4 => (1..100_u64).prop_map(Event::Sleep),
        24 => any::<u8>().prop_map(Event::Step),
    ]
}

fn some_service() -> impl Strategy<Value = Service> {
    (any::<[bool; 4]>(), 0..3_usize, 0..3_u32, 0..3_usize).prop_map(
        |([global, start_first, port, reserves], data, parallelism, action)| {
            let mut some = service(1, 2);
            let spec = &mut some.spec;
            if global {
                spec.mode = Mode::Global;
            }
            spec.task.mounts = [vec![], vec![bind()], vec![volume("db")]][data].clone();
            // A task cannot fill its node if two run side by side, or if a volume may tie two
            // replicas to one node.
            let alone = (!start_first || data != 0) && (global || data != 2);
            if port && alone {
                spec.task.host_ports = host_port();
            }
            spec.task.reservations.nano_cpus = u64::from(reserves && alone) * 3 * CPU;
            if start_first {
                spec.update.order = UpdateOrder::StartFirst;
            }
            spec.update.parallelism = parallelism;
            spec.update.failure_action =
                [FailureAction::Pause, FailureAction::Rollback, FailureAction::Continue][action];
            spec.rollback.order = spec.update.order;
            some
        },
    )
}

fn working(spec: &mut ServiceSpec) {
    force(spec);
    spec.task.command = task_spec().command;
    spec.task.constraints.clear();
}

fn apply(world: &mut World, event: &Event) {
    let (service, live) = (world.service(), world.live());
    match *event {
        Event::Update => world.update(working),
        Event::WrongTag => world.update(|spec| spec.task.command = vec![MISSING.to_owned()]),
        Event::WrongConstraint => {
            world.update(|spec| spec.task.constraints = vec!["node.labels.a==b".parse().unwrap()]);
        }
        Event::Rollback => world.roll_back(),
        Event::Scale(_) if service.spec.mode.is_global() => {}
        Event::Scale(replicas) => world.update(|spec| spec.mode = Mode::Replicated { replicas }),
        Event::StopOrStart => {
            let toggle =
                if service.stopped { orchestrator::started } else { orchestrator::stopped };
            world.write(vec![Change::update(toggle(&service))]);
        }
        Event::Availability(n, to) => world.change_node(node_id(n), |n| n.spec.availability = to),
        Event::Power(n) => world.toggle_power(node_id(n)),
        Event::End(at) => {
            if let Some(task) = live.get(at).filter(|t| t.status.state >= TaskState::Starting) {
                let end = task.replaces.map_or(TaskState::Failed, |_| TaskState::Orphaned);
                world.write(vec![tasks::report(task, end, world.now())]);
            }
        }
        Event::FailOver => world.fail_over(),
        Event::Sleep(seconds) => world.sleep(seconds),
        Event::Step(bits) => {
            let position = |task: &Task| live.iter().position(|other| other.id == task.id);
            world.run_agents(|task| position(task).is_some_and(|at| bits >> (at % 8) & 1 == 1));
        }
    }
    world.plan();
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]
    /// The world checks the promises after every change. In the end, a working spec must roll out.
    #[test]
    fn data_has_one_writer_and_no_task_stops_before_its_replacement_is_prepared(
        service in some_service(),
        events in prop::collection::vec(event(), 1..80),
    ) {
        let mut world = cluster_of(3, service);
        for event in &events {
            apply(&mut world, event);
        }
        for id in (1..=3).map(node_id) {
            let cuts = events.iter().filter(|e| matches!(e, Event::Power(n) if node_id(*n) == id));
            if cuts.count() % 2 == 1 {
                world.toggle_power(id);
            }
            world.change_node(id, |node| node.spec.availability = Availability::Active);
        }
        world.write(vec![Change::update(orchestrator::started(&world.service()))]);
        world.update(working);
        let tasks = world.service().spec.mode.slots().unwrap_or(3);
        completes(&mut world, tasks.try_into().unwrap());
    }
}
