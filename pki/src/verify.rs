//! Verifies the certificates of TLS peers: their chain, cluster, role and node.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, RootCertStore, SignatureScheme};
use weft_proto::{ClusterId, Role};

use crate::transport::Expect;
use crate::user::Holder;
use crate::{NodeIdentity, PeerCertError, RootCert, RootDigest};

/// Verifies the signatures, dates and key usage of a server's chain, but not its names.
pub(crate) fn check_chain(
    leaf: &CertificateDer<'_>,
    rest: &[CertificateDer<'_>],
    root: &RootCertStore,
    now: UnixTime,
    algorithms: WebPkiSupportedAlgorithms,
) -> Result<(), rustls::Error> {
    let parsed = ParsedCertificate::try_from(leaf)?;
    verify_server_cert_signed_by_trust_anchor(&parsed, root, rest, now, algorithms.all)
}

/// Checks that a client's certificate names a node or user of this cluster.
fn check_cluster(leaf: &CertificateDer<'_>, cluster: ClusterId) -> Result<(), PeerCertError> {
    let found = Holder::from_certificate(leaf).map_err(PeerCertError::Identity)?.cluster();
    if found == cluster {
        return Ok(());
    }
    Err(PeerCertError::OtherCluster { expected: cluster, found })
}

/// Checks that the certificate names the expected peer in this cluster.
fn check_identity(
    leaf: &CertificateDer<'_>,
    cluster: ClusterId,
    expect: Expect,
) -> Result<(), PeerCertError> {
    let found = NodeIdentity::from_certificate(leaf).map_err(PeerCertError::Identity)?;
    if found.cluster != cluster {
        return Err(PeerCertError::OtherCluster { expected: cluster, found: found.cluster });
    }
    let Expect { role, node } = expect;
    // The role must match exactly: a client that expects a worker must not reach a manager.
    if found.role != role {
        return Err(PeerCertError::OtherRole { expected: role, found });
    }
    match node {
        Some(expected) if expected != found.node => {
            Err(PeerCertError::OtherNode { expected, found })
        }
        Some(_) | None => Ok(()),
    }
}

/// Verifies a server's certificate for a node or user. Host names and addresses do not matter: the
/// identity does.
#[derive(Debug)]
pub(crate) struct NodeVerifier {
    pub(crate) root: RootCertStore,
    pub(crate) cluster: ClusterId,
    pub(crate) expect: Expect,
    pub(crate) algorithms: WebPkiSupportedAlgorithms,
}

/// Verifies a server's certificate for a joining node: its chain must lead to exactly the pinned
/// root, and name a manager.
#[derive(Debug)]
pub(crate) struct PinnedRootVerifier {
    pub(crate) digest: RootDigest,
    pub(crate) algorithms: WebPkiSupportedAlgorithms,
}

/// Verifies a client's certificate, if there is one.
#[derive(Debug)]
pub(crate) struct ClientVerifier {
    pub(crate) chain: Arc<dyn ClientCertVerifier>,
    /// Verifies certificates issued by the previous root, which only users may present.
    pub(crate) users: Option<Arc<dyn ClientCertVerifier>>,
    pub(crate) cluster: ClusterId,
}

impl ClientVerifier {
    /// Verifies a user certificate issued by the previous root. That root's key is useless to an
    /// attacker, because the cluster's state records each user's key.
    fn verify_user(
        &self,
        leaf: &CertificateDer<'_>,
        rest: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Option<ClientCertVerified> {
        let Ok(Holder::User(_)) = Holder::from_certificate(leaf) else {
            return None;
        };
        let users = self.users.as_ref()?;
        users.verify_client_cert(leaf, rest, now).ok()
    }
}

impl NodeVerifier {
    fn check(
        &self,
        leaf: &CertificateDer<'_>,
        rest: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        check_chain(leaf, rest, &self.root, now, self.algorithms)?;
        check_identity(leaf, self.cluster, self.expect).map_err(PeerCertError::into_tls)
    }
}

impl PinnedRootVerifier {
    fn check(
        &self,
        leaf: &CertificateDer<'_>,
        rest: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        // Not always the last one: during a root rotation both are sent.
        let Some(pinned) = rest.iter().find(|one| RootDigest::of(one) == self.digest) else {
            let refusal = PeerCertError::RootNotPinned {
                expected: self.digest,
                found: RootDigest::of(rest.last().unwrap_or(leaf)),
            };
            return Err(refusal.into_tls());
        };
        let root = RootCert::from_der(pinned.clone().into_owned())
            .map_err(|_| rustls::Error::from(rustls::CertificateError::BadEncoding))?;
        check_chain(leaf, rest, &root.store()?, now, self.algorithms)?;
        let manager = Expect { role: Role::Manager, node: None };
        check_identity(leaf, root.cluster(), manager).map_err(PeerCertError::into_tls)
    }
}

/// Implements the common part of the two server verifiers.
macro_rules! server_verifier {
    ($name:ident) => {
        impl ServerCertVerifier for $name {
            fn verify_server_cert(
                &self,
                leaf: &CertificateDer<'_>,
                rest: &[CertificateDer<'_>],
                _name: &ServerName<'_>,
                _ocsp: &[u8],
                now: UnixTime,
            ) -> Result<ServerCertVerified, rustls::Error> {
                self.check(leaf, rest, now)?;
                Ok(ServerCertVerified::assertion())
            }

            fn verify_tls12_signature(
                &self,
                message: &[u8],
                leaf: &CertificateDer<'_>,
                signed: &DigitallySignedStruct,
            ) -> Result<HandshakeSignatureValid, rustls::Error> {
                verify_tls12_signature(message, leaf, signed, &self.algorithms)
            }

            fn verify_tls13_signature(
                &self,
                message: &[u8],
                leaf: &CertificateDer<'_>,
                signed: &DigitallySignedStruct,
            ) -> Result<HandshakeSignatureValid, rustls::Error> {
                verify_tls13_signature(message, leaf, signed, &self.algorithms)
            }

            fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
                self.algorithms.supported_schemes()
            }
        }
    };
}
server_verifier!(NodeVerifier);
server_verifier!(PinnedRootVerifier);

impl ClientCertVerifier for ClientVerifier {
    fn offer_client_auth(&self) -> bool {
        self.chain.offer_client_auth()
    }

    fn client_auth_mandatory(&self) -> bool {
        self.chain.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.chain.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        rest: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        let verified = self
            .chain
            .verify_client_cert(leaf, rest, now)
            .or_else(|refusal| self.verify_user(leaf, rest, now).ok_or(refusal))?;
        check_cluster(leaf, self.cluster).map_err(PeerCertError::into_tls)?;
        Ok(verified)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.chain.verify_tls12_signature(message, leaf, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.chain.verify_tls13_signature(message, leaf, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chain.supported_verify_schemes()
    }
}
