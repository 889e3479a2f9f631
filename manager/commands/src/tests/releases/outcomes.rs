//! How a release ends, and what runs then.

use crate::release::history::History;
use crate::release::rollback;
use crate::tests::releases::stack::{migrating, plain, publishing, request, service};
use crate::tests::world::World;
use weft_core::fixture;
use weft_core::fixture::tcp_port;
use weft_proto::object::SkippedFiles;
use weft_proto::spec::{Image, Mode, Protocol, RestartCondition, ServiceSpec, TaskSpec};
use weft_proto::wire;
use weft_proto::wire::update_release_request::Action;

#[test]
fn a_failed_release_goes_back_as_a_whole() {
    for broken in ["v2 missing", "v2 0 1", "v2 12 1", "v2 12 0"] {
        let mut world = World::with(vec![plain("web", "v1"), plain("worker", "v1")]);
        let second = vec![plain("new", "v2"), plain("web", "v2"), plain("worker", broken)];
        assert_eq!(world.deploy(second), "rolled-back", "{broken}");
        assert_eq!(world.running(), "web:v1 worker:v1", "{broken}");
        world.pass(5);
        assert_eq!(world.history().len(), 2, "the rollback is no manual change");
    }
}

#[test]
fn a_release_names_the_files_that_its_tasks_have_skipped() {
    let mut world = World::with(vec![plain("web", "v1")]);
    let task = world.view().tasks().next().unwrap().id;
    world.change_node(fixture::node(1).id, |node| {
        let files = SkippedFiles { task, is_ignored: true, paths: vec!["up/a".into()], more: 2 };
        node.description.data.skipped_files = vec![files];
    });
    let warnings = world.release(1).steps.remove(0).warnings.join("\n");
    assert!(warnings.contains("on n1 does not get \"up/a\", and 2 more: Git"), "{warnings}");
    world.deploy(vec![plain("web", "v2")]);
    assert!(!world.release(2).steps[0].warnings.join("\n").contains("up/a"));
}

#[test]
fn a_new_service_that_keeps_exiting_fails_however_often_it_is_deployed() {
    let mut world = World::with_node(Vec::new());
    for _ in 0..3 {
        assert_eq!(world.deploy(vec![plain("worker", "v1 3 1")]), "paused");
    }
}

#[test]
fn a_rollback_is_advised_only_if_there_is_a_good_release_to_return_to() {
    let advises_rollback = |world: &World| {
        let commands = fixture::advised_commands(&world.view(), world.now());
        commands.iter().any(|command| command == "weft stack rollback shop")
    };
    let mut new = World::with_node(Vec::new());
    assert_eq!(new.deploy(vec![plain("worker", "v1 3 1")]), "paused");
    assert!(!advises_rollback(&new));

    let mut old = World::with(migrating("v1 2 0", "v1"));
    assert_eq!(old.deploy(migrating("v2 2 0", "v2 missing")), "paused");
    assert!(advises_rollback(&old));
}

#[test]
fn a_release_fails_and_names_the_node_that_leaves_its_port_to_another_program() {
    let mut world = World::with(vec![publishing("web", "v1", &[(8201, 80)])]);
    world.change_node(fixture::node(1).id, |node| {
        node.description.left_ports.insert((Protocol::Tcp, 8301));
    });
    let second = vec![publishing("web", "v2", &[(8201, 80), (8301, 80)])];
    assert_eq!(world.deploy(second), "rolled-back");
    let reason = world.release(2).steps.remove(0).error;
    let words = "port 8301/tcp of service web is in use by another program on n1";
    assert!(reason.contains(words), "{reason}");
    assert_eq!(world.running(), "web:v1");
}

#[test]
fn a_crash_loop_that_began_after_the_release_is_not_up_to_date() {
    let mut world = World::with(vec![plain("web", "v1")]);
    assert_eq!(world.deploy(vec![plain("web", "v2 40 1")]), "succeeded");
    world.pass(45);
    assert_eq!(world.running(), "web:v2");
    assert_eq!(world.deploy(vec![plain("web", "v2 40 1")]), "paused");
    let history = History::of(&world.view(), &fixture::name("shop"), world.now());
    assert_eq!(rollback::target(&history, 0).unwrap().number, 1);
    assert_eq!(world.deploy(vec![plain("web", "v3")]), "succeeded");
    assert_eq!(world.roll_back_to(0).unwrap().to, 1);
}

