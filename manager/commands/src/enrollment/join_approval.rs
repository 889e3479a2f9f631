//! Holds joining nodes until an administrator approves them. They are stored with their join token
//! and keep no connection open: they poll any manager.

use crate::enrollment::enroll::JoiningNode;
use crate::enrollment::error::CaError;
use crate::enrollment::join_token::used;
use crate::enrollment::{addr, enroll};
use std::time::Duration;
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_pki::requested_key_bits;
use weft_proto::command::Change;
use weft_proto::object::{Cluster, IssuedToken, Node, NodeState, PendingNode};
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, Role};

/// Maximum number of waiting nodes per token, including rejected ones: each takes about a kilobyte
/// of the state.
const MAX_PENDING: usize = 64;

/// A node that has waited this long is dropped when another one is added.
const PENDING_TTL: Duration = Duration::from_secs(24 * 3600);

/// Derives a node ID from the key of a certificate request, so that it is the same at every
/// attempt. `None` when the request is malformed.
pub fn id_of(csr_der: &[u8]) -> Option<NodeId> {
    requested_key_bits(csr_der).map(NodeId::from_entropy)
}

/// Finds a waiting node.
pub fn find(token: &IssuedToken, id: NodeId) -> Option<&PendingNode> {
    token.pending.iter().find(|node| node.id == id)
}

/// Returns an approved node whose agent has not connected yet. It may fetch its certificate,
/// repeatedly if a response was lost. The certificate is bound to the key that the node's ID is
/// derived from, so no other machine can use it.
pub fn accepted(state: &State, csr_der: &[u8]) -> Result<Option<Node>, CaError> {
    let Some(id) = id_of(csr_der) else {
        return Ok(None);
    };
    if state.removed_node(id).is_some() {
        return Err(CaError::Rejected(id));
    }
    let node = state.node(id).filter(|node| node.status.state == NodeState::Unknown);
    Ok(node.map(|node| Node::clone(node)))
}

/// Adds a waiting node. This consumes a use of the token, whatever the decision will be.
pub fn add(
    state: &State,
    cluster: &Cluster,
    token: &IssuedToken,
    joining: JoiningNode,
    now: Timestamp,
) -> Result<Change, CaError> {
    weft_core::upgrade::check_member(state, joining.description.protocol())
        .map_err(CaError::TooOld)?;
    addr::check_ingress(joining.data_addr, cluster.settings.ingress_pool)?;
    addr::check_networks(state, joining.data_addr)?;
    addr::check_against_nodes(
        state,
        &joining.description,
        joining.data_addr,
        joining.advertise_addr,
    )?;
    let mut token = used(token);
    token.pending.retain(|node| now.since(node.asked) < PENDING_TTL);
    if token.pending.len() >= MAX_PENDING {
        return Err(CaError::Crowded(token.id));
    }
    token.pending.push(PendingNode {
        id: joining.id,
        description: joining.description,
        data_addr: joining.data_addr,
        advertise_addr: joining.advertise_addr,
        asked: now,
        rejected: false,
        availability: joining.availability,
    });
    Ok(Change::update(token))
}

/// Approves a waiting node, which fetches its certificate at the next poll.
///
/// # Errors
/// The node can no longer join, for example because its address is taken in the meantime.
pub fn accept(
    state: &State,
    token: &IssuedToken,
    pending: &PendingNode,
    now: Timestamp,
) -> Result<Decision<Node>, CaError> {
    let cluster = enroll::cluster(state)?;
    let joining = JoiningNode {
        id: pending.id,
        description: pending.description.clone(),
        data_addr: pending.data_addr,
        advertise_addr: pending.advertise_addr.filter(|_| token.role == Role::Manager),
        labels: token.labels.clone(),
        availability: pending.availability,
    };
    let mut decision = enroll::enroll(state, &cluster, &joining, token.id, now)?;
    let mut token = token.clone();
    token.pending.retain(|node| node.id != pending.id);
    decision.changes.push(Change::update(token));
    Ok(decision)
}

/// Rejects a waiting node, which learns of it at the next poll.
pub fn reject(token: &IssuedToken, pending: &PendingNode) -> Decision<()> {
    let mut token = token.clone();
    for node in &mut token.pending {
        node.rejected |= node.id == pending.id;
    }
    Decision { changes: vec![Change::update(token)], outcome: () }
}
