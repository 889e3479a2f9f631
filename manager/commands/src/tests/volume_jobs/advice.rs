//! Tests what a task that waits for its data advises.

use crate::error::ApiError;
use crate::tests::volume_jobs::backups::backed_up;
use crate::tests::volume_jobs::steps::database;
use crate::tests::world::World;
use crate::volume::job;
use weft_core::caller::Scope;
use weft_core::fixture::node_id;
use weft_core::transaction::Decision;
use weft_core::volume_jobs::{Planner, Replacement, backup, restore};
use weft_proto::object::{
    Content, JobEvent, NodeState, RemovedCopy, RemovedVolume, SpareCopy, SpareRole, VolumeJob,
};
use weft_proto::spec::{Availability, MountSource};
use weft_proto::{VolumeJobId, wire};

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

/// Gives n2 a spare copy of this moment, and returns its time.
fn add_spare(world: &mut World, role: SpareRole) -> String {
    let at = world.now();
    let spare = SpareCopy { volume: "db".to_owned(), role, at, bytes: 1, data: None };
    world.edit_node(2, |node| node.description.data.spares.push(spare));
    at.rfc3339()
}

#[test]
fn the_copy_that_a_move_has_left_is_advised_before_an_older_backup() {
    let mut world = with_backup();
    let at = add_spare(&mut world, SpareRole::Retired);
    world.power(1, NodeState::Down);
    let expected = [
        "weft volume restore db --from-node n2 --force",
        "weft volume restore db --newest --force",
        "weft volume use db NODE --empty",
    ];
    assert_eq!(commands(&mut world), expected);
    assert!(message(&mut world).contains(&format!("retired copy from {at}")));
}

#[test]
fn a_restore_after_the_death_of_a_node_asks_before_it_passes_any_newer_copy_over() {
    for role in [SpareRole::Retired, SpareRole::Diverged] {
        let mut world = with_backup();
        let at = add_spare(&mut world, role);
        world.power(1, NodeState::Down);
        let names = ["db".to_owned()];
        let wanted = Replacement { names: &names, force: true, ..Replacement::default() };
        let error = world.start(|it| restore(it, wanted, None)).unwrap_err().to_string();
        assert!(error.contains("--from-node n2 --force") && error.contains(&at), "{error}");
        world.start(|it| restore(it, Replacement { newest: true, ..wanted }, None)).unwrap();
    }
}

#[test]
fn a_restore_asks_before_it_passes_over_a_node_that_may_have_written_since_its_report() {
    let mut world = with_backup();
    world.report_empty_but_in_use();
    world.power(1, NodeState::Down);
    let names = ["db".to_owned()];
    let wanted = Replacement { names: &names, ..Replacement::default() };
    let error = world.start(|it| restore(it, wanted, None)).unwrap_err().to_string();
    assert!(error.contains("--force"), "{error}");
    world.start(|it| restore(it, Replacement { force: true, ..wanted }, None)).unwrap();
}

fn ask_to_restore(
    world: &World,
    options: wire::StartVolumeJobRequest,
) -> Result<Decision<VolumeJob>, ApiError> {
    let (action, volumes) = ("restore".to_owned(), vec!["db".to_owned()]);
    let request = wire::StartVolumeJobRequest { action, volumes, ..options };
    let view = world.view();
    let planner =
        Planner { state: &view, id: VolumeJobId::from_entropy(u128::MAX), now: world.now() };
    job::start(planner, &Scope::Root, node_id(3), &request)
}

#[test]
fn a_restore_asks_before_it_passes_the_newer_data_of_a_removed_volume_over() {
    let mut world = with_backup();
    let at = world.now();
    let volume = RemovedVolume::of(world.view().volume_named("db").unwrap(), at);
    let reference = volume.reference();
    world.edit_node(1, |node| node.description.data.removed.push(RemovedCopy { volume, at }));

    let error = ask_to_restore(&world, Default::default()).unwrap_err().to_string();
    assert!(error.contains(&format!("weft volume restore {reference}")), "{error}");
    let newest = wire::StartVolumeJobRequest { newest: true, ..Default::default() };
    ask_to_restore(&world, newest).unwrap();
}

#[test]
fn a_dry_run_of_a_restore_names_its_backup_and_changes_nothing() {
    let mut world = with_backup();
    let dry_run = || wire::StartVolumeJobRequest { dry_run: true, ..Default::default() };
    let Decision { changes, outcome: job } = ask_to_restore(&world, dry_run()).unwrap();
    let view = world.view();
    let backup = &view.backup_repository(job.target.unwrap(), Some("db")).unwrap().backups[0];
    assert!(changes.is_empty());
    assert_eq!((job.volumes[0].at, job.to), (Some(backup.at), Some(node_id(1))));

    let too_early = wire::StartVolumeJobRequest { at_ms: 1, ..dry_run() };
    let error = ask_to_restore(&world, too_early).unwrap_err().to_string();
    assert!(error.contains("no backup that old"), "{error}");
    world.power(1, NodeState::Down);
    let error = ask_to_restore(&world, dry_run()).unwrap_err().to_string();
    assert!(error.contains("--force"), "{error}");
}
