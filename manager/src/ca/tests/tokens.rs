//! Tests tokens with limits, and invalid ones.

use crate::ca::tests::{Harness, harness, now, refused};
use std::time::Duration;
use tonic::Code;
use weft_commands::enrollment::join_token::{admit, check_token};
use weft_pki::{JoinToken, TokenSecret};
use weft_proto::command::Change;
use weft_proto::object::{IssuedToken, Meta};
use weft_proto::spec::Labels;
use weft_proto::time::Timestamp;
use weft_proto::{Role, wire};

/// Creates a token and returns its text; `change` sets its limits.
pub(super) fn make(harness: &Harness, role: Role, change: impl FnOnce(&mut IssuedToken)) -> String {
    let standing = JoinToken::parse(&harness.token(role)).unwrap();
    let secret = TokenSecret::random().unwrap();
    let token = JoinToken::new(role, standing.cluster(), standing.root(), secret);
    let mut issued = IssuedToken {
        meta: Meta::default(),
        id: token.secret().id(),
        role,
        sha256: *token.verifier().sha256(),
        name: String::new(),
        expires: None,
        uses_left: None,
        used: 0,
        labels: Labels::new(),
        approve: false,
        pending: Vec::new(),
    };
    change(&mut issued);
    harness.fake.write(vec![Change::create(issued)]);
    token.reveal().to_string()
}

pub(super) fn stored(harness: &Harness, token: &str) -> IssuedToken {
    let id = JoinToken::parse(token).unwrap().secret().id();
    IssuedToken::clone(harness.fake.view().join_token(id).unwrap())
}

pub(super) fn request(harness: &Harness, n: u16, token: &str) -> wire::IssueRequest {
    let role = JoinToken::parse(token).unwrap().role();
    wire::IssueRequest { token: token.to_owned(), ..harness.request(n, role) }
}

fn later(after: Duration) -> Timestamp {
    Timestamp::from(now()).after(after)
}

#[tokio::test]
async fn join_consumes_a_use_until_none_is_left() {
    let harness = harness();
    let token = make(&harness, Role::Worker, |token| token.uses_left = Some(2));
    for n in [2, 3] {
        harness.issue(request(&harness, n, &token)).await.unwrap();
    }
    let kept = stored(&harness, &token);
    assert_eq!((kept.uses_left, kept.used), (Some(0), 2));
    let third = harness.issue(request(&harness, 4, &token)).await;
    refused(third, Code::PermissionDenied, &["used up", "2 nodes joined"]);
    assert_eq!(harness.fake.view().nodes().count(), 3);
}

#[tokio::test]
async fn of_two_joiners_at_two_managers_one_gets_the_last_use() {
    let harness = harness();
    let token = make(&harness, Role::Manager, |token| token.uses_left = Some(1));
    // The other manager's transaction comes between this one's decision and its proposal.
    let mut taken = stored(&harness, &token);
    (taken.uses_left, taken.used) = (Some(0), 1);
    harness.fake.rival(vec![Change::update(taken)]);
    let lost = harness.issue(request(&harness, 2, &token)).await;
    refused(lost, Code::PermissionDenied, &["used up"]);
    assert_eq!(harness.fake.view().nodes().count(), 1);
    assert_eq!(harness.cluster().next_raft_id, 2, "nothing of it was written");
}

#[tokio::test]
async fn a_failed_enrolment_takes_no_use() {
    let harness = harness();
    let token = make(&harness, Role::Worker, |token| token.uses_left = Some(1));
    let mut bad = request(&harness, 2, &token);
    bad.csr_der = b"hello".to_vec();
    refused(harness.issue(bad).await, Code::InvalidArgument, &["damaged"]);
    let mut bad = request(&harness, 2, &token);
    bad.data_addr = "0.0.0.0".to_owned();
    refused(harness.issue(bad).await, Code::InvalidArgument, &[]);
    assert_eq!(stored(&harness, &token).uses_left, Some(1));
    assert!(harness.issue(request(&harness, 2, &token)).await.is_ok());
}

#[tokio::test]
async fn expired_or_removed_token_is_rejected() {
    let harness = harness();
    let hour = Duration::from_secs(3600);
    let good = make(&harness, Role::Worker, |t| t.expires = Some(later(hour)));
    assert!(harness.issue(request(&harness, 2, &good)).await.is_ok());
    let ends_now = make(&harness, Role::Worker, |t| t.expires = Some(later(Duration::ZERO)));
    let expired = harness.issue(request(&harness, 3, &ends_now)).await;
    refused(expired, Code::PermissionDenied, &["expired", "create"]);
    // Removed between the decision and the proposal.
    harness.fake.rival(vec![Change::remove(stored(&harness, &good))]);
    let removed = harness.issue(request(&harness, 4, &good)).await;
    refused(removed, Code::PermissionDenied, &["not valid"]);
    assert_eq!(harness.fake.view().nodes().count(), 2);
}

#[tokio::test]
async fn concurrently_rotated_default_token_admits_no_worker() {
    let harness = harness();
    let request = harness.request(2, Role::Worker);
    let mut cluster = harness.cluster();
    cluster.worker_token = crate::ca::tests::harness().token(Role::Worker).into();
    let other = JoinToken::parse(&harness.token(Role::Worker)).unwrap();
    let fresh = TokenSecret::random().unwrap();
    let fresh = JoinToken::new(Role::Worker, other.cluster(), other.root(), fresh);
    cluster.worker_token = (&fresh.reveal()).into();
    harness.fake.rival(vec![Change::update(cluster)]);
    refused(harness.issue(request).await, Code::PermissionDenied, &["rotated"]);
    assert_eq!(harness.fake.view().nodes().count(), 1);
}

