//! Proposes and reads through this manager's own Raft node while it is the leader.

use crate::consensus::batcher::{BatchSender, ProposalBatcher, batcher};
use crate::consensus::read_index_batcher::ReadIndexBatcher;
use crate::consensus::retry::{Attempt, Logged};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use weft_proto::convert::{decode_results, encode_entry};
use weft_raft::RaftNode;

/// Accepts proposals and reads on the leader, both local and forwarded ones. Clones share
/// everything.
#[derive(Clone)]
pub(super) struct LocalLog {
    raft: RaftNode,
    batcher: ProposalBatcher,
    reads: Arc<ReadIndexBatcher<Attempt<u64>>>,
    /// Callers that wait for commands.
    in_flight: Arc<AtomicUsize>,
}

/// Runs the background part of a [`LocalLog`].
pub(super) struct LocalWork {
    raft: RaftNode,
    batches: BatchSender,
}

impl LocalWork {
    pub(super) async fn run(self) {
        let raft = self.raft;
        let send = |commands| write(raft.clone(), commands);
        self.batches.run(send).await;
    }
}

/// Counts a caller for as long as it waits.
struct InFlight<'a>(&'a AtomicUsize);

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl LocalLog {
    pub(super) fn new(raft: RaftNode) -> (LocalLog, LocalWork) {
        let (batcher, batches) = batcher();
        let log = LocalLog {
            raft: raft.clone(),
            batcher,
            reads: Arc::default(),
            in_flight: Arc::default(),
        };
        (log, LocalWork { raft, batches })
    }

    /// Appends a command: immediately if no other is in flight, else batched into one log entry.
    pub(super) async fn propose(&self, command: Vec<u8>) -> Attempt<Logged> {
        let alone = self.in_flight.fetch_add(1, Ordering::Relaxed) == 0;
        let _counted = InFlight(&self.in_flight);
        if alone {
            // Avoids the hop to another task, which is a large part of a single caller's latency.
            return write_one(&self.raft, command).await;
        }
        self.batcher.send(command).await
    }

    /// Appends commands, each with an outcome of its own.
    pub(super) async fn propose_all(&self, commands: Vec<Vec<u8>>) -> Vec<Attempt<Logged>> {
        match <[_; 1]>::try_from(commands) {
            Ok([only]) => vec![self.propose(only).await],
            Err(commands) => {
                self.in_flight.fetch_add(1, Ordering::Relaxed);
                let _counted = InFlight(&self.in_flight);
                self.batcher.send_all(commands).await
            }
        }
    }

    /// Returns the read index for a read that starts now. One round of heartbeats confirms
    /// leadership for all reads that arrived before it.
    pub(super) async fn read_index(&self) -> Attempt<u64> {
        let raft = self.raft.clone();
        let ask = move || async move {
            match raft.read_index().await {
                Ok(index) => Attempt::Done(index),
                Err(error) => error.into(),
            }
        };
        self.reads.read(ask).await
    }
}

async fn write_one(raft: &RaftNode, command: Vec<u8>) -> Attempt<Logged> {
    match raft.propose(command).await {
        Ok(applied) => Attempt::Done(Logged { index: applied.index, result: applied.response }),
        Err(error) => error.into(),
    }
}

/// Writes a batch of commands as one log entry.
async fn write(raft: RaftNode, commands: Vec<Vec<u8>>) -> Vec<Attempt<Logged>> {
    let count = commands.len();
    let outcome = write_one(&raft, encode_entry(commands)).await;
    let logged = match outcome {
        Attempt::Done(logged) if count > 1 => logged,
        // A failure applies to every command.
        other @ (Attempt::Done(_) | Attempt::Retry(_) | Attempt::Fail(_)) => {
            return vec![other; count];
        }
    };
    let index = logged.index;
    match decode_results(&logged.result) {
        Ok(results) if results.len() == count => {
            results.into_iter().map(|result| Attempt::Done(Logged { index, result })).collect()
        }
        Ok(_) | Err(_) => vec![Attempt::Retry("unexpected result".to_owned()); count],
    }
}
