//! Issues a manager certificate locally, when the cluster's CA key is available but no manager is
//! running.

use std::collections::BTreeSet;
use std::time::SystemTime;
use weft_pki::host_certificate::{HostCertificate, HostCertificateError};
use weft_pki::{
    Authority, Credentials, CredentialsError, IssueError, KeyError, NodeIdentity, PrivateKey,
    RequestError, certificate_request,
};
use weft_proto::object::Cluster;
use weft_proto::{NodeId, Role};

/// Explains why a certificate could not be issued.
#[derive(Debug, thiserror::Error)]
pub enum CertifyError {
    /// The cluster's root CA is damaged.
    #[error("cannot read the cluster's root CA")]
    Root(#[source] weft_pki::AuthorityError),
    /// The node's key could not be created.
    #[error("cannot create the node's private key")]
    Key(#[from] KeyError),
    /// The certificate request could not be created.
    #[error("cannot create the node's certificate request")]
    Request(#[from] RequestError),
    /// The certificate could not be issued.
    #[error("cannot issue the node's certificate")]
    Issue(#[from] IssueError),
    /// The certificate for host names could not be created.
    #[error(transparent)]
    Host(#[from] HostCertificateError),
    /// The certificate chain is not usable.
    #[error("the node's new certificate cannot be used")]
    Credentials(#[from] CredentialsError),
}

/// Issues a certificate and key for the manager `node` of `cluster`, valid from `now` on.
///
/// # Errors
/// The cluster's root CA is not usable, or this machine has no randomness.
pub fn certify(
    cluster: &Cluster,
    node: NodeId,
    now: SystemTime,
) -> Result<Credentials, CertifyError> {
    let authority = Authority::of(cluster).map_err(CertifyError::Root)?;
    let key = PrivateKey::generate()?;
    let identity = NodeIdentity { cluster: cluster.id, role: Role::Manager, node };
    let ttl = cluster.settings.certificate_ttl;
    let chain = authority.issue(&certificate_request(&key)?, &identity, now, ttl)?;
    Ok(Credentials::new(key, chain, authority.trust().clone())?)
}

/// Issues a certificate for a port of a manager whose clients check host names.
///
/// # Errors
/// The cluster's root CA is not usable, this machine has no randomness, or a name is invalid.
pub fn certify_host(
    cluster: &Cluster,
    hosts: &BTreeSet<String>,
    now: SystemTime,
) -> Result<HostCertificate, CertifyError> {
    let authority = Authority::of(cluster).map_err(CertifyError::Root)?;
    Ok(authority.issue_host(hosts, now, cluster.settings.certificate_ttl)?)
}
