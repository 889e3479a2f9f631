//! Tests of the saved assignments.

use super::*;
use crate::fixture::{desired, routed, task};
use std::process::Command;
use weft_proto::SecretOrConfigId;
use weft_proto::assignment::SecretOrConfigRecord;
use weft_proto::object::Data;

fn save(db: &Db, desired: &Desired) {
    db.save(Arc::new(desired.clone())).unwrap();
}

/// Writes a new file instead of overwriting: ext4 syncs a file that is truncated and rewritten,
/// which takes milliseconds.
fn put(db: &Db, bytes: impl AsRef<[u8]>) {
    fs::remove_file(db.file()).unwrap();
    fs::write(db.file(), bytes).unwrap();
}

/// Returns a plain and a sealed database.
fn both(dir: &Path) -> [Db; 2] {
    let sealed = Db::new(&dir.join("sealed")).sealed_with(LocalKey::random().ok());
    [Db::new(&dir.join("plain")), sealed]
}

#[test]
fn what_was_saved_last_is_loaded() {
    let dir = tempfile::tempdir().unwrap();
    for db in both(dir.path()) {
        assert_eq!(db.load().unwrap(), None);
        save(&db, &desired(1, [task(1)]));
        save(&db, &desired(2, [task(1), task(2)]));
        save(&db, &desired(3, [task(2)]));
        save(&db, &desired(4, [task(2)]));
        assert_eq!(db.load().unwrap(), Some(desired(4, [task(2)])));
        db.remove().unwrap();
        assert_eq!(db.load().unwrap(), None);
        db.remove().unwrap();
        save(&db, &desired(5, [task(3)]));
        assert_eq!(db.load().unwrap(), Some(desired(5, [task(3)])));
    }
}

#[test]
fn http_routes_are_restored_without_a_manager() {
    let dir = tempfile::tempdir().unwrap();
    for db in both(dir.path()) {
        save(&db, &routed(1, "a.test"));
        save(&db, &routed(2, "b.test"));
        assert_eq!(db.load().unwrap(), Some(routed(2, "b.test")));
    }
}

#[test]
fn a_file_of_many_changes_stays_small() {
    let dir = tempfile::tempdir().unwrap();
    let db = Db::new(dir.path());
    for round in 1..100 {
        let now = desired(round.into(), (1..20).map(|n| task(20 * round + n)));
        save(&db, &now);
        let length = fs::metadata(db.file()).unwrap().len();
        assert!(length < 80_000, "{length}");
        assert_eq!(db.load().unwrap(), Some(now));
    }
}

#[test]
fn a_change_writes_only_a_delta() {
    let dir = tempfile::tempdir().unwrap();
    let db = Db::new(dir.path());
    let mut now = desired(1, (1..=1_000).map(task));
    save(&db, &now);
    let length = || fs::metadata(db.file()).unwrap().len();
    let before = length();
    now.tasks.remove(&task(7).id);
    now.tasks.insert(task(1_001).id, task(1_001));
    save(&db, &now);
    assert!(before > 100_000, "{before}");
    assert!((1..1_000).contains(&(length() - before)));
    assert_eq!(db.load().unwrap(), Some(now));
}

#[test]
fn a_sealed_file_needs_its_key_and_a_plain_file_does_not() {
    let dir = tempfile::tempdir().unwrap();
    let plain = Db::new(dir.path());
    save(&plain, &desired(1, [task(1)]));
    let db = plain.clone().sealed_with(LocalKey::random().ok());
    assert_eq!(db.load().unwrap(), Some(desired(1, [task(1)])));
    save(&db, &desired(2, [task(2)]));
    assert_eq!(db.load().unwrap(), Some(desired(2, [task(2)])));
    assert!(matches!(plain.load(), Err(DbError::Sealed { .. })));
    let other = plain.clone().sealed_with(LocalKey::random().ok());
    assert!(matches!(other.load(), Err(DbError::Damaged { .. })));
}

/// Saves three revisions, and returns the file after each.
fn three(db: &Db) -> ([Desired; 3], [Vec<u8>; 3]) {
    let states = [desired(1, [task(1)]), desired(2, [task(1), task(2)]), desired(3, [task(2)])];
    let files = states.each_ref().map(|state| {
        save(db, state);
        fs::read(db.file()).unwrap()
    });
    (states, files)
}

#[test]
fn a_crash_at_any_byte_leaves_the_state_before_or_after_a_change() {
    let dir = tempfile::tempdir().unwrap();
    for db in both(dir.path()) {
        let (states, files) = three(&db);
        let whole = &files[2];
        for (before, state) in [(0, &states[0]), (1, &states[1])] {
            let (from, to) = (files[before].len(), files[before + 1].len());
            assert_eq!(whole[..from], files[before], "it is only appended to");
            for end in from..to {
                put(&db, &whole[..end]);
                assert_eq!(db.load().unwrap().as_ref(), Some(state), "cut at {end}");
                // The file length reached the disk, but the data did not.
                let mut blank = whole[..end].to_vec();
                blank[from..].fill(0);
                put(&db, &blank);
                assert_eq!(db.load().unwrap().as_ref(), Some(state), "blank to {end}");
            }
        }
        // The file is renamed into place only once its snapshot is complete.
        for end in 0..files[0].len() {
            put(&db, &whole[..end]);
            assert!(matches!(db.load(), Err(DbError::Damaged { .. })), "{end}");
        }
    }
}

