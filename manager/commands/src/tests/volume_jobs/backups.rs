//! Tests schedules, orders and restores.

use crate::tests::volume_jobs::steps::database;
use crate::tests::world::World;
use std::num::NonZero;
use weft_core::fixture::{name, node_id};
use weft_core::store::State;
use weft_core::volume_jobs::{
    History, RestoreSource, backup, cluster_backup, due, orders, restore_everything,
};
use weft_proto::command::Change;
use weft_proto::object::{
    BackupLocation, BackupRepository, BackupTarget, JobEvent, JobKind, JobPhase, JobVolume,
    Service, Volume, VolumeJob,
};
use weft_proto::spec::{IGNORE_DATA_LABEL, Mode};
use weft_proto::{BackupTargetId, VolumeJobId};

/// A target on n2.
pub(super) fn target() -> BackupTarget {
    let (id, location) = (BackupTargetId::from_entropy(1), BackupLocation::Node(node_id(2)));
    BackupTarget {
        credentials: [("AWS_SECRET_ACCESS_KEY".to_owned(), "secret".into())].into(),
        ..BackupTarget::new(id, name("offsite"), location, "key".into())
    }
}

/// The database on n1, with backups to [`target`] and these further labels.
pub(super) fn backed_up(labels: &[(&str, &str)]) -> World {
    let mut world = World::for_jobs(vec![database()]);
    let mut volume = Volume::clone(world.view().volume_named("db").unwrap());
    for (key, value) in labels.iter().chain(&[("weft.backup.to", "offsite")]) {
        volume.spec.labels.insert((*key).to_owned(), (*value).to_owned());
    }
    world.apply(vec![Change::create(target()), Change::update(volume)]);
    world
}

/// Starts all jobs that are due, and returns the backup of the volume among them.
pub(super) fn due_backup(world: &mut World) -> Option<VolumeJobId> {
    let mut found = None;
    loop {
        let view = world.view();
        let id = VolumeJobId::from_entropy(view.revision().into());
        let Some(job) = due(&History::of(&view), id, world.now()) else { return found };
        found = found.or((job.kind == JobKind::Backup).then_some(id));
        world.apply(vec![Change::create(job)]);
    }
}

pub(super) fn problem(world: &World) -> Option<String> {
    let view = world.view();
    let history = History::of(&view);
    history.volume(view.volume_named("db").unwrap(), world.now()).backup_problem
}

fn set_paused(world: &mut World, paused: bool) {
    let known = BackupTarget::clone(world.view().backup_target(target().id).unwrap());
    world.apply(vec![Change::update(BackupTarget { paused, ..known })]);
}

#[test]
fn receivers_hear_of_a_backup_that_has_failed_or_is_overdue() {
    let is_reported = |world: &World| {
        let titles = weft_core::fixture::reported_titles(&world.view(), world.now());
        titles.iter().any(|title| title == "The backup of volume db is failing or overdue")
    };
    let mut world = backed_up(&[("weft.backup.schedule", "@hourly")]);
    let first = due_backup(&mut world).unwrap();
    world.report(first, node_id(1), JobEvent::Failed);
    assert!(is_reported(&world));
    world.wait(11);
    let second = due_backup(&mut world).unwrap();
    world.report(second, node_id(1), JobEvent::Done);
    assert!(!is_reported(&world));
    world.wait(180);
    assert!(is_reported(&world));
}

#[test]
fn a_backup_of_the_state_that_is_done_with_a_warning_is_a_problem() {
    let mut world = backed_up(&[]);
    let id = world.start(|planner| cluster_backup(planner, &target())).unwrap();
    let error = "it lacks 1 of the files of pushed images".to_owned();
    world.write(vec![Change::update(VolumeJob { phase: JobPhase::Done, error, ..world.job(id) })]);
    let why = History::of(&world.view()).target(&target(), world.now()).backup_problem.unwrap();
    assert!(why.ends_with("pushed images"), "{why}");
}

#[test]
fn a_backup_starts_at_once_is_retried_and_then_follows_its_schedule() {
    let mut world = backed_up(&[("weft.backup.schedule", "@hourly")]);
    let first = due_backup(&mut world).unwrap();
    world.report(first, node_id(1), JobEvent::Failed);
    assert!(problem(&world).unwrap().ends_with("failed: node n1: the disk is full"));
    world.wait(9);
    assert_eq!(due_backup(&mut world), None);
    world.wait(2);
    let second = due_backup(&mut world).unwrap();
    world.report(second, node_id(1), JobEvent::Done);
    assert_eq!(problem(&world), None);
    world.wait(48);
    assert_eq!(due_backup(&mut world), None);
    world.wait(2);
    assert!(due_backup(&mut world).is_some());
    assert_eq!(world.hosts(), [node_id(1)]);
}

