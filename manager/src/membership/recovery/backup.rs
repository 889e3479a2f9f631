//! Takes a backup of the state. The file format is in [`weft_proto::backup`].

use weft_commands::user::oidc::grants;
use weft_core::store::State;
use weft_proto::backup::Backup;
use weft_proto::time::Timestamp;

/// Creates a backup of a state; `None` if it has no cluster.
pub fn create_backup(state: &State, taken_at: Timestamp, release: &str) -> Option<Backup> {
    let mut snapshot = state.to_snapshot();
    // Only needed for retries of commands in flight, which a restored cluster never sees.
    snapshot.recent = Vec::new();
    snapshot.parts = Vec::new();
    grants::leave_out_of_backup(state, &mut snapshot.objects);
    Some(Backup { cluster: state.cluster()?.id, taken_at, release: release.to_owned(), snapshot })
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::{cluster, node, state};
    use weft_proto::backup::BackupError;

    fn backup() -> Backup {
        let state = state(vec![cluster().into(), node(1).into()]);
        create_backup(&state, Timestamp::from_millis(7), "0.1.0").unwrap()
    }

    #[test]
    fn backup_round_trips() {
        let backup = backup();
        let read = Backup::decode(&backup.encode()).unwrap();
        assert_eq!(read, backup);
        assert_eq!(State::from_snapshot(read.snapshot).nodes().count(), 1);
    }

    #[test]
    fn truncated_or_modified_backup_is_rejected_and_truncation_is_named() {
        let whole = backup().encode();
        for at in 0..whole.len() {
            let cut = Backup::decode(&whole[..at]).unwrap_err();
            assert!(matches!(cut, BackupError::Short { .. }), "cut at {at}: {cut}");
            let mut flipped = whole.clone();
            flipped[at] ^= 1;
            assert!(Backup::decode(&flipped).is_err(), "flipped at {at}");
        }
        let longer = [whole.as_slice(), b"x"].concat();
        assert!(matches!(Backup::decode(&longer), Err(BackupError::Checksum)));
    }

    #[test]
    fn other_files_and_other_versions_are_refused_by_name() {
        let foreign = Backup::decode(b"#!/bin/sh and so on").unwrap_err();
        assert!(matches!(foreign, BackupError::Foreign));
        let mut newer = backup().encode();
        newer["weftbak".len()] = b'4';
        let newer = Backup::decode(&newer).unwrap_err().to_string();
        assert!(newer.contains("'4'") && newer.contains("'3'"), "{newer}");
    }
}