#[tokio::test]
async fn a_node_gets_the_labels_and_the_role_of_its_token_and_no_others() {
    let harness = harness();
    let token = make(&harness, Role::Worker, |token| {
        token.labels = Labels::from([("zone".to_owned(), "a".to_owned())]);
    });
    let response = harness.issue(request(&harness, 2, &token)).await.unwrap();
    assert_eq!(response.role(), wire::NodeRole::Worker);
    let view = harness.fake.view();
    let node = view.node(response.node_id.parse().unwrap()).unwrap();
    assert_eq!(node.spec.labels, stored(&harness, &token).labels);
    // The worker's secret in a manager token, with a valid checksum.
    let token = JoinToken::parse(&token).unwrap();
    let forged =
        JoinToken::new(Role::Manager, token.cluster(), token.root(), token.secret().clone());
    let forged = harness.issue(request(&harness, 3, &forged.reveal())).await;
    refused(forged, Code::PermissionDenied, &["not valid"]);
}

/// Pseudorandom numbers from a seed.
struct SeededRng(u64);

impl SeededRng {
    fn next(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0
    }

    fn below(&mut self, n: usize) -> usize {
        usize::try_from(self.next() % u64::try_from(n).unwrap()).unwrap()
    }
}

/// A million invalid tokens: mutated, truncated, of another role, cluster or root, with an invented
/// secret and a valid checksum, expired, used up, removed. None is accepted.
#[test]
fn of_a_million_bad_tokens_none_is_accepted() {
    const ALL: usize = 1_000_000;
    let (harness, mut rng) = (harness(), SeededRng(0x5eed));
    let cluster = harness.cluster();
    let ended = [
        make(&harness, Role::Worker, |t| t.expires = Some(later(Duration::ZERO))),
        make(&harness, Role::Manager, |t| t.uses_left = Some(0)),
    ];
    let removed = make(&harness, Role::Worker, |_| {});
    harness.fake.write(vec![Change::remove(stored(&harness, &removed))]);
    let good = [
        cluster.worker_token.expose().to_owned(),
        cluster.manager_token.expose().to_owned(),
        make(&harness, Role::Worker, |_| {}),
        make(&harness, Role::Manager, |t| t.uses_left = Some(1)),
    ];
    let state = harness.fake.view();
    let at = Timestamp::from(now());
    for text in &good {
        let token = JoinToken::parse(text).unwrap();
        let admitted = admit(&state, &cluster, &token, at);
        assert!(admitted.is_ok(), "the tokens that are changed are good ones");
    }
    let [workers, managers] =
        [&good[0], &good[1]].map(|standing| JoinToken::parse(standing).unwrap());
    let admits = |token: &JoinToken| {
        let standing = match token.role() {
            Role::Worker => &workers,
            Role::Manager => &managers,
        };
        check_token(&state, standing, token, at).is_ok()
    };
    let ended = ended.map(|text| JoinToken::parse(&text).unwrap());
    let removed = JoinToken::parse(&removed).unwrap();
    let parsed: Vec<JoinToken> = good.iter().map(|t| JoinToken::parse(t).unwrap()).collect();
    let mut judged = [0_usize; 6];
    for n in 0..ALL {
        let (text, token) = (&good[n % good.len()], &parsed[n % good.len()]);
        let kind = rng.below(judged.len());
        judged[kind] += 1;
        let other_role = match token.role() {
            Role::Worker => Role::Manager,
            Role::Manager => Role::Worker,
        };
        let parts = (token.cluster(), token.root(), token.secret());
        let accepted = match kind {
            // One to three characters changed.
            0 => {
                let mut bytes = text.clone().into_bytes();
                for _ in 0..=rng.below(3) {
                    let at = rng.below(bytes.len());
                    bytes[at] = b"0123456789abcdefghijklmnopqrstuvwxyz_"[rng.below(37)];
                }
                let bad = String::from_utf8(bytes).unwrap();
                // A mutation may restore the original characters.
                bad != *text && JoinToken::parse(&bad).is_ok_and(|token| admits(&token))
            }
            1 => JoinToken::parse(&text[..rng.below(text.len())]).is_ok(),
            // The rest are well-formed, with valid checksums. Their secrets are random, or one bit
            // off a valid one.
            2 => {
                let mut secret: [u8; 18] = token.secret().as_bytes().try_into().unwrap();
                secret[rng.below(18)] ^= 1 << rng.below(8);
                let secret = TokenSecret::from_bytes(&secret).unwrap();
                admits(&JoinToken::new(token.role(), parts.0, parts.1, secret))
            }
            3 => admits(&JoinToken::new(other_role, parts.0, parts.1, parts.2.clone())),
            4 => {
                let mut root = *token.root().as_bytes();
                root[rng.below(32)] ^= 1 << rng.below(8);
                let root = weft_pki::RootDigest::from_bytes(root);
                admits(&JoinToken::new(token.role(), parts.0, root, parts.2.clone()))
            }
            _ => match rng.below(3) {
                0 => admits(&ended[0]),
                1 => admits(&ended[1]),
                _ => admits(&removed),
            },
        };
        assert!(!accepted, "accepted a token of kind {kind}");
    }
    println!("{ALL} bad tokens judged, by kind: {judged:?}; none accepted");
    assert!(judged.iter().all(|count| *count > ALL / 10));
}
