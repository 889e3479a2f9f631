//! Tests the rules one by one.

use super::client::{Files, stored};
use crate::dry_run::DryRun;
use crate::error_kind::ErrorKind;
use crate::release::requests::NewRelease;
use crate::release::verdict::Observed;
use crate::tests::releases::stack::{migrating, plain, request};
use crate::tests::world::World;
use crate::tests::world::tasks::report;
use weft_core::caller::Scope;
use weft_core::fixture;
use weft_core::secret_or_config::tidy;
use weft_core::store::State;
use weft_proto::command::{Change, Command};
use weft_proto::object::{Service, UpdateState};
use weft_proto::spec::SecretOrConfigKind::{Config, Secret};
use weft_proto::task_state::TaskState;
use weft_proto::wire::deployment_request::Request;
use weft_proto::{CommandId, wire};

const FIRST: &str = "web:first worker:first";
const SECOND: &str = "web:second worker:second";

fn shop() -> World {
    World::sharing(stored(Secret, false))
}

#[test]
fn files_that_were_rolled_back_do_not_return_with_a_deployment_that_does_not_send_them() {
    for kind in [Secret, Config] {
        let mut world = World::sharing(stored(kind, false));
        world.deploy_files(&Files::of("v2", "v2").with("second"));
        world.roll_back_to(0).unwrap();
        assert_eq!(world.deploy_files(&Files::of("v1", "v1")), "up to date");

        let mut files = Files::of("v3", "v3");
        files.services.insert(0, ("added", "v3".to_owned()));
        world.deploy_files(&files);
        assert_eq!(world.reported(), format!("added:first {FIRST}"));

        world.deploy_files(&files.with("second"));
        assert_eq!(world.reported(), format!("added:second {SECOND}"), "that asks for it");
    }
}

#[test]
fn a_service_update_that_names_no_version_keeps_the_one_in_use() {
    let mut world = shop();
    world.deploy_files(&Files::of("v2 missing", "v2").with("second"));
    world.update_service("web", |spec| spec.task.files[0].version = 0);
    world.pass(15);
    assert_eq!(world.reported(), FIRST);
}

#[test]
fn deploying_the_value_in_use_replaces_no_task_although_a_newer_one_exists() {
    let mut world = shop();
    world.deploy_files(&Files::of("v2 missing", "v2").with("second"));
    assert_eq!(world.deploy_files(&Files::of("v1", "v1").with("first")), "up to date");
}

#[test]
fn a_waiting_deployment_without_the_value_takes_what_the_one_before_it_leaves() {
    for (worker, expected) in [("v2", SECOND), ("v2 3 1", FIRST)] {
        for seconds in [1, 4] {
            let mut world = shop();
            world.begin(&Files::of("v2", worker).with("second"));
            world.pass(seconds);
            assert_eq!(world.deploy_files(&Files::of("v3", "v3")), "succeeded");
            assert_eq!(world.reported(), expected, "{worker} after {seconds} s");
        }
    }
}

#[test]
fn the_rollback_to_the_release_before_a_wrong_secret_undoes_it_for_good() {
    for is_external in [false, true] {
        let mut world = World::sharing(stored(Secret, is_external));
        world.replace("wrong");
        world.pass(15);
        world.roll_back_to(1).unwrap();
        assert_eq!(world.reported(), FIRST);

        world.deploy_files(&Files::of("v2", "v2"));
        world.roll_back_to(0).unwrap();
        assert_eq!(world.reported(), FIRST);
    }
}

#[test]
fn a_rollback_of_the_stack_does_not_bring_back_what_the_services_have_rolled_back() {
    let mut world = World::sharing(stored(Secret, true));
    world.deploy_files(&Files::of("v2", "v2"));
    world.replace("wrong");
    world.pass(15);
    world.roll_back_service("web");
    world.roll_back_service("worker");
    world.pass(15);
    world.deploy_files(&Files::of("v3", "v3"));
    for code in ["web:v2 worker:v2", "web:v1 worker:v1"] {
        world.roll_back_to(0).unwrap();
        assert_eq!((world.running().as_str(), world.reported().as_str()), (code, FIRST));
    }
}

#[test]
fn a_secret_that_is_replaced_during_a_release_stays_replaced_whatever_becomes_of_that() {
    for (worker, outcome, earliest) in [("v2", "succeeded", 0), ("v2 8 1", "rolled-back", 1)] {
        for seconds in [earliest, 3, 8] {
            let mut world = shop();
            let files = Files { services_roll_back: true, ..Files::of("v2", worker) };
            let number = world.begin(&files.with("first"));
            world.pass(seconds);
            world.replace("second");
            assert_eq!(world.outcome(number), outcome, "after {seconds} s");
            world.pass(15);
            assert_eq!(world.reported(), SECOND, "{outcome} after {seconds} s");

            world.deploy_files(&Files::of("v3", "v3").with("third"));
            world.roll_back_to(1).unwrap();
            assert_eq!(world.running(), "web:v1 worker:v1");
            assert_eq!(world.reported(), SECOND, "{outcome} after {seconds} s");
        }
    }
}

