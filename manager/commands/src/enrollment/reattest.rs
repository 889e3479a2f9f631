//! Re-attests a node whose certificate has expired. With proof of its old key it gets a new
//! certificate and keeps its identity: by itself within the grace period, later with a join token.

use crate::enrollment::enroll;
use crate::enrollment::error::CaError;
use std::ops::RangeInclusive;
use weft_core::store::State;
use weft_pki::proof::{ProofError, verify_proof};
use weft_pki::{Authority, CertificateChain, IdentityError, NodeIdentity, TrustBundle};
use weft_proto::object::Node;
use weft_proto::time::Timestamp;
use weft_proto::{Role, wire};

/// Verifies the proof and returns the node, which must still be a member. `given` is the role of
/// the token, which must match.
pub fn reattest<'a>(
    state: &'a State,
    trust: &TrustBundle,
    given: Role,
    request: &wire::IssueRequest,
    proof: &wire::NodeProof,
) -> Result<&'a Node, CaError> {
    let (node, _) = proven(state, trust, &request.csr_der, proof)?;
    // As for renewals, the current role counts, not the former or the future one.
    let role = match node.manager {
        Some(_) => Role::Manager,
        None => Role::Worker,
    };
    if role != given {
        return Err(CaError::OtherRole { node: node.id, role, given });
    }
    Ok(node)
}

/// Verifies the proof of a worker that has no token, and returns its identity.
pub fn within_grace(
    state: &State,
    request: &wire::RenewExpiredRequest,
    now: Timestamp,
) -> Result<NodeIdentity, CaError> {
    let cluster = enroll::cluster(state)?;
    let proof = request.proof.as_ref().ok_or(CaError::NoIdentity)?;
    let (node, validity) =
        proven(state, Authority::of(&cluster)?.trust(), &request.csr_der, proof)?;
    let expiry = *validity.end();
    let refusal = if node.manager.is_some() {
        "it is a manager"
    } else if node.certificate.is_none() {
        "the managers have no record of its certificate, as after a restore"
    } else if node.certificate.as_ref().is_some_and(|last| last.not_after > expiry) {
        // Otherwise every old copy of its disk would be as good as the machine.
        "it has had a newer certificate since"
    } else if validity.contains(&now) {
        // One that is not valid yet was issued by a manager whose clock was ahead.
        "its certificate is valid by the manager's clock"
    } else if now > expiry.after(cluster.settings.certificate_grace) {
        "its certificate expired before the cluster's grace period (--cert-grace-period)"
    } else {
        return Ok(NodeIdentity { cluster: cluster.id, role: Role::Worker, node: node.id });
    };
    Err(CaError::NeedsToken { node: node.id, refusal })
}

/// Returns the member that signed a certificate request, and the validity of the certificate it used.
fn proven<'a>(
    state: &'a State,
    trust: &TrustBundle,
    csr_der: &[u8],
    proof: &wire::NodeProof,
) -> Result<(&'a Node, RangeInclusive<Timestamp>), CaError> {
    let chain = CertificateChain::from_der(proof.chain_der.clone())
        .map_err(|_| ProofError::from(IdentityError::NotACertificate))?;
    let (was, validity) = verify_proof(trust, &chain, csr_der, &proof.signature)?;
    let node = state.node(was.node).ok_or(CaError::Removed(was.node))?;
    Ok((node, (*validity.start()).into()..=(*validity.end()).into()))
}
