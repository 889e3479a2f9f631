//! Sends an agent its full state, to a limited number of agents at a time.

use crate::dispatcher::assignment::managers;
use crate::dispatcher::server::{OUTBOX, Shared};
use crate::dispatcher::session::{Outbound, assignments, welcome};
use crate::dispatcher::sync_state::AgentSyncState;
use crate::store::View;
use tokio::sync::watch;
use weft_proto::NodeId;

/// Sends the snapshot; `None` if the agent is gone. A limited number of sessions do this at a time,
/// each until its snapshot is on the wire: a thousand agents that connect at once (thundering herd)
/// are served in turn, in little memory, without timing out.
pub(super) async fn send_snapshot(
    shared: &Shared,
    node: NodeId,
    views: &mut watch::Receiver<View>,
    outbound: &Outbound,
) -> Option<AgentSyncState> {
    // First, so that the agent knows which managers there are.
    let managers = managers(&views.borrow());
    outbound.send(Ok(welcome(shared, &managers))).await.ok()?;
    let started = tokio::select! {
        started = shared.snapshot_permits.acquire() => started.ok()?,
        () = outbound.closed() => return None,
    };
    let known = shared.store.view().revision();
    let view = views.wait_for(|view| view.revision() >= known).await.ok()?.clone();
    let (sync_state, snapshot) =
        AgentSyncState::snapshot(node, view.clone(), &shared.delta_log.common(&view));
    outbound.send(Ok(assignments(&snapshot))).await.ok()?;
    // A slow agent must not block others for long.
    let sent = tokio::time::timeout(shared.timings.hello, outbound.reserve_many(OUTBOX));
    drop(sent.await);
    drop(started);
    Some(sync_state)
}