#[test]
fn a_step_that_has_waited_for_a_migration_keeps_a_secret_that_was_replaced_meanwhile() {
    for version in [0, 1] {
        let secret = stored(Secret, true);
        let stack = |job, web| {
            let mut stack = migrating(job, web);
            for task in stack.iter_mut().filter_map(|it| it.spec.as_mut()?.task.as_mut()) {
                task.files = vec![(&fixture::file(&secret, version)).into()];
            }
            request(stack)
        };
        let mut world = World::with_node(vec![secret.clone().into()]);
        let first = world.submit(stack("v1 1 0", "v1")).unwrap();
        world.outcome(first);
        let second = world.submit(stack("v2 15 0", "v2")).unwrap();
        world.pass(5);
        world.replace("second");
        assert_eq!(world.outcome(second), "succeeded");
        assert_eq!((world.running().as_str(), world.reported().as_str()), ("web:v2", "web:second"));
        assert_eq!(world.migrations.iter().filter(|it| *it == "v2 running").count(), 1);
    }
}

#[test]
fn a_secret_is_replaced_during_a_release_before_the_upgrade_is_finalized_too() {
    let cluster = weft_proto::fixture::oldest_cluster();
    let mut world = World::with_node(vec![cluster.into(), stored(Secret, false).into()]);
    world.deploy_files(&Files::of("v1", "v1"));
    let number = world.begin(&Files::of("v2", "v2 3 1"));
    world.pass(1);
    world.replace("second");
    assert_eq!(world.outcome(number), "rolled-back");
    world.pass(15);
    assert_eq!((world.reported().as_str(), world.view().is_finalized()), (SECOND, false));
    assert_eq!(world.early_writes, [""; 0]);
}

#[test]
fn the_rollback_of_an_update_keeps_a_secret_that_was_replaced_just_before_or_during_it() {
    for replaces_first in [true, false] {
        let mut world = shop();
        if replaces_first {
            world.replace("second");
        }
        world.update_service("web", |spec| spec.task.command.push("missing".to_owned()));
        world.replace("second");
        world.pass(15);
        world.roll_back_service("web");
        world.pass(15);
        assert_eq!(world.reported(), SECOND, "{replaces_first}");
    }
}

#[test]
fn the_newest_value_is_given_again_to_services_that_are_on_another_version() {
    let mut world = shop();
    assert_eq!(world.deploy_files(&Files::of("v2 missing", "v2").with("second")), "rolled-back");
    world.replace("second");
    world.pass(15);
    assert_eq!((world.reported().as_str(), world.shared().current()), (SECOND, 2));
}

#[test]
fn a_rollback_without_a_number_undoes_a_replacement_whose_update_has_failed() {
    let mut world = shop();
    world.replace("wrong");
    world.pass(1);
    let view = world.view();
    let new = view.tasks().filter(|task| task.spec.files[0].version == 2);
    world.write(new.map(|task| report(task, TaskState::Failed, world.now())).collect());
    world.pass(15);
    assert_eq!(world.roll_back_to(0).unwrap().to, 1);
    assert_eq!(world.reported(), FIRST);
}

#[test]
fn a_rollback_undoes_a_replacement_that_has_failed_although_another_change_has_followed() {
    for to in [0, 1] {
        let mut world = shop();
        world.replace("wrong");
        world.pass(1);
        let view = world.view();
        let new = view.tasks().filter(|task| task.spec.files[0].version == 2);
        world.write(new.map(|task| report(task, TaskState::Failed, world.now())).collect());
        world.pass(15);
        world.update_service("web", |spec| spec.task.command.push("missing".to_owned()));
        world.pass(15);
        assert_eq!(world.roll_back_to(to).unwrap().to, 1);
        assert_eq!(world.reported(), FIRST, "{to}");
    }
}

#[test]
fn the_rollback_of_a_failed_replacement_keeps_the_one_that_had_just_completed() {
    let mut world = shop();
    world.replace("second");
    while !world.view().services().all(|service| is_completed(service)) {
        world.pass(1);
    }
    world.replace("wrong");
    world.pass(1);
    let view = world.view();
    let new = view.tasks().filter(|task| task.spec.files[0].version == 3);
    world.write(new.map(|task| report(task, TaskState::Failed, world.now())).collect());
    world.pass(15);
    world.roll_back_to(0).unwrap();
    assert_eq!(world.reported(), SECOND);

    world.deploy_files(&Files::of("v2", "v2"));
    world.roll_back_to(1).unwrap();
    assert_eq!(world.reported(), SECOND, "nor does a later one bring the first value back");
}

fn is_completed(service: &Service) -> bool {
    service.update.as_ref().is_some_and(|update| update.state == UpdateState::Completed)
}

/// Returns the refusal of a deployment that sends this value without `--force`.
fn refusal_of(world: &World, value: &str) -> Option<String> {
    let mut check = DryRun::new(State::clone(&world.view()), Scope::Root, world.now());
    let request = Request::UpdateSecret(wire::UpdateMaterialRequest {
        target: "pw1".to_owned(),
        data: value.into(),
        ..Default::default()
    });
    let request =
        wire::DeploymentRequest { request: Some(request), keeps_data: true, in_release: false };
    check.apply(request, 1 << 100).err().map(|error| error.to_string())
}

