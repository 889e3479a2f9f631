//! Validates join tokens: a node may join with a token that is valid at this moment.

use crate::enrollment::error::CaError;
use std::sync::Arc;
use weft_core::store::State;
use weft_pki::{JoinToken, RootDigest, TokenVerifier};
use weft_proto::Role;
use weft_proto::command::{Change, Precondition};
use weft_proto::object::{Cluster, IssuedToken, ObjectKey};
use weft_proto::time::Timestamp;

/// Holds what a valid token permits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Admission {
    /// Role of the new node.
    pub role: Role,
    /// The token, unless it is one of the two default ones.
    pub issued: Option<Arc<IssuedToken>>,
}

/// Validates a token. It must match the default token of its role, or one that was created for that
/// role; secrets are compared in constant time. The reason for a rejection is only disclosed to
/// callers who know the secret.
pub fn admit(
    state: &State,
    cluster: &Cluster,
    presented: &JoinToken,
    now: Timestamp,
) -> Result<Admission, CaError> {
    if presented.cluster() != cluster.id {
        return Err(CaError::OtherCluster { theirs: presented.cluster(), ours: cluster.id });
    }
    let role = presented.role();
    let standing = match role {
        Role::Worker => &cluster.worker_token,
        Role::Manager => &cluster.manager_token,
    };
    let standing = JoinToken::parse(standing.expose())
        .map_err(|source| CaError::StoredToken { role, source })?;
    check_token(state, &standing, presented, now)
}

/// Validates a token of this cluster; `standing` is the default token of its role.
pub fn check_token(
    state: &State,
    standing: &JoinToken,
    presented: &JoinToken,
    now: Timestamp,
) -> Result<Admission, CaError> {
    let role = presented.role();
    // The root digest is public, so it need not be compared in constant time. During a rotation of
    // the root CA both digests are valid.
    let cluster = state.cluster();
    let good_root = presented.root() == standing.root()
        || cluster.is_some_and(|cluster| is_next(cluster, presented.root()));
    if standing.verifier().verify(presented.secret()) && good_root {
        return Ok(Admission { role, issued: None });
    }
    // Looked up by an ID derived from the secret, which reveals nothing about it; only then
    // compared.
    let issued = state.join_token(presented.secret().id()).filter(|token| {
        let verifier = TokenVerifier::from_parts(token.role, token.sha256);
        verifier.verify(presented.secret()) && token.role == role && good_root
    });
    let token = issued.ok_or(CaError::TokenRefused { role })?;
    if token.has_expired(now) {
        return Err(CaError::TokenExpired(token.id));
    }
    if token.is_used_up() {
        return Err(CaError::TokenUsedUp { id: token.id, used: token.used });
    }
    Ok(Admission { role, issued: Some(token.clone()) })
}

/// Checks whether this is the root CA that the cluster is rotating to.
fn is_next(cluster: &Cluster, root: RootDigest) -> bool {
    let next = cluster.rotation.as_ref();
    next.is_some_and(|next| RootDigest::of(&next.certificate.as_slice().into()) == root)
}

impl Admission {
    /// Names the token's holder for the audit log.
    pub fn identity(&self) -> String {
        match &self.issued {
            None => format!("token/{}", self.role),
            Some(token) => format!("token/{}", token.id.short()),
        }
    }

    /// Consumes one use of the token. The store rejects it if the token was used, removed or
    /// rotated in the meantime. It must come before any other change to the cluster in the
    /// transaction.
    pub fn consume(&self, cluster: &Cluster) -> Change {
        match &self.issued {
            None => Change::Guard {
                key: ObjectKey::Cluster,
                expect: Precondition::Version(cluster.meta.version),
            },
            Some(token) => Change::update(used(token)),
        }
    }
}

/// Returns the token after one more use.
pub(super) fn used(token: &IssuedToken) -> IssuedToken {
    let mut token = token.clone();
    token.used = token.used.saturating_add(1);
    token.uses_left = token.uses_left.map(|left| left.saturating_sub(1));
    token
}
