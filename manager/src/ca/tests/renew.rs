use crate::ca::tests::{Harness, csr, harness, refused};
use tonic::{Code, Request, Status};
use weft_pki::{CertificateChain, NodeIdentity, PeerIdentity, PrivateKey};
use weft_proto::command::Change;
use weft_proto::object::Node;
use weft_proto::wire::ca_server::Ca;
use weft_proto::{ClusterId, Role, wire};

async fn renew(
    harness: &Harness,
    node: Option<NodeIdentity>,
    csr_der: Vec<u8>,
) -> Result<wire::RenewResponse, Status> {
    let mut request = Request::new(wire::RenewRequest { csr_der });
    let remote = "192.0.2.2:40000".parse().unwrap();
    request.extensions_mut().insert(PeerIdentity { node, user: None, remote, revoked: false });
    Ok(harness.ca.renew(request).await?.into_inner())
}

async fn joined(harness: &Harness) -> NodeIdentity {
    let response = harness.join(2, Role::Worker).await;
    NodeIdentity {
        cluster: response.cluster_id.parse().unwrap(),
        role: Role::Worker,
        node: response.node_id.parse().unwrap(),
    }
}

fn fresh_csr() -> Vec<u8> {
    csr(&PrivateKey::generate().unwrap())
}

fn holder(response: wire::RenewResponse) -> NodeIdentity {
    let chain = CertificateChain::from_der(response.chain_der).unwrap();
    NodeIdentity::from_certificate(&chain.certificates()[0]).unwrap()
}

#[tokio::test]
async fn a_node_renews_its_own_certificate_without_writing_anything() {
    let harness = harness();
    let node = joined(&harness).await;
    let before = harness.fake.proposals();
    let response = renew(&harness, Some(node), fresh_csr()).await.unwrap();
    assert_eq!(response.role(), wire::NodeRole::Worker);
    assert_eq!(holder(response), node);
    assert_eq!(harness.fake.proposals(), before);
}

#[tokio::test]
async fn the_new_certificate_has_the_role_that_the_node_has_now() {
    let harness = harness();
    let worker = joined(&harness).await;
    let claims_more = NodeIdentity { role: Role::Manager, ..worker };
    let response = renew(&harness, Some(claims_more), fresh_csr()).await.unwrap();
    assert_eq!(holder(response), worker);
}

#[tokio::test]
async fn a_removed_node_gets_no_new_certificate() {
    let harness = harness();
    let node = joined(&harness).await;
    let object = Node::clone(harness.fake.view().node(node.node).unwrap());
    harness.fake.write(vec![Change::remove(object)]);
    refused(
        renew(&harness, Some(node), fresh_csr()).await,
        Code::PermissionDenied,
        &[node.node.as_str(), "removed", "weft cluster leave"],
    );
}

#[tokio::test]
async fn renewal_requires_an_identity_of_this_cluster() {
    let harness = harness();
    let node = joined(&harness).await;
    let anonymous = renew(&harness, None, fresh_csr()).await;
    refused(anonymous, Code::Unauthenticated, &["join again"]);
    let stranger = NodeIdentity { cluster: ClusterId::from_entropy(5), ..node };
    let stranger = renew(&harness, Some(stranger), fresh_csr()).await;
    refused(stranger, Code::PermissionDenied, &["not a member of cluster"]);
    let garbage = renew(&harness, Some(node), vec![0; 9]).await;
    refused(garbage, Code::InvalidArgument, &["damaged"]);
}
