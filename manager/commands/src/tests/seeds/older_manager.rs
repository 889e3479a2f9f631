//! Takes the same steps beside a manager of an earlier release. A request that stores something too
//! early is refused, but nothing stops a controller: each must hold back by itself.

use super::STEPS;
use super::user::User;
use crate::tests::world::World;
use weft_proto::command::Change;
use weft_proto::feature::Release;
use weft_proto::object::{Author, Volume};

fn beside(release: Release, seed: u64) -> User {
    let mut world = World::with_machines();
    let manager = world.view().managers().last().unwrap().id;
    world.change_node(manager, |node| {
        node.description.features.retain(|feature| feature.release() <= release);
    });
    User::of(world, seed)
}

#[test]
fn no_controller_stores_what_an_older_manager_would_drop() {
    // The steps need backups, which came with 0.3.0.
    for release in [Release::V0_3, Release::V0_4, Release::V0_5] {
        let mut steps = 0;
        for seed in 0..4 {
            let mut user = beside(release, seed);
            for _ in 0..STEPS {
                // A recovery replaces the managers.
                if !user.world.view().has_older_nodes() {
                    break;
                }
                // The promises about data need the newer features, so other seeds check those.
                drop(if release < Release::V0_4 { user.any_step() } else { user.mixed_step() });
                steps += 1;
            }
            let World { early_writes, outside, .. } = &user.world;
            assert!(
                early_writes.is_empty(),
                "{}\nseed {seed} beside {release}: {early_writes:#?}",
                outside.log.join("\n")
            );
        }
        assert!(steps >= 40, "only {steps} steps beside {release}");
    }
}

#[test]
fn an_early_write_is_found() {
    let mut user = beside(Release::V0_3, 0);
    let volume = Volume::clone(user.world.view().volume_named("db").unwrap());
    user.world.write(vec![Change::update(Volume { dump_author: Some(Author::Root), ..volume })]);
    assert_eq!(user.world.early_writes.len(), 1);
}
