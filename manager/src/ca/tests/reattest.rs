use crate::ca::tests::{Harness, csr, harness, now, refused};
use std::time::Duration;
use tonic::Code;
use weft_commands::enrollment::reattest::within_grace;
use weft_core::store::State;
use weft_pki::{CertificateChain, Credentials, PrivateKey, TrustBundle, root_rotation_stages};
use weft_proto::command::Change;
use weft_proto::defaults::CERTIFICATE_GRACE;
use weft_proto::object::{ManagerStatus, Node, NodeCertificate};
use weft_proto::time::Timestamp;
use weft_proto::{Role, wire};

/// A worker that joined, with its credentials.
async fn joined(harness: &Harness) -> Credentials {
    let key = PrivateKey::generate().unwrap();
    let mut request = harness.request(2, Role::Worker);
    request.csr_der = csr(&key);
    let response = harness.issue(request).await.unwrap();
    credentials(key, response)
}

fn credentials(key: PrivateKey, response: wire::IssueResponse) -> Credentials {
    let chain = CertificateChain::from_der(response.chain_der).unwrap();
    let trust = TrustBundle::from_der(response.certificates.unwrap().trusted_der).unwrap();
    Credentials::new(key, chain, trust).unwrap()
}

/// The request of a node with an expired certificate and a new key.
fn again(harness: &Harness, was: &Credentials, token: Role) -> (PrivateKey, wire::IssueRequest) {
    let key = PrivateKey::generate().unwrap();
    let csr_der = csr(&key);
    let chain = was.chain().certificates().iter();
    let proof = wire::NodeProof {
        chain_der: chain.map(|der| der.to_vec()).collect(),
        signature: was.prove(&csr_der).unwrap(),
    };
    let request = wire::IssueRequest {
        token: harness.token(token),
        csr_der,
        proof: Some(proof),
        ..harness.request(2, Role::Worker)
    };
    (key, request)
}

#[tokio::test]
async fn member_with_a_token_and_its_old_key_keeps_its_identity() {
    let harness = harness();
    let was = joined(&harness).await;
    let before = harness.fake.view().nodes().count();
    let (key, request) = again(&harness, &was, Role::Worker);
    let response = harness.issue(request).await.unwrap();
    let is = credentials(key, response);
    assert_eq!(is.identity(), was.identity());
    assert_eq!(harness.fake.view().nodes().count(), before, "nobody new");
}

#[tokio::test]
async fn wrong_token_foreign_key_and_removed_node_are_rejected() {
    let harness = harness();
    let was = joined(&harness).await;
    let (_, request) = again(&harness, &was, Role::Manager);
    let parts = ["is a worker", "token is for a manager", "join-token worker"];
    refused(harness.issue(request).await, Code::PermissionDenied, &parts);

    let (_, mut forged) = again(&harness, &was, Role::Worker);
    forged.csr_der = csr(&PrivateKey::generate().unwrap());
    refused(harness.issue(forged).await, Code::PermissionDenied, &["could not prove its identity"]);

    let object = Node::clone(harness.fake.view().node(was.identity().node).unwrap());
    harness.fake.write(vec![Change::remove(object)]);
    let (_, request) = again(&harness, &was, Role::Worker);
    let response = harness.issue(request).await;
    refused(response, Code::PermissionDenied, &["removed", "leave --force"]);
}

#[tokio::test]
async fn issued_certificates_follow_root_rotation() {
    let harness = harness();
    let was = joined(&harness).await;
    let new = weft_pki::Root::create(harness.cluster().id, now()).unwrap();
    let spreading = root_rotation_stages::begin(&harness.cluster(), &new, now()).unwrap();
    let issuing = root_rotation_stages::step(&spreading, &[]).unwrap();
    let done = root_rotation_stages::step(&issuing, &[]).unwrap();
    let old_token = harness.token(Role::Worker);
    for (n, (cluster, issuer)) in
        (3..).zip([(&spreading, was.issuer()), (&issuing, new.cert().digest().into())])
    {
        write(&harness, cluster);
        let key = PrivateKey::generate().unwrap();
        let mut request = harness.request(n, Role::Worker);
        request.csr_der = csr(&key);
        assert_eq!(request.token, old_token, "good until the change is done");
        let own = credentials(key, harness.issue(request).await.unwrap());
        assert_eq!(own.issuer(), issuer);
        assert_eq!(own.trust().fingerprints().len(), 2);
    }
    write(&harness, &done);
    let mut stale = harness.request(9, Role::Worker);
    stale.token = old_token;
    let response = harness.issue(stale).await;
    refused(response, Code::PermissionDenied, &["not valid", "join-token worker"]);
    harness.join(9, Role::Worker).await;
}

