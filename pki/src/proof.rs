//! Proves the identity of a node whose certificate has expired, by possession of its key
//! (re-attestation).

use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};
use std::ops::RangeInclusive;
use std::time::SystemTime;
use weft_proto::wire;
use x509_parser::parse_x509_certificate;

use crate::issue::validity_of;
use crate::verify::check_chain;
use crate::{
    CertificateChain, Credentials, IdentityError, NodeIdentity, RequestError, TrustBundle,
    timestamp, tls,
};

/// Domain separation: prepended to the signed data, so that no other signature by the key can be
/// mistaken for this one.
const PURPOSE: &[u8] = b"weft: a member asks for a new certificate, 1\0";

/// Errors of verifying a proof.
#[derive(Debug, thiserror::Error)]
pub enum ProofError {
    /// The certificate names no node.
    #[error("the certificate in the proof names no node")]
    Identity(#[from] IdentityError),
    /// The certificate was not issued by this cluster.
    #[error("the certificate in the proof was not issued by a root that this cluster trusts")]
    OtherRoot(#[source] rustls::Error),
    /// The signature was made with another key than the certificate's.
    #[error("the certificate request is not signed with the key of the node's last certificate")]
    OtherKey,
}

impl Credentials {
    /// Signs a certificate request with this certificate's key, even if it has expired, to prove
    /// that the sender is the same node. The proof is useless without the request's private key.
    ///
    /// # Errors
    /// Signing failed.
    pub fn prove(&self, request: &[u8]) -> Result<Vec<u8>, RequestError> {
        self.key().sign(&message(request))
    }

    /// Returns that signature with the certificate, as a manager needs them.
    ///
    /// # Errors
    /// Signing failed.
    pub fn proof(&self, request: &[u8]) -> Result<wire::NodeProof, RequestError> {
        let chain_der = self.chain().certificates().iter().map(|der| der.to_vec()).collect();
        Ok(wire::NodeProof { chain_der, signature: self.prove(request)? })
    }
}

/// Verifies a proof, and returns the node that signed `request` and the validity of its certificate.
/// Its last certificate `chain` must have been issued by a root of `trust`, however long ago. The
/// caller checks whether the node is still a member.
///
/// # Errors
/// The certificate was issued by another CA, or the signature was made with another key.
pub fn verify_proof(
    trust: &TrustBundle,
    chain: &CertificateChain,
    request: &[u8],
    signature: &[u8],
) -> Result<(NodeIdentity, RangeInclusive<SystemTime>), ProofError> {
    let [leaf, rest @ ..] = chain.certificates() else {
        return Err(IdentityError::NotACertificate.into());
    };
    let identity = NodeIdentity::from_certificate(leaf)?;
    let (not_before, not_after) = validity_of(leaf).ok_or(IdentityError::NotACertificate)?;
    let store = trust.store().map_err(ProofError::OtherRoot)?;
    let algorithms = tls::provider().signature_verification_algorithms;
    // The certificate may have expired, so it is verified as of the day it was issued.
    check_chain(leaf, rest, &store, timestamp::unix_time(not_before), algorithms)
        .map_err(ProofError::OtherRoot)?;
    let (_, parsed) = parse_x509_certificate(leaf).map_err(|_| IdentityError::NotACertificate)?;
    let key = &parsed.public_key().subject_public_key.data;
    UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, key)
        .verify(&message(request), signature)
        .map_err(|_| ProofError::OtherKey)?;
    Ok((identity, not_before..=not_after))
}

fn message(request: &[u8]) -> Vec<u8> {
    [PURPOSE, request].concat()
}
