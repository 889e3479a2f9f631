//! Tests schedules, orders and restores.

use crate::fixture::{name, node_id};
use crate::store::State;
use crate::volume_jobs::cluster_restore::{RestoreSource, restore_everything};
use crate::volume_jobs::history::History;
use crate::volume_jobs::orders::orders;
use crate::volume_jobs::schedule::due;
use crate::volume_jobs::start::backup;
use crate::volume_jobs::tests::rig::{Rig, database};
use weft_proto::command::Change;
use weft_proto::object::{
    BackupLocation, BackupRepository, BackupTarget, JobEvent, JobKind, JobPhase, JobVolume, Volume,
    VolumeJob,
};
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
pub(super) fn backed_up(labels: &[(&str, &str)]) -> Rig {
    let mut rig = Rig::new(vec![database()]);
    let mut volume = Volume::clone(rig.view().volume_named("db").unwrap());
    for (key, value) in labels.iter().chain(&[("weft.backup.to", "offsite")]) {
        volume.spec.labels.insert((*key).to_owned(), (*value).to_owned());
    }
    rig.apply(vec![Change::create(target()), Change::update(volume)]);
    rig
}

/// Starts all jobs that are due, and returns the backup of the volume among them.
pub(super) fn due_backup(rig: &mut Rig) -> Option<VolumeJobId> {
    let mut found = None;
    loop {
        let view = rig.view();
        let id = VolumeJobId::from_entropy(view.revision().into());
        let Some(job) = due(&History::of(&view), id, rig.now) else { return found };
        found = found.or((job.kind == JobKind::Backup).then_some(id));
        rig.apply(vec![Change::create(job)]);
    }
}

pub(super) fn problem(rig: &Rig) -> Option<String> {
    let view = rig.view();
    let history = History::of(&view);
    history.volume(view.volume_named("db").unwrap(), rig.now).backup_problem
}

fn set_paused(rig: &mut Rig, paused: bool) {
    let known = BackupTarget::clone(rig.view().backup_target(target().id).unwrap());
    rig.apply(vec![Change::update(BackupTarget { paused, ..known })]);
}

#[test]
fn receivers_hear_of_a_backup_that_has_failed_or_is_overdue() {
    let is_reported = |rig: &Rig| {
        let titles = crate::problems::reported_titles(&rig.view(), rig.now);
        titles.iter().any(|title| title == "The backup of volume db is failing or overdue")
    };
    let mut rig = backed_up(&[("weft.backup.schedule", "@hourly")]);
    let first = due_backup(&mut rig).unwrap();
    rig.report(first, node_id(1), JobEvent::Failed);
    assert!(is_reported(&rig));
    rig.wait(11);
    let second = due_backup(&mut rig).unwrap();
    rig.report(second, node_id(1), JobEvent::Done);
    assert!(!is_reported(&rig));
    rig.wait(180);
    assert!(is_reported(&rig));
}

#[test]
fn a_backup_starts_at_once_is_retried_and_then_follows_its_schedule() {
    let mut rig = backed_up(&[("weft.backup.schedule", "@hourly")]);
    let first = due_backup(&mut rig).unwrap();
    rig.report(first, node_id(1), JobEvent::Failed);
    assert!(problem(&rig).unwrap().ends_with("failed: node n1: the disk is full"));
    rig.wait(9);
    assert_eq!(due_backup(&mut rig), None);
    rig.wait(2);
    let second = due_backup(&mut rig).unwrap();
    rig.report(second, node_id(1), JobEvent::Done);
    assert_eq!(problem(&rig), None);
    rig.wait(48);
    assert_eq!(due_backup(&mut rig), None);
    rig.wait(2);
    assert!(due_backup(&mut rig).is_some());
    assert_eq!(rig.running(), [node_id(1)]);
}

#[test]
fn an_empty_volume_that_has_had_backups_is_a_problem() {
    let mut rig = backed_up(&[]);
    let id = due_backup(&mut rig).unwrap();
    rig.report(id, node_id(1), JobEvent::Done);
    rig.delete_all_files();
    assert!(problem(&rig).unwrap().starts_with("volume db gets no backup: it is empty now"));
    rig.wait(25 * 60);
    assert_eq!(due_backup(&mut rig), None);
    assert!(problem(&rig).unwrap().contains("weft volume restore db"));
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
    let mut rig = backed_up(&[]);
    let id = BackupTargetId::from_entropy(2);
    rig.apply(vec![Change::create(BackupTarget { id, name: name("other"), ..target() })]);
    let failed = rig.start(|planner| backup(planner, "db", Some("other"))).unwrap();
    rig.report(failed, node_id(1), JobEvent::Failed);
    assert!(problem(&rig).is_some());
    rig.wait(1);
    let next = due_backup(&mut rig).unwrap();
    rig.report(next, node_id(1), JobEvent::Done);
    assert_eq!(problem(&rig), None);
}

