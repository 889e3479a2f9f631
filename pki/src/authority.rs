//! Issues certificates as the cluster's certificate authority (CA), with the current root of a root
//! rotation.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use rustls::pki_types::CertificateDer;
use weft_proto::object::{Cluster, RotationStage};
use weft_proto::wire;

use crate::host_certificate::{HostCertificate, HostCertificateError};
use crate::issue::issue_host;
use crate::{
    CertificateChain, IssueError, NodeIdentity, PrivateKey, Root, RootCert, RootError, TrustBundle,
    TrustBundleError, UserIdentity, certificate_request, issue, issue_user,
};

/// A cluster's certificate authority, loaded from its state.
#[derive(Clone, Debug)]
pub struct Authority {
    root: Root,
    /// Cross-signed certificates that are sent with every certificate, so that peers that trust
    /// only the previous root accept it: users, nodes with an old trust bundle, and machines that
    /// join with a token for that root. For the latter, the root itself is sent too, until the
    /// rotation is complete.
    cross_signed: Vec<CertificateDer<'static>>,
    trust: TrustBundle,
    policy: wire::CertificatePolicy,
}

/// Errors of loading the CA from the state.
#[derive(Debug, thiserror::Error)]
pub enum AuthorityError {
    /// A root or its key cannot be read.
    #[error("the cluster's own root cannot be read")]
    Root(#[from] RootError),
    /// The roots are inconsistent.
    #[error("the cluster's roots are inconsistent")]
    Trust(#[from] TrustBundleError),
}

impl Authority {
    /// Loads the CA from the cluster's state.
    ///
    /// # Errors
    /// A root, or the issuing root's key, is unusable.
    pub fn of(cluster: &Cluster) -> Result<Self, AuthorityError> {
        let current = read(&cluster.root_certificate)?;
        let policy = policy(cluster);
        let previous: Vec<_> = cluster
            .previous_root
            .iter()
            .map(|root| CertificateDer::from(root.cross.clone()))
            .collect();
        let Some(rotation) = &cluster.rotation else {
            return Ok(Self {
                root: Root::from_parts(current.clone(), cluster.root_key.expose())?,
                cross_signed: previous,
                trust: current.into(),
                policy,
            });
        };
        let next = read(&rotation.certificate)?;
        Ok(match rotation.stage {
            RotationStage::Spreading | RotationStage::Returning => Self {
                root: Root::from_parts(current.clone(), cluster.root_key.expose())?,
                cross_signed: previous,
                trust: TrustBundle::new([current, next])?,
                policy,
            },
            RotationStage::Issuing => Self {
                root: Root::from_parts(next.clone(), rotation.key.expose())?,
                cross_signed: vec![
                    CertificateDer::from(rotation.cross.clone()),
                    current.der().clone(),
                ],
                trust: TrustBundle::new([next, current])?,
                policy,
            },
        })
    }

    /// Issues a node certificate; see [`issue`](crate::issue).
    ///
    /// # Errors
    /// The same as that function's.
    pub fn issue(
        &self,
        request: &[u8],
        identity: &NodeIdentity,
        now: SystemTime,
        ttl: Duration,
    ) -> Result<CertificateChain, IssueError> {
        let chain = issue(&self.root, request, identity, now, ttl)?;
        Ok(chain.followed_by(&self.cross_signed))
    }

    /// Issues a user certificate; see [`issue_user`](crate::issue_user).
    ///
    /// # Errors
    /// The same as that function's.
    pub fn issue_user(
        &self,
        request: &[u8],
        identity: &UserIdentity,
        now: SystemTime,
        ttl: Duration,
    ) -> Result<CertificateChain, IssueError> {
        let chain = issue_user(&self.root, request, identity, now, ttl)?;
        Ok(chain.followed_by(&self.cross_signed))
    }

    /// Issues a certificate for host names, with a new key.
    ///
    /// # Errors
    /// A name is invalid, or the system's random source failed.
    pub fn issue_host(
        &self,
        hosts: &BTreeSet<String>,
        now: SystemTime,
        ttl: Duration,
    ) -> Result<HostCertificate, HostCertificateError> {
        let key = PrivateKey::generate()?;
        let request = certificate_request(&key)?;
        let chain = issue_host(&self.root, &request, hosts, now, ttl)?;
        HostCertificate::new(&key, &chain.followed_by(&self.cross_signed), now)
    }

    /// Returns the roots that every node must trust, the issuing one first.
    pub fn trust(&self) -> &TrustBundle {
        &self.trust
    }

    /// Returns the certificate policy that is sent to the nodes.
    pub fn policy(&self) -> &wire::CertificatePolicy {
        &self.policy
    }
}

fn read(der: &[u8]) -> Result<RootCert, RootError> {
    RootCert::from_der(CertificateDer::from(der.to_vec()))
}

/// Returns the certificate policy of the cluster: trusted roots and lifetime.
pub fn policy(cluster: &Cluster) -> wire::CertificatePolicy {
    let current = cluster.root_certificate.clone();
    let trusted_der = match &cluster.rotation {
        None => vec![current],
        Some(rotation) => {
            let next = rotation.certificate.clone();
            match rotation.stage {
                RotationStage::Spreading | RotationStage::Returning => vec![current, next],
                RotationStage::Issuing => vec![next, current],
            }
        }
    };
    let ttl = cluster.settings.certificate_ttl.as_millis();
    wire::CertificatePolicy {
        version: cluster.meta.version,
        trusted_der,
        ttl_ms: u64::try_from(ttl).unwrap_or(u64::MAX),
    }
}
