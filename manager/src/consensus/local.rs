//! Proposes and reads through this manager's own Raft node while it is the leader.

use crate::consensus::batcher::{BatchSender, Batcher, batcher};
use crate::consensus::retry::{Attempt, Logged};
use std::time::Duration;
use weft_proto::convert::{decode_results, encode_entry};
use weft_raft::RaftNode;

/// Merges the batches of all managers on the leader.
pub(super) struct LocalLog {
    proposals: Batcher<Logged>,
    reads: Batcher<u64>,
}

/// Runs the background part of a [`LocalLog`].
pub(super) struct LocalWork {
    raft: RaftNode,
    proposals: BatchSender<Logged>,
    reads: BatchSender<u64>,
}

impl LocalWork {
    pub(super) async fn run(self) {
        let LocalWork { raft, proposals, reads } = self;
        let send = |commands| write(raft.clone(), commands);
        let confirm =
            || async { raft.read_index().await.map_or_else(Attempt::from, Attempt::Done) };
        tokio::join!(proposals.run(send), reads.run_rounds(confirm));
    }
}

impl LocalLog {
    pub(super) fn new(raft: RaftNode) -> (LocalLog, LocalWork) {
        // Each manager has waited for its callers already.
        let (proposals, proposal_sender) = batcher(Duration::ZERO);
        let (reads, read_sender) = batcher(Duration::ZERO);
        let work = LocalWork { raft, proposals: proposal_sender, reads: read_sender };
        (LocalLog { proposals, reads }, work)
    }

    /// Appends commands, each with an outcome of its own.
    pub(super) async fn propose_all(&self, commands: Vec<Vec<u8>>) -> Vec<Attempt<Logged>> {
        self.proposals.send_all(commands).await
    }

    /// Returns the read index for a read that starts now. One round of heartbeats confirms
    /// leadership for all reads that arrived before it.
    pub(super) async fn read_index(&self) -> Attempt<u64> {
        self.reads.next_round().await
    }
}

/// Writes a batch of commands as one log entry.
async fn write(raft: RaftNode, commands: Vec<Vec<u8>>) -> Vec<Attempt<Logged>> {
    let count = commands.len();
    let (index, result) = match raft.propose(encode_entry(commands)).await {
        Ok(applied) => (applied.index, applied.response),
        // A failure applies to every command.
        Err(error) => return vec![error.into(); count],
    };
    if count == 1 {
        return vec![Attempt::Done(Logged { index, result })];
    }
    match decode_results(&result) {
        Ok(results) if results.len() == count => {
            results.into_iter().map(|result| Attempt::Done(Logged { index, result })).collect()
        }
        Ok(_) | Err(_) => vec![Attempt::Retry("unexpected result".to_owned()); count],
    }
}
