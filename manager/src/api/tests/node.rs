use crate::api::tests::cluster::harness_with_ca;
use crate::api::tests::{Harness, harness, member, refused, rpc};
use tonic::{Code, Status};
use weft_commands::enrollment::join_token::admit;
use weft_core::fixture::{manager, node};
use weft_pki::JoinToken;
use weft_proto::command::Change;
use weft_proto::object::{Cluster, Node, NodeState, Object};
use weft_proto::wire::control_server::Control;
use weft_proto::{Role, wire};

fn down(mut node: Node) -> Node {
    node.status.state = NodeState::Down;
    node
}

async fn remove(harness: &Harness, target: &str, force: bool) -> Result<String, Status> {
    let request = wire::RemoveNodeRequest {
        request_id: String::new(),
        target: target.to_owned(),
        force,
        revoke: false,
    };
    let response = harness.control.remove_node(rpc(request)).await?;
    Ok(response.into_inner().node_id)
}

async fn update(
    harness: &Harness,
    request: wire::UpdateNodeRequest,
) -> Result<wire::NodeSpec, Status> {
    let response = harness.control.update_node(rpc(request)).await?;
    Ok(response.into_inner().node.unwrap().spec.unwrap())
}

fn label(key: &str, value: &str) -> wire::Label {
    wire::Label { key: key.to_owned(), value: value.to_owned() }
}

#[tokio::test]
async fn a_worker_is_removed_only_when_it_is_down_or_by_force() {
    let harness = harness(vec![node(1).into(), down(node(2)).into(), node(3).into()]);
    refused(
        remove(&harness, "n1", false).await,
        Code::FailedPrecondition,
        &["node n1 cannot be removed: it is ready", "--force"],
    );
    assert!(remove(&harness, "n2", false).await.is_ok());
    assert!(remove(&harness, "n3", true).await.is_ok());
    assert_eq!(harness.fake.view().nodes().count(), 1);
    let unknown = remove(&harness, "n2", false).await;
    refused(unknown, Code::NotFound, &["no node \"n2\"", "n1"]);
}

#[tokio::test]
async fn a_manager_is_removed_only_when_it_is_down_and_by_force() {
    let harness = harness(vec![manager(1).into(), down(manager(2)).into()]);
    for (target, force) in [("n1", false), ("n1", true), ("n2", false)] {
        refused(
            remove(&harness, target, force).await,
            Code::FailedPrecondition,
            &["is a manager", "--force"],
        );
    }
    assert!(remove(&harness, "n2", true).await.is_ok());
}

#[tokio::test]
async fn availability_and_labels_are_changed_and_nothing_else() {
    let harness = harness(vec![node(1).into(), node(2).into()]);
    let request = wire::UpdateNodeRequest {
        target: "n2".to_owned(),
        availability: Some(wire::Availability::Drain.into()),
        add_labels: vec![label("disk", "ssd"), label("rack", "7")],
        ..wire::UpdateNodeRequest::default()
    };
    let spec = update(&harness, request.clone()).await.unwrap();
    assert_eq!(spec.availability(), wire::Availability::Drain);
    assert_eq!(spec.labels.len(), 2);
    let before = harness.fake.proposals();
    update(&harness, request).await.unwrap();
    assert_eq!(harness.fake.proposals(), before, "the same again writes nothing");
    let request = wire::UpdateNodeRequest {
        target: "n2".to_owned(),
        remove_labels: vec!["rack".to_owned(), "never".to_owned()],
        ..wire::UpdateNodeRequest::default()
    };
    let spec = update(&harness, request).await.unwrap();
    assert_eq!(spec.availability(), wire::Availability::Drain);
    assert_eq!(spec.labels, [label("disk", "ssd")]);
}

#[tokio::test]
async fn node_update_with_a_stale_version_is_rejected() {
    let harness = harness(vec![node(1).into()]);
    let version = harness.fake.view().node(node(1).id).unwrap().meta.version;
    let request = |version, availability: wire::Availability| wire::UpdateNodeRequest {
        target: "n1".to_owned(),
        availability: Some(availability.into()),
        version,
        ..wire::UpdateNodeRequest::default()
    };
    let first = request(version, wire::Availability::Pause);
    update(&harness, first).await.unwrap();
    let late = update(&harness, request(version, wire::Availability::Drain)).await;
    refused(late, Code::Aborted, &["node n1 was changed meanwhile"]);
    // Without a version, any is accepted.
    let old = request(0, wire::Availability::Drain);
    assert_eq!(update(&harness, old).await.unwrap().availability(), wire::Availability::Drain);
}

