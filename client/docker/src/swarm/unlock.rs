//! Unlocks this manager after a restart, and serves the unlock key.

use crate::body::{Body, Json};
use crate::cluster::Cluster;
use crate::error::Result;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use weft_proto::wire;

/// Not `Debug`: the key must not get into logs.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct UnlockKey {
    unlock_key: String,
}

/// Returns the key that unlocks managers; empty while autolock is off.
pub(super) async fn unlock_key(State(cluster): State<Cluster>) -> Result<Json<UnlockKey>> {
    let request = wire::GetClusterRequest { read: None };
    let mut unlock_key = String::new();
    if cluster.control().get_cluster(request).await?.get_ref().autolock {
        let request = wire::GetUnlockKeyRequest { rotate: false };
        let response = cluster.control().get_unlock_key(request).await?;
        unlock_key = response.into_inner().unlock_key;
    }
    Ok(Json(UnlockKey { unlock_key }))
}

pub(super) async fn unlock(
    State(cluster): State<Cluster>,
    Body(key): Body<UnlockKey>,
) -> Result<()> {
    let request = wire::UnlockRequest { unlock_key: key.unlock_key };
    cluster.node()?.unlock(request).await?;
    Ok(())
}