#[test]
fn a_volume_is_not_backed_up_into_the_repository_of_another_stack() {
    let mut rig = backed_up(&[]);
    let id = due_backup(&mut rig).unwrap();
    rig.report(id, node_id(1), JobEvent::Done);
    let view = rig.view();
    let known = BackupRepository::clone(view.backup_repository(target().id, Some("db")).unwrap());
    rig.apply(vec![Change::update(BackupRepository { stack: Some("shop".to_owned()), ..known })]);
    rig.wait(25 * 60);
    assert_eq!(due_backup(&mut rig), None);
    assert!(problem(&rig).unwrap().contains("not in the same stack"));
}

#[test]
fn a_paused_target_gets_nothing_and_its_volumes_become_overdue() {
    let mut rig = backed_up(&[]);
    set_paused(&mut rig, true);
    rig.wait(61);
    assert_eq!(due_backup(&mut rig), None);
    assert_eq!(rig.view().volume_jobs().count(), 0, "nor is the state backed up");
    assert!(problem(&rig).unwrap().contains("overdue"));
    set_paused(&mut rig, false);
    assert!(due_backup(&mut rig).is_some());
}

#[test]
fn a_backup_by_a_stop_holds_the_task_only_until_its_copy_is_made() {
    let mut rig = backed_up(&[("weft.copy", "stop")]);
    let id = rig.start(|planner| backup(planner, "db", None)).unwrap();
    rig.report(id, node_id(1), JobEvent::Ready);
    rig.advance(id);
    rig.wait(1);
    assert!(rig.running().is_empty());
    rig.report(id, node_id(1), JobEvent::Captured);
    assert_eq!(rig.job(id).phase, JobPhase::Finishing);
    assert_eq!(rig.running(), [node_id(1)]);
}

#[test]
fn only_the_node_that_runs_restic_gets_credentials_and_only_while_it_does() {
    let mut rig = backed_up(&[]);
    let id = rig.start(|planner| backup(planner, "db", None)).unwrap();
    let [worker, store, relay] = [1, 2, 3].map(|n| orders(&rig.view(), node_id(n)));
    assert_eq!((worker[0].credentials.len(), worker[0].repositories.len()), (1, 1));
    assert_eq!(worker[0].repositories[0].password.len(), 64, "derived from the key");
    assert!(store[0].credentials.is_empty() && store[0].repositories[0].password.is_empty());
    assert_eq!(store[0].repositories[0].path, "volumes/db");
    assert!(relay.is_empty());
    assert!(!rig.report(id, node_id(2), JobEvent::Done));
    rig.report(id, node_id(1), JobEvent::Done);
    assert!(orders(&rig.view(), node_id(1)).is_empty());
}

#[test]
fn a_restored_cluster_requires_its_volumes_and_reaches_its_target_as_it_was_told() {
    let rig = backed_up(&[]);
    let source = RestoreSource {
        location: BackupLocation::Directory("/mnt/copy".to_owned()),
        credentials: [].into(),
        recovery_key: target().recovery_key,
        at: None,
    };
    let mut new_id = || VolumeJobId::from_entropy(1);
    let (snapshot, volumes) = restore_everything(&rig.view(), &source, rig.now, &mut new_id);
    assert_eq!(volumes, ["db"]);
    let state = State::from_snapshot(snapshot);
    assert!(state.active_job("db").unwrap().holds_tasks());
    let target = state.backup_target(target().id).unwrap();
    assert_eq!(target.location, source.location);
    assert_eq!(state.tasks().count(), 0);
}

#[test]
fn a_required_restore_is_retried_and_holds_its_tasks_until_a_user_gives_up() {
    let mut rig = Rig::new(Vec::new());
    let id = VolumeJobId::from_entropy(1);
    let job = VolumeJob {
        phase: JobPhase::Waiting,
        required: true,
        target: Some(target().id),
        ..VolumeJob::new(id, JobKind::Restore, vec![JobVolume::named("db")], rig.now)
    };
    let backups = BackupRepository {
        backups: vec![Default::default()],
        ..BackupRepository::new(
            weft_proto::BackupRepositoryId::from_entropy(1),
            target().id,
            Some("db"),
        )
    };
    rig.apply(vec![
        Change::create(target()),
        Change::create(backups),
        Change::create(job),
        Change::create(database()),
    ]);
    rig.advance(id);
    let first = rig.job(id).to.unwrap();
    rig.report(id, first, JobEvent::Failed);
    rig.advance(id);
    assert_eq!(rig.job(id).phase, JobPhase::Waiting);
    rig.wait(1);
    rig.advance(id);
    assert_eq!(rig.job(id).phase, JobPhase::Copying);
    assert_ne!(rig.job(id).to, Some(first), "another node may have room");

    let view = rig.view();
    let task = view.tasks().next().unwrap();
    assert!(task.node.is_none() && task.status.message.contains("weft volume cancel db"));
    rig.cancel(id);
    assert_eq!(rig.running().len(), 1);
}