#[tokio::test]
async fn a_bad_change_of_a_node_is_refused() {
    let harness = harness(vec![node(1).into()]);
    let request = |availability, add_labels| wire::UpdateNodeRequest {
        target: "n1".to_owned(),
        availability,
        add_labels,
        ..wire::UpdateNodeRequest::default()
    };
    for number in [0, 99, -1] {
        let bad = update(&harness, request(Some(number), Vec::new())).await;
        refused(bad, Code::InvalidArgument, &["availability"]);
    }
    let bad = update(&harness, request(None, vec![label("", "x")])).await;
    refused(bad, Code::InvalidArgument, &["labels[0]"]);
    let bad = update(&harness, request(None, vec![label("x", &"y".repeat(128 << 10))])).await;
    refused(bad, Code::InvalidArgument, &["node n1 is too large: 131", "fewer"]);
    assert_eq!(harness.fake.proposals(), 0);
}

#[tokio::test]
async fn duplicate_host_names_are_ambiguous_and_self_is_the_serving_manager() {
    let mut twin = node(2);
    twin.description.hostname = "n1".to_owned();
    let mut old = node(1);
    old.status.state = NodeState::Down;
    let harness = harness(vec![old.into(), twin.into(), node(3).into()]);
    let both = remove(&harness, "n1", true).await;
    refused(
        both,
        Code::InvalidArgument,
        &["several nodes", &format!("{} (down)", node(1).id), &format!("{} (ready)", node(2).id)],
    );
    let own = wire::UpdateNodeRequest {
        target: "self".to_owned(),
        availability: Some(wire::Availability::Pause.into()),
        ..wire::UpdateNodeRequest::default()
    };
    update(&harness, own).await.unwrap();
    let view = harness.fake.view();
    let changed = view.node(node(1).id).unwrap();
    assert_eq!(changed.spec.availability.to_string(), "pause");
}

#[tokio::test]
async fn list_names_leader_serving_manager_and_members() {
    let harness = harness(vec![node(2).into(), manager(1).into()]);
    let request = rpc(wire::ListNodesRequest::default());
    let list = harness.control.list_nodes(request).await.unwrap().into_inner();
    let names: Vec<_> = list
        .nodes
        .iter()
        .map(|node| node.description.as_ref().unwrap().hostname.as_str())
        .collect();
    assert_eq!(names, ["n1", "n2"]);
    assert_eq!(list.leader_node_id, manager(1).id.to_string());
    assert_eq!(list.self_node_id, manager(1).id.to_string());
    assert_eq!(list.members.len(), 1);
}

async fn set_role(harness: &Harness, target: &str, role: wire::NodeRole) -> Result<(), Status> {
    let request = wire::UpdateNodeRequest {
        target: target.to_owned(),
        role: Some(role.into()),
        ..wire::UpdateNodeRequest::default()
    };
    update(harness, request).await.map(drop)
}

/// Three managers and a worker; only these are reachable.
fn three(answering: &[u16]) -> Harness {
    let nodes = [manager(1), manager(2), manager(3), node(4)];
    let harness = harness(nodes.map(Into::into).to_vec());
    let members = [1, 2, 3].map(|n| member(n, answering.contains(&n)));
    *harness.members.0.lock() = members.to_vec();
    harness
}

#[tokio::test]
async fn promotion_sets_the_desired_role_but_no_raft_id_yet() {
    let harness = three(&[1, 2, 3]);
    set_role(&harness, "n4", wire::NodeRole::Manager).await.unwrap();
    let node = harness.fake.view().node(node(4).id).cloned().unwrap();
    assert_eq!((node.spec.role, node.manager), (Role::Manager, None));
    set_role(&harness, "n4", wire::NodeRole::Worker).await.unwrap();
    let bad = set_role(&harness, "n4", wire::NodeRole::Unspecified).await;
    refused(bad, Code::InvalidArgument, &["role"]);
}

#[tokio::test]
async fn promotion_behind_nat_warns_unless_the_node_has_a_public_address() {
    let outside = Some([203, 0, 113, 7].into());
    for (public, observed, warnings) in [(None, outside, 1), (outside, outside, 0), (None, None, 0)]
    {
        let mut worker = node(2);
        worker.data_addr = [192, 168, 1, 10].into();
        worker.description.external.public = public;
        worker.description.external.observed = observed;
        let harness = harness(vec![manager(1).into(), worker.into()]);
        let request = wire::UpdateNodeRequest {
            target: "n2".to_owned(),
            role: Some(wire::NodeRole::Manager.into()),
            ..wire::UpdateNodeRequest::default()
        };
        let response = harness.control.update_node(rpc(request)).await.unwrap();
        let notes = response.into_inner().notes;
        assert_eq!(notes.len(), warnings, "{notes:?}");
        assert!(notes.iter().all(|note| note.contains("--advertise-addr 203.0.113.7")));
    }
}