#[test]
fn after_a_migration_a_failure_pauses_and_the_rollback_runs_no_job() {
    for (job, web) in [("v2 2 0", "v2 missing"), ("v2 2 0", "v2 12 1"), ("v2 2 1", "v2")] {
        let mut world = World::with(migrating("v1 2 0", "v1"));
        assert_eq!(world.deploy(migrating(job, web)), "paused");
        assert!(world.release(2).reason.contains("migrate has run"));
        assert_eq!(world.running(), "web:v1");
        assert!(world.roll_back_to(0).unwrap().warnings[0].contains("migrate ran in release 2"));
        assert_eq!(world.deploy(migrating("v1 2 0", "v1")), "up to date");
        assert_eq!(world.migrations.len(), 2, "{:?}", world.migrations);
        assert_eq!(world.deploy(migrating("v3 2 0", "v3")), "succeeded");
        assert_eq!(world.migrations[2..], ["v3 running", "v3 complete"]);
    }
}

#[test]
fn a_migration_that_never_started_is_rolled_back_but_not_to_one_that_failed() {
    let mut world = World::with(migrating("v1 2 0", "v1"));
    assert_eq!(world.deploy(migrating("v2 missing", "v2")), "rolled-back");
    assert_eq!(world.migrations, ["v2 rejected"]);
    assert_eq!(world.deploy(migrating("v3 1 1", "v3")), "paused");
    assert_eq!(world.deploy(migrating("v4 missing", "v4")), "paused");
    assert_eq!(world.deploy(migrating("v3 1 1", "v3")), "paused");
    assert_eq!(world.running(), "web:v1");
}

#[test]
fn a_one_shot_service_is_awaited_and_never_run_by_a_rollback() {
    let once = |command: &str, env: &str| {
        service("migrate", command, |spec| {
            spec.task.restart.condition = RestartCondition::None;
            spec.task.env = vec![env.to_owned()];
        })
    };
    let mut world = World::with(vec![once("job 30 0", "V=1"), plain("web", "v1")]);
    world.pass(30);
    world.migrations.clear();
    assert_eq!(world.deploy(vec![once("job 30 0", "V=2"), plain("web", "v2")]), "succeeded");
    assert_eq!(world.migrations, ["job running", "job complete"]);
    world.roll_back_to(0).unwrap();
    assert_eq!((world.running().as_str(), world.migrations.len()), ("web:v1", 2));
    assert_eq!(world.deploy(vec![once("other 3 1", "V=3"), plain("web", "v1")]), "paused");
    assert_eq!(world.migrations[2..], ["other running", "other failed"]);
}

fn with_data(name: &str, command: &str, image: &str) -> wire::SubmittedService {
    service(name, command, |spec| {
        let command = spec.task.command.clone();
        spec.task =
            TaskSpec { command, ..TaskSpec::of_image(Image::of(image.parse().unwrap())) }.into();
        spec.task.mounts = vec![fixture::volume_mount("data", "/data")];
    })
}

#[test]
fn data_that_a_new_image_has_opened_keeps_a_release_from_going_back() {
    for (name, image, end, running) in [
        ("db", "pg:1", "rolled-back", "db:v1 web:v1"),
        ("db", "pg:2", "paused", "db:v2 web:v1"),
        ("renamed", "pg:1", "rolled-back", "db:v1 web:v1"),
        ("renamed", "pg:2", "paused", "renamed:v2 web:v1"),
    ] {
        let mut world = World::with(vec![with_data("db", "v1", "pg:1"), plain("web", "v1")]);
        let after =
            vec![wire::StepDependency { service: name.to_owned(), waits: true, required: true }];
        let web = wire::SubmittedService { after, ..plain("web", "v2 missing") };
        assert_eq!(world.deploy(vec![with_data(name, "v2", image), web]), end, "{name} {image}");
        assert_eq!(world.running(), running);
    }
}

#[test]
fn a_rollback_stops_an_added_database_and_the_next_release_starts_it() {
    let mut world = World::with(vec![plain("web", "v1")]);
    let second = || vec![with_data("db", "v2", "pg:1"), plain("web", "v2")];
    world.deploy(second());
    let id = world.service_named("db").id;
    world.roll_back_to(0).unwrap();
    assert_eq!(world.running(), "web:v1");
    assert_eq!(world.deploy(second()), "succeeded");
    assert_eq!((world.running().as_str(), world.service_named("db").id), ("db:v2 web:v2", id));
}

#[test]
fn a_release_that_is_to_stay_on_failure_pauses() {
    let mut world = World::with(vec![plain("web", "v1"), plain("worker", "v1")]);
    let staying = [plain("web", "v2 missing"), plain("worker", "v2")]
        .map(|it| wire::SubmittedService { stays_on_failure: true, ..it });
    assert_eq!(world.deploy(staying.into()), "paused");
    assert_eq!(world.running(), "web:v1 worker:v2");
}

