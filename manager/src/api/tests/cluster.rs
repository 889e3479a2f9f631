use crate::api::ManagerLocks;
use crate::api::tests::{Harness, harness, refused, rpc};
use crate::ca::{BootstrapParams, bootstrap};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
use tonic::{Code, Status};
use weft_core::fixture::{ingress_node, node};
use weft_pki::JoinToken;
use weft_proto::command::{Change, Precondition};
use weft_proto::object::{NodeState, ObjectKey, PeerPath};
use weft_proto::wire::control_server::Control;
use weft_proto::{NodeId, Role, defaults, wire};

/// A harness whose cluster has a real root CA and real tokens.
pub(super) fn harness_with_ca() -> Harness {
    let founding = BootstrapParams {
        unlock_key: None,
        description: node(1).description,
        data_addr: node(1).data_addr,
        advertise_addr: "192.0.2.1:2377".parse().unwrap(),
        settings: defaults::settings(),
        now: UNIX_EPOCH + Duration::from_secs(1_795_184_566),
        cluster: 77,
        node: 78,
    };
    let harness = harness(Vec::new());
    let founded = bootstrap(founding).unwrap();
    let changes = founded.changes.into_iter().map(|change| match change {
        Change::Put { object, .. } if object.key() == ObjectKey::Cluster => {
            Change::Put { object, expect: Precondition::Any }
        }
        other @ (Change::Put { .. }
        | Change::Delete { .. }
        | Change::Guard { .. }
        | Change::UpdateRelease(_)) => other,
    });
    harness.fake.write(changes.collect());
    harness
}

async fn token(
    harness: &Harness,
    role: wire::NodeRole,
    rotate: bool,
) -> Result<wire::GetJoinTokenResponse, Status> {
    let request =
        wire::GetJoinTokenRequest { request_id: String::new(), role: role.into(), rotate };
    let response = harness.control.get_join_token(rpc(request)).await?;
    Ok(response.into_inner())
}

#[tokio::test]
async fn a_token_is_for_its_role_and_comes_with_the_managers_addresses() {
    let harness = harness_with_ca();
    for (requested, role) in
        [(wire::NodeRole::Worker, Role::Worker), (wire::NodeRole::Manager, Role::Manager)]
    {
        let response = token(&harness, requested, false).await.unwrap();
        assert_eq!(JoinToken::parse(&response.token).unwrap().role(), role);
        assert_eq!(response.manager_addrs, ["192.0.2.1:2377"]);
    }
    let unsaid = token(&harness, wire::NodeRole::Unspecified, false).await;
    refused(unsaid, Code::InvalidArgument, &["role", "worker or manager"]);
}

#[tokio::test]
async fn a_rotated_token_differs_in_its_secret_only_and_leaves_the_other_role_alone() {
    let harness = harness_with_ca();
    let old = token(&harness, wire::NodeRole::Worker, false).await.unwrap();
    let other = token(&harness, wire::NodeRole::Manager, false).await.unwrap();
    let new = token(&harness, wire::NodeRole::Worker, true).await.unwrap();
    let (old, new) = (JoinToken::parse(&old.token).unwrap(), JoinToken::parse(&new.token).unwrap());
    assert_eq!(old.root(), new.root());
    assert_eq!(old.cluster(), new.cluster());
    assert!(!new.verifier().verify(old.secret()));
    let again = token(&harness, wire::NodeRole::Worker, false).await.unwrap();
    let again = JoinToken::parse(&again.token).unwrap();
    assert!(new.verifier().verify(again.secret()), "it is stored");
    let same = token(&harness, wire::NodeRole::Manager, false).await.unwrap();
    assert_eq!(same.token, other.token);
}

#[tokio::test]
async fn the_cluster_shows_its_digest_and_members_and_no_secret() {
    let harness = harness_with_ca();
    let request = rpc(wire::GetClusterRequest::default());
    let shown = harness.control.get_cluster(request).await.unwrap().into_inner();
    let worker = token(&harness, wire::NodeRole::Worker, false).await.unwrap();
    let digest = JoinToken::parse(&worker.token).unwrap().root().to_string();
    assert_eq!(shown.root_digest, digest);
    assert_eq!(shown.revision, harness.fake.view().revision());
    assert_eq!(shown.members.len(), 1);
    let text = format!("{shown:?}");
    assert!(!text.contains("WFTKN") && !text.contains("PRIVATE"), "{text}");
}

#[tokio::test]
async fn the_mesh_stays_encrypted_while_a_path_crosses_nat() {
    for path in [PeerPath::Direct, PeerPath::Relay(node(3).id)] {
        let mut home = node(2);
        home.description.peer_paths.insert(node(1).id, path);
        let harness = harness(vec![node(1).into(), home.into()]);
        let encrypt = |on| {
            let request =
                wire::UpdateClusterRequest { ingress_encrypted: Some(on), ..Default::default() };
            harness.control.update_cluster(rpc(request))
        };
        encrypt(true).await.unwrap();
        if path == PeerPath::Direct {
            encrypt(false).await.unwrap();
        } else {
            refused(encrypt(false).await, Code::FailedPrecondition, &["n2 reaches n1 across NAT"]);
        }
    }
}

#[tokio::test]
async fn ingress_nodes_need_a_ready_one() {
    let mut down = ingress_node(2);
    down.status.state = NodeState::Down;
    let label = Some("weft.ingress=true");
    for (second, refusal) in [(node(2), label), (down, label), (ingress_node(2), None)] {
        let harness = harness(vec![node(1).into(), second.into()]);
        let request =
            wire::UpdateClusterRequest { labeled_ingress: Some(true), ..Default::default() };
        let result = harness.control.update_cluster(rpc(request)).await;
        if let Some(part) = refusal {
            refused(result, Code::FailedPrecondition, &[part]);
        } else {
            result.unwrap();
        }
    }
}

/// Reports one manager as lagging.
struct OneBehind;

#[tonic::async_trait]
impl ManagerLocks for OneBehind {
    async fn behind(&self, revision: u64) -> Vec<NodeId> {
        assert!(revision > 1, "of the change, not of what was before");
        vec![node(2).id]
    }
}

#[tokio::test]
async fn autolock_change_reports_lagging_managers() {
    let mut harness = harness(vec![node(1).into(), node(2).into()]);
    harness.control.locks = Some(Arc::new(OneBehind));
    let request = wire::SetAutolockRequest { autolock: true };
    let response = harness.control.set_autolock(rpc(request)).await;
    assert_eq!(response.unwrap().into_inner().behind, ["n2"]);
    for (rotate, behind) in [(false, 0), (true, 1)] {
        let request = wire::GetUnlockKeyRequest { rotate };
        let response = harness.control.get_unlock_key(rpc(request)).await;
        assert_eq!(response.unwrap().into_inner().behind.len(), behind);
    }
}
