//! Handles requests about the cluster as a whole: settings, join tokens, and this node's
//! membership.

mod cluster_info;
mod membership;
mod spec;
mod unlock;
mod update;

pub(crate) use cluster_info::ClusterInfo;

use crate::body::Json;
use crate::cluster::Cluster;
use crate::error::Result;
use axum::Router;
use axum::extract::State;
use axum::routing::{get, post};
use serde::Serialize;
use weft_proto::wire;

pub(crate) fn routes() -> Router<Cluster> {
    Router::new()
        .route("/swarm", get(inspect))
        .route("/swarm/init", post(membership::init))
        .route("/swarm/join", post(membership::join))
        .route("/swarm/leave", post(membership::leave))
        .route("/swarm/update", post(update::update))
        .route("/swarm/unlockkey", get(unlock::unlock_key))
        .route("/swarm/unlock", post(unlock::unlock))
}

/// Response to `GET /swarm`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Swarm {
    #[serde(flatten)]
    info: ClusterInfo,
    join_tokens: JoinTokens,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct JoinTokens {
    worker: String,
    manager: String,
}

async fn inspect(State(cluster): State<Cluster>) -> Result<Json<Swarm>> {
    let info = ClusterInfo::fetch(&cluster, None).await?;
    let join_tokens = JoinTokens {
        worker: join_token(&cluster, wire::NodeRole::Worker, false).await?,
        manager: join_token(&cluster, wire::NodeRole::Manager, false).await?,
    };
    Ok(Json(Swarm { info, join_tokens }))
}

/// Returns the default join token of a role, or a new one with `rotate`.
async fn join_token(cluster: &Cluster, role: wire::NodeRole, rotate: bool) -> Result<String> {
    let request =
        wire::GetJoinTokenRequest { role: role.into(), rotate, request_id: String::new() };
    let response = cluster.control().get_join_token(request).await?;
    Ok(response.into_inner().token)
}
