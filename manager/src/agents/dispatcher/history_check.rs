//! Compares what an agent has followed with the cluster's history, before it gets any assignments.

use crate::agents::dispatcher::server::Shared;
use crate::consensus::propose::ProposeError;
use tokio::time::{sleep, timeout};
use tonic::Status;
use weft_commands::recovery::setback::{hold_cluster, hold_node};
use weft_core::membership::history::{self, Verdict, judge};
use weft_core::store::View;
use weft_proto::{NodeId, wire};

/// Heartbeat periods that a manager gets to catch up with an agent, which then tries another one.
const CATCH_UP_PERIODS: u32 = 2;

/// Checks whether an agent has followed a history that the cluster lacks. Its node, or the whole cluster,
/// is then on hold.
///
/// # Errors
/// This manager cannot tell, for lack of a quorum.
pub(super) async fn is_set_back(
    shared: &Shared,
    node: NodeId,
    workload: &wire::Workload,
) -> Result<bool, Status> {
    if judge(&shared.store.view(), workload) == Verdict::Follows {
        return Ok(false);
    }
    let mut fits = true;
    loop {
        // Most likely this manager merely lags behind.
        let view = catch_up(shared, workload).await?;
        let now = shared.clock.timestamp();
        let changes = match judge(&view, workload) {
            Verdict::Follows => return Ok(false),
            Verdict::SetBack if fits => {
                hold_cluster(&view, now, history::epoch_id(&*shared.entropy))
            }
            Verdict::SetBack | Verdict::NodeIsAhead => Vec::from_iter(hold_node(&view, node, now)),
        };
        if changes.is_empty() {
            return Ok(true);
        }
        match shared.proposer.propose(changes).await {
            Ok(_) => {
                tracing::warn!(%node, "the node has followed a state that the managers lack: were their disks put back?");
                return Ok(true);
            }
            Err(ProposeError::Conflict(_)) => sleep(shared.timings.gather).await,
            // With thousands of nodes, each is held when it connects.
            Err(ProposeError::TooLarge(_)) if fits => fits = false,
            Err(error) => return Err(Status::unavailable(error.to_string())),
        }
    }
}

async fn catch_up(shared: &Shared, workload: &wire::Workload) -> Result<View, Status> {
    let caught_up = async {
        let view = shared.proposer.fresh_view().await.ok()?;
        shared.store.wait_for(view.revision()).await;
        Some(view)
    };
    let view = timeout(shared.timings.heartbeat * CATCH_UP_PERIODS, caught_up).await;
    view.ok().flatten().ok_or_else(|| {
        Status::unavailable(format!(
            "this manager reaches no quorum, and lacks revision {} that the node has followed",
            workload.revision
        ))
    })
}