#[tokio::test]
async fn demotion_that_loses_quorum_is_rejected_counting_pending_demotions() {
    let harness = three(&[1, 2]);
    refused(
        set_role(&harness, "n2", wire::NodeRole::Worker).await,
        Code::FailedPrecondition,
        &["without n2 there is no quorum: 2/3 managers are reachable now, and 1/2"],
    );
    assert_eq!(harness.fake.proposals(), 0);
    set_role(&harness, "n3", wire::NodeRole::Worker).await.unwrap();
    let view = harness.fake.view();
    let three = view.node(node(3).id).unwrap();
    assert!(three.manager.is_some(), "until the others have let it go");
    // It still votes, and is counted as gone.
    set_role(&harness, "n2", wire::NodeRole::Worker).await.unwrap();
    refused(
        set_role(&harness, "n1", wire::NodeRole::Worker).await,
        Code::FailedPrecondition,
        &["n1 is the last manager"],
    );
}

#[tokio::test]
async fn manager_being_demoted_is_promoted_only_afterwards() {
    let harness = three(&[1, 2, 3]);
    set_role(&harness, "n3", wire::NodeRole::Worker).await.unwrap();
    refused(
        set_role(&harness, "n3", wire::NodeRole::Manager).await,
        Code::FailedPrecondition,
        &["still being demoted"],
    );
}

async fn revoke(harness: &Harness, target: &str) -> Result<String, Status> {
    let request = wire::RemoveNodeRequest {
        request_id: String::new(),
        target: target.to_owned(),
        force: false,
        revoke: true,
    };
    let response = harness.control.remove_node(rpc(request)).await?;
    Ok(response.into_inner().node_id)
}

/// A harness whose cluster has real default tokens.
fn with_tokens(objects: Vec<Object>) -> Harness {
    let real = Cluster::clone(harness_with_ca().fake.view().cluster().unwrap());
    let harness = harness(objects);
    let meta = harness.fake.view().cluster().unwrap().meta;
    harness.fake.write(vec![Change::update(Cluster { meta, ..real })]);
    harness
}

#[tokio::test]
async fn a_revocation_ends_the_tokens_that_the_machine_may_have_and_a_removal_none() {
    const WORKER: wire::NodeRole = wire::NodeRole::Worker;
    const MANAGER: wire::NodeRole = wire::NodeRole::Manager;
    // The tokens are the default one and an issued one for workers, and then those for managers.
    for (machine, joined_with, is_revoked, expected) in [
        (node(4), Some(0), true, [false, true, true, true]),
        (node(4), Some(1), true, [true, false, true, true]),
        (node(4), None, true, [false, false, true, true]),
        (manager(3), Some(1), true, [false, false, false, true]),
        (manager(3), None, true, [false; 4]),
        (node(4), Some(0), false, [true; 4]),
    ] {
        let harness = with_tokens(vec![manager(1).into(), manager(2).into()]);
        *harness.members.0.lock() = vec![member(1, true), member(2, true), member(3, true)];
        let mut tokens = Vec::new();
        for role in [WORKER, MANAGER].map(i32::from) {
            let get = rpc(wire::GetJoinTokenRequest { role, ..Default::default() });
            tokens.push(harness.control.get_join_token(get).await.unwrap().into_inner().token);
            let create = rpc(wire::CreateJoinTokenRequest { role, ..Default::default() });
            tokens
                .push(harness.control.create_join_token(create).await.unwrap().into_inner().token);
        }
        let tokens = Vec::from_iter(tokens.iter().map(|text| JoinToken::parse(text).unwrap()));
        let join_token = joined_with.map(|at: usize| tokens[at].secret().id());
        let target = machine.id.to_string();
        harness.fake.write(vec![Change::create(Node { join_token, ..machine })]);

        let request = wire::RemoveNodeRequest {
            target,
            force: true,
            revoke: is_revoked,
            ..Default::default()
        };
        let said = harness.control.remove_node(rpc(request)).await.unwrap().into_inner().warnings;
        let view = harness.fake.view();
        let admits =
            |token| admit(&view, view.cluster().unwrap(), token, Default::default()).is_ok();
        assert_eq!(Vec::from_iter(tokens.iter().map(admits)), expected, "{said:?}");
        assert_eq!(said.len(), expected.iter().filter(|admits| !**admits).count(), "{said:?}");
    }
}

#[tokio::test]
async fn node_is_revoked_in_any_state_but_a_manager_only_if_quorum_remains() {
    let nodes = [manager(1), manager(2), manager(3), node(4)];
    let harness = with_tokens(nodes.map(Into::into).to_vec());
    revoke(&harness, "n4").await.unwrap();
    refused(revoke(&harness, "n1").await, Code::FailedPrecondition, &["itself", "another manager"]);
    *harness.members.0.lock() = vec![member(1, true), member(2, true), member(3, false)];
    refused(
        revoke(&harness, "n2").await,
        Code::FailedPrecondition,
        &["n2", "no quorum", "weft node promote"],
    );
    *harness.members.0.lock() = vec![member(1, true), member(2, true), member(3, true)];
    revoke(&harness, "n3").await.unwrap();
    assert_eq!(harness.fake.view().nodes().count(), 2);
}
