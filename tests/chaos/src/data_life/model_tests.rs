//! Shows that the model finds each kind of loss, and accepts what a user has chosen.

use crate::data_life::choice;
use crate::data_life::model::{Model, Promise};
use crate::data_life::observation::{Backup, DiskCopy, Observation, Records, Task};

fn records(numbers: &[u32]) -> Records {
    numbers.iter().map(|number| format!("db-{number}")).collect()
}

/// The records of `db` in its task, in spare copies, and in backups from oldest to newest.
fn seen(task: Option<&[u32]>, spares: &[&[u32]], backups: &[&[u32]]) -> Observation {
    let task = task.map(|own| Task { volumes: [("db", records(own))].into(), ..Task::default() });
    let spare = |own: &&[u32]| DiskCopy {
        machine: "n2".to_owned(),
        volume: "db",
        is_spare: true,
        records: records(own),
    };
    let backup = |(at, own): (i64, &&[u32])| Backup {
        target: "near",
        volume: "db",
        id: at.to_string(),
        at,
        records: records(own),
    };
    Observation {
        tasks: task.into_iter().collect(),
        copies: spares.iter().map(spare).collect(),
        backups: (1..).zip(backups).map(backup).collect(),
    }
}

fn violated(before: Observation, command: &str, after: &Observation) -> Vec<Promise> {
    let mut model = Model::default();
    model.accept(before);
    choice::note(&mut model, &command.split_whitespace().collect::<Vec<_>>());
    model.check(after).iter().map(|violation| violation.promise).collect()
}

#[test]
fn the_last_copy_may_go_only_with_its_volume() {
    let (before, after) = (seen(None, &[&[1]], &[]), seen(None, &[], &[]));
    assert_eq!(violated(before.clone(), "node rm n3 --force", &after), [Promise::LastCopy]);
    assert_eq!(violated(before, "volume rm db", &after), []);
}

#[test]
fn retention_may_replace_a_backup_only_with_one_of_the_same_data() {
    let before = seen(None, &[], &[&[1]]);
    let (same, other) = (seen(None, &[], &[&[1, 2]]), seen(None, &[], &[&[2]]));
    assert_eq!(violated(before.clone(), "", &same), []);
    assert_eq!(violated(before.clone(), "volume rm db", &other), [Promise::LastBackup]);
    assert_eq!(violated(before, "backup rm db 1", &other), []);
}

#[test]
fn a_task_may_start_empty_only_if_the_user_says_so() {
    let (before, after) = (seen(Some(&[1]), &[], &[]), seen(Some(&[]), &[], &[]));
    assert_eq!(violated(before.clone(), "", &after), [Promise::RightData]);
    assert_eq!(violated(before, "volume use db n2 --empty", &after), []);
}

#[test]
fn a_restore_may_take_an_older_backup_only_with_a_time() {
    let backups: &[&[u32]] = &[&[1], &[1, 2]];
    let (before, after) = (seen(Some(&[1, 2, 3]), &[], backups), seen(Some(&[1]), &[], backups));
    assert_eq!(violated(before.clone(), "volume restore db", &after), [Promise::NewestBackup]);
    assert_eq!(violated(before, "volume restore db --at 1970-01-01T00:00:00.001Z", &after), []);
}
