//! Tests nodes that wait for approval.

use crate::ca::tests::tokens::{make, request, stored};
use crate::ca::tests::{Harness, csr, harness, now, refused};
use std::time::Duration;
use tonic::Code;
use weft_commands::enrollment::join_approval::{accept, reject};
use weft_pki::{CertificateChain, Credentials, PrivateKey, RootCert};
use weft_proto::command::Change;
use weft_proto::object::{Node, NodeState};
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, Role, wire};

fn approving(harness: &Harness, role: Role) -> String {
    make(harness, role, |token| token.approve = true)
}

fn accept_first(harness: &Harness, token: &str) {
    let token = stored(harness, token);
    let pending = token.waiting().next().unwrap();
    let decision = accept(&harness.fake.view(), &token, pending, now().into()).unwrap();
    harness.fake.write(decision.changes);
}

#[tokio::test]
async fn pending_node_gets_no_certificate_until_approved() {
    let harness = harness();
    let token = approving(&harness, Role::Manager);
    let key = PrivateKey::generate().unwrap();
    let mut asks = request(&harness, 2, &token);
    asks.csr_der = csr(&key);
    let waits = harness.issue(asks.clone()).await.unwrap();
    assert!(waits.waits && waits.chain_der.is_empty());
    assert_eq!(waits.manager_addrs, ["192.0.2.1:2377"], "whom else to ask");
    assert_eq!(harness.fake.view().nodes().count(), 1, "it is no node");
    // Another request with a new signature of the same key writes nothing and consumes no use.
    let proposals = harness.fake.proposals();
    for _ in 0..100 {
        asks.csr_der = csr(&key);
        assert!(harness.issue(asks.clone()).await.unwrap().waits);
    }
    assert_eq!(harness.fake.proposals(), proposals);
    assert_eq!(stored(&harness, &token).used, 1);

    accept_first(&harness, &token);
    // The token may be gone by then: the node is identified by its key.
    harness.fake.write(vec![Change::remove(stored(&harness, &token))]);
    let joined = harness.issue(asks.clone()).await.unwrap();
    assert_eq!(joined.node_id, waits.node_id);
    assert!(!joined.waits && joined.role() == wire::NodeRole::Manager);
    assert_eq!(joined.raft_id, 2);
    let root = RootCert::from_der(harness.cluster().root_certificate.into()).unwrap();
    let chain = CertificateChain::from_der(joined.chain_der).unwrap();
    let own = Credentials::new(key, chain, root).unwrap();
    assert_eq!(own.identity().node.to_string(), joined.node_id);
    // A lost response is repeated until the node's agent has connected.
    assert!(harness.issue(asks.clone()).await.is_ok());
    let id = joined.node_id.parse().unwrap();
    let mut node = Node::clone(harness.fake.view().node(id).unwrap());
    node.status.state = NodeState::Ready;
    harness.fake.write(vec![Change::update(node)]);
    refused(harness.issue(asks).await, Code::PermissionDenied, &["not valid"]);
}

#[tokio::test]
async fn pending_node_is_identified_by_its_key() {
    let harness = harness();
    let token = approving(&harness, Role::Worker);
    let honest = harness.issue(request(&harness, 2, &token)).await.unwrap();
    accept_first(&harness, &token);
    // Another key with the same name and address needs its own approval.
    let other = harness.issue(request(&harness, 3, &token)).await.unwrap();
    assert!(other.waits && other.node_id != honest.node_id);
}

#[tokio::test]
async fn rejected_node_is_notified_and_stays_rejected() {
    let harness = harness();
    let token = approving(&harness, Role::Worker);
    let asks = request(&harness, 2, &token);
    harness.issue(asks.clone()).await.unwrap();
    let kept = stored(&harness, &token);
    let decision = reject(&kept, &kept.pending[0]);
    harness.fake.write(decision.changes);
    let proposals = harness.fake.proposals();
    for _ in 0..3 {
        let received = harness.issue(asks.clone()).await;
        refused(received, Code::PermissionDenied, &["was rejected"]);
    }
    assert_eq!(harness.fake.proposals(), proposals);
}

#[tokio::test]
async fn pending_nodes_are_limited_and_expire_after_a_day() {
    let harness = harness();
    let token = approving(&harness, Role::Worker);
    assert!(harness.issue(request(&harness, 2, &token)).await.unwrap().waits);
    let mut kept = stored(&harness, &token);
    for n in 1..64 {
        let mut other = kept.pending[0].clone();
        other.id = NodeId::from_entropy(n);
        kept.pending.push(other);
    }
    harness.fake.write(vec![Change::update(kept)]);
    let more = harness.issue(request(&harness, 70, &token)).await;
    refused(more, Code::ResourceExhausted, &["too many", "accept"]);
    let mut kept = stored(&harness, &token);
    assert_eq!((kept.pending.len(), kept.used), (64, 1));
    let yesterday = Timestamp::from(now() - Duration::from_secs(25 * 3600));
    for pending in &mut kept.pending {
        pending.asked = yesterday;
    }
    harness.fake.write(vec![Change::update(kept)]);
    assert!(harness.issue(request(&harness, 71, &token)).await.unwrap().waits);
    assert_eq!(stored(&harness, &token).pending.len(), 1);
}

#[tokio::test]
async fn accepted_node_removed_before_it_polls_gets_an_error() {
    let harness = harness();
    let token = approving(&harness, Role::Worker);
    let asks = request(&harness, 2, &token);
    let waits = harness.issue(asks.clone()).await.unwrap();
    accept_first(&harness, &token);
    let id = waits.node_id.parse().unwrap();
    let node = Node::clone(harness.fake.view().node(id).unwrap());
    harness.fake.write(vec![Change::remove(node)]);
    refused(harness.issue(asks).await, Code::PermissionDenied, &["was rejected"]);
}

#[tokio::test]
async fn malformed_request_is_not_queued() {
    let harness = harness();
    let token = approving(&harness, Role::Worker);
    let mut asks = request(&harness, 2, &token);
    if let Some(last) = asks.csr_der.last_mut() {
        *last ^= 1;
    }
    refused(harness.issue(asks).await, Code::InvalidArgument, &["damaged"]);
    assert_eq!(stored(&harness, &token).used, 0);
}
