//! Lists, updates and removes nodes.

mod convert;
mod spec;
mod update_request;

pub(crate) use convert::state as state_name;
pub(crate) use spec::Availability;

use crate::body::{Body, Json};
use crate::cluster::Cluster;
use crate::error::{ApiError, Result};
use crate::filters::Filters;
use crate::node::convert::DockerNode;
use crate::node::spec::NodeSpec;
use crate::object_version;
use crate::query::Flag;
use axum::Router;
use axum::extract::{Path, Query, State};
use axum::routing::{get, post};
use serde::Deserialize;
use std::collections::BTreeMap;
use tonic::Code;
use weft_proto::wire;

const FILTERS: [&str; 6] = ["id", "label", "membership", "name", "node.label", "role"];

pub(crate) fn routes() -> Router<Cluster> {
    Router::new()
        .route("/nodes", get(list))
        .route("/nodes/{id}", get(inspect).delete(remove))
        .route("/nodes/{id}/update", post(update))
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct ListQuery {
    filters: Option<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct UpdateQuery {
    version: Option<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct RemoveQuery {
    force: Flag,
}

async fn list(
    State(cluster): State<Cluster>,
    Query(query): Query<ListQuery>,
) -> Result<Json<Vec<DockerNode>>> {
    let filters = Filters::parse(query.filters.as_deref(), &FILTERS)?;
    let nodes = nodes(&cluster).await?;
    Ok(Json(nodes.into_iter().filter(|node| matches(node, &filters)).collect()))
}

async fn nodes(cluster: &Cluster) -> Result<Vec<DockerNode>> {
    let mut control = cluster.control();
    let response = match control.list_nodes(wire::ListNodesRequest { read: None }).await {
        Ok(response) => response.into_inner(),
        // Docker's CLI lists the nodes while it waits for a service. Users who are limited to a
        // stack get those of their tasks.
        Err(status) if status.code() == Code::PermissionDenied => {
            let nodes = control.list_tasks(wire::ListTasksRequest::all()).await?.into_inner().nodes;
            let response = wire::ListNodesResponse { nodes, ..wire::ListNodesResponse::default() };
            return Ok(convert::nodes(response, &wire::GetCaResponse::default()));
        }
        Err(status) => return Err(status.into()),
    };
    let ca = control.get_ca(wire::GetCaRequest {}).await?.into_inner();
    Ok(convert::nodes(response, &ca))
}

/// Reports whether a node matches the filters. Nodes that await approval are not listed, so all
/// nodes are accepted members.
fn matches(node: &DockerNode, filters: &Filters) -> bool {
    let no_labels = BTreeMap::new();
    filters.any("id", |id| node.id.starts_with(id.as_str()))
        && filters.any("name", |name| node.hostname().starts_with(name.as_str()))
        && filters.any("role", |role| node.spec.role == role.to_lowercase())
        && filters.any("membership", |membership| membership == "accepted")
        && filters.labels("node.label", &node.spec.labels)
        // Engine labels, which Weft's nodes do not have.
        && filters.labels("label", &no_labels)
}

/// Finds a node as Docker does: by ID, then by host name, then by ID prefix.
async fn find(cluster: &Cluster, target: &str) -> Result<DockerNode> {
    let mut nodes = nodes(cluster).await?;
    let mut found = |matches: &dyn Fn(&DockerNode) -> bool| {
        let matching: Vec<usize> =
            (0..nodes.len()).filter(|index| nodes.get(*index).is_some_and(matches)).collect();
        match matching.as_slice() {
            [] => None,
            [only] => Some(Ok(nodes.swap_remove(*only))),
            several => Some(Err(ApiError::invalid(format!(
                "node {target} is ambiguous ({} matches found)",
                several.len()
            )))),
        }
    };
    found(&|node| node.id == target)
        .or_else(|| found(&|node| node.hostname() == target))
        .or_else(|| found(&|node| !target.is_empty() && node.id.starts_with(target)))
        .unwrap_or_else(|| Err(ApiError::not_found(format!("node {target} not found"))))
}

async fn inspect(
    State(cluster): State<Cluster>,
    Path(target): Path<String>,
) -> Result<Json<DockerNode>> {
    find(&cluster, &target).await.map(Json)
}

async fn update(
    State(cluster): State<Cluster>,
    Path(target): Path<String>,
    Query(query): Query<UpdateQuery>,
    Body(spec): Body<NodeSpec>,
) -> Result<()> {
    let mut attempt = 1;
    loop {
        let node = find(&cluster, &target).await?;
        object_version::check(query.version.as_deref(), node.spec_version)?;
        let request = update_request::request(&node, &spec, node.version)?;
        match cluster.control().update_node(request).await {
            Ok(_) => return Ok(()),
            // The node changed concurrently. If its spec did, the next attempt detects that.
            Err(status) if status.code() == Code::Aborted && attempt < object_version::ATTEMPTS => {
                attempt += 1;
            }
            Err(status) => return Err(status.into()),
        }
    }
}

async fn remove(
    State(cluster): State<Cluster>,
    Path(target): Path<String>,
    Query(query): Query<RemoveQuery>,
) -> Result<()> {
    let node = find(&cluster, &target).await?;
    let request = wire::RemoveNodeRequest {
        target: node.id,
        force: query.force.is_on(),
        ..wire::RemoveNodeRequest::default()
    };
    cluster.control().remove_node(request).await?;
    Ok(())
}
