//! Handles the RPC for the use of resources, by asking every node.

use crate::api::blocking::block_in_place_if_large;
use crate::api::control_service::{ControlService, RpcResult};
use crate::api::stats;
use futures::future::join_all;
use std::collections::BTreeSet;
use weft_commands::lookup;
use weft_core::caller::Scope;
use weft_proto::object::{Node, NodeState};
use weft_proto::stats::{Range, history_end};
use weft_proto::{NodeId, wire};

/// Bytes that the reports of all nodes share: half of the largest message that clients accept.
const REPORTS_BYTES: u64 = 32 << 20;

pub(in crate::api) async fn get(
    api: &ControlService,
    scope: &Scope,
    request: wire::GetStatsRequest,
) -> RpcResult<wire::GetStatsResponse> {
    let view = api.read(request.read).await?;
    let mut named = BTreeSet::new();
    for target in &request.services {
        named.insert(lookup::service(&view, scope, target)?.id);
    }
    let now = api.now();
    let range = request.history.then(|| Range::covering(request.range_seconds));
    let mut query = wire::NodeStatsRequest {
        history: request.history,
        response_times: request.response_times,
        range_seconds: request.range_seconds,
        now_ms: now.as_millis(),
        service_ids: named.iter().map(ToString::to_string).collect(),
        max_bytes: REPORTS_BYTES / view.nodes().count().max(1) as u64,
        ..Default::default()
    };
    // Other stacks must not use up the space.
    if named.is_empty() && scope.only().is_some() {
        let own = view.services().filter(|service| scope.has(&service.spec.labels));
        query.service_ids.extend(own.map(|service| service.id.to_string()));
    }
    // Any node may route requests for a service, wherever its tasks run.
    let mut asked = Vec::new();
    for node in view.nodes() {
        asked.push(ask(api, node, query.clone()));
    }
    let reports: stats::Reports = join_all(asked).await.into_iter().collect();
    if request.response_times {
        let range = Range::covering(request.range_seconds);
        let sum = || stats::response_times::summarize(&view, scope, &named, &reports, range);
        let response = block_in_place_if_large(&view, sum);
        let (shown, end_ms) = (api.shown(&view), now.as_millis());
        return Ok(wire::GetStatsResponse { shown, end_ms, ..response });
    }
    let response =
        block_in_place_if_large(&view, || stats::summarize(&view, scope, &named, &reports, range));
    let end_ms = if request.history { history_end(now).as_millis() } else { 0 };
    Ok(wire::GetStatsResponse { shown: api.shown(&view), end_ms, ..response })
}

/// Returns a node's report, or why there is none.
pub(super) async fn ask(
    api: &ControlService,
    node: &Node,
    query: wire::NodeStatsRequest,
) -> (NodeId, Result<wire::NodeStats, &'static str>) {
    let report = match &api.tracing {
        _ if node.status.state != NodeState::Ready => Err("it is not ready"),
        Some(nodes) => nodes.stats(node.id, query).await.ok_or("it did not respond"),
        None => Err("this manager cannot query nodes"),
    };
    (node.id, report)
}
