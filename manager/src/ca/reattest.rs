//! Re-attests a node whose certificate has expired: with a join token and proof of its old key it
//! gets a new certificate and keeps its identity.

use crate::ca::error::CaError;
use crate::store::State;
use weft_pki::proof::{ProofError, verify_proof};
use weft_pki::{CertificateChain, IdentityError, TrustBundle};
use weft_proto::object::Node;
use weft_proto::{Role, wire};

/// Verifies the proof and returns the node, which must still be a member. `given` is the role of
/// the token, which must match.
pub(super) fn reattest<'a>(
    state: &'a State,
    trust: &TrustBundle,
    given: Role,
    request: &wire::IssueRequest,
    proof: &wire::NodeProof,
) -> Result<&'a Node, CaError> {
    let chain = CertificateChain::from_der(proof.chain_der.clone())
        .map_err(|_| ProofError::from(IdentityError::NotACertificate))?;
    let was = verify_proof(trust, &chain, &request.csr_der, &proof.signature)?;
    let node: &Node = state.node(was.node).ok_or(CaError::Removed(was.node))?;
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