#[test]
fn any_corrupt_byte_is_detected_and_the_next_save_repairs_the_file() {
    let dir = tempfile::tempdir().unwrap();
    for db in both(dir.path()) {
        let (states, files) = three(&db);
        for at in 0..files[2].len() {
            let mut flipped = files[2].clone();
            flipped[at] ^= 1;
            put(&db, &flipped);
            match db.load() {
                Err(DbError::Damaged { .. } | DbError::Sealed { .. }) => {}
                // Looks like a crash while the last change was written.
                Ok(Some(state)) => {
                    assert!(at >= files[1].len(), "flipped at {at}");
                    assert_eq!(state, states[1], "flipped at {at}");
                }
                other => panic!("flipped at {at}: {other:?}"),
            }
        }
        let started_anew = Db::new(db.dir.parent().unwrap()).sealed_with(db.key.clone());
        save(&started_anew, &states[0]);
        assert_eq!(started_anew.load().unwrap().as_ref(), Some(&states[0]));
    }
}

#[test]
fn a_missing_or_duplicate_frame_is_detected() {
    let dir = tempfile::tempdir().unwrap();
    for db in both(dir.path()) {
        let (_, [one, two, three]) = three(&db);
        let (second, third) = (&two[one.len()..], &three[two.len()..]);
        for changes in [[third, second], [second, second], [third, third]] {
            let bytes = [&one, changes[0], changes[1]].concat();
            put(&db, bytes);
            let loaded = db.load();
            let whole = matches!(&loaded, Ok(Some(state)) if state.revision == 2);
            assert!(whole || matches!(loaded, Err(DbError::Damaged { .. })));
        }
    }
}

#[test]
fn after_a_full_disk_everything_is_saved_again() {
    let dir = tempfile::tempdir().unwrap();
    let db = Db::new(dir.path());
    save(&db, &desired(1, [task(1)]));
    let full = OpenOptions::new().append(true).open("/dev/full").unwrap();
    db.writer.lock().as_mut().unwrap().file = full;
    let refused = db.save(Arc::new(desired(2, [task(2)])));
    assert!(matches!(refused, Err(DbError::Write { .. })));
    assert_eq!(db.load().unwrap(), Some(desired(1, [task(1)])));
    save(&db, &desired(3, [task(3)]));
    assert_eq!(db.load().unwrap(), Some(desired(3, [task(3)])));
}

#[test]
fn the_legacy_format_is_read_and_then_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let state = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/released/v1/worker.tar.gz");
    let mut tar = Command::new("tar");
    tar.args(["--no-same-owner", "-xzf", state, "-C"]).arg(dir.path());
    assert!(tar.status().unwrap().success());
    let key = fs::read_to_string(dir.path().join("agent.key")).unwrap();
    let db = Db::new(dir.path()).sealed_with(LocalKey::parse(&key));
    assert!(fs::read(db.file()).unwrap().starts_with(&legacy_format::SEALED));
    let mut known = db.load().unwrap().unwrap();
    let services = known.tasks.values().map(|task| task.service_name.to_string());
    assert!(services.collect::<Vec<_>>().contains(&"cache".to_owned()));
    known.revision += 1;
    save(&db, &known);
    assert!(fs::read(db.file()).unwrap().starts_with(&SEALED));
    assert_eq!(db.load().unwrap(), Some(known));
}

#[test]
fn the_plain_legacy_format_is_read_and_corruption_is_detected() {
    let dir = tempfile::tempdir().unwrap();
    let db = Db::new(dir.path());
    save(&db, &desired(1, []));
    let message = encode(desired(7, [task(1)]).to_snapshot());
    let checksum = crc32c::crc32c(&message).to_le_bytes();
    let file = [&legacy_format::PLAIN, &checksum[..], &message].concat();
    put(&db, &file);
    assert_eq!(db.load().unwrap(), Some(desired(7, [task(1)])));
    for at in 0..file.len() {
        put(&db, &file[..at]);
        assert!(db.load().is_err(), "cut at {at}");
        let mut flipped = file.clone();
        flipped[at] ^= 1;
        put(&db, flipped);
        assert!(db.load().is_err(), "flipped at {at}");
    }
}

#[test]
fn configs_are_saved_and_secrets_are_not() {
    let record = |n: u128, kind, data: &str| SecretOrConfigRecord {
        kind,
        id: SecretOrConfigId::from_entropy(n),
        version: 1,
        name: format!("m{n}").parse().unwrap(),
        template: false,
        data: Data::new(data.as_bytes().to_vec()),
    };
    let dir = tempfile::tempdir().unwrap();
    let db = Db::new(dir.path());
    let mut all = desired(1, [task(1)]);
    // In the snapshot first, then in a delta.
    for n in [1, 3] {
        for record in [
            record(n, SecretOrConfigKind::Secret, "hunter2"),
            record(n + 1, SecretOrConfigKind::Config, "listen 80"),
        ] {
            all.secrets_and_configs.insert((record.id, 1), record);
        }
        all.revision += 1;
        save(&db, &all);
        let bytes = fs::read(db.file()).unwrap();
        assert!(!bytes.windows(7).any(|part| part == b"hunter2"));
        let loaded = db.load().unwrap().unwrap();
        let mut configs = all.clone();
        configs.secrets_and_configs.retain(|_, record| record.kind == SecretOrConfigKind::Config);
        assert_eq!(loaded, configs);
    }
}
