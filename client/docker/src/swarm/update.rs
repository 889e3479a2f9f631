//! Changes the cluster's settings, and rotates its tokens, keys and root.

use crate::body::Body;
use crate::cluster::Cluster;
use crate::error::Result;
use crate::object_version;
use crate::query::Flag;
use crate::swarm::join_token;
use crate::swarm::spec::SwarmSpec;
use axum::extract::{Query, State};
use serde::Deserialize;
use weft_proto::wire;

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct UpdateQuery {
    version: Option<String>,
    rotate_worker_token: Flag,
    rotate_manager_token: Flag,
    rotate_manager_unlock_key: Flag,
}

/// Applies what differs from the current settings. Clients send all settings back.
pub(super) async fn update(
    State(cluster): State<Cluster>,
    Query(query): Query<UpdateQuery>,
    Body(spec): Body<SwarmSpec>,
) -> Result<()> {
    spec.check()?;
    let mut control = cluster.control();
    let request = wire::GetClusterRequest { read: None };
    let present = control.get_cluster(request).await?.into_inner();
    let version = present.meta.unwrap_or_default().version;
    object_version::check(query.version.as_deref(), version)?;
    let ttl = present.settings.unwrap_or_default().certificate_ttl_ms;
    let changed_ttl = spec.certificate_ttl_ms().filter(|requested| *requested != ttl);
    // Called even without a change, to check the caller's rights before anything else is done.
    let request = wire::UpdateClusterRequest {
        certificate_ttl_ms: changed_ttl,
        version,
        ..wire::UpdateClusterRequest::default()
    };
    control.update_cluster(request).await?;
    // Python clients ask for a new unlock key without sending any settings.
    let keeps_key = present.autolock && query.rotate_manager_unlock_key.is_on();
    let autolock = spec.encryption_config.auto_lock_managers || keeps_key;
    if autolock != present.autolock {
        control.set_autolock(wire::SetAutolockRequest { autolock }).await?;
    }
    if query.rotate_worker_token.is_on() {
        join_token(&cluster, wire::NodeRole::Worker, true).await?;
    }
    if query.rotate_manager_token.is_on() {
        join_token(&cluster, wire::NodeRole::Manager, true).await?;
    }
    if query.rotate_manager_unlock_key.is_on() {
        let request = wire::GetUnlockKeyRequest { rotate: true };
        control.get_unlock_key(request).await?;
    }
    // Responses never include this counter, so any non-zero value is an increase.
    if spec.ca.force_rotate != 0 {
        let request = wire::RotateCaRequest {
            cert_pem: spec.ca.signing_ca_cert,
            key_pem: spec.ca.signing_ca_key,
            at_ms: cluster.now().as_millis(),
            ..wire::RotateCaRequest::default()
        };
        control.rotate_ca(request).await?;
    }
    Ok(())
}
