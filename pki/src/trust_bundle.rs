//! Holds the trusted root certificates (trust bundle): one, or two during a root rotation.

use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use weft_proto::ClusterId;
use weft_proto::object::Fingerprint;

use crate::{RootCert, RootDigest, RootError};

/// The trusted roots, the issuing one first. Never empty, and all of one cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrustBundle {
    first: RootCert,
    others: Vec<RootCert>,
}

/// Errors of reading a list of roots.
#[derive(Debug, thiserror::Error)]
pub enum TrustBundleError {
    /// The list is empty.
    #[error("there is no root certificate")]
    Empty,
    /// A root cannot be read.
    #[error("a root certificate cannot be read")]
    Root(#[from] RootError),
    /// The text is not PEM.
    #[error("this is not a list of certificates in PEM form (BEGIN CERTIFICATE)")]
    Pem(#[source] rustls::pki_types::pem::Error),
    /// The roots belong to several clusters.
    #[error("the roots belong to different clusters, {one} and {other}")]
    Clusters {
        /// Cluster of the first root.
        one: ClusterId,
        /// Cluster of another root.
        other: ClusterId,
    },
}

impl TrustBundle {
    /// Creates a trust bundle from these roots, the issuing one first.
    ///
    /// # Errors
    /// There is no root, or they belong to different clusters.
    pub fn new(roots: impl IntoIterator<Item = RootCert>) -> Result<Self, TrustBundleError> {
        let mut roots = roots.into_iter();
        let first = roots.next().ok_or(TrustBundleError::Empty)?;
        let mut others: Vec<RootCert> = Vec::new();
        for root in roots {
            if root.cluster() != first.cluster() {
                return Err(TrustBundleError::Clusters {
                    one: first.cluster(),
                    other: root.cluster(),
                });
            }
            if root != first && !others.contains(&root) {
                others.push(root);
            }
        }
        Ok(Self { first, others })
    }

    /// Reads roots in DER form.
    ///
    /// # Errors
    /// As [`TrustBundle::new`], or one of them is not a root certificate.
    pub fn from_der(roots: impl IntoIterator<Item = Vec<u8>>) -> Result<Self, TrustBundleError> {
        let read = |der: Vec<u8>| RootCert::from_der(CertificateDer::from(der));
        let roots: Result<Vec<_>, _> = roots.into_iter().map(read).collect();
        Self::new(roots?)
    }

    /// Reads roots in PEM form.
    ///
    /// # Errors
    /// As [`TrustBundle::from_der`], or the text is not PEM.
    pub fn from_pem(text: &str) -> Result<Self, TrustBundleError> {
        let ders: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
        let roots: Result<Vec<_>, _> =
            ders.map_err(TrustBundleError::Pem)?.into_iter().map(RootCert::from_der).collect();
        Self::new(roots?)
    }

    /// Returns the roots as concatenated PEM.
    pub fn to_pem(&self) -> String {
        self.roots().map(RootCert::to_pem).collect()
    }

    /// Returns the issuing root.
    pub fn first(&self) -> &RootCert {
        &self.first
    }

    /// Returns all roots, the issuing one first.
    pub fn roots(&self) -> impl Iterator<Item = &RootCert> {
        std::iter::once(&self.first).chain(&self.others)
    }

    /// Returns the fingerprints of the roots.
    pub fn fingerprints(&self) -> Vec<Fingerprint> {
        self.roots().map(|root| root.digest().into()).collect()
    }

    /// Reports whether this root is trusted.
    pub fn has(&self, root: RootDigest) -> bool {
        self.roots().any(|one| one.digest() == root)
    }

    /// Returns the cluster of the roots.
    pub fn cluster(&self) -> ClusterId {
        self.first.cluster()
    }

    pub(crate) fn store(&self) -> Result<RootCertStore, rustls::Error> {
        let mut store = RootCertStore::empty();
        for root in self.roots() {
            store.add(root.der().clone())?;
        }
        Ok(store)
    }
}

impl From<RootCert> for TrustBundle {
    fn from(root: RootCert) -> Self {
        TrustBundle { first: root, others: Vec::new() }
    }
}

impl From<RootDigest> for Fingerprint {
    fn from(digest: RootDigest) -> Self {
        Fingerprint::from_bytes(*digest.as_bytes())
    }
}

impl From<Fingerprint> for RootDigest {
    fn from(print: Fingerprint) -> Self {
        RootDigest::from_bytes(*print.as_bytes())
    }
}
