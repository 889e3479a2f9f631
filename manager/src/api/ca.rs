//! Rotates the cluster's root CA and changes cluster settings such as the certificate lifetime.

use crate::api::error::ApiError;
use crate::api::{cluster, http_routes};
use crate::propose::retry::Decision;
use crate::store::State;
use std::time::{Duration, SystemTime};
use weft_pki::{Root, RootDigest, rotation};
use weft_proto::command::Change;
use weft_proto::object::Cluster;
use weft_proto::time::Timestamp;
use weft_proto::wire::root_rotation::Stage;
use weft_proto::{ClusterId, defaults, wire};

/// Applies the requested cluster settings.
pub(super) fn update(
    state: &State,
    request: &wire::UpdateClusterRequest,
) -> Result<Decision<()>, ApiError> {
    let old = cluster::get(state)?;
    if request.version != 0 && request.version != old.meta.version {
        return Err(ApiError::ChangedMeanwhile {
            what: "the cluster".to_owned(),
            found: old.meta.version,
            expected: request.version,
        });
    }
    let mut cluster = Cluster::clone(&old);
    if let Some(millis) = request.certificate_ttl_ms {
        cluster.settings.certificate_ttl = read_ttl(millis, request.development)?;
    }
    if let Some(encrypted) = request.ingress_encrypted {
        cluster.settings.ingress_encrypted = encrypted;
    }
    if let Some(http) = &request.http {
        cluster.settings.http = http_routes::read_settings(state, &old.settings.http, http)?;
    }
    Ok(decide(&old, cluster))
}

/// Summarizes a settings update for the audit log.
pub(super) fn summary(request: &wire::UpdateClusterRequest) -> String {
    let life = request
        .certificate_ttl_ms
        .map(|millis| format!("set the certificate lifetime to {} s", millis / 1000));
    let mesh = request.ingress_encrypted.map(|encrypted| {
        let how = if encrypted { "on" } else { "off" };
        format!("turned encryption of the routing mesh {how}")
    });
    let routes = request.http.as_ref().map(|_| "changed the settings of HTTP routing".to_owned());
    let said: Vec<_> = life.into_iter().chain(mesh).chain(routes).collect();
    if said.is_empty() {
        return "changed nothing".to_owned();
    }
    said.join(", ")
}

fn read_ttl(millis: u64, development: bool) -> Result<Duration, ApiError> {
    let ttl = Duration::from_millis(millis);
    let allowed = if development {
        defaults::CERTIFICATE_TTL_DEVELOPMENT..=*defaults::CERTIFICATE_TTLS.end()
    } else {
        defaults::CERTIFICATE_TTLS
    };
    if allowed.contains(&ttl) { Ok(ttl) } else { Err(ApiError::CertificateTtl(ttl)) }
}

/// Reads the new root CA from the request, or generates one. Also returns the time of the request.
pub(super) fn new_root(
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
pub(super) fn rotate(state: &State, new: &Root, now: SystemTime) -> Result<Decision<()>, ApiError> {
    let old = cluster::get(state)?;
    let begun = rotation::begin(&old, new, now)?;
    Ok(decide(&old, begun))
}

/// Aborts the rotation in progress.
pub(super) fn abort(state: &State) -> Result<Decision<()>, ApiError> {
    let old = cluster::get(state)?;
    let aborted = rotation::abort(&old)?;
    Ok(decide(&old, aborted))
}

fn decide(old: &Cluster, new: Cluster) -> Decision<()> {
    Decision {
        changes: if *old == new { Vec::new() } else { vec![Change::update(new)] },
        outcome: (),
    }
}

/// Describes the root CA and the progress of its rotation.
pub(super) fn show(state: &State) -> Result<wire::GetCaResponse, ApiError> {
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
    let waiting = rotation::pending_nodes(cluster, state.nodes().map(|node| &**node));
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
