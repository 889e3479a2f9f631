//! Tests what a task that waits for its data advises.

use crate::tests::volume_jobs::backups::backed_up;
use crate::tests::volume_jobs::steps::database;
use crate::tests::world::World;
use weft_core::fixture::node_id;
use weft_core::volume_jobs::backup;
use weft_proto::object::{Content, JobEvent, NodeState};
use weft_proto::spec::{Availability, MountSource};

/// The database on n1, with one backup from a minute ago.
fn with_backup() -> World {
    let mut world = backed_up(&[]);
    let id = world.start(|planner| backup(planner, "db", None)).unwrap();
    world.report(id, node_id(1), JobEvent::Done);
    world.wait(1);
    world
}

fn message(world: &mut World) -> String {
    // Messages are not rewritten at once.
    world.wait(5);
    let waiting = world.live().into_iter().find(|task| task.is_wanted() && task.node.is_none());
    waiting.unwrap().status.message
}

fn commands(world: &mut World) -> Vec<String> {
    message(world).split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

#[test]
fn a_drained_node_gets_only_advice_that_works_and_loses_nothing() {
    let mut world = with_backup();
    world.edit_node(1, |node| node.spec.availability = Availability::Drain);
    let activate = "weft node update n1 --availability active";
    assert_eq!(commands(&mut world), [activate, "weft node drain n1 --move-volumes"]);

    for other in [2, 3] {
        world.edit_node(other, |node| node.spec.availability = Availability::Pause);
    }
    assert_eq!(commands(&mut world), [activate], "the volume has nowhere to go");
}

#[test]
fn waiting_for_a_node_that_is_down_comes_before_what_loses_data() {
    let mut world = with_backup();
    world.power(1, NodeState::Down);
    let message = message(&mut world);
    assert!(message.contains("is down; it starts when n1 is back; otherwise, "), "{message}");
}

#[test]
fn a_volume_whose_path_may_not_be_mounted_yet_names_that_path() {
    let mut service = database();
    let MountSource::Volume(volume) = &mut service.spec.task.mounts[0].source else {
        panic!("not a volume");
    };
    let options = [("type", "none"), ("o", "bind"), ("device", "/mnt/db")];
    volume.driver_options = options.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    let mut world = World::for_jobs(vec![service]);
    world.power(1, NodeState::Down);
    world.edit_node(1, |node| {
        node.description.data.copies.values_mut().for_each(|it| it.content = Content::Missing);
    });
    let message = message(&mut world);
    assert!(message.contains("if /mnt/db is not mounted on n1 yet, mounting it is"), "{message}");
}
