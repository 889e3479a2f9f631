use crate::api::tests::cluster::harness_with_ca;
use crate::api::tests::{Harness, refused, rpc};
use std::sync::atomic::Ordering;
use std::time::Duration;
use tonic::{Code, Status};
use weft_core::fixture::node;
use weft_pki::JoinToken;
use weft_proto::command::Change;
use weft_proto::object::{IssuedToken, PendingNode};
use weft_proto::time::Timestamp;
use weft_proto::wire::control_server::Control;
use weft_proto::{JoinTokenId, NodeId, Role, wire};

fn order() -> wire::CreateJoinTokenRequest {
    wire::CreateJoinTokenRequest {
        role: wire::NodeRole::Worker.into(),
        name: "rack 7".to_owned(),
        ttl_ms: 60_000,
        uses: 3,
        labels: vec![wire::Label { key: "zone".to_owned(), value: "a".to_owned() }],
        approve: true,
    }
}

async fn create(
    harness: &Harness,
    order: wire::CreateJoinTokenRequest,
) -> Result<wire::CreateJoinTokenResponse, Status> {
    let response = harness.control.create_join_token(rpc(order)).await?;
    Ok(response.into_inner())
}

async fn list(harness: &Harness) -> Vec<wire::JoinToken> {
    let request = rpc(wire::ListJoinTokensRequest {});
    harness.control.list_join_tokens(request).await.unwrap().into_inner().tokens
}

async fn remove(harness: &Harness, target: &str) -> Result<String, Status> {
    let request = rpc(wire::RemoveJoinTokenRequest { target: target.to_owned() });
    let response = harness.control.remove_join_token(request).await?;
    Ok(response.into_inner().id)
}

async fn decide(harness: &Harness, target: &str, accept: bool) -> Result<NodeId, Status> {
    let request = rpc(wire::DecideNodeRequest { target: target.to_owned(), accept });
    let response = harness.control.decide_node(request).await?;
    Ok(response.into_inner().node_id.parse().unwrap())
}

fn stored(harness: &Harness, id: &str) -> IssuedToken {
    let id: JoinTokenId = id.parse().unwrap();
    IssuedToken::clone(harness.fake.view().join_token(id).unwrap())
}

/// Machine `n` waits with the token.
fn wait(harness: &Harness, token: &str, n: u16) {
    let mut token = stored(harness, token);
    let like = node(n);
    token.pending.push(PendingNode {
        id: NodeId::from_entropy(900 + u128::from(n)),
        description: like.description,
        data_addr: like.data_addr,
        advertise_addr: None,
        asked: Timestamp::default(),
        rejected: false,
        availability: weft_proto::spec::Availability::Active,
    });
    harness.fake.write(vec![Change::update(token)]);
}

async fn waiting(harness: &Harness) -> Vec<String> {
    let request = rpc(wire::ListNodesRequest::default());
    let waiting =
        harness.control.list_nodes(request).await.unwrap().into_inner().waiting.into_iter();
    let name = |one: wire::WaitingNode| one.node.unwrap().description.unwrap().hostname;
    waiting.map(name).collect()
}

#[tokio::test]
async fn secret_is_returned_once_and_not_stored() {
    let harness = harness_with_ca();
    harness.clock.0.store(5_000, Ordering::Relaxed);
    let created = create(&harness, order()).await.unwrap();
    let token = JoinToken::parse(&created.token).unwrap();
    assert_eq!(token.role(), Role::Worker);
    assert_eq!(created.manager_addrs, ["192.0.2.1:2377"]);
    let shown = created.made.unwrap();
    let kept = stored(&harness, &shown.id);
    assert_eq!(kept.id, token.secret().id());
    assert_eq!(kept.sha256, *token.verifier().sha256());
    assert_eq!(kept.expires, Some(Timestamp::from_millis(65_000)));
    assert_eq!((kept.uses_left, kept.used, kept.approve), (Some(3), 0, true));
    assert_eq!(kept.labels.get("zone").map(String::as_str), Some("a"));
    // Lists and watches do not expose the digest, and logs do not contain the secret.
    assert!(shown.sha256.is_empty() && list(&harness).await[0].sha256.is_empty());
    let secret = token.secret().as_bytes().to_vec();
    let whole = weft_proto::command::StoreSnapshot::encode(&harness.fake.view().to_snapshot());
    assert!(!whole.windows(secret.len()).any(|part| part == secret));
    // The token ends with the secret and a checksum; the part before is common to all tokens.
    let end = &created.token.as_bytes()[created.token.len() - 36..];
    assert!(!whole.windows(end.len()).any(|part| part == end));
}

