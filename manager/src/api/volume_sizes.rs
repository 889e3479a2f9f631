//! Handles the RPC for the sizes of volumes, by asking the nodes that have them.

use crate::api::blocking::block_in_place_if_large;
use crate::api::control_service::{ControlService, RpcResult};
use futures::future::join_all;
use std::time::Duration;
use tokio::time::timeout;
use weft_commands::volume::sizes::{Reports, Wanted};
use weft_core::caller::Scope;
use weft_proto::{NodeId, wire};

/// How long a list waits for a node that has failed, but does not count as down yet. Nodes answer
/// with what they have measured before.
const LIST_TIMEOUT: Duration = Duration::from_secs(1);

/// Answers from this manager's replica: sizes are wanted most when a full disk has cost the quorum.
pub(super) async fn get(
    api: &ControlService,
    scope: &Scope,
    request: wire::GetVolumeSizesRequest,
) -> RpcResult<wire::GetVolumeSizesResponse> {
    let view = api.read(Some(wire::ReadOptions { stale: true, min_revision: 0 })).await?;
    let wanted = block_in_place_if_large(&view, || Wanted::find(&view, scope, &request))?;
    let now = api.now();
    let mut asked = Vec::new();
    for (node, query) in wanted.queries(&view) {
        asked.push(ask(api, node, query, now.as_millis()));
    }
    let reports: Reports = join_all(asked).await.into_iter().collect();
    Ok(wanted.join(&view, &reports, now))
}

async fn ask(
    api: &ControlService,
    node: NodeId,
    query: wire::VolumeSizeQuery,
    now_ms: i64,
) -> (NodeId, Result<wire::NodeVolumeSizes, &'static str>) {
    let Some(nodes) = &api.tracing else { return (node, Err("this manager cannot query nodes")) };
    let is_list = query.range_seconds == 0;
    let request = wire::NodeStatsRequest { volumes: Some(query), now_ms, ..Default::default() };
    let asked = nodes.stats(node, request);
    let stats =
        if is_list { timeout(LIST_TIMEOUT, asked).await.ok().flatten() } else { asked.await };
    let report = match stats {
        Some(stats) => stats.volumes.ok_or("the node or its manager runs an older release"),
        None => Err("the node did not respond"),
    };
    (node, report)
}
