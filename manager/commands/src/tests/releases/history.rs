//! What the history has, and where a rollback leads.

use super::stack::refused;
use crate::error_kind::ErrorKind;
use crate::image::digest::FoundImage;
use crate::tests::releases::stack::{migrating, plain, request, service};
use crate::tests::world::World;
use crate::{image, problem, secret_or_config};
use weft_core::caller::Scope;
use weft_core::fixture::{file, secret, stored_image};
use weft_core::images::lookup_and_expiry;
use weft_core::problems::Timeline;
use weft_core::problems::history::History;
use weft_proto::command::Change;
use weft_proto::label::KnownLabel;
use weft_proto::object::{Data, StoredImage};
use weft_proto::spec::{Image, Mode, STACK_LABEL, TaskSpec};
use weft_proto::time::Timestamp;
use weft_proto::wire::update_release_request::Action;
use weft_proto::{ServiceId, wire};

#[test]
fn rolling_back_again_goes_further_back_and_keeps_the_replicas() {
    let mut world = World::with(vec![plain("web", "v1"), plain("old", "v1")]);
    for command in ["v2", "v3 missing", "v4"] {
        let pruning =
            wire::SubmitReleaseRequest { prune: true, ..request(vec![plain("web", command)]) };
        let number = world.submit(pruning).unwrap();
        world.outcome(number);
    }
    world.update_service("web", |spec| spec.task.force_update += 1);
    world.update_service("web", |spec| spec.mode = Mode::Replicated { replicas: 2 });
    world.pass(15);
    assert_eq!(world.history().len(), 4, "a restart and a scaling are no releases");

    world.roll_back_to(0).unwrap();
    assert_eq!(world.running(), "web:v2 web:v2");
    world.roll_back_to(0).unwrap();
    assert_eq!(world.running(), "old:v1 web:v1 web:v1");
    refused(world.roll_back_to(0), ErrorKind::FailedPrecondition, &["no earlier"]);
    world.roll_back_to(4).unwrap();
    assert_eq!(world.running(), "web:v4 web:v4");
}

#[test]
fn a_rollback_does_not_bring_back_the_constraint_of_a_take_over() {
    let own = "node.role!=manager";
    let added = "node.hostname!=elsewhere";
    let mut moved_in = plain("web", "v1");
    let spec = moved_in.spec.as_mut().unwrap();
    spec.task.as_mut().unwrap().constraints = vec![own.to_owned(), added.to_owned()];
    let key = KnownLabel::TakeOverConstraint.key().to_owned();
    spec.labels.push(wire::Label { key, value: added.to_owned() });
    let mut world = World::with(vec![moved_in]);
    world.deploy(vec![plain("web", "v2")]);

    world.roll_back_to(0).unwrap();
    assert_eq!(world.running(), "web:v1");
    let view = world.view();
    assert_eq!(view.services().next().unwrap().spec.task.constraints, [own.parse().unwrap()]);
}

#[test]
fn a_stack_from_before_releases_keeps_its_tasks_and_can_return_to_them() {
    let mut world = World::with_node(Vec::new());
    let spec = plain("web", "v1").spec.unwrap();
    world
        .commit(crate::service::create(&world.view(), &Scope::Root, ServiceId::FIRST, &spec))
        .unwrap();
    world.pass(10);
    assert_eq!(world.deploy(vec![plain("web", "v1")]), "up to date");
    assert_eq!(world.history().len(), 1, "only the service as it was created");
    world.deploy(vec![plain("web", "v2")]);
    world.roll_back_to(0).unwrap();
    assert_eq!(world.running(), "web:v1");
}

#[test]
fn changes_to_single_services_are_in_the_history_without_their_values() {
    let mut world = World::with(vec![plain("web", "v1"), plain("worker", "v1")]);
    world.update_service("web", |spec| spec.task.env = vec!["PW=hunter2".to_owned()]);
    world.pass(15);
    world.write(vec![Change::remove(world.service_named("worker"))]);
    world.pass(15);
    let history = world.history();
    assert_eq!(
        Vec::from_iter(history.iter().map(|it| it.kind.as_str())),
        ["deploy", "manual", "manual"]
    );
    assert_eq!(history[1].changes[0].keys, ["environment.PW (new)"]);
    assert!(!format!("{history:?}").contains("hunter2"));
    assert_eq!(world.roll_back_to(0).unwrap().to, 2);
    assert_eq!(world.running(), "web:v1 worker:v1");

    world.write(["web", "worker"].map(|name| Change::remove(world.service_named(name))).into());
    world.pass(2);
    assert_eq!(world.history(), [], "it ends with the stack");
}

