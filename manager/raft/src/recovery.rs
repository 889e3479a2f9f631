//! Recovers a cluster that has permanently lost its quorum (disaster recovery).

use crate::config::RaftConfig;
use crate::data_dir::{OpenedDir, open_dir};
use crate::error::StartError;
use crate::log::engine::Op;
use crate::log::record_codec;
use crate::types::{
    Entry, LeaderId, LogId, Membership, Payload, Peer, SnapshotMeta, StoredMembership, Vote,
};
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::sync::Arc;

/// Makes the member of a stopped data directory the only member of its cluster, keeping all its
/// data.
///
/// Use this only when the quorum is permanently lost and no other member will ever return under the
/// old membership: a majority that is alive elsewhere would continue as a second cluster (split
/// brain). Entries that were not acknowledged by a majority become part of the state; entries that
/// only lost members had are lost. Then start the member as usual; it elects itself. Blocks on the
/// disk.
pub fn force_new_cluster(config: &RaftConfig) -> Result<(), StartError> {
    let OpenedDir { mut engine, loaded, snapshots } = open_dir(config)?;
    let in_snapshot = snapshots.current().and_then(|s| s.meta.last_log_id);
    let mut ops = Vec::new();
    if in_snapshot > loaded.last() {
        // The log ends before the snapshot: none of it is needed, and it must have no gap.
        ops.push(Op::Truncate { first: 0 });
        ops.extend(in_snapshot.iter().flat_map(record_codec::purge_ops));
    }
    let last = in_snapshot.max(loaded.last()).ok_or(StartError::NothingToRecover)?;
    let voted = loaded.vote.map_or(0, |vote| vote.leader_id.term);
    let leader_id =
        LeaderId { term: voted.max(last.leader_id.term) + 1, node_id: config.me.raft_id };
    let log_id = LogId { leader_id, index: last.index + 1 };
    let membership = sole_voter(config)?;
    let entry = Entry { log_id, payload: Payload::Membership(membership) };
    ops.push(record_codec::entry_op(&entry));
    ops.push(record_codec::committed_op(Some(&log_id)));
    ops.push(record_codec::vote_op(&Vote { leader_id, committed: true }));
    engine.commit(ops, true).map_err(|source| StartError::WriteLog { source })
}

/// Creates a cluster of this member alone, in a new data directory, from a backup: `state` is the
/// application's snapshot at entry `index`. Then start the member as usual; it elects itself. A
/// directory that a crash left half created is useless. Blocks on the disk.
pub fn new_cluster_with_state(
    config: &RaftConfig,
    index: u64,
    state: &[u8],
) -> Result<(), StartError> {
    let opened = open_dir(config)?;
    if opened.loaded.last().is_some() || opened.snapshots.current().is_some() {
        return Err(StartError::Recover { reason: "the directory is already in use".to_owned() });
    }
    let last = LogId { leader_id: LeaderId { term: 1, node_id: config.me.raft_id }, index };
    let meta = SnapshotMeta {
        last_log_id: Some(last),
        last_membership: StoredMembership::new(Some(last), sole_voter(config)?),
    };
    let written = || {
        let mut writer = opened.snapshots.begin(meta, Arc::default())?;
        writer.write_all(state)?;
        opened.snapshots.install(&writer.finish()?)
    };
    written().map_err(|source| StartError::OpenSnapshot { path: config.dir.clone(), source })?;
    // Unlocks the directory.
    drop(opened);
    force_new_cluster(config)
}

/// Returns the membership with this member alone.
fn sole_voter(config: &RaftConfig) -> Result<Membership, StartError> {
    let voters = vec![BTreeSet::from([config.me.raft_id])];
    let members = BTreeMap::from([(config.me.raft_id, Peer::from(config.me))]);
    Membership::new(voters, members).map_err(|e| StartError::Recover { reason: e.to_string() })
}