/// Two replicas with their own copies of `db`, and a default target.
fn with_two_copies() -> World {
    let mut db = database();
    db.spec.mode = Mode::Replicated { replicas: 2 };
    db.spec.task.max_per_node = NonZero::new(1);
    let mut world = World::for_jobs(vec![db]);
    let default = BackupTarget { is_default: true, ..target() };
    world.apply(vec![Change::create(default)]);
    assert_eq!(world.current().len(), 2);
    world
}

#[test]
fn a_volume_that_the_default_target_cannot_back_up_is_a_problem_until_it_opts_out() {
    let mut world = with_two_copies();
    let why = problem(&world).unwrap();
    assert!(why.contains("has different data") && why.ends_with("schedule=manual"), "{why}");
    let mut volume = Volume::clone(world.view().volume_named("db").unwrap());
    volume.spec.labels.insert("weft.backup.schedule".to_owned(), "manual".to_owned());
    world.apply(vec![Change::update(volume)]);
    assert_eq!(problem(&world), None);
}

#[test]
fn the_copies_of_a_volume_that_is_no_data_are_no_problem() {
    let mut world = with_two_copies();
    let mut db = Service::clone(world.view().service(database().id).unwrap());
    db.spec.task.options.labels.insert(IGNORE_DATA_LABEL.to_owned(), "/data".to_owned());
    world.write(vec![Change::update(db)]);
    assert_eq!(problem(&world), None);
}

#[test]
fn an_empty_volume_that_has_had_backups_is_a_problem() {
    let mut world = backed_up(&[]);
    let id = due_backup(&mut world).unwrap();
    world.report(id, node_id(1), JobEvent::Done);
    world.delete_all_files();
    assert!(problem(&world).unwrap().starts_with("volume db gets no backup: it is empty now"));
    world.wait(25 * 60);
    assert_eq!(due_backup(&mut world), None);
    assert!(problem(&world).unwrap().contains("weft volume restore db"));
}

#[test]
fn a_volume_that_may_have_been_written_since_its_report_is_backed_up_on_request() {
    let mut world = backed_up(&[]);
    world.delete_all_files();
    assert!(world.start(|planner| backup(planner, "db", None)).is_err());
    world.report_empty_but_in_use();
    assert_eq!(due_backup(&mut world), None);
    let id = world.start(|planner| backup(planner, "db", None)).unwrap();
    assert_eq!(world.job(id).from, Some(node_id(1)));
}

#[test]
fn an_empty_volume_without_backups_or_without_a_schedule_is_no_problem() {
    let mut new = backed_up(&[]);
    new.delete_all_files();
    new.wait(25 * 60);
    assert_eq!(problem(&new), None);

    let mut manual = backed_up(&[("weft.backup.schedule", "manual")]);
    let id = manual.start(|planner| backup(planner, "db", None)).unwrap();
    manual.report(id, node_id(1), JobEvent::Done);
    manual.delete_all_files();
    assert_eq!(problem(&manual), None);
}

#[test]
fn a_failure_in_another_target_is_a_problem_until_any_backup_succeeds() {
    let mut world = backed_up(&[]);
    let id = BackupTargetId::from_entropy(2);
    world.apply(vec![Change::create(BackupTarget { id, name: name("other"), ..target() })]);
    let failed = world.start(|planner| backup(planner, "db", Some("other"))).unwrap();
    world.report(failed, node_id(1), JobEvent::Failed);
    assert!(problem(&world).is_some());
    world.wait(1);
    let next = due_backup(&mut world).unwrap();
    world.report(next, node_id(1), JobEvent::Done);
    assert_eq!(problem(&world), None);
}

#[test]
fn a_volume_is_not_backed_up_into_the_repository_of_another_stack() {
    let mut world = backed_up(&[]);
    let id = due_backup(&mut world).unwrap();
    world.report(id, node_id(1), JobEvent::Done);
    let view = world.view();
    let known = BackupRepository::clone(view.backup_repository(target().id, Some("db")).unwrap());
    world.apply(vec![Change::update(BackupRepository { stack: Some("shop".to_owned()), ..known })]);
    world.wait(25 * 60);
    assert_eq!(due_backup(&mut world), None);
    assert!(problem(&world).unwrap().contains("not in the same stack"));
}

