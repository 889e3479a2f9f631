//! Tests the way out for a service that an earlier release has scaled to two nodes and back.

use super::world::World;
use crate::volume::data_choice;
use weft_core::caller::Scope;
use weft_core::fixture::{service, volume_mount};
use weft_core::volumes::{current_copies, split_volumes};
use weft_proto::command::Change;
use weft_proto::spec::Mode;
use weft_proto::wire;

#[test]
fn the_copy_of_a_replica_that_was_scaled_away_is_reported_until_one_choice_outdates_it() {
    let mut world = World::with_machines();
    let mut redis = service(1, 2);
    redis.spec.task.mounts = vec![volume_mount("db", "/data")];
    world.write(vec![Change::create(redis)]);
    world.settle();
    for (node, name) in world.mounted() {
        world.append(node, &name);
    }
    world.update_service("svc1", |spec| spec.mode = Mode::Replicated { replicas: 1 });
    world.settle();
    let view = world.view();
    assert_eq!(split_volumes(&view).len(), 1);

    let (kept, source) = world.mounted().remove(0);
    let request = wire::UseVolumeRequest { source, ..Default::default() };
    let node = view.node(kept).unwrap();
    world.commit(data_choice::choose(&view, &Scope::Root, node, &request, world.now())).unwrap();
    world.settle();
    let view = world.view();
    assert_eq!(split_volumes(&view), []);
    assert_eq!(Vec::from_iter(current_copies(&view, "db").iter().map(|it| it.node)), [kept]);
}