/// Two concurrent steps: a decision based on the old state is made again.
#[tokio::test]
async fn join_during_a_rotation_step_gets_the_certificate_of_that_step() {
    let harness = harness();
    let new = weft_pki::Root::create(harness.cluster().id, now()).unwrap();
    let spreading = root_rotation_stages::begin(&harness.cluster(), &new, now()).unwrap();
    write(&harness, &spreading);
    let issuing = root_rotation_stages::step(&harness.cluster(), &[]).unwrap();
    let key = PrivateKey::generate().unwrap();
    let mut request = harness.request(2, Role::Worker);
    request.csr_der = csr(&key);
    harness.fake.rival(vec![Change::update(issuing)]);
    let own = credentials(key, harness.issue(request).await.unwrap());
    assert_eq!(own.issuer(), new.cert().digest().into());
}

fn write(harness: &Harness, cluster: &weft_proto::object::Cluster) {
    harness.fake.write(vec![Change::Put {
        object: cluster.clone().into(),
        expect: weft_proto::command::Precondition::Any,
    }]);
}

#[tokio::test]
async fn without_a_token_only_the_last_certificate_of_a_member_counts_and_only_within_the_grace_period()
 {
    let harness = harness();
    let was = joined(&harness).await;
    let csr_der = csr(&PrivateKey::generate().unwrap());
    let request = wire::RenewExpiredRequest { proof: Some(was.proof(&csr_der).unwrap()), csr_der };
    let (expiry, second) = (Timestamp::from(was.not_after()), Duration::from_secs(1));
    let node = Node::clone(harness.fake.view().node(was.identity().node).unwrap());
    let restored = harness.fake.view();
    let recorded = Node { certificate: Some(was.summary()), ..node.clone() };
    let recorded = weft_core::fixture::state(vec![harness.cluster().into(), recorded.into()]);
    let renews = |request: &_, at| within_grace(&recorded, request, at).ok();
    let (late, last) = (expiry.after(second), expiry.after(CERTIFICATE_GRACE));
    assert_eq!(renews(&request, late), Some(was.identity()));
    assert_eq!(renews(&request, last), Some(was.identity()));
    assert_eq!(renews(&request, expiry), None);
    let early = Timestamp::from(was.not_before()).before(second);
    assert_eq!(renews(&request, early), Some(was.identity()));
    assert_eq!(renews(&request, last.after(second)), None);
    let other_key = csr(&PrivateKey::generate().unwrap());
    assert_eq!(
        renews(&wire::RenewExpiredRequest { csr_der: other_key, ..request.clone() }, late),
        None
    );

    let renewed = Some(NodeCertificate { not_after: late, ..was.summary() });
    let manager = weft_core::fixture::state(vec![
        harness.cluster().into(),
        Node {
            manager: Some(ManagerStatus { raft_id: 9, addr: "192.0.2.9:2377".parse().unwrap() }),
            ..node.clone()
        }
        .into(),
    ]);
    let newer = weft_core::fixture::state(vec![
        harness.cluster().into(),
        Node { certificate: renewed, ..node }.into(),
    ]);
    let removed = weft_core::fixture::state(vec![harness.cluster().into()]);
    for (state, why) in [
        (State::clone(&restored), "no record"),
        (manager, "is a manager"),
        (newer, "newer certificate"),
        (removed, "removed"),
    ] {
        let refusal = within_grace(&state, &request, late).unwrap_err().to_string();
        assert!(refusal.contains(why), "{refusal}");
    }
}