#[test]
fn a_change_by_another_command_fails_the_release_and_stays() {
    let mut world = World::with(vec![plain("web", "v1")]);
    let number = world.submit(request(vec![plain("web", "v2")])).unwrap();
    world.pass(3);
    world.update_service("web", |spec| spec.task.command = vec!["hotfix".to_owned()]);
    assert_eq!(world.outcome(number), "paused");
    world.pass(10);
    assert_eq!(world.running(), "web:hotfix");
}

#[test]
fn a_port_moves_between_services_in_either_direction() {
    let port = |spec: &mut ServiceSpec| {
        spec.ports = vec![tcp_port(8080, 80)];
    };
    let mut world = World::with(vec![plain("a", "v1"), service("b", "v1", port)]);
    assert_eq!(world.deploy(vec![service("a", "v1", port), plain("b", "v1")]), "succeeded");
    world.roll_back_to(0).unwrap();
    assert_eq!(["a", "b"].map(|name| world.service_named(name).ports.len()), [0, 1]);
}

#[test]
fn a_service_that_becomes_a_job_is_replaced() {
    let mut world = World::with(vec![plain("migrate", "v1"), plain("web", "v1")]);
    assert_eq!(world.deploy(migrating("v2 1 0", "v2")), "succeeded");
    assert_eq!(world.migrations, ["v1 shutdown", "v2 running", "v2 complete"]);
}

#[test]
fn a_canary_holds_until_it_is_promoted_cancelled_rolled_back_or_fails() {
    let web = |command| {
        vec![service("web", command, |spec| {
            spec.mode = Mode::Replicated { replicas: 3 };
            spec.update.parallelism = 0;
        })]
    };
    for (command, action, end, running) in [
        ("v2", Some(Action::Promote), "succeeded", "web:v2 web:v2 web:v2"),
        ("v2", Some(Action::Cancel), "cancelled", "web:v1 web:v1 web:v2"),
        ("v2", None, "superseded", "web:v1 web:v1 web:v1"),
        ("v2 60 1", Some(Action::Unspecified), "rolled-back", "web:v1 web:v1 web:v1"),
    ] {
        let mut world = World::with(web("v1"));
        let canary = wire::SubmitReleaseRequest { canary: Some(1), ..request(web(command)) };
        let number = world.submit(canary).unwrap();
        assert_eq!(world.outcome(number), "canary");
        world.pass(30);
        assert_eq!(world.running(), "web:v1 web:v1 web:v2");
        match action {
            Some(Action::Unspecified) => {}
            Some(action) => assert_eq!(world.command(action, 0).unwrap(), number),
            None => drop(world.roll_back_to(0).unwrap()),
        }
        world.pass(40);
        assert_eq!(
            (world.release(number).state.as_str(), world.running().as_str()),
            (end, running)
        );
    }
}

#[test]
fn added_replicas_a_second_canary_and_other_changes_do_not_widen_a_canary() {
    let web = |command, replicas| {
        vec![service("web", command, |spec| spec.mode = Mode::Replicated { replicas })]
    };
    let canary = |services| wire::SubmitReleaseRequest { canary: Some(1), ..request(services) };
    let mut world = World::with(web("v1", 2));
    world.submit(canary(web("v2", 2))).unwrap();
    world.outcome(2);
    world.update_service("web", |spec| spec.mode = Mode::Replicated { replicas: 3 });
    world.pass(10);
    assert_eq!(world.running(), "web:v1 web:v1 web:v2");
    world.submit(canary(web("v3", 3))).unwrap();
    assert_eq!(world.outcome(3), "canary");
    assert_eq!(world.running(), "web:v1 web:v1 web:v3");
    world.update_service("web", |spec| spec.task.env = vec!["A=1".to_owned()]);
    world.pass(30);
    assert_eq!(world.release(3).state, "paused");
    assert_eq!(world.running(), "web:v1 web:v1 web:v3");
}

#[test]
fn a_one_shot_service_that_has_failed_late_must_do_better() {
    let once = || {
        vec![service("seed", "v1 25 1", |spec| {
            spec.task.restart.condition = RestartCondition::None
        })]
    };
    let mut world = World::with(once());
    assert!(world.release(1).steps[0].warnings[0].contains("replicated-job"));
    world.pass(20);
    assert_eq!(world.deploy(once()), "paused");
}

#[test]
fn a_poller_and_a_global_job_without_nodes_fail() {
    let job = service("job", "v1", |spec| {
        spec.mode = weft_proto::spec::Mode::GlobalJob;
        spec.task.restart.condition = weft_proto::spec::RestartCondition::None;
        spec.task.constraints = vec!["node.hostname==none".parse().unwrap()];
    });
    for service in [job, plain("poller", "v1 2 0"), plain("broken", "v1 2 1")] {
        let mut world = World::with_node(Vec::new());
        assert_eq!(world.deploy(vec![service.clone()]), "paused", "{service:?}");
    }
}