#[test]
fn the_history_of_a_service_has_only_the_releases_that_changed_it() {
    let mut world = World::with(vec![plain("web", "v1"), plain("worker", "v1")]);
    world.deploy(vec![plain("web", "v2"), plain("worker", "v1")]);
    world.deploy(vec![plain("web", "v2"), plain("worker", "v2")]);
    let mut recorded = History::default();
    recorded.record(&world.view(), &Timeline::new(world.now()));
    let releases = |service: &str| {
        let object_id = world.service_named(service).id.to_string();
        let request = wire::ListHistoryRequest { object_id, ..Default::default() };
        let listed = problem::history(&world.view(), recorded.joined(), None, &request);
        Vec::from_iter(listed.entries.iter().map(|entry| entry.number))
    };
    assert_eq!(releases("web"), [1, 2]);
    assert_eq!(releases("worker"), [1, 3]);
}

#[test]
fn kept_releases_keep_their_secrets_until_they_expire_or_are_forgotten() {
    let mut password = secret(1, 1);
    password.spec.labels.insert(STACK_LABEL.to_owned(), "shop".to_owned());
    let mut world = World::with_node(vec![password.clone().into()]);
    world.configure(wire::UpdateClusterRequest { release_history: Some(4), ..Default::default() });
    let versions = |world: &World| {
        Vec::from_iter(world.view().secret_or_config(password.id).unwrap().versions.keys().copied())
    };
    for version in 2..=7_u8 {
        let (data, deferred) = (Data::new(vec![version]), ["web".to_owned()]);
        let update = secret_or_config::update(
            &world.view(),
            &Scope::Root,
            password.kind,
            "pw1",
            &data,
            &deferred,
        );
        world.commit(update).unwrap();
        world.deploy(vec![service("web", "v1", |spec| {
            spec.task.files = vec![file(&password, version.into())]
        })]);
    }
    assert_eq!(versions(&world), [4, 5, 6, 7]);
    refused(world.command(Action::Forget, 6), ErrorKind::FailedPrecondition, &["current"]);
    world.command(Action::Forget, 3).unwrap();
    world.roll_back_to(4).unwrap();
    assert_eq!(world.service_named("web").spec.task.files[0].version, 5);
    assert_eq!(versions(&world), [5, 6, 7]);

    world.deploy(vec![plain("web", "v2")]);
    world
        .commit(secret_or_config::remove(&world.view(), &Scope::Root, password.kind, "pw1"))
        .unwrap();
    refused(
        world.roll_back_to(0),
        ErrorKind::FailedPrecondition,
        &["secret pw1 of service web was removed"],
    );
}

#[test]
fn failed_releases_do_not_push_the_last_good_one_out() {
    let mut world = World::with(vec![plain("web", "v1")]);
    world.configure(wire::UpdateClusterRequest { release_history: Some(2), ..Default::default() });
    for version in 2..6 {
        let broken = plain("web", &format!("v{version} missing"));
        world.deploy(vec![wire::SubmittedService { stays_on_failure: true, ..broken }]);
    }
    world.pass(40);
    assert_eq!(Vec::from_iter(world.history().iter().map(|it| it.number)), [1, 4, 5]);
    assert_eq!(world.roll_back_to(0).unwrap().to, 1);
}

#[test]
fn the_image_of_a_kept_release_neither_expires_nor_is_pruned() {
    let old = StoredImage {
        replaced: Some(Timestamp::default()),
        ..stored_image("app:1", Some("shop"), "a")
    };
    let mut world = World::with_node(vec![old.clone().into()]);
    let image = Image { digest: Some(old.digest.clone()), ..Image::of(old.name.clone()) };
    let task = TaskSpec { command: vec!["v1".to_owned()], ..TaskSpec::of_image(image) };
    world.deploy(vec![service("web", "v1", |spec| spec.task = task.into())]);
    for command in ["v2", "v3"] {
        world.deploy(vec![plain("web", command)]);
    }
    assert!(lookup_and_expiry::unwanted(&world.view(), Default::default()).is_empty());
    let mut remove = |force| {
        let request =
            wire::RemoveImageRequest { target: old.id.to_string(), force, ..Default::default() };
        world.commit(image::remove(&world.view(), &Scope::Root, &request, world.now()))
    };
    refused(remove(false), ErrorKind::FailedPrecondition, &["service web"]);
    remove(true).unwrap();
    refused(world.roll_back_to(1), ErrorKind::FailedPrecondition, &["the image of service web"]);
}

