//! Releases that overlap, and the rights with which they run.

use super::world::{World, migrating, plain, request, service};
use crate::api::tests::stack_users::as_user;
use crate::api::tests::{refused, rpc};
use crate::request_context::{Origin, RequestContext, serve};
use tonic::Code;
use weft_core::fixture::{node, node_id, stack_user};
use weft_proto::command::Change;
use weft_proto::object::{Node, NodeState, User};
use weft_proto::wire;
use weft_proto::wire::control_server::Control;
use weft_proto::wire::update_release_request::Action;

/// Returns a world in which the migration of release 2 runs for two minutes.
async fn during_a_migration() -> World {
    let mut world = World::with(migrating("v1 1 0", "v1")).await;
    world.submit(request(migrating("v2 120 0", "v2"))).await.unwrap();
    world.pass(5).await;
    world
}

#[tokio::test]
async fn a_migration_finishes_and_only_the_newest_waiting_release_runs() {
    let mut world = during_a_migration().await;
    assert_eq!(
        world.submit(request(migrating("v2 120 0", "v2"))).await.unwrap(),
        2,
        "a retry joins"
    );
    world.submit(request(migrating("v3 1 0", "v3"))).await.unwrap();
    world.submit(request(migrating("v4 1 0", "v4"))).await.unwrap();
    world.submit(request(vec![plain("other", "v5")])).await.unwrap();
    assert!(world.release(4).await.reason.contains("release 2 by root, in which migrate"));
    world.finish(5).await;
    let states: Vec<_> = world.history().await.into_iter().map(|release| release.state).collect();
    assert_eq!(states, ["succeeded", "succeeded", "superseded", "succeeded", "succeeded"]);
    assert_eq!(world.migrations, ["v2 running", "v2 complete", "v4 running", "v4 complete"]);
    assert_eq!(world.running(), "other:v5 web:v4");
}

#[tokio::test]
async fn a_rollback_waits_for_a_migration_and_then_takes_over() {
    let mut world = during_a_migration().await;
    world.roll_back(0).await.unwrap();
    assert_eq!(world.migrations, ["v2 running", "v2 complete"]);
    assert_eq!(world.running(), "web:v1");
}

#[tokio::test]
async fn a_migration_whose_node_is_down_for_a_while_is_not_started_elsewhere() {
    let mut world = during_a_migration().await;
    world.api.fake.write(vec![Change::create(node(2))]);
    world.submit(request(migrating("v3 1 0", "v3"))).await.unwrap();
    for state in [NodeState::Down, NodeState::Ready] {
        let mut first = Node::clone(world.api.fake.view().node(node_id(1)).unwrap());
        first.status.state = state;
        world.api.fake.write(vec![Change::update(first)]);
        world.pass(70).await;
    }
    assert_eq!(world.finish(3).await, "succeeded");
    assert_eq!(world.migrations, ["v2 running", "v2 complete", "v3 running", "v3 complete"]);
}

#[tokio::test]
async fn a_cancelled_migration_stops_and_does_not_count_as_done() {
    let mut world = during_a_migration().await;
    world.command(Action::Cancel, 0).await.unwrap();
    assert_eq!(world.finish(2).await, "cancelled");
    assert_eq!(world.running(), "web:v1");
    assert_eq!(world.deploy(migrating("v2 120 0", "v2")).await, "succeeded");
    assert_eq!(world.migrations, ["v2 running", "v2 shutdown", "v2 running", "v2 complete"]);
}

#[tokio::test]
async fn a_release_that_is_stuck_gives_way_to_its_fix() {
    let mut world = World::new(Vec::new());
    let nowhere = service("web", "v1", |spec| {
        spec.task.constraints = vec!["node.hostname==x".parse().unwrap()]
    });
    world.submit(request(vec![nowhere])).await.unwrap();
    world.pass(3).await;
    assert_eq!(world.deploy(vec![plain("web", "v2")]).await, "succeeded");
}

#[tokio::test]
async fn a_slow_build_does_not_replace_what_a_later_command_has_deployed() {
    let mut world = World::with(vec![plain("web", "v1")]).await;
    world.deploy(vec![plain("web", "v3")]).await;
    let slow = |name, newest| wire::SubmitReleaseRequest {
        newest_seen: Some(newest),
        age_ms: 25_000,
        ..request(vec![plain(name, "v2")])
    };
    refused(world.submit(slow("web", 1)).await, Code::FailedPrecondition, &["release 2 by root"]);
    world.submit(slow("other", 1)).await.unwrap();
    world.submit(slow("web", 3)).await.unwrap();
}

#[tokio::test]
async fn each_step_has_the_rights_that_its_author_has_then() {
    let mut world =
        World::new(vec![stack_user(1, "shop", &[]).into(), stack_user(2, "blog", &[]).into()]);
    let first = || request(migrating("v1 10 0", "v1"));
    refused(
        as_user(&world.api, 1, world.submit(first())).await,
        Code::PermissionDenied,
        &["migrate"],
    );
    world
        .configure(wire::UpdateClusterRequest { strict_access: Some(false), ..Default::default() })
        .await;
    refused(as_user(&world.api, 2, world.submit(first())).await, Code::PermissionDenied, &["blog"]);
    as_user(&world.api, 1, world.submit(first())).await.unwrap();
    let list = wire::ListReleasesRequest { stack: "shop".to_owned(), number: 0 };
    let listed =
        as_user(&world.api, 2, async { world.api.control.list_releases(rpc(list)).await }).await;
    refused(listed, Code::PermissionDenied, &["blog"]);
    world.pass(3).await;
    let author = User::clone(world.api.fake.view().user(stack_user(1, "shop", &[]).id).unwrap());
    world.api.fake.write(vec![Change::remove(author)]);
    assert_eq!(world.finish(1).await, "paused");
    assert_eq!(world.running(), "");
}

#[tokio::test]
async fn a_stack_that_does_not_fit_into_a_record_is_left_to_the_client() {
    let world = World::new(Vec::new());
    let large = |n| {
        service(&format!("s{n}"), "v1", |spec| {
            spec.task.env = vec![format!("A={}", "x".repeat(100_000))]
        })
    };
    let submitted = world.api.control.submit_release(rpc(request((0..4).map(large).collect())));
    assert!(submitted.await.unwrap().into_inner().too_large);
    assert_eq!(world.history().await, []);
}

#[tokio::test]
async fn the_audit_log_has_the_commands_and_the_steps() {
    let mut world = World::with(vec![plain("web", "v1")]).await;
    let caller = || Some(RequestContext::new("ada".to_owned(), Origin::Socket, "Any"));
    serve(caller(), world.submit(request(vec![plain("web", "v2")]))).await.unwrap();
    world.pass(1).await;
    serve(caller(), world.command(Action::Cancel, 0)).await.unwrap();
    let back = wire::RollbackStackRequest { stack: "shop".to_owned(), ..Default::default() };
    serve(caller(), world.api.control.rollback_stack(rpc(back))).await.unwrap();
    let view = world.api.fake.view();
    assert_eq!(
        Vec::from_iter(
            view.audit().map(|it| format!("{} {}", it.actor.identity, it.actor.summary))
        ),
        [
            "root/release/1 created service web",
            "ada deployed release 2 of stack shop",
            "root/release/2 changed service web: tasks",
            "ada cancelled release 2 of stack shop",
            "ada rolled back stack shop to release 1",
        ]
    );
}
