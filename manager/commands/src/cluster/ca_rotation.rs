//! Rotates the cluster's root CA, and reports the progress.

use crate::cluster;
use crate::error::ApiError;
use std::time::{Duration, SystemTime};
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_pki::{Root, RootDigest, root_rotation_stages};
use weft_proto::object::Cluster;
use weft_proto::time::Timestamp;
use weft_proto::wire::root_rotation::Stage;
use weft_proto::{ClusterId, wire};

/// Reads the new root CA from the request, or generates one. Also returns the time of the request.
pub fn new_root(
    cluster: ClusterId,
    request: &wire::RotateCaRequest,
) -> Result<(Root, SystemTime), ApiError> {
    let at = u64::try_from(request.at_ms).unwrap_or_default();
    let now = SystemTime::UNIX_EPOCH + Duration::from_millis(at);
    let root = if request.cert_pem.is_empty() && request.key_pem.is_empty() {
        Root::create(cluster, now).map_err(ApiError::NewRoot)?
    } else {
        Root::from_pem(&request.cert_pem, &request.key_pem).map_err(ApiError::GivenRoot)?
    };
    Ok((root, now))
}

/// Starts a rotation to another root CA.
pub fn rotate(state: &State, new: &Root, now: SystemTime) -> Result<Decision<()>, ApiError> {
    let old = cluster::get(state)?;
    let started = root_rotation_stages::begin(&old, new, now)?;
    Ok(cluster::replace(&old, started))
}

/// Aborts the rotation in progress.
pub fn abort(state: &State) -> Result<Decision<()>, ApiError> {
    let old = cluster::get(state)?;
    let aborted = root_rotation_stages::abort(&old)?;
    Ok(cluster::replace(&old, aborted))
}

/// Describes the root CA and the progress of its rotation.
pub fn show(state: &State) -> Result<wire::GetCaResponse, ApiError> {
    let cluster = cluster::get(state)?;
    let root = cluster::root(&cluster)?;
    let (_, not_after) = root.validity();
    let digest = root.digest().to_string();
    let ttl = cluster.settings.certificate_ttl.as_millis();
    Ok(wire::GetCaResponse {
        root_pem: root.to_pem(),
        digest,
        not_after_ms: Timestamp::from(not_after).as_millis(),
        certificate_ttl_ms: u64::try_from(ttl).unwrap_or(u64::MAX),
        rotation: progress(state, &cluster),
        previous_sha256: cluster.previous_root.as_ref().map_or_else(Vec::new, |root| {
            let digest = RootDigest::of(&root.certificate.as_slice().into());
            digest.as_bytes().to_vec()
        }),
    })
}

fn progress(state: &State, cluster: &Cluster) -> Option<wire::RotationProgress> {
    let rotation = cluster.rotation.as_ref()?;
    let waiting = root_rotation_stages::pending_nodes(cluster, state.nodes().map(|node| &**node));
    let waiting = waiting.iter().map(|waiting| wire::RotationWait {
        node_id: waiting.node.id.to_string(),
        hostname: waiting.node.description.hostname.clone(),
        state: waiting.node.status.state.to_string(),
        reason: waiting.reason.to_string(),
    });
    Some(wire::RotationProgress {
        stage: Stage::from(rotation.stage).into(),
        digest: RootDigest::of(&rotation.certificate.as_slice().into()).to_string(),
        started_ms: rotation.started.as_millis(),
        nodes: u32::try_from(state.nodes().count()).unwrap_or(u32::MAX),
        waiting: waiting.collect(),
    })
}