#[test]
fn the_releases_of_a_stack_that_was_just_removed_keep_no_image() {
    let stored = stored_image("app:1", Some("shop"), "a");
    let mut world = World::with_node(vec![stored.clone().into()]);
    let image = Image { digest: Some(stored.digest.clone()), ..Image::of(stored.name.clone()) };
    let task = TaskSpec { command: vec!["v1".to_owned()], ..TaskSpec::of_image(image) };
    world.deploy(vec![service("web", "v1", |spec| spec.task = task.into())]);
    for command in ["v2", "v3"] {
        world.deploy(vec![plain("web", command)]);
    }
    super::authors::remove(&mut world, "web", "ada");
    assert!(world.view().releases().next().is_some(), "they are forgotten only later");
    let request = wire::RemoveImageRequest { target: stored.id.to_string(), ..Default::default() };
    world.commit(image::remove(&world.view(), &Scope::Root, &request, world.now())).unwrap();
    assert_eq!(world.view().images().count(), 0);
}

#[test]
fn a_rollback_keeps_a_secret_that_was_replaced_by_hand() {
    for is_external in [true, false] {
        let mut password = secret(1, 1);
        password
            .spec
            .labels
            .extend((!is_external).then(|| (STACK_LABEL.to_owned(), "shop".to_owned())));
        let mut world = World::with_node(vec![password.clone().into()]);
        for command in ["v1", "v2"] {
            world.deploy(vec![service("web", command, |spec| {
                spec.task.files = vec![file(&password, 1)]
            })]);
        }
        world
            .commit(secret_or_config::update(
                &world.view(),
                &Scope::Root,
                password.kind,
                "pw1",
                &Data::new(vec![9]),
                &[],
            ))
            .unwrap();
        world.pass(15);

        assert!(world.roll_back_to(0).unwrap().warnings[0].contains("--with-secrets"));
        assert_eq!(
            (world.running().as_str(), world.service_named("web").spec.task.files[0].version),
            ("web:v1", 2)
        );
        world
            .roll_back_with(wire::RollbackStackRequest {
                to: 1,
                with_secrets: true,
                ..Default::default()
            })
            .unwrap();
        assert_eq!(world.service_named("web").spec.task.files[0].version, 1);
    }
}

#[test]
fn a_change_by_hand_makes_no_failed_release_good_but_a_person_can_return_to_one() {
    let stack = |version: &str, worker| {
        [migrating(&format!("{version} 1 0"), version), vec![plain("worker", worker)]].concat()
    };
    let mut world = World::with(stack("v1", "v1"));
    assert_eq!(world.deploy(stack("v2", "v2 12 1")), "paused");
    world.update_service("web", |spec| spec.task.env = vec!["DEBUG=1".to_owned()]);
    world.pass(15);
    assert_eq!(world.deploy(stack("v3", "v3")), "succeeded");
    assert_eq!(world.roll_back_to(0).unwrap().to, 1);

    assert_eq!(world.deploy(migrating("v4 1 1", "v4")), "paused");
    assert!(world.roll_back_to(6).unwrap().warnings[0].contains("had not succeeded"));
    assert_eq!(world.running(), "web:v4 worker:v1");
}

#[test]
fn a_followed_tag_does_not_roll_out_the_image_of_a_failed_release() {
    let digest = |number: u8| format!("sha256:{number:064}").parse().unwrap();
    let image = Image::of("app:main".parse().unwrap());
    let stack = |job, number| {
        let mut stack = migrating(job, "web");
        let task = TaskSpec::of_image(Image { digest: Some(digest(number)), ..image.clone() });
        stack[1].spec = service("web", "web", |spec| {
            spec.task = task.into();
            spec.labels.insert("weft.follow-tag".to_owned(), "1m".to_owned());
        })
        .spec;
        stack
    };
    let mut world = World::with(stack("v1 1 0", 1));
    assert_eq!(world.deploy(stack("v2 1 1", 2)), "paused");

    for (pushed, runs) in [(2, 1), (3, 3)] {
        let found = Ok(FoundImage { digest: digest(pushed), processors: Vec::new() });
        let followed = crate::controller::tags::decide(
            &world.view(),
            world.service_named("web").id,
            &image.reference,
            &found,
            world.now(),
        );
        world.write(followed.unwrap().changes);
        assert_eq!(
            world.service_named("web").spec.task.image.as_ref().unwrap().digest,
            Some(digest(runs))
        );
    }
}
