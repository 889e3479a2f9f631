use crate::api::tests::{Harness, refused, rpc};
use crate::consensus::propose::fake::FakeProposer;
use crate::grpc_status::status;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tonic::{Code, Status};
use weft_commands::user::{MAX_USERS, change};
use weft_core::fixture;
use weft_pki::{CertificateChain, PrivateKey, certificate_request, key_digest};
use weft_proto::command::Change;
use weft_proto::object::{Cluster, KeyDigest, User, UserRole};
use weft_proto::time::Clock;
use weft_proto::wire;
use weft_proto::wire::control_server::Control;

fn harness() -> (Arc<FakeProposer>, Harness) {
    let api = crate::api::tests::harness(vec![fixture::manager(1).into()]);
    api.clock.0.store(1_795_184_566_000, Ordering::Relaxed);
    let mut cluster = Cluster::clone(api.fake.view().cluster().unwrap());
    let root = weft_pki::Root::create(cluster.id, api.clock.now()).unwrap();
    cluster.root_certificate = root.cert().der().to_vec();
    cluster.root_key = (&root.key_pem()).into();
    api.fake.write(vec![Change::update(cluster)]);
    (api.fake.clone(), api)
}

impl Harness {
    async fn add_user(
        &self,
        request: &wire::CreateUserRequest,
    ) -> Result<wire::CreateUserResponse, Status> {
        Ok(self.control.create_user(rpc(request.clone())).await?.into_inner())
    }

    async fn set_user(
        &self,
        request: &wire::UpdateUserRequest,
    ) -> Result<wire::UpdateUserResponse, Status> {
        Ok(self.control.update_user(rpc(request.clone())).await?.into_inner())
    }

    async fn remove_user(&self, name: &str) -> Result<(), Status> {
        self.control
            .remove_user(rpc(wire::RemoveUserRequest { target: name.into() }))
            .await
            .map(drop)
    }
}

fn request(name: &str, role: wire::UserRole, key: &PrivateKey) -> wire::CreateUserRequest {
    wire::CreateUserRequest {
        name: name.to_owned(),
        role: role.into(),
        csr_der: certificate_request(key).unwrap(),
        ..wire::CreateUserRequest::default()
    }
}

fn key() -> PrivateKey {
    PrivateKey::generate().unwrap()
}

fn digest(certificate: &wire::UserCertificate) -> KeyDigest {
    let chain = CertificateChain::from_der(certificate.chain_der.clone()).unwrap();
    key_digest(&chain.certificates()[0]).unwrap()
}

#[tokio::test]
async fn user_gets_a_certificate_for_their_key_and_renews_it_with_the_same_key() {
    let (fake, users) = harness();
    let alices = key();
    let wanted = request("alice", wire::UserRole::Operator, &alices);
    let created = users.add_user(&wanted).await.unwrap();
    let user = User::try_from(created.user.unwrap()).unwrap();
    let certificate = created.certificate.unwrap();
    assert_eq!((user.role, &user.stack), (UserRole::Operator, &None));
    assert_eq!(digest(&certificate), user.key);
    assert_eq!(certificate.manager_addrs, ["192.0.2.1:2377"]);
    let month = users.clock.timestamp().after(Duration::from_secs(30 * 86_400));
    assert_eq!(user.expires.as_millis() / 1000, month.as_millis() / 1000);
    refused(users.add_user(&wanted).await, Code::AlreadyExists, &["alice", "weft user rm"]);
    let first_key = user.key;
    let renew =
        |csr: &[u8]| change::renew(&fake.view(), "alice", csr, users.clock.now()).map_err(status);
    let (_, again) = renew(&wanted.csr_der).unwrap().outcome;
    assert_eq!(key_digest(&again.unwrap().certificates()[0]).unwrap(), first_key);
    let others = certificate_request(&key()).unwrap();
    refused(renew(&others), Code::InvalidArgument, &["another key", "alice"]);
    // An admin replaces the user's key, which invalidates the old one.
    let force = wire::UpdateUserRequest {
        target: "alice".to_owned(),
        csr_der: others.clone(),
        ..wire::UpdateUserRequest::default()
    };
    let given = users.set_user(&force).await.unwrap();
    let user = User::try_from(given.user.unwrap()).unwrap();
    assert_eq!(digest(&given.certificate.unwrap()), user.key);
    assert_ne!(user.key, first_key);
    assert_eq!(user.role, UserRole::Operator);
    refused(renew(&wanted.csr_der), Code::InvalidArgument, &["weft user renew alice"]);
    users.remove_user("alice").await.unwrap();
    refused(renew(&wanted.csr_der), Code::NotFound, &["alice"]);
    refused(users.remove_user("alice").await, Code::NotFound, &["weft user ls"]);
}

