//! Other commands change a service while its step, or the whole release, waits.

use crate::error_kind::ErrorKind;
use crate::release::requests::NewRelease;
use crate::release::verdict::Observed;
use crate::tests::releases::stack::{migrating, plain, refused, request};
use crate::tests::world::World;
use weft_core::caller::Scope;
use weft_core::fixture;
use weft_proto::command::Change;
use weft_proto::object::StackRelease;
use weft_proto::spec::{FailureAction, Mode};
use weft_proto::wire;

/// A service whose step waits for that of `db`.
fn after_db(name: &str, command: &str) -> wire::SubmittedService {
    let db = wire::StepDependency { service: "db".to_owned(), waits: true, required: true };
    wire::SubmittedService { after: vec![db], ..plain(name, command) }
}

/// A service whose file sets no number of replicas.
fn unscaled(service: wire::SubmittedService) -> wire::SubmittedService {
    wire::SubmittedService { keeps_replicas: true, ..service }
}

/// Returns a world in which the step of `web` in release 2 waits for a migration.
fn during_a_migration(web: fn(wire::SubmittedService) -> wire::SubmittedService) -> World {
    let mut world = World::with(migrating("v1 1 0", "v1"));
    let mut services = migrating("v2 8 0", "v2");
    let last = services.pop().unwrap();
    services.push(web(last));
    world.submit(request(services)).unwrap();
    world.pass(2);
    world
}

/// Returns a world in which release 2 updates `db`, and has not come to the `others` yet.
fn before_the_others(others: Vec<wire::SubmittedService>) -> World {
    let mut world = World::with(vec![plain("db", "v1"), plain("web", "v1")]);
    world.submit(request([vec![plain("db", "v2")], others].concat())).unwrap();
    // No task gets to run meanwhile.
    world.fail_over();
    while world.plan() {}
    assert_eq!(world.step_of(2, "db").state, "applied");
    world
}

/// Returns a world in which release 3 of `web` waits for release 2, which only migrates.
fn in_the_queue(web: wire::SubmittedService) -> World {
    let mut world = World::with(migrating("v1 1 0", "v1"));
    let job = migrating("v2 8 0", "v1").remove(0);
    world.submit(request(vec![job])).unwrap();
    world.pass(2);
    assert_eq!(world.submit(request(vec![web])).unwrap(), 3);
    world.pass(1);
    world
}

impl World {
    fn step_of(&self, number: u64, service: &str) -> wire::StepListing {
        self.release(number).steps.into_iter().find(|it| it.service == service).unwrap()
    }

    fn scale_web(&mut self, replicas: u32) {
        self.update_service("web", |spec| spec.mode = Mode::Replicated { replicas });
    }

    fn give_web_a_hotfix(&mut self) {
        self.update_service("web", |spec| spec.task.env = vec!["HOT=hunter2".to_owned()]);
    }

    fn web_has_its_hotfix(&self) -> bool {
        self.service_named("web").spec.task.env == ["HOT=hunter2"]
    }

    fn remove_web(&mut self) {
        self.commit(crate::service::remove(&self.view(), &Scope::Root, "web")).unwrap();
    }

    fn create_by_hand(&mut self, name: &str) {
        let (id, spec) = (fixture::service_id(77), plain(name, "theirs").spec.unwrap());
        self.commit(crate::service::create(&self.view(), &Scope::Root, id, &spec)).unwrap();
    }

    #[track_caller]
    fn assert_step_failed(&self, number: u64, service: &str, words: &str) {
        let step = self.step_of(number, service);
        assert_eq!((step.state.as_str(), step.action.as_str()), ("failed", "keep"));
        assert!(step.error.contains(words) && !step.error.contains("hunter2"), "{}", step.error);
    }
}

#[test]
fn a_number_of_replicas_that_the_file_does_not_set_is_taken_when_the_step_is() {
    let mut world = during_a_migration(unscaled);
    world.scale_web(3);
    assert_eq!(world.outcome(2), "succeeded");
    assert_eq!(world.running(), "web:v2 web:v2 web:v2");
    let changes = format!("{:?}", world.release(2).changes);
    assert!(!changes.contains("replicas"), "{changes}");
}

#[test]
fn a_scaling_also_survives_the_queue_and_an_automatic_rollback() {
    let mut world = in_the_queue(unscaled(plain("web", "v3")));
    world.scale_web(2);
    assert_eq!(world.outcome(3), "succeeded");
    assert_eq!(world.running(), "web:v3 web:v3");

    let mut world = before_the_others(vec![unscaled(after_db("web", "v2 missing"))]);
    world.scale_web(2);
    assert_eq!(world.outcome(2), "rolled-back");
    assert_eq!(world.running(), "db:v1 web:v1 web:v1");
}

