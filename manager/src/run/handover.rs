//! Hands the leadership to another manager, so that the others need no election.

use weft_raft::RaftNode;

/// Chooses the voter that is furthest ahead. Does nothing on a follower.
pub(super) async fn transfer_leadership(raft: &RaftNode) {
    let status = raft.status().borrow().clone();
    if !status.is_leader {
        return;
    }
    let best = status
        .followers
        .iter()
        .filter(|(id, _)| status.voters.contains(id))
        .max_by_key(|(_, follower)| (follower.matched, follower.last_ack));
    if let Some((id, _)) = best
        && let Err(err) = raft.transfer_leader(*id).await
    {
        tracing::info!(%err, "leadership transfer failed");
    }
}