#[test]
fn an_outdated_file_does_not_bring_back_a_value_that_was_replaced_by_hand() {
    let mut world = shop();
    world.deploy_files(&Files::of("v2", "v2").with("second"));
    assert_eq!(refusal_of(&world, "first"), None, "a deployment may undo a deployment");
    world.replace("third");
    for seconds in [0, 100] {
        world.pass(seconds);
        assert!(refusal_of(&world, "second").unwrap().contains("--force"));
        assert_eq!(["third", "fourth"].map(|value| refusal_of(&world, value)), [None, None]);
    }
}

#[test]
fn a_rollback_that_could_only_undo_a_secret_names_the_command_for_that() {
    let mut world = shop();
    world.replace("second");
    world.pass(15);
    let error = world.roll_back_to(0).unwrap_err().to_string();
    assert!(error.contains("weft stack rollback shop 1 --with-secrets"), "{error}");
}

#[test]
fn a_rollback_does_not_put_a_plain_password_in_place_of_one_that_was_replaced() {
    for (before, is_refused) in [("PW=first", true), ("OTHER=1", false)] {
        let secret = stored(Secret, false);
        let mut world = World::with_node(vec![secret.clone().into()]);
        for (env, files) in [(before, None), ("PW=${secret:pw1}", Some(&secret))] {
            let mut web = plain("web", "v1");
            let task = web.spec.as_mut().unwrap().task.as_mut().unwrap();
            task.env = vec![env.to_owned()];
            task.files.extend(files.map(|it| (&fixture::variable(it, 1)).into()));
            let number = world.submit(request(vec![web])).unwrap();
            assert_eq!(world.outcome(number), "succeeded");
        }
        world.replace("second");
        world.pass(15);
        assert_eq!(world.roll_back_to(0).is_err(), is_refused, "{before}");
    }
}

#[test]
fn a_release_that_lets_its_services_go_back_by_themselves_for_the_first_time_is_rolled_back() {
    let files = Files { services_roll_back: true, ..Files::of("v2", "v2 missing") };
    assert_eq!(shop().deploy_files(&files), "rolled-back");
}

#[test]
fn the_check_of_a_deployment_gives_its_services_the_data_that_it_sends() {
    let world = shop();
    let mut check = DryRun::new(State::clone(&world.view()), Scope::Root, world.now());
    let mut spec = world.service_named("web").spec;
    spec.task.files[0].version = 0;
    let requests = [
        Request::UpdateSecret(wire::UpdateMaterialRequest {
            target: "pw1".to_owned(),
            data: b"second".to_vec(),
            deferred_services: vec!["web".to_owned(), "worker".to_owned()],
            ..Default::default()
        }),
        Request::UpdateService(wire::UpdateServiceRequest {
            target: "web".to_owned(),
            spec: Some((&spec).into()),
            ..Default::default()
        }),
    ];
    for (bits, request) in (1 << 100..).zip(requests) {
        let request = wire::DeploymentRequest { request: Some(request), ..Default::default() };
        check.apply(request, bits).unwrap();
    }
    let web = check.state().service(world.service_named("web").id).unwrap();
    assert_eq!(web.spec.task.files[0].version, 2);
}

fn is_accepted(world: &World, changes: Vec<Change>) -> bool {
    let (view, id) = (world.view(), CommandId::from_entropy(u128::MAX));
    let command = Command { id, at: world.now(), changes, actor: None };
    weft_core::store::apply(&view, view.index() + 1, &command).result.is_ok()
}

fn decided(world: &World, request: &wire::SubmitReleaseRequest) -> Vec<Change> {
    let (view, now) = (world.view(), world.now());
    let new = NewRelease::read(&view, &Scope::Root, "shop", "", "", now).unwrap();
    let new_id = || world.outside.number().into();
    new.deploy(&view, request, &[], &Observed::at(now, None), &new_id).unwrap().changes
}

#[test]
fn a_release_is_never_stored_without_its_version() {
    let mut world = shop();
    let slow = world.prepare(&Files::of("v2", "v2").with("second"));
    let release = decided(&world, &slow);
    world.prepare(&Files::of("v3", "v3").with("third"));
    world.write(tidy(&world.view()));
    assert!(!is_accepted(&world, release));
    assert_eq!(world.submit(slow).unwrap_err().kind(), ErrorKind::Aborted, "so it starts over");
}

#[test]
fn a_deployment_does_not_drop_the_version_of_one_that_is_about_to_submit_its_release() {
    let mut world = shop();
    let slow = world.prepare(&Files::of("v2", "v2").with("second"));
    world.prepare(&Files::of("v3", "v3").with("third"));
    let tidying = tidy(&world.view());
    let number = world.submit(slow).unwrap();
    assert!(!is_accepted(&world, tidying), "nor does the leader, which has not seen the release");
    assert_eq!((world.outcome(number).as_str(), world.reported().as_str()), ("succeeded", SECOND));
}
