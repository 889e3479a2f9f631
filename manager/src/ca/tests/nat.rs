//! Tests joining from behind NAT.

use crate::ca::tests::{Harness, harness, refused};
use std::net::{IpAddr, SocketAddr};
use tonic::{Code, Request, Status};
use weft_pki::PeerIdentity;
use weft_proto::command::Change;
use weft_proto::object::ExternalAddrs;
use weft_proto::wire::ca_server::Ca;
use weft_proto::{NodeId, Role, wire};

const ROUTER: &str = "203.0.113.7";

/// A cluster whose probes are all answered, or none.
fn probing(answers: bool) -> Harness {
    let mut harness = harness();
    harness.ca = harness.ca.with_probe(move |_| Box::pin(async move { answers }));
    harness
}

/// The request of machine `n`, which has the address 192.168.1.10.
fn at_home(harness: &Harness, n: u16, role: Role, public: Option<&str>) -> wire::IssueRequest {
    let mut request = harness.request(n, role);
    request.data_addr = "192.168.1.10".to_owned();
    request.advertise_addr = format!("{}:2377", public.unwrap_or("192.168.1.10"));
    let description = request.description.as_mut().unwrap();
    description.ipv4_nets = vec!["192.168.1.10/24".to_owned()];
    description.external = Some(wire::ExternalAddrs {
        public: public.unwrap_or_default().to_owned(),
        observed: "198.51.100.99".to_owned(),
    });
    request
}

async fn join_from(
    harness: &Harness,
    source: &str,
    request: wire::IssueRequest,
) -> Result<ExternalAddrs, Status> {
    let remote = SocketAddr::new(source.parse().unwrap(), 40_000);
    let mut request = Request::new(request);
    request.extensions_mut().insert(PeerIdentity {
        node: None,
        user: None,
        remote,
        revoked: false,
    });
    let id: NodeId = Ca::issue(&harness.ca, request).await?.into_inner().node_id.parse().unwrap();
    Ok(harness.fake.view().node(id).unwrap().description.external)
}

fn ip(text: &str) -> Option<IpAddr> {
    text.parse().ok()
}

#[tokio::test]
async fn two_homes_may_have_the_same_private_address_but_one_home_may_not() {
    let harness = probing(false);
    for (n, router) in [(2, ROUTER), (3, "203.0.113.8")] {
        let joined = join_from(&harness, router, at_home(&harness, n, Role::Worker, None)).await;
        assert_eq!(joined.unwrap(), ExternalAddrs { public: None, observed: ip(router) });
    }
    let again = join_from(&harness, ROUTER, at_home(&harness, 4, Role::Worker, None)).await;
    refused(again, Code::AlreadyExists, &["192.168.1.10", "n2"]);
}

#[tokio::test]
async fn a_repeated_join_keeps_its_public_address_and_that_of_another_node_is_ignored() {
    let harness = probing(false);
    for _ in 0..2 {
        let request = at_home(&harness, 2, Role::Worker, Some(ROUTER));
        assert_eq!(join_from(&harness, ROUTER, request).await.unwrap().public, ip(ROUTER));
    }
    assert_eq!(harness.fake.view().count_nodes(), 2);
    let request = at_home(&harness, 3, Role::Worker, Some("192.0.2.1"));
    assert_eq!(join_from(&harness, "203.0.113.8", request).await.unwrap().public, None);
}

#[tokio::test]
async fn a_manager_behind_nat_needs_a_public_address() {
    let harness = probing(false);
    let private = join_from(&harness, ROUTER, at_home(&harness, 2, Role::Manager, None)).await;
    let parts = ["2377/tcp", "51840/udp", "--advertise-addr 203.0.113.7", "as a worker"];
    refused(private, Code::FailedPrecondition, &parts);
    join_from(&harness, ROUTER, at_home(&harness, 2, Role::Manager, Some(ROUTER))).await.unwrap();
}

#[tokio::test]
async fn a_manager_with_the_same_private_address_does_not_answer_for_a_new_one() {
    let harness = probing(true);
    join_from(&harness, ROUTER, at_home(&harness, 2, Role::Manager, Some(ROUTER))).await.unwrap();
    let other = join_from(&harness, "203.0.113.8", at_home(&harness, 3, Role::Manager, None)).await;
    refused(other, Code::FailedPrecondition, &["--advertise-addr 203.0.113.8"]);
}

#[tokio::test]
async fn an_unencrypted_mesh_admits_a_node_behind_a_load_balancer_but_not_behind_nat() {
    for answers in [true, false] {
        let harness = probing(answers);
        let mut cluster = harness.cluster();
        cluster.settings.ingress_encrypted = false;
        harness.fake.write(vec![Change::update(cluster)]);
        let joined = join_from(&harness, ROUTER, at_home(&harness, 2, Role::Manager, None)).await;
        if answers {
            joined.unwrap();
        } else {
            refused(joined, Code::FailedPrecondition, &["--ingress-encrypted"]);
        }
    }
}

#[tokio::test]
async fn nothing_is_probed_for_a_caller_without_a_valid_token() {
    let mut ours = harness();
    ours.ca = ours.ca.with_probe(|addr| panic!("probed {addr}"));
    let foreign = at_home(&harness(), 2, Role::Manager, None);
    refused(join_from(&ours, ROUTER, foreign).await, Code::PermissionDenied, &[]);
}

#[tokio::test]
async fn the_manager_that_answers_is_listed_first() {
    let mut harness = harness();
    let second = harness.join(2, Role::Manager).await.node_id.parse().unwrap();
    harness.ca = harness.ca.with_node(second);
    let joined = harness.join(3, Role::Worker).await;
    assert_eq!(joined.manager_addrs, ["192.0.2.2:2377", "192.0.2.1:2377"]);
}
