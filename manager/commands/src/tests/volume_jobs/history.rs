//! Tests which backups are kept, taken and missed, and which schedules wait for each other.

use crate::tests::volume_jobs::backups::{backed_up, due_backup, problem, target};
use crate::tests::volume_jobs::steps::database;
use crate::tests::world::World;
use weft_core::fixture::node_id;
use weft_core::volume_jobs::{
    Answer, Replacement, Report, backup, relocate, restart, restore, verify,
};
use weft_proto::VolumeJobId;
use weft_proto::command::Change;
use weft_proto::object::{
    BackupRecord, BackupRepository, BackupTarget, Content, DataCopy, DataId, JobEvent, JobPhase,
    NodeState, Service, SpareCopy, SpareRole, TargetAccess, Task, Volume,
};
use weft_proto::spec::{DataSource, Mount, MountSource, VolumeSource};
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;

fn record(at: Timestamp, data: u64) -> BackupRecord {
    let snapshot = at.as_millis().to_string();
    BackupRecord { snapshot, at, data: DataId::known(data), ..BackupRecord::default() }
}

/// Has the job's node list its repositories, before it writes anything.
fn open(world: &mut World, id: VolumeJobId, backups: &[&[BackupRecord]]) -> Answer {
    let backups = backups.iter().map(|backups| backups.to_vec()).collect();
    let report = Report::of(world.job(id).worker().unwrap(), JobEvent::Progress);
    world.send(id, &Report { opened: true, backups, ..report })
}

/// Adds a backup of `data` to those that are `stored`, and deletes what the managers say.
fn back_up(world: &mut World, stored: &mut Vec<BackupRecord>, data: u64) -> VolumeJobId {
    world.wait(1);
    let id = world.start(|planner| backup(planner, "db", None)).unwrap();
    if !open(world, id, &[stored]).ended {
        stored.push(record(world.now(), data));
        let report =
            Report { backups: vec![stored.clone()], ..Report::of(node_id(1), JobEvent::Progress) };
        let expired = world.send(id, &Report { stored: Some(0), ..report }).expired;
        stored.retain(|backup| !expired.contains(&backup.snapshot));
        world.send(
            id,
            &Report { backups: vec![stored.clone()], ..Report::of(node_id(1), JobEvent::Done) },
        );
    }
    id
}

fn data_of(stored: &[BackupRecord]) -> Vec<u64> {
    stored.iter().map(|backup| DataId::number(backup.data)).collect()
}

fn change_target(world: &mut World, change: impl FnOnce(&mut BackupTarget)) {
    let mut known = BackupTarget::clone(world.view().backup_target(target().id).unwrap());
    change(&mut known);
    world.apply(vec![Change::update(known)]);
}

fn change_copy(world: &mut World, name: &str, change: impl FnOnce(&mut DataCopy)) {
    let source = DataSource::Volume(name.to_owned());
    world.edit_node(1, |node| change(node.description.data.copies.entry(source).or_default()));
}

