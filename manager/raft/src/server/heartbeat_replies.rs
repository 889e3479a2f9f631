//! Answers the leader's heartbeats, also while this member's disk is writing.
//!
//! openraft answers a heartbeat once everything that came before it is on disk. Where a sync takes
//! longer than a lease, a leader that everybody follows would never be confirmed. A heartbeat has
//! nothing to write: its answer says that this member recognises the leader, and that is true as
//! long as the leader's vote is the last one on disk. A vote for a successor is answered after it
//! is written, so no successor can have been elected with it before such an answer. Reads that wait
//! for the answer therefore miss nothing.

use crate::log_store::LogReader;
use crate::types::{Raft, TypeConfig};
use openraft::errors::RaftError;
use openraft::raft::{AppendEntriesRequest, StreamAppendResult};
use std::pin::pin;
use std::time::Duration;
use tokio::time::timeout;

/// Time for openraft's own answer, which also says whether the log is as the leader knows it. Half
/// of the default interval between heartbeats, and a quarter of what leaders wait for an answer.
const AT_ONCE: Duration = Duration::from_millis(50);

/// Passes a heartbeat on to openraft, which renews the leader's lease here, and answers it.
pub(crate) async fn answer(
    raft: &Raft,
    log: &LogReader,
    heartbeat: AppendEntriesRequest<TypeConfig>,
) -> Result<StreamAppendResult<TypeConfig>, RaftError<TypeConfig>> {
    let (leader, matching) = (heartbeat.vote, heartbeat.prev_log_id);
    let mut answer = pin!(raft.append_entries(heartbeat));
    let answered = match timeout(AT_ONCE, answer.as_mut()).await {
        Ok(answered) => answered?,
        // Says nothing about the log, part of which may still be on its way to the disk.
        Err(_) if log.vote_and_last().0 == Some(leader) => return Ok(Ok(None)),
        Err(_) => answer.await?,
    };
    Ok(answered.into_stream_result(matching, matching))
}