#[test]
fn a_scaling_against_the_number_in_the_file_fails_the_step_and_stays() {
    let mut world = during_a_migration(|web| web);
    world.scale_web(3);
    assert_eq!(world.outcome(2), "paused");
    world.assert_step_failed(2, "web", "replicas");
    assert_eq!(world.running(), "web:v1 web:v1 web:v1");
}

#[test]
fn an_update_fails_the_step_and_outlasts_the_rollback_of_the_others() {
    let mut world = before_the_others(vec![after_db("web", "v2")]);
    world.give_web_a_hotfix();
    assert_eq!(world.outcome(2), "rolled-back");
    world.assert_step_failed(2, "web", "environment.HOT (new)");
    world.pass(10);
    assert_eq!(world.running(), "db:v1 web:v1");
    assert!(world.web_has_its_hotfix());
    assert_eq!(world.release(3).kind, "manual");
    assert_eq!(world.deploy(vec![plain("db", "v1"), plain("web", "v2")]), "succeeded");
}

#[test]
fn a_removed_service_does_not_return_and_a_created_one_is_not_adopted() {
    let mut world = before_the_others(vec![after_db("web", "v2")]);
    world.remove_web();
    assert_eq!(world.outcome(2), "rolled-back");
    world.assert_step_failed(2, "web", "removed");
    assert_eq!(world.running(), "db:v1");

    let mut world = before_the_others(vec![after_db("new", "v2")]);
    world.create_by_hand("new");
    assert_eq!(world.outcome(2), "rolled-back");
    world.assert_step_failed(2, "new", "created");
    assert_eq!(world.running(), "db:v1 new:theirs web:v1");
}

#[test]
fn a_restart_is_no_change_and_a_stopped_service_stays_stopped() {
    let mut world = during_a_migration(|web| web);
    world.update_service("web", |spec| spec.task.force_update += 1);
    world.commit(crate::service::switch(&world.view(), &Scope::Root, "web", true)).unwrap();
    assert_eq!(world.outcome(2), "succeeded");
    let web = world.service_named("web");
    assert!(web.stopped && web.spec.task.command == ["v2"], "{web:?}");
}

#[test]
fn a_service_may_roll_an_earlier_update_back_by_itself() {
    let mut world = World::with(migrating("v1 1 0", "v1"));
    world.update_service("web", |spec| {
        spec.task.command.push("missing".to_owned());
        spec.update.failure_action = FailureAction::Rollback;
    });
    assert_eq!(world.deploy(migrating("v2 8 0", "v2")), "succeeded");
    assert_eq!(world.running(), "web:v2");
}

/// Returns a world in which `web` has gone back by itself while its step waits, and the release's number.
fn after_its_own_rollback() -> (World, u64) {
    let mut world = World::with(migrating("v1 1 0", "v1"));
    world.update_service("web", |spec| {
        spec.task.command.push("missing".to_owned());
        spec.update.failure_action = FailureAction::Rollback;
    });
    let mut services = migrating("v2 20 0", "v2");
    let web = services.pop().unwrap();
    services.push(unscaled(web));
    let number = world.submit(request(services)).unwrap();
    world.pass(12);
    assert!(world.service_named("web").update.is_some_and(|it| it.automatic));
    (world, number)
}

#[test]
fn a_service_that_has_gone_back_by_itself_may_be_scaled() {
    let (mut world, number) = after_its_own_rollback();
    world.scale_web(2);
    assert_eq!(world.outcome(number), "succeeded");
    assert_eq!(world.running(), "web:v2 web:v2");
}

#[test]
fn a_new_label_of_a_service_that_has_gone_back_by_itself_is_not_overwritten() {
    let (mut world, number) = after_its_own_rollback();
    world.update_service("web", |spec| _ = spec.labels.insert("team".to_owned(), "a".to_owned()));
    assert_ne!(world.outcome(number), "succeeded");
    world.assert_step_failed(number, "web", "another command has changed it");
}

#[test]
fn a_release_knows_what_those_ahead_have_done_although_its_queue_is_longer_than_the_history() {
    let mut world = during_a_migration(|web| web);
    world.configure(wire::UpdateClusterRequest { release_history: Some(2), ..Default::default() });
    for name in ["api", "mail", "search"] {
        world.submit(request(vec![plain(name, "v1")])).unwrap();
    }
    let number = world.submit(request(vec![plain("web", "v3")])).unwrap();
    assert_eq!(world.outcome(number), "succeeded");
    assert_eq!(world.running(), "api:v1 mail:v1 search:v1 web:v3");
    world.pass(2);
    assert_eq!(world.history().len(), 2);
}