fn label(world: &mut World, name: &str, labels: &[(&str, &str)]) {
    let mut volume = Volume::clone(world.view().volume_named(name).unwrap());
    volume
        .spec
        .labels
        .extend(labels.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
    world.apply(vec![Change::update(volume)]);
}

/// Gives the database a second volume with data, `log`.
fn add_log(world: &mut World, labels: &[(&str, &str)]) {
    let mut service = Service::clone(world.view().service(database().id).unwrap());
    let volume = VolumeSource { name: Some("log".to_owned()), ..VolumeSource::default() };
    let source = MountSource::Volume(volume);
    service.spec.task.mounts.push(Mount { target: "/log".to_owned(), read_only: false, source });
    world.apply(vec![Change::update(service)]);
    change_copy(world, "log", |copy| copy.content = Content::Data);
    label(world, "log", &[labels, &[("weft.backup.to", "offsite")]].concat());
}

#[test]
fn new_data_never_pushes_out_the_last_backup_of_former_data() {
    let (mut world, mut stored) = (backed_up(&[("weft.backup.keep", "1")]), Vec::new());
    for data in [1, 1, 2, 2, 2, 3] {
        change_copy(&mut world, "db", |copy| copy.data = DataId::known(data));
        back_up(&mut world, &mut stored, data);
    }
    assert_eq!(data_of(&stored), [1, 2, 3]);
    assert_eq!(problem(&world), None, "nor is what has expired missed");
}

#[test]
fn a_backup_of_an_older_release_expires_only_if_the_volume_has_had_no_other_data() {
    for (choice, kept) in [(0, &[1][..]), (5, &[0, 1])] {
        let (mut world, mut stored) = (backed_up(&[("weft.backup.keep", "1")]), Vec::new());
        back_up(&mut world, &mut stored, 0);
        change_copy(&mut world, "db", |copy| (copy.data, copy.choice) = (DataId::known(1), choice));
        back_up(&mut world, &mut stored, 1);
        assert_eq!(data_of(&stored), kept);
    }
}

#[test]
fn nothing_expires_in_an_append_only_target_or_by_a_retention_that_cannot_be_read() {
    let (mut world, mut stored) = (backed_up(&[("weft.backup.keep", "1")]), Vec::new());
    change_target(&mut world, |target| target.append_only = true);
    back_up(&mut world, &mut stored, 1);
    back_up(&mut world, &mut stored, 1);
    assert_eq!(stored.len(), 2);
    change_target(&mut world, |target| target.append_only = false);
    let id = world.start(|planner| backup(planner, "db", None)).unwrap();
    label(&mut world, "db", &[("weft.backup.keep", "a week")]);
    let stored = (1..20).map(|at| record(Timestamp::from_millis(at), 1)).collect();
    let report = Report {
        stored: Some(0),
        backups: vec![stored],
        ..Report::of(node_id(1), JobEvent::Progress)
    };
    assert_eq!(world.send(id, &report), Answer::default());
}

#[test]
fn a_backup_that_has_vanished_is_missed_until_it_is_back() {
    let (mut world, mut stored) = (backed_up(&[]), Vec::new());
    back_up(&mut world, &mut stored, 1);
    back_up(&mut world, &mut stored, 1);
    let verified = |world: &mut World, stored: &[BackupRecord]| {
        let id = world.start(|planner| verify(planner, "db", None)).unwrap();
        open(world, id, &[stored]);
        world.send(
            id,
            &Report { backups: vec![stored.to_vec()], ..Report::of(node_id(1), JobEvent::Done) },
        );
        world.job(id).phase
    };
    for _ in 0..2 {
        assert_eq!(verified(&mut world, &stored[..1]), JobPhase::Failed);
        assert!(problem(&world).unwrap().contains("is missing from offsite"));
    }
    let names = ["db".to_owned()];
    let id = world
        .start(|it| restore(it, Replacement { names: &names, ..Replacement::default() }, None))
        .unwrap();
    assert!(open(&mut world, id, &[&stored[..1]]).ended);
    assert!(world.job(id).error.contains(&format!("--at {}", stored[0].at.rfc3339())));
    assert_eq!(verified(&mut world, &stored), JobPhase::Done);
    assert_eq!(problem(&world), None);
}

#[test]
fn a_cluster_that_finds_the_backup_of_another_writes_nothing_more() {
    // A cluster that was restored has a writer of its own, and a copy of a manager's disk has not.
    for is_restored in [true, false] {
        let (mut world, mut stored) = (backed_up(&[("weft.backup.keep", "1")]), Vec::new());
        back_up(&mut world, &mut stored, 1);
        world.wait(1);
        stored.push(BackupRecord {
            writer: is_restored.then_some(world.now()),
            ..record(world.now(), 1)
        });
        let id = back_up(&mut world, &mut stored, 1);
        assert_eq!((world.job(id).phase, stored.len()), (JobPhase::Failed, 2));
        assert_eq!(
            world.view().backup_target(target().id).unwrap().access,
            TargetAccess::Unconfirmed
        );
        assert!(world.start(|planner| backup(planner, "db", None)).is_err());
    }
}

#[test]
fn a_backup_whose_report_was_lost_is_not_taken_for_another_clusters() {
    let (mut world, mut stored) = (backed_up(&[]), Vec::new());
    back_up(&mut world, &mut stored, 1);
    let id = world.start(|planner| backup(planner, "db", None)).unwrap();
    open(&mut world, id, &[&stored]);
    stored.push(record(world.now(), 1));
    assert!(!open(&mut world, id, &[&stored]).ended, "its daemon has restarted");
    stored.push(record(world.now().after(std::time::Duration::from_secs(1)), 1));
    world.cancel(id);
    let id = back_up(&mut world, &mut stored, 1);
    assert_eq!(world.job(id).phase, JobPhase::Done);
}

#[test]
fn a_restore_of_several_volumes_asks_before_it_passes_a_newer_backup_or_a_common_instant_over() {
    let mut world = backed_up(&[]);
    let times = |times: [i64; 2]| times.map(|at| record(Timestamp::from_millis(at), 1));
    let (a, b) = (times([10, 40]), times([10, 20]));
    for (id, volume) in [(1, "a"), (2, "b")] {
        let id = weft_proto::BackupRepositoryId::from_entropy(id);
        // The catalog is behind.
        let backups = a[..1].to_vec();
        world.apply(vec![Change::create(BackupRepository {
            backups,
            ..BackupRepository::new(id, target().id, Some(volume))
        })]);
    }
    let names = ["a", "b"].map(str::to_owned);
    for (at, newest, taken) in
        [(None, false, &[][..]), (None, true, &[40, 20]), (Some(10), false, &[10, 10])]
    {
        let at = at.map(Timestamp::from_millis);
        let wanted = Replacement { names: &names, at, newest, ..Replacement::default() };
        let id = world.start(|planner| restore(planner, wanted, None)).unwrap();
        let answer = open(&mut world, id, &[&a, &b]);
        assert_eq!(Vec::from_iter(answer.restore_at.iter().map(|at| at.as_millis())), taken);
        if answer.ended {
            assert!(
                world
                    .job(id)
                    .error
                    .contains("--newest to take them, or --at 1970-01-01T00:00:00.010Z")
            );
        } else {
            world.cancel(id);
        }
    }
}

#[test]
fn a_restore_of_data_that_is_out_of_reach_asks_before_it_passes_a_newer_standby_over() {
    let mut world = backed_up(&[("weft.standby", "6h")]);
    back_up(&mut world, &mut Vec::new(), 1);
    world.wait(1);
    let (volume, at) = ("db".to_owned(), world.now());
    let spare = SpareCopy { volume, role: SpareRole::Standby, at, bytes: 1, data: None };
    world.edit_node(2, |node| node.description.data.spares.push(spare));
    let names = ["db".to_owned()];
    let wanted = Replacement { names: &names, force: true, ..Replacement::default() };
    let id = world.start(|planner| restore(planner, wanted, None)).unwrap();
    world.cancel(id);

    world.power(1, NodeState::Down);
    let error = world.start(|planner| restore(planner, wanted, None)).unwrap_err();
    assert!(error.to_string().contains("`weft volume promote db --force`"), "{error}");
    world.start(|planner| restore(planner, Replacement { newest: true, ..wanted }, None)).unwrap();

    let loss = weft_core::volumes::without_node(&world.view(), node_id(2));
    assert_eq!(loss.spares, ["standby copy of volume db"]);
}

#[test]
fn a_scheduled_backup_takes_along_only_the_volumes_whose_own_schedule_asks_for_it() {
    for (labels, together) in [
        (&[("weft.backup.schedule", "@hourly")][..], true),
        (&[("weft.backup.schedule", "@weekly")], false),
        (&[("weft.backup.schedule", "manual")], true),
        (&[("weft.backup.schedule", "manual"), ("weft.backup.keep", "2")], false),
        (&[("weft.backup.schedule", "@hourly"), ("weft.backup.dump", "dump")], false),
    ] {
        let mut world = backed_up(&[("weft.backup.schedule", "@hourly")]);
        add_log(&mut world, labels);
        world.wait(30);
        let id = world.start(|planner| backup(planner, "db", None)).unwrap();
        let backups = vec![vec![record(world.now(), 0)]; 2];
        world.send(id, &Report { backups, ..Report::of(node_id(1), JobEvent::Done) });
        world.wait(60);
        let id = due_backup(&mut world).unwrap();
        assert_eq!(world.job(id).volumes.len() == 2, together, "{labels:?}");
    }
}

#[test]
fn a_backup_that_hangs_stops_no_other_on_its_node() {
    let mut world = backed_up(&[("weft.backup.dump", "sleep infinity")]);
    let hanging = due_backup(&mut world).unwrap();
    add_log(&mut world, &[]);
    assert_eq!(due_backup(&mut world), None, "they take turns");
    world.wait(2);
    let other = due_backup(&mut world).unwrap();
    assert!(world.job(other).has("log") && world.job(hanging).is_active());
}

#[test]
fn the_first_backup_of_a_new_volume_is_repeated_once_its_program_has_set_it_up() {
    let mut world = backed_up(&[]);
    for (minutes, is_due) in [(0, true), (9, false), (2, true), (600, false)] {
        world.wait(minutes);
        let due = due_backup(&mut world);
        assert_eq!(due.is_some(), is_due, "after {minutes} more minutes");
        due.into_iter().for_each(|id| _ = world.report(id, node_id(1), JobEvent::Done));
    }
}

#[test]
fn a_volume_that_has_gone_back_to_an_earlier_backup_is_backed_up_again_soon() {
    let mut world = backed_up(&[]);
    let mut stored = Vec::new();
    change_copy(&mut world, "db", |copy| copy.data = DataId::known(1));
    back_up(&mut world, &mut stored, 1);
    world.wait(60);
    back_up(&mut world, &mut stored, 1);
    world.wait(11);
    assert_eq!(due_backup(&mut world), None);

    change_copy(&mut world, "db", |copy| copy.data = DataId::known(2));
    let view = world.view();
    let mut repository =
        BackupRepository::clone(view.backup_repository(target().id, Some("db")).unwrap());
    repository.backups[0].restored_as = DataId::known(2);
    world.apply(vec![Change::update(repository)]);
    assert!(due_backup(&mut world).is_some());
}

#[test]
fn the_default_target_gets_the_volumes_that_name_none_and_do_not_opt_out() {
    for (labels, is_due) in [(&[][..], true), (&[("weft.backup.schedule", "manual")], false)] {
        let mut world = World::for_jobs(vec![database()]);
        world.apply(vec![Change::create(target())]);
        label(&mut world, "db", labels);
        assert_eq!(due_backup(&mut world), None);
        change_target(&mut world, |target| target.is_default = true);
        assert_eq!(due_backup(&mut world).is_some(), is_due);
    }
}

#[test]
fn a_move_is_not_over_before_its_task_is_ready() {
    let mut world = World::for_jobs(vec![database()]);
    let id = world.start(|planner| relocate(planner, "db", None, Some(node_id(2)))).unwrap();
    world.report(id, node_id(1), JobEvent::Ready);
    world.advance(id);
    world.report(id, node_id(1), JobEvent::Captured);
    world.install(id);
    world.advance(id);
    let (view, job) = (world.view(), world.job(id));
    assert_eq!(job.phase, JobPhase::Done);
    let running = view.tasks().find(|task| task.status.state == TaskState::Running).unwrap();
    let with = |state: TaskState| {
        let mut task = Task::clone(running);
        (task.status.state, task.status.at) =
            (state, job.since.after(std::time::Duration::from_secs(2)));
        let mut snapshot = view.to_snapshot();
        snapshot
            .objects
            .retain(|object| object.key() != weft_proto::object::ObjectKey::Task(task.id));
        snapshot.objects.push(task.into());
        restart(&weft_core::store::State::from_snapshot(snapshot), &job, world.now())
    };
    assert_eq!(with(TaskState::Starting).starting, ["svc1.1"]);
    assert_eq!(with(TaskState::Running).took.as_secs(), 2);
    assert!(with(TaskState::Failed).error.is_some());
}