#[test]
fn a_paused_target_gets_nothing_and_its_volumes_become_overdue() {
    let mut world = backed_up(&[]);
    set_paused(&mut world, true);
    world.wait(61);
    assert_eq!(due_backup(&mut world), None);
    assert_eq!(world.view().volume_jobs().count(), 0, "nor is the state backed up");
    assert!(problem(&world).unwrap().contains("overdue"));
    set_paused(&mut world, false);
    assert!(due_backup(&mut world).is_some());
}

#[test]
fn a_backup_by_a_stop_holds_the_task_only_until_its_copy_is_made() {
    let mut world = backed_up(&[("weft.copy", "stop")]);
    let id = world.start(|planner| backup(planner, "db", None)).unwrap();
    world.report(id, node_id(1), JobEvent::Ready);
    world.advance(id);
    world.wait(1);
    assert!(world.hosts().is_empty());
    world.report(id, node_id(1), JobEvent::Captured);
    assert_eq!(world.job(id).phase, JobPhase::Finishing);
    assert_eq!(world.hosts(), [node_id(1)]);
}

#[test]
fn only_the_node_that_runs_restic_gets_credentials_and_only_while_it_does() {
    let mut world = backed_up(&[]);
    let id = world.start(|planner| backup(planner, "db", None)).unwrap();
    let [worker, store, relay] = [1, 2, 3].map(|n| orders(&world.view(), node_id(n)));
    assert_eq!((worker[0].credentials.len(), worker[0].repositories.len()), (1, 1));
    assert_eq!(worker[0].repositories[0].password.len(), 64, "derived from the key");
    assert!(store[0].credentials.is_empty() && store[0].repositories[0].password.is_empty());
    assert_eq!(store[0].repositories[0].path, "volumes/db");
    assert!(relay.is_empty());
    assert!(!world.report(id, node_id(2), JobEvent::Done));
    world.report(id, node_id(1), JobEvent::Done);
    assert!(orders(&world.view(), node_id(1)).is_empty());
}

#[test]
fn a_restored_cluster_requires_its_volumes_and_reaches_its_target_as_it_was_told() {
    let world = backed_up(&[]);
    let source = RestoreSource {
        location: BackupLocation::Directory("/mnt/copy".to_owned()),
        credentials: [].into(),
        recovery_key: target().recovery_key,
        at: None,
    };
    let mut new_id = || VolumeJobId::from_entropy(1);
    let (snapshot, volumes) = restore_everything(&world.view(), &source, world.now(), &mut new_id);
    assert_eq!(volumes, ["db"]);
    let state = State::from_snapshot(snapshot);
    assert!(state.active_job("db").unwrap().holds_tasks());
    let target = state.backup_target(target().id).unwrap();
    assert_eq!(target.location, source.location);
    assert_eq!(state.tasks().count(), 0);
}

#[test]
fn a_required_restore_is_retried_and_holds_its_tasks_until_a_user_gives_up() {
    let mut world = World::for_jobs(Vec::new());
    let id = VolumeJobId::from_entropy(1);
    let job = VolumeJob {
        phase: JobPhase::Waiting,
        required: true,
        target: Some(target().id),
        ..VolumeJob::new(id, JobKind::Restore, vec![JobVolume::named("db")], world.now())
    };
    let backups = BackupRepository {
        backups: vec![Default::default()],
        ..BackupRepository::new(
            weft_proto::BackupRepositoryId::from_entropy(1),
            target().id,
            Some("db"),
        )
    };
    world.apply(vec![
        Change::create(target()),
        Change::create(backups),
        Change::create(job),
        Change::create(database()),
    ]);
    world.advance(id);
    let first = world.job(id).to.unwrap();
    world.report(id, first, JobEvent::Failed);
    world.advance(id);
    assert_eq!(world.job(id).phase, JobPhase::Waiting);
    world.wait(1);
    world.advance(id);
    assert_eq!(world.job(id).phase, JobPhase::Copying);
    assert_ne!(world.job(id).to, Some(first), "another node may have room");

    let view = world.view();
    let task = view.tasks().next().unwrap();
    assert!(task.node.is_none() && task.status.message.contains("weft volume cancel db"));
    world.cancel(id);
    assert_eq!(world.hosts().len(), 1);
}
