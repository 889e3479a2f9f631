//! Finds the data keys that a data directory still needs, before old ones are dropped. Sealed data
//! starts with its key's number, so nothing has to be decrypted.

use crate::encryption::cipher::key_of;
use crate::log::frame::Found;
use crate::log::segment::Name;
use crate::log::{frame, segment};
use crate::records;
use crate::records::Kind;
use crate::snapshot::{CURRENT, MAGIC, PIECE_HEAD, TAIL, UNFINISHED, piece_checksum};
use std::collections::BTreeSet;
use std::path::Path;
use std::{fs, io};

/// Returns the numbers of the data keys that the log and the snapshot in `dir` are sealed with.
/// While the member runs, this includes at least those in use when the call started. Blocks on the
/// disk.
///
/// # Errors
/// A file cannot be read or is malformed, so the keys in use are unknown.
pub fn keys_in_use(dir: &Path) -> io::Result<BTreeSet<u32>> {
    let mut keys = BTreeSet::new();
    let wal = dir.join("wal");
    for entry in absent_is_empty(fs::read_dir(&wal))?.into_iter().flatten() {
        let name = entry?.file_name();
        let Some(name) = name.to_str() else { continue };
        if let Name::Segment(number) = segment::parse_name(name)
            && let Some(bytes) = absent_is_empty(fs::read(wal.join(name)))?
        {
            of_segment(number, &bytes, &mut keys)?;
        }
    }
    // Checked before the current snapshot: one that is being written replaces it later, and may
    // have been started with an old key.
    let snapshots = absent_is_empty(fs::read_dir(dir.join("snapshot")))?;
    for entry in snapshots.into_iter().flatten() {
        if entry?.file_name().to_string_lossy().ends_with(UNFINISHED) {
            let text = "a snapshot is being written";
            return Err(io::Error::new(io::ErrorKind::WouldBlock, text));
        }
    }
    if let Some(bytes) = absent_is_empty(fs::read(dir.join("snapshot").join(CURRENT)))? {
        of_snapshot(&bytes, &mut keys).ok_or_else(|| unknown("the snapshot"))?;
    }
    Ok(keys)
}

fn absent_is_empty<T>(read: io::Result<T>) -> io::Result<Option<T>> {
    match read {
        Ok(read) => Ok(Some(read)),
        // The running member may remove segments meanwhile.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

fn unknown(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("{what} is malformed"))
}

fn of_segment(number: u64, bytes: &[u8], keys: &mut BTreeSet<u32>) -> io::Result<()> {
    let (head, mut at) = segment::decode(number, bytes).map_err(io::Error::other)?;
    while let Found::Frame { sealed, body, next, .. } = frame::parse_at(head.segment_id, bytes, at)
    {
        if sealed {
            keys.insert(key_of(body).map_err(io::Error::other)?);
        }
        at = next;
    }
    Ok(())
}

fn of_snapshot(bytes: &[u8], keys: &mut BTreeSet<u32>) -> Option<()> {
    let tail = usize::try_from(TAIL).ok()?;
    let (rest, tail) = bytes.split_at_checked(bytes.len().checked_sub(tail)?)?;
    let (len, _) = tail.split_first_chunk::<4>()?;
    let len = usize::try_from(u32::from_le_bytes(*len)).ok()?;
    let (pieces, end) = rest.split_at_checked(rest.len().checked_sub(len)?)?;
    let (sealed, body) = records::unwrap(Kind::SnapshotEnd, 0, end).ok()?;
    if sealed {
        keys.insert(key_of(body).ok()?);
    }
    let mut pieces = pieces.strip_prefix(MAGIC.as_slice())?;
    for number in 0.. {
        if pieces.is_empty() {
            break;
        }
        let (head, rest) = pieces.split_first_chunk::<PIECE_HEAD>()?;
        let [a, b, c, d, e, f, g, h] = *head;
        let len = usize::try_from(u32::from_le_bytes([a, b, c, d])).ok()?;
        let (piece, rest) = rest.split_at_checked(len)?;
        if piece_checksum(number, piece) != u32::from_le_bytes([e, f, g, h]) {
            return None;
        }
        if sealed {
            keys.insert(key_of(piece).ok()?);
        }
        pieces = rest;
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::RaftConfig;
    use crate::encryption::cipher::{DataKey, DataKeys};
    use crate::encryption::seal::Sealing;
    use crate::member::{Member, RaftId};
    use crate::recovery::{force_new_cluster, new_cluster_with_state};
    use std::sync::Arc;
    use weft_proto::{ClusterId, NodeId};

    fn config(dir: &Path, sealing: u32, older: &[u32]) -> RaftConfig {
        let me = Member {
            raft_id: RaftId(1),
            node_id: NodeId::from_entropy(1),
            addr: ([127, 0, 0, 1], 2377).into(),
        };
        let key = |id: &u32| DataKey::new(*id, [u8::try_from(*id).unwrap(); 32]);
        let keys = DataKeys::new(key(&sealing), older.iter().map(key).collect());
        let mut config = RaftConfig::new(me, ClusterId::from_entropy(1), dir);
        config.sealing = Sealing::with(Arc::new(keys));
        config
    }

    #[test]
    fn the_keys_of_the_log_and_the_snapshot_are_found() {
        let dir = tempfile::tempdir().unwrap();
        let raft = dir.path().join("raft");
        assert_eq!(keys_in_use(&raft).unwrap(), [].into());
        new_cluster_with_state(&config(&raft, 1, &[]), 5, &[7; 600_000]).unwrap();
        assert_eq!(keys_in_use(&raft).unwrap(), [1].into());
        // Something is written with another key.
        force_new_cluster(&config(&raft, 2, &[1])).unwrap();
        assert_eq!(keys_in_use(&raft).unwrap(), [1, 2].into());
        assert!(force_new_cluster(&config(&raft, 2, &[])).is_err());
        // A snapshot alone counts as well.
        fs::remove_dir_all(raft.join("wal")).unwrap();
        assert_eq!(keys_in_use(&raft).unwrap(), [1].into());
    }

    #[test]
    fn an_unfinished_or_damaged_snapshot_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let raft = dir.path().join("raft");
        new_cluster_with_state(&config(&raft, 1, &[]), 5, b"state").unwrap();
        let unfinished = raft.join("snapshot/0.tmp");
        fs::write(&unfinished, b"begun").unwrap();
        assert!(keys_in_use(&raft).is_err());
        fs::remove_file(&unfinished).unwrap();
        let current = raft.join("snapshot/current");
        let whole = fs::read(&current).unwrap();
        for at in 0..whole.len() {
            let mut flipped = whole.clone();
            flipped[at] ^= 1;
            fs::write(&current, &flipped).unwrap();
            // The end marker does not depend on any key.
            let known = keys_in_use(&raft).is_ok();
            assert!(!known || at >= whole.len() - 8, "flipped at {at}");
        }
    }
}
