//! Replies to the leader's heartbeats, even while this member's disk is writing.
//!
//! openraft replies to a heartbeat once everything before it is on disk. If a sync takes longer
//! than a lease, a healthy leader would never be confirmed. But a heartbeat has nothing to write:
//! its reply only states that this member recognizes the leader, which is true as long as the
//! leader's vote is the last one on disk. A vote for a successor is granted only after it is
//! written, so no successor can have been elected with it before such a reply. Reads that wait for
//! the reply therefore miss nothing.

use crate::log::store::LogReader;
use crate::types::{Raft, TypeConfig};
use openraft::errors::RaftError;
use openraft::raft::{AppendEntriesRequest, AppendResult};
use std::pin::pin;
use std::time::Duration;
use tokio::time::timeout;

/// Time to wait for openraft's own reply, which also reports whether the log matches the leader's.
/// A third of the default heartbeat interval, and a quarter of the leader's reply timeout.
const ENGINE_REPLY_WAIT: Duration = Duration::from_millis(50);

/// Passes a heartbeat to openraft, which renews the leader's lease here, and replies to it.
pub(crate) async fn respond(
    raft: &Raft,
    log: &LogReader,
    heartbeat: AppendEntriesRequest<TypeConfig>,
) -> Result<AppendResult<TypeConfig>, RaftError<TypeConfig>> {
    let leader = heartbeat.vote;
    let mut reply = pin!(raft.append_entries(heartbeat));
    match timeout(ENGINE_REPLY_WAIT, reply.as_mut()).await {
        Ok(response) => response,
        // This reply claims nothing about the log, part of which may not be on disk yet.
        Err(_) if log.vote_and_last().0 == Some(leader) => Ok(Ok(None)),
        Err(_) => reply.await,
    }
}
