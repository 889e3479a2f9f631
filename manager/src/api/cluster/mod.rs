//! Reads the cluster object and rotates its two default join tokens.

pub(super) mod autolock;
pub(super) mod backup;
pub(super) mod ca_rotation;
pub(super) mod handlers;
pub(super) mod ingress_ranges;
pub(super) mod key_rotation;
pub(super) mod settings;

use crate::allocator::AllocateError;
use crate::api::error::ApiError;
use crate::consensus::propose::retry::Decision;
use crate::store::State;
use std::sync::Arc;
use tokio_rustls::rustls::pki_types::CertificateDer;
use weft_pki::{JoinToken, RootCert, TokenSecret};
use weft_proto::command::Change;
use weft_proto::object::Cluster;
use weft_proto::{Role, SecretText};

/// Returns the cluster object.
pub(super) fn get(state: &State) -> Result<Arc<Cluster>, ApiError> {
    state.cluster().cloned().ok_or_else(|| AllocateError::NoCluster.into())
}

/// Replaces the cluster object, unless it is unchanged.
pub(super) fn replace(old: &Cluster, new: Cluster) -> Decision<()> {
    Decision {
        changes: if *old == new { Vec::new() } else { vec![Change::update(new)] },
        outcome: (),
    }
}

/// Returns the public part of the root CA.
pub(super) fn root(cluster: &Cluster) -> Result<RootCert, ApiError> {
    let der = CertificateDer::from(cluster.root_certificate.clone());
    RootCert::from_der(der).map_err(ApiError::Root)
}

/// Returns the default join token of a role.
pub(super) fn token(state: &State, role: Role) -> Result<String, ApiError> {
    let cluster = get(state)?;
    Ok(match role {
        Role::Worker => cluster.worker_token.expose().to_owned(),
        Role::Manager => cluster.manager_token.expose().to_owned(),
    })
}

/// Replaces the default join token of a role: the old one admits no more nodes. Nodes that joined
/// with it stay.
pub(super) fn rotate_token(
    state: &State,
    role: Role,
    secret: &TokenSecret,
) -> Result<Decision<()>, ApiError> {
    let mut cluster = Cluster::clone(&*get(state)?);
    let digest = root(&cluster)?.digest();
    let token = JoinToken::new(role, cluster.id, digest, secret.clone());
    let text = SecretText::from(&token.reveal());
    match role {
        Role::Worker => cluster.worker_token = text,
        Role::Manager => cluster.manager_token = text,
    }
    Ok(Decision { changes: vec![Change::update(cluster)], outcome: () })
}