#[tokio::test]
async fn invalid_token_requests_are_rejected() {
    let harness = harness_with_ca();
    let bad = |change: fn(&mut wire::CreateJoinTokenRequest)| {
        let mut order = order();
        change(&mut order);
        create(&harness, order)
    };
    let code = Code::InvalidArgument;
    refused(bad(|o| o.role = 0).await, code, &["role"]);
    refused(bad(|o| o.name = "x".repeat(999)).await, code, &["name", "999"]);
    refused(bad(|o| o.labels[0].key.clear()).await, code, &["labels[0].key"]);
    let many = |o: &mut wire::CreateJoinTokenRequest| {
        o.labels =
            (0..65).map(|n| wire::Label { key: n.to_string(), value: String::new() }).collect();
    };
    refused(bad(many).await, code, &["65", "64"]);
    assert_eq!(harness.fake.view().join_tokens().count(), 0);
}

#[tokio::test]
async fn tokens_are_removed_by_name_or_identifier_and_bounded_in_number() {
    let harness = harness_with_ca();
    let first = create(&harness, order()).await.unwrap().made.unwrap();
    assert_eq!(remove(&harness, "rack 7").await.unwrap(), first.id);
    let second = create(&harness, order()).await.unwrap().made.unwrap();
    assert_eq!(remove(&harness, &second.id[..9]).await.unwrap(), second.id);
    refused(remove(&harness, &second.id).await, Code::NotFound, &["there is no join token"]);
    for _ in 0..1024 {
        create(&harness, order()).await.unwrap();
    }
    let more = create(&harness, order()).await;
    refused(more, Code::FailedPrecondition, &["1024", "join-token rm"]);
    // A day after they expire, creating another token removes them.
    let day = Duration::from_secs(24 * 3600 + 120);
    let day = u64::try_from(day.as_millis()).unwrap();
    harness.clock.0.store(day, Ordering::Relaxed);
    create(&harness, order()).await.unwrap();
    assert_eq!(harness.fake.view().join_tokens().count(), 1);
}

#[tokio::test]
async fn accepted_node_gets_the_labels_of_its_token() {
    let harness = harness_with_ca();
    let token = create(&harness, order()).await.unwrap().made.unwrap().id;
    wait(&harness, &token, 7);
    wait(&harness, &token, 8);
    assert_eq!(waiting(&harness).await, ["n7", "n8"]);
    let id = decide(&harness, "n7", true).await.unwrap();
    let view = harness.fake.view();
    let joined = view.node(id).unwrap();
    assert_eq!(joined.description.hostname, "n7");
    assert_eq!(joined.spec.labels.get("zone").map(String::as_str), Some("a"));
    assert_eq!(waiting(&harness).await, ["n8"]);
    decide(&harness, "n8", false).await.unwrap();
    assert!(waiting(&harness).await.is_empty());
    assert!(stored(&harness, &token).pending[0].rejected, "it will be told");
    refused(decide(&harness, "n8", true).await, Code::NotFound, &["no waiting node \"n8\""]);
}

#[tokio::test]
async fn pending_node_is_not_accepted_if_its_address_was_taken() {
    let harness = harness_with_ca();
    let token = create(&harness, order()).await.unwrap().made.unwrap().id;
    wait(&harness, &token, 7);
    harness.fake.write(vec![Change::create(node(7))]);
    refused(decide(&harness, "n7", true).await, Code::AlreadyExists, &["192.0.2.7", "node n7"]);
}