#[test]
fn a_rollback_that_an_older_manager_has_stored_finds_a_service_that_was_once_created_anew() {
    let mut world = World::with(vec![plain("db", "v1"), plain("web", "v1")]);
    let first_id = world.service_named("web").id;
    world.remove_web();
    world.pass(5);
    assert_eq!(world.deploy(vec![plain("db", "v1"), plain("web", "v2")]), "succeeded");

    let (view, now) = (world.view(), world.now());
    let new = NewRelease::read(&view, &Scope::Root, "shop", "", "", now).unwrap();
    let to_first = wire::RollbackStackRequest { to: 1, ..Default::default() };
    let new_id = || world.outside.number().into();
    let decision = new.roll_back(&view, &to_first, &Observed::at(now, None), &new_id);
    let number = world.commit(decision).unwrap().number;
    // 0.6.0 records no specs, and takes the IDs from the release to which it returns.
    let mut stored = StackRelease::clone(world.view().open_releases("shop")[0]);
    stored.services.update_all(|step| {
        step.before = None;
        if step.spec.name.as_str() == "web" {
            step.id = first_id;
        }
    });
    world.write(vec![Change::update(stored)]);

    assert_eq!(world.outcome(number), "succeeded");
    assert_eq!(world.running(), "db:v1 web:v1");
}

#[test]
fn a_change_while_the_release_is_in_the_queue_fails_it() {
    type Command = fn(&mut World);
    let changes: [(Command, &str); 3] = [
        (World::give_web_a_hotfix, "environment.HOT (new)"),
        (|world| world.scale_web(2), "replicas"),
        (World::remove_web, "removed"),
    ];
    for (change, words) in changes {
        let mut world = in_the_queue(plain("web", "v3"));
        change(&mut world);
        assert_ne!(world.outcome(3), "succeeded");
        world.assert_step_failed(3, "web", words);
        assert!(!world.running().contains("v3"));
    }
}

#[test]
fn a_change_before_the_submission_is_replaced_as_the_file_says() {
    let mut world = during_a_migration(|web| web);
    world.give_web_a_hotfix();
    world.submit(request(vec![plain("web", "v3")])).unwrap();
    assert_eq!(world.outcome(3), "succeeded");
    assert!(!world.web_has_its_hotfix());
}

#[test]
fn a_service_that_was_created_while_the_release_was_in_the_queue_is_not_pruned() {
    let mut world = during_a_migration(|web| web);
    let pruning = wire::SubmitReleaseRequest { prune: true, ..request(migrating("v3 1 0", "v3")) };
    world.submit(pruning).unwrap();
    world.pass(1);
    world.create_by_hand("new");
    assert_eq!(world.outcome(3), "paused");
    world.assert_step_failed(3, "new", "created");
    assert_eq!(world.running(), "new:theirs web:v3");
}

#[test]
fn a_client_that_has_read_an_outdated_service_has_to_read_it_again() {
    let mut world = World::with(vec![plain("web", "v1")]);
    let after_reading = |world: &World| {
        let seen_version = Some(world.service_named("web").meta.version);
        request(vec![wire::SubmittedService { seen_version, ..plain("web", "v2") }])
    };
    let outdated = after_reading(&world);
    world.give_web_a_hotfix();
    refused(world.submit(outdated), ErrorKind::Aborted, &["web"]);
    world.submit(after_reading(&world)).unwrap();
}

#[test]
fn a_queued_release_undoes_no_scaling_that_the_one_ahead_has_carried_along() {
    let mut world = during_a_migration(unscaled);
    assert_eq!(world.submit(request(vec![plain("web", "v3")])).unwrap(), 3);
    world.scale_web(2);
    assert_ne!(world.outcome(3), "succeeded");
    world.assert_step_failed(3, "web", "replicas");
    assert_eq!(world.service_named("web").spec.mode, Mode::Replicated { replicas: 2 });
}

#[test]
fn a_queued_release_does_not_overwrite_a_rollback_of_what_the_one_ahead_has_written() {
    let mut world = World::with(vec![plain("web", "v1")]);
    world.submit(request(vec![plain("web", "v2")])).unwrap();
    world.pass(2);
    assert_eq!(world.submit(request(vec![plain("web", "v3")])).unwrap(), 3);
    let rollback = crate::service::rollback(&world.view(), &Scope::Root, "web", 0).unwrap();
    world.write(rollback.changes);
    assert_ne!(world.outcome(3), "succeeded");
    world.assert_step_failed(3, "web", "another command");
    assert_eq!(world.running(), "web:v1");
}
