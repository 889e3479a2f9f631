//! What the history has, and where a rollback leads.

use super::world::{World, plain, request, service};
use crate::api::tests::{refused, rpc};
use tonic::Code;
use weft_core::fixture::{file, secret, stored_image};
use weft_core::images::lookup_and_expiry;
use weft_proto::command::Change;
use weft_proto::object::StoredImage;
use weft_proto::spec::{Image, Mode, TaskSpec};
use weft_proto::time::Timestamp;
use weft_proto::wire;
use weft_proto::wire::control_server::Control;
use weft_proto::wire::update_release_request::Action;

#[tokio::test]
async fn rolling_back_again_goes_further_back_and_keeps_the_replicas() {
    let mut world = World::with(vec![plain("web", "v1"), plain("old", "v1")]).await;
    for command in ["v2", "v3 missing", "v4"] {
        let pruning =
            wire::SubmitReleaseRequest { prune: true, ..request(vec![plain("web", command)]) };
        let number = world.submit(pruning).await.unwrap();
        world.finish(number).await;
    }
    world.update("web", |spec| spec.task.force_update += 1).await;
    world.update("web", |spec| spec.mode = Mode::Replicated { replicas: 2 }).await;
    world.pass(15).await;
    assert_eq!(world.history().await.len(), 4, "a restart and a scaling are no releases");
    refused(world.roll_back(3).await, Code::FailedPrecondition, &["has not succeeded"]);
    world.roll_back(0).await.unwrap();
    assert_eq!(world.running(), "web:v2 web:v2");
    world.roll_back(0).await.unwrap();
    assert_eq!(world.running(), "old:v1 web:v1 web:v1");
    refused(world.roll_back(0).await, Code::FailedPrecondition, &["no earlier"]);
    world.roll_back(4).await.unwrap();
    assert_eq!(world.running(), "web:v4 web:v4");
}

#[tokio::test]
async fn a_stack_from_before_releases_keeps_its_tasks_and_can_return_to_them() {
    let mut world = World::new(Vec::new());
    world
        .configure(wire::UpdateClusterRequest { safe_deploys: Some(false), ..Default::default() })
        .await;
    world.api.create(plain("web", "v1").spec.unwrap()).await.unwrap();
    world.pass(10).await;
    assert_eq!(world.deploy(vec![plain("web", "v1")]).await, "up to date");
    assert_eq!(world.api.fake.view().releases().count(), 0, "a downgrade is still possible");
    world.deploy(vec![plain("web", "v2")]).await;
    world.roll_back(0).await.unwrap();
    assert_eq!(world.running(), "web:v1");
}

#[tokio::test]
async fn changes_to_single_services_are_in_the_history_without_their_values() {
    let mut world = World::with(vec![plain("web", "v1"), plain("worker", "v1")]).await;
    world.update("web", |spec| spec.task.env = vec!["PW=hunter2".to_owned()]).await;
    world.pass(15).await;
    world.api.fake.write(vec![Change::remove(world.service("worker"))]);
    world.pass(15).await;
    let history = world.history().await;
    assert_eq!(
        Vec::from_iter(history.iter().map(|it| it.kind.as_str())),
        ["deploy", "manual", "manual"]
    );
    assert_eq!(history[1].changes[0].keys, ["environment.PW (new)"]);
    assert!(!format!("{history:?}").contains("hunter2"));
    assert_eq!(world.roll_back(0).await.unwrap().to, 2);
    assert_eq!(world.running(), "web:v1 worker:v1");

    world.api.fake.write(["web", "worker"].map(|name| Change::remove(world.service(name))).into());
    world.pass(2).await;
    assert_eq!(world.history().await, [], "it ends with the stack");
}

#[tokio::test]
async fn kept_releases_keep_their_secrets_until_they_expire_or_are_forgotten() {
    let password = secret(1, 1);
    let mut world = World::new(vec![password.clone().into()]);
    world
        .configure(wire::UpdateClusterRequest { release_history: Some(4), ..Default::default() })
        .await;
    let versions = |world: &World| {
        Vec::from_iter(
            world.api.fake.view().secret_or_config(password.id).unwrap().versions.keys().copied(),
        )
    };
    for version in 2..=7_u8 {
        let update = wire::UpdateMaterialRequest {
            target: password.id.to_string(),
            data: vec![version],
            deferred_services: vec!["web".to_owned()],
            ..Default::default()
        };
        world.api.control.update_secret(rpc(update)).await.unwrap();
        world
            .deploy(vec![service("web", "v1", |spec| {
                spec.task.files = vec![file(&password, version.into())]
            })])
            .await;
    }
    assert_eq!(versions(&world), [4, 5, 6, 7]);
    refused(world.command(Action::Forget, 6).await, Code::FailedPrecondition, &["current"]);
    world.command(Action::Forget, 3).await.unwrap();
    world.roll_back(4).await.unwrap();
    assert_eq!(world.service("web").spec.task.files[0].version, 5);
    assert_eq!(versions(&world), [5, 6, 7]);

    world.deploy(vec![plain("web", "v2")]).await;
    let remove =
        wire::RemoveMaterialRequest { target: password.id.to_string(), ..Default::default() };
    world.api.control.remove_secret(rpc(remove)).await.unwrap();
    refused(
        world.roll_back(0).await,
        Code::FailedPrecondition,
        &["secret pw1 of service web was removed"],
    );
}

#[tokio::test]
async fn failed_releases_do_not_push_the_last_good_one_out() {
    let mut world = World::with(vec![plain("web", "v1")]).await;
    world
        .configure(wire::UpdateClusterRequest {
            release_history: Some(2),
            safe_deploys: Some(false),
            ..Default::default()
        })
        .await;
    for version in 2..6 {
        world.deploy(vec![plain("web", &format!("v{version} missing"))]).await;
    }
    world.pass(40).await;
    assert_eq!(Vec::from_iter(world.history().await.iter().map(|it| it.number)), [1, 4, 5]);
    assert_eq!(world.roll_back(0).await.unwrap().to, 1);
}

#[tokio::test]
async fn the_image_of_a_kept_release_neither_expires_nor_is_pruned() {
    let old = StoredImage {
        replaced: Some(Timestamp::default()),
        ..stored_image("app:1", Some("shop"), "a")
    };
    let mut world = World::new(vec![old.clone().into()]);
    let image = Image { digest: Some(old.digest.clone()), ..Image::of(old.name.clone()) };
    let task = TaskSpec { command: vec!["v1".to_owned()], ..TaskSpec::of_image(image) };
    world.deploy(vec![service("web", "v1", |spec| spec.task = task.into())]).await;
    for command in ["v2", "v3"] {
        world.deploy(vec![plain("web", command)]).await;
    }
    assert!(lookup_and_expiry::unwanted(&world.api.fake.view()).is_empty());
    let remove = |force| {
        let request =
            wire::RemoveImageRequest { target: old.id.to_string(), force, ..Default::default() };
        world.api.control.remove_image(rpc(request))
    };
    refused(remove(false).await, Code::FailedPrecondition, &["service web"]);
    remove(true).await.unwrap();
    refused(world.roll_back(1).await, Code::FailedPrecondition, &["the image of service web"]);
}
