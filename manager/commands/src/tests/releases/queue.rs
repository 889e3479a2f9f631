//! Releases that overlap, and the rights with which they run.

use super::stack::refused;
use crate::error_kind::ErrorKind;
use crate::tests::releases::stack::{migrating, plain, request, service};
use crate::tests::world::World;
use weft_core::caller::{Grant, Scope};
use weft_core::fixture::{node, node_id, stack_user};
use weft_proto::command::Change;
use weft_proto::object::{Node, NodeState, User};
use weft_proto::wire;
use weft_proto::wire::update_release_request::Action;

/// Returns a world in which the migration of release 2 runs for two minutes.
fn during_a_migration() -> World {
    let mut world = World::with(migrating("v1 1 0", "v1"));
    world.submit(request(migrating("v2 120 0", "v2"))).unwrap();
    world.pass(5);
    world
}

#[test]
fn a_migration_finishes_and_only_the_newest_waiting_release_runs() {
    let mut world = during_a_migration();
    assert_eq!(world.submit(request(migrating("v2 120 0", "v2"))).unwrap(), 2, "a retry joins");
    world.submit(request(migrating("v3 1 0", "v3"))).unwrap();
    world.submit(request(migrating("v4 1 0", "v4"))).unwrap();
    world.submit(request(vec![plain("other", "v5")])).unwrap();
    assert!(world.release(4).reason.contains("release 2 by root, in which migrate"));
    world.outcome(5);
    let states: Vec<_> = world.history().into_iter().map(|release| release.state).collect();
    assert_eq!(states, ["succeeded", "succeeded", "superseded", "succeeded", "succeeded"]);
    assert_eq!(world.migrations, ["v2 running", "v2 complete", "v4 running", "v4 complete"]);
    assert_eq!(world.running(), "other:v5 web:v4");
}

#[test]
fn a_rollback_waits_for_a_migration_and_then_takes_over() {
    let mut world = during_a_migration();
    world.roll_back_to(0).unwrap();
    assert_eq!(world.migrations, ["v2 running", "v2 complete"]);
    assert_eq!(world.running(), "web:v1");
}

#[test]
fn a_migration_whose_node_is_down_for_a_while_is_not_started_elsewhere() {
    let mut world = during_a_migration();
    world.write(vec![Change::create(node(2))]);
    world.submit(request(migrating("v3 1 0", "v3"))).unwrap();
    for state in [NodeState::Down, NodeState::Ready] {
        let mut first = Node::clone(world.view().node(node_id(1)).unwrap());
        first.status.state = state;
        world.write(vec![Change::update(first)]);
        world.pass(70);
    }
    assert_eq!(world.outcome(3), "succeeded");
    assert_eq!(world.migrations, ["v2 running", "v2 complete", "v3 running", "v3 complete"]);
}

#[test]
fn a_migration_is_not_started_elsewhere_however_long_its_node_is_down() {
    let mut world = during_a_migration();
    world.write(vec![Change::create(node(2))]);
    world.change_node(node_id(1), |node| node.status.state = NodeState::Down);
    world.pass(400);
    assert_eq!(world.migrations, ["v2 running"]);
}

#[test]
fn a_cancelled_migration_stops_and_does_not_count_as_done() {
    let mut world = during_a_migration();
    world.command(Action::Cancel, 0).unwrap();
    assert_eq!(world.outcome(2), "cancelled");
    assert_eq!(world.running(), "web:v1");
    assert_eq!(world.deploy(migrating("v2 120 0", "v2")), "succeeded");
    assert_eq!(world.migrations, ["v2 running", "v2 shutdown", "v2 running", "v2 complete"]);
}

#[test]
fn a_release_that_is_stuck_gives_way_to_its_fix() {
    let mut world = World::with_node(Vec::new());
    let nowhere = service("web", "v1", |spec| {
        spec.task.constraints = vec!["node.hostname==x".parse().unwrap()]
    });
    world.submit(request(vec![nowhere])).unwrap();
    world.pass(3);
    assert_eq!(world.deploy(vec![plain("web", "v2")]), "succeeded");
}

#[test]
fn a_slow_build_does_not_replace_what_a_later_command_has_deployed() {
    let mut world = World::with(vec![plain("web", "v1")]);
    world.deploy(vec![plain("web", "v3")]);
    let slow = |name, newest| wire::SubmitReleaseRequest {
        newest_seen: Some(newest),
        age_ms: 25_000,
        ..request(vec![plain(name, "v2")])
    };
    refused(world.submit(slow("web", 1)), ErrorKind::FailedPrecondition, &["release 2 by root"]);
    world.submit(slow("other", 1)).unwrap();
    world.submit(slow("web", 3)).unwrap();
}

#[test]
fn each_step_has_the_rights_that_its_author_has_then() {
    let mut world = World::with_node(vec![
        stack_user(1, "shop", &[]).into(),
        stack_user(2, "blog", &[]).into(),
    ]);
    let first = request(migrating("v1 10 0", "v1"));
    let [shop, blog] = [(1, "shop"), (2, "blog")]
        .map(|(n, stack)| Scope::User(Grant::of(&stack_user(n, stack, &[]))));
    refused(world.submit_as(&shop, &first), ErrorKind::PermissionDenied, &["migrate"]);
    let mut allowed = User::clone(world.view().user(stack_user(1, "shop", &[]).id).unwrap());
    allowed.allow = stack_user(1, "shop", &["no-image"]).allow;
    world.write(vec![Change::update(allowed)]);
    refused(world.submit_as(&blog, &first), ErrorKind::PermissionDenied, &["blog"]);
    world.submit_as(&shop, &first).unwrap();

    world.pass(3);
    let author = User::clone(world.view().user(stack_user(1, "shop", &[]).id).unwrap());
    world.write(vec![Change::remove(author)]);
    assert_eq!(world.outcome(1), "paused");
    assert_eq!(world.running(), "");
}

#[test]
fn a_fix_does_not_wait_for_the_verdict_on_the_version_that_it_replaces() {
    let mut world = World::with(vec![plain("web", "v1")]);
    world.submit(request(vec![plain("web", "v2 slow")])).unwrap();
    world.pass(10);
    world.submit(request(vec![plain("web", "v3")])).unwrap();
    world.pass(10);
    assert_eq!(world.release(2).state, "superseded");
    // The last good task stays while its successor is monitored.
    assert_eq!(world.running(), "web:v1 web:v3");
    assert_eq!(world.outcome(3), "succeeded");
    assert_eq!(world.running(), "web:v3");
}

#[test]
fn a_failure_goes_back_past_the_releases_that_got_no_verdict() {
    for unjudged in [&["v2 slow"][..], &["v2"][..], &["v2", "v3"][..]] {
        let mut world = World::with(vec![plain("web", "v1")]);
        for command in unjudged {
            world.submit(request(vec![plain("web", command)])).unwrap();
            world.pass(10);
        }
        assert_eq!(world.deploy(vec![plain("web", "v4 missing")]), "rolled-back", "{unjudged:?}");
        assert_eq!(world.release(2).state, "superseded");
        assert_eq!(world.running(), "web:v1", "{unjudged:?}");
    }
}

#[test]
fn a_release_gets_its_verdict_if_one_of_its_changes_stays() {
    let stack = |api, web| vec![plain("api", api), plain("web", web)];
    let mut world = World::with(stack("v1", "v1"));
    world.submit(request(stack("v2", "v2"))).unwrap();
    world.pass(3);
    assert_eq!(world.deploy(stack("v2", "v3")), "succeeded");
    assert_eq!(world.release(2).state, "succeeded");
}