#[tokio::test]
async fn retried_request_creates_one_user_and_each_response_has_a_certificate() {
    let (fake, users) = harness();
    let wanted = request("alice", wire::UserRole::Viewer, &key());
    let wanted = wire::CreateUserRequest { request_id: "r1".to_owned(), ..wanted };
    let first = users.add_user(&wanted).await.unwrap();
    let again = users.add_user(&wanted).await.unwrap();
    assert_eq!(fake.view().users().count(), 1);
    let key_of = |created: wire::CreateUserResponse| digest(&created.certificate.unwrap());
    assert_eq!(key_of(first), key_of(again));
}

#[tokio::test]
async fn invalid_user_is_rejected_with_the_field() {
    let (fake, users) = harness();
    let good = request("alice", wire::UserRole::Operator, &key());
    let with = |change: &dyn Fn(&mut wire::CreateUserRequest)| {
        let mut request = good.clone();
        change(&mut request);
        request
    };
    let long = "a".repeat(64);
    for (bad, parts) in [
        (with(&|r| r.name = String::new()), vec!["name"]),
        (with(&|r| r.name = "Alice/../x".to_owned()), vec!["name", "lower-case"]),
        (with(&|r| r.name.clone_from(&long)), vec!["name"]),
        (with(&|r| r.role = 0), vec!["role"]),
        (with(&|r| r.role = 77), vec!["role", "77"]),
        (with(&|r| r.stack = "no stack".to_owned()), vec!["stack"]),
        (with(&|r| r.ttl_ms = 1), vec!["ttl", "5m", "366d"]),
        (with(&|r| r.ttl_ms = u64::MAX), vec!["ttl"]),
        (with(&|r| r.csr_der = vec![7; 40]), vec!["damaged"]),
        (with(&|r| r.csr_der = vec![7; 40_000]), vec!["40000 bytes"]),
        (
            with(&|r| {
                r.role = wire::UserRole::Admin.into();
                r.stack = "shop".to_owned();
            }),
            vec!["admin cannot be limited"],
        ),
    ] {
        refused(users.add_user(&bad).await, Code::InvalidArgument, &parts);
    }
    assert_eq!(fake.view().users().count(), 0);
}

#[tokio::test]
async fn permissions_can_be_changed_but_an_admin_cannot_be_limited_to_a_stack() {
    let (_, users) = harness();
    let mut wanted = request("carol", wire::UserRole::Operator, &key());
    wanted.stack = "shop".to_owned();
    users.add_user(&wanted).await.unwrap();
    let update = |role: Option<wire::UserRole>, stack: Option<&str>| wire::UpdateUserRequest {
        target: "carol".to_owned(),
        role: role.map(Into::into),
        stack: stack.map(str::to_owned),
        ..wire::UpdateUserRequest::default()
    };
    let admin = Some(wire::UserRole::Admin);
    refused(users.set_user(&update(admin, None)).await, Code::InvalidArgument, &["limited"]);
    let done = users.set_user(&update(admin, Some(""))).await.unwrap();
    let user = User::try_from(done.user.unwrap()).unwrap();
    assert_eq!((user.role, user.stack), (UserRole::Admin, None));
}

#[tokio::test]
async fn users_are_bounded() {
    let (fake, users) = harness();
    let user = |n: usize| fixture::stack_user(n as u128 + 10_000, "shop", &[]);
    fake.write((0..MAX_USERS).map(|n| Change::create(user(n))).collect());
    let one_more = request("alice", wire::UserRole::Viewer, &key());
    refused(users.add_user(&one_more).await, Code::ResourceExhausted, &["1000 users"]);
}

#[tokio::test]
async fn routes_stay_confined_after_the_user_of_their_stack_is_gone() {
    let (fake, users) = harness();
    let mut service = fixture::service(1, 1);
    let labels = [("weft.stack", "shop"), ("weft.http.host", "*.test"), ("weft.http.port", "80")];
    service.spec.labels = labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    fake.write(vec![Change::create(service.clone())]);
    let confined = || fake.view().service_routes(service.id).unwrap().context().owner.confined;
    assert!(!confined());
    let mut wanted = request("carol", wire::UserRole::Operator, &key());
    wanted.stack = "shop".to_owned();
    users.add_user(&wanted).await.unwrap();
    assert!(confined());
    users.remove_user("carol").await.unwrap();
    assert!(confined());
}

#[tokio::test]
async fn allowances_need_a_stack_and_do_not_move_to_another() {
    let (_, users) = harness();
    let mut wanted = request("carol", wire::UserRole::Operator, &key());
    wanted.allow = vec!["port=443".to_owned()];
    refused(users.add_user(&wanted).await, Code::InvalidArgument, &["--stack"]);
    wanted.stack = "shop".to_owned();
    assert_eq!(users.add_user(&wanted).await.unwrap().user.unwrap().allow, ["port=443"]);
    let mut update = wire::UpdateUserRequest {
        target: "carol".to_owned(),
        allow: Some(wire::Words { words: vec!["everything".to_owned()] }),
        ..wire::UpdateUserRequest::default()
    };
    refused(users.set_user(&update).await, Code::InvalidArgument, &["expected no-image"]);
    (update.allow, update.stack) = (None, Some("blog".to_owned()));
    assert!(users.set_user(&update).await.unwrap().user.unwrap().allow.is_empty());
}
