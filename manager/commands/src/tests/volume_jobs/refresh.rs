//! Tests restores into another volume that exists.

use crate::error::ApiError;
use crate::tests::volume_jobs::backups::backed_up;
use crate::tests::world::World;
use crate::volume::job;
use weft_core::caller::Scope;
use weft_core::fixture::{name, node_id, volume_of};
use weft_core::volume_jobs::{Planner, backup};
use weft_proto::command::Change;
use weft_proto::object::{BackupRepository, JobEvent, VolumeJob};
use weft_proto::spec::{STACK_LABEL, VolumeSpec};
use weft_proto::{VolumeId, VolumeJobId, wire};

/// The volume `db` of the stack `shop`, with a backup, and `test_db` of the stack `test`.
fn two_stacks() -> World {
    let mut world = backed_up(&[(STACK_LABEL, "shop")]);
    let id = world.start(|planner| backup(planner, "db", None)).unwrap();
    world.report(id, node_id(1), JobEvent::Done);
    let labels = [(STACK_LABEL.to_owned(), "test".to_owned())].into();
    let spec = VolumeSpec { name: "test_db".to_owned(), labels, ..VolumeSpec::default() };
    world.apply(vec![Change::create(volume_of(VolumeId::from_entropy(u128::MAX), spec))]);
    world
}

fn restore_into(world: &World, scope: &Scope, volume: &str) -> Result<VolumeJob, ApiError> {
    let request = wire::StartVolumeJobRequest {
        action: "restore-into".to_owned(),
        volumes: vec!["db".to_owned()],
        into_volumes: vec![volume.to_owned()],
        ..Default::default()
    };
    let view = world.view();
    let planner =
        Planner { state: &view, id: VolumeJobId::from_entropy(u128::MAX), now: world.now() };
    job::start(planner, scope, node_id(3), &request).map(|decision| decision.outcome)
}

#[test]
fn a_restore_into_another_volume_replaces_only_that_and_needs_the_rights_to_both() {
    let world = two_stacks();
    let job = restore_into(&world, &Scope::Root, "test_db").unwrap();
    assert_eq!(Vec::from_iter(job.names()), ["test_db"]);
    assert_eq!((job.volumes[0].origin.as_str(), job.stack.as_deref()), ("db", Some("test")));
    for stack in ["shop", "test"] {
        assert!(restore_into(&world, &Scope::stack(name(stack)), "test_db").is_err(), "{stack}");
    }
    for volume in ["db", "missing"] {
        assert!(restore_into(&world, &Scope::Root, volume).is_err(), "{volume}");
    }
}

#[test]
fn a_dump_does_not_take_the_place_of_another_volumes_files() {
    let mut world = two_stacks();
    let view = world.view();
    let found = view.backup_repositories().find(|it| it.volume.as_deref() == Some("db"));
    let mut repository = BackupRepository::clone(found.unwrap());
    repository.backups[0].dump = true;
    world.write(vec![Change::update(repository)]);
    let error = restore_into(&world, &Scope::Root, "test_db").unwrap_err().to_string();
    assert!(error.contains("is a dump"), "{error}");
}
