//! Tests who is named for the removal of a single service.

use super::stack::plain;
use crate::service;
use crate::tests::world::World;
use weft_core::caller::Scope;
use weft_proto::audit::Actor;

fn shop() -> World {
    World::with(["web", "worker", "mailer"].map(|name| plain(name, "v1")).into())
}

pub(super) fn remove(world: &mut World, name: &str, identity: &str) {
    let (identity, call) = (identity.to_owned(), "Control/RemoveService".to_owned());
    world.actor = Some(Actor { identity, call, ..Actor::default() });
    world.commit(service::remove(&world.view(), &Scope::Root, name)).unwrap();
}

#[test]
fn the_removal_of_a_service_has_its_author() {
    let mut world = shop();
    remove(&mut world, "worker", "local/uid/0");
    world.pass(5);
    remove(&mut world, "mailer", "local/uid/1000");
    world.pass(5);
    assert_eq!(world.release(2).author, "root");
    assert!(world.release(3).author.contains("1000"));
}

#[test]
fn of_several_removals_in_one_release_the_last_names_the_author() {
    let mut world = shop();
    remove(&mut world, "worker", "local/uid/0");
    remove(&mut world, "mailer", "local/uid/1000");
    world.pass(5);
    assert!(world.release(2).author.contains("1000"));
}
