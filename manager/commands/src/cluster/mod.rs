//! Reads the cluster object and rotates its two default join tokens.

pub mod autolock;
pub mod ca_rotation;
pub(crate) mod ingress_ranges;
pub mod key_rotation;
pub mod settings;

use crate::error::ApiError;
use rustls::pki_types::CertificateDer;
use std::sync::Arc;
use weft_core::allocator::AllocateError;
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_pki::{JoinToken, RootCert, TokenSecret};
use weft_proto::command::Change;
use weft_proto::object::Cluster;
use weft_proto::{Role, SecretText};

/// Returns the cluster object.
pub fn get(state: &State) -> Result<Arc<Cluster>, ApiError> {
    state.cluster().cloned().ok_or_else(|| AllocateError::NoCluster.into())
}

/// Replaces the cluster object, unless it is unchanged.
pub(crate) fn replace(old: &Cluster, new: Cluster) -> Decision<()> {
    Decision {
        changes: if *old == new { Vec::new() } else { vec![Change::update(new)] },
        outcome: (),
    }
}

/// Returns the public part of the root CA.
pub fn root(cluster: &Cluster) -> Result<RootCert, ApiError> {
    let der = CertificateDer::from(cluster.root_certificate.clone());
    RootCert::from_der(der).map_err(ApiError::Root)
}

/// Returns the default join token of a role.
pub fn token(state: &State, role: Role) -> Result<String, ApiError> {
    let cluster = get(state)?;
    Ok(match role {
        Role::Worker => cluster.worker_token.expose().to_owned(),
        Role::Manager => cluster.manager_token.expose().to_owned(),
    })
}

/// Replaces the default join token of a role: the old one admits no more nodes. Nodes that joined
/// with it stay.
pub fn rotate_token(
    state: &State,
    role: Role,
    secret: &TokenSecret,
) -> Result<Decision<()>, ApiError> {
    let mut cluster = Cluster::clone(&*get(state)?);
    replace_token(&mut cluster, role, secret)?;
    Ok(Decision { changes: vec![Change::update(cluster)], outcome: () })
}

/// Gives the default join token of a role another secret.
pub(crate) fn replace_token(
    cluster: &mut Cluster,
    role: Role,
    secret: &TokenSecret,
) -> Result<(), ApiError> {
    let digest = root(cluster)?.digest();
    let token = JoinToken::new(role, cluster.id, digest, secret.clone());
    let text = SecretText::from(&token.reveal());
    match role {
        Role::Worker => cluster.worker_token = text,
        Role::Manager => cluster.manager_token = text,
    }
    Ok(())
}
