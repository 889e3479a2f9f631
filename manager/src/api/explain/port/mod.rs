//! Diagnoses a connection from outside to a published port: compares what the managers know with
//! the kernel state of the entry node and of the tasks' nodes.

mod diagnose;
mod published;
mod router;
#[cfg(test)]
mod tests;

use crate::api::control_service::{ControlService, RpcResult};
use crate::api::explain::backends::Backend;
use crate::api::explain::preference::leave_out_far;
use diagnose::{Facts, diagnose};
use futures::future::join_all;
use published::Published;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use weft_commands::error::ApiError;
use weft_commands::lookup;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_proto::convert::ConvertError;
use weft_proto::object::{Node, abbreviate_names};
use weft_proto::trace::{PortQuery, PortTrace};
use weft_proto::{NodeId, wire};

/// Maximum number of backend nodes to query; for a larger service, this sample is enough.
const MAX_NODES: usize = 16;

/// Findings per node, or why it did not respond.
type NodeTraces = BTreeMap<NodeId, Result<PortTrace, String>>;

/// Traces the port on the entry node and on the nodes of the tasks, and diagnoses the results.
pub(in crate::api) async fn published_port(
    api: &ControlService,
    _: &Scope,
    request: wire::ExplainPortRequest,
) -> RpcResult<wire::ExplainResponse> {
    let query = PortQuery::try_from(wire::PublishedPort {
        protocol: request.protocol,
        port: request.port,
        called: true,
    })
    .map_err(ApiError::Field)?;
    let (view, leaderless) = api.newest_view().await;
    let node = find_entry_node(&view, request.node.trim())?;
    let published = Published::of(&view, &node, &query);
    let mut backends = published.as_ref().map_or_else(Vec::new, |port| port.backends(&view, &node));
    let seen = api.trace_nodes(&node, &query, &backends).await;
    if let (Some(port), Some(Ok(entry))) = (&published, seen.get(&node.id)) {
        leave_out_far(&view, &port.service, &node, &mut backends, |one| {
            entry.to.iter().any(|to| one.is_at(&to.ip()))
        });
    }
    let facts = Facts {
        seen,
        state: &view,
        node: &node,
        at: request.node.trim().parse().ok(),
        query,
        published,
        backends,
        leaderless,
    };
    let (findings, backends) = diagnose(&facts);
    Ok(wire::ExplainResponse {
        task: "outside".to_owned(),
        findings: findings.iter().map(Into::into).collect(),
        backends,
    })
}

impl ControlService {
    /// Queries all nodes concurrently.
    async fn trace_nodes(
        &self,
        called: &Node,
        query: &PortQuery,
        backends: &[Backend],
    ) -> NodeTraces {
        let mut queries: BTreeMap<NodeId, PortQuery> = backends
            .iter()
            .filter(|one| one.out.is_none())
            .filter_map(|one| one.task.node)
            .take(MAX_NODES)
            .map(|node| (node, PortQuery { called: false, ..*query }))
            .collect();
        queries.insert(called.id, *query);
        let requested = queries.into_iter().map(async |(node, query)| {
            let Some(tracing) = &self.tracing else {
                return (node, Err("this manager does not support tracing".to_owned()));
            };
            let trace = tracing.trace_port(node, query).await;
            (node, trace.map_err(|reason| reason.to_string()))
        });
        join_all(requested).await.into_iter().collect()
    }
}

/// Finds a node by name, ID, or an address that clients connect to.
fn find_entry_node(state: &State, target: &str) -> Result<Arc<Node>, ApiError> {
    let Ok(addr) = target.parse::<IpAddr>() else {
        return lookup::node(state, target);
    };
    let has = |node: &&Arc<Node>| {
        let mut more = node.description.ipv6_addrs.iter();
        let is_public = node.description.external.public == Some(addr);
        node.data_addr == addr || is_public || more.any(|own| IpAddr::V6(*own) == addr)
    };
    let mut found: Vec<&Arc<Node>> = state.nodes().filter(has).collect();
    // The neighbors of a node are seen at its public address too, so they come second.
    if found.is_empty() {
        found = state.nodes().filter(|node| is_external(node, addr)).collect();
    }
    // Nodes behind NAT may have equal own addresses, or share an external one.
    let is_ambiguous =
        found.len() > 1 && found.iter().any(|node| !node.description.external.is_empty());
    if is_ambiguous {
        let names = abbreviate_names(found.iter().map(|node| node.description.hostname.as_str()));
        let problem = format!("{addr} is an address of {names}: specify the node by its name");
        return Err(ApiError::Field(ConvertError::at("node", problem)));
    }
    match found.into_iter().next() {
        Some(node) => Ok(Arc::clone(node)),
        None => lookup::node(state, target),
    }
}

/// Returns true if `addr` is an address of the node outside of its NAT.
fn is_external(node: &Node, addr: IpAddr) -> bool {
    let external = node.description.external;
    [external.public, external.observed].contains(&Some(addr))
}
