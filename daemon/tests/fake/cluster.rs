//! Handlers for membership, nodes, join tokens, the CA and autolock.

use super::objects::{NOW, member, meta, node, node_id};
use super::{Shared, State};
use tonic::Status;
use weft_client::fake::FakeCluster;
use weft_proto::wire::root_rotation::Stage;
use weft_proto::{JoinTokenId, wire};

/// Encodes 32 zero bytes.
const UNLOCK_KEY: &str = "WFLK_1_0000000000000000000000000000000000000000000000000004vvtecg6mxy52";

pub(super) fn register(fake: FakeCluster, state: &Shared) -> FakeCluster {
    let truncated_backup = wire::BackupPart { data: b"weftbak1".to_vec() };
    fake.handles("Info", state.local(info))
        .handles("Init", state.local(init))
        .handles("UpdateAddress", state.local(update_address))
        .handles("Unlock", state.local(unlock))
        .handles("Join", state.local(join))
        .handles("Leave", state.local(leave))
        .handles("GetCluster", state.control(get_cluster))
        .handles("GetJoinToken", state.control(get_join_token))
        .handles("CreateJoinToken", state.control(create_join_token))
        .handles("ListJoinTokens", state.control(list_join_tokens))
        .handles("RemoveJoinToken", state.control(remove_join_token))
        .handles("ListNodes", state.control(list_nodes))
        .handles("UpdateNode", state.control(update_node))
        .handles("GetCa", state.control(get_ca))
        .handles("RotateCa", state.control(rotate_ca))
        .handles("SetAutolock", state.control(set_autolock))
        .handles("GetUnlockKey", state.control(get_unlock_key))
        .handles("DecideNode", state.control(decide_node))
        .returns("UpdateCluster", &wire::UpdateClusterResponse::default())
        .returns("ListDnsNames", &wire::ListDnsNamesResponse::default())
        .returns("ListUsers", &wire::ListUsersResponse::default())
        .returns("GetKeys", &wire::GetKeysResponse::default())
        .returns("GetProgrammed", &wire::GetProgrammedResponse::default())
        .streams("Backup", &[truncated_backup])
}

fn info(state: &mut State, _: wire::InfoRequest) -> Result<wire::InfoResponse, Status> {
    let role = match (state.locked, state.worker) {
        (true, _) => "locked",
        (false, true) => "worker",
        (false, false) => "manager",
    };
    state.require_unlimited("on the node itself")?;
    Ok(wire::InfoResponse {
        version: "9.9.9".to_owned(),
        state: role.to_owned(),
        node_id: node_id(),
        manager_addrs: vec!["192.0.2.9:2377".to_owned()],
        hostname: "n1".to_owned(),
        ..wire::InfoResponse::default()
    })
}

fn init(state: &mut State, request: wire::InitRequest) -> Result<wire::InitResponse, Status> {
    if state.init.is_some() {
        return Err(Status::failed_precondition("this node is in a cluster already"));
    }
    state.init = Some(request);
    Ok(wire::InitResponse {
        node_id: node_id(),
        cluster_id: "c".to_owned(),
        worker_token: "secret-token".to_owned(),
        addr: "192.0.2.1:2377".to_owned(),
        ..wire::InitResponse::default()
    })
}

fn update_address(
    _: &mut State,
    request: wire::UpdateAddressRequest,
) -> Result<wire::UpdateAddressResponse, Status> {
    Ok(wire::UpdateAddressResponse {
        advertise_addr: request.advertise_addr,
        data_path_addr: "192.0.2.1".to_owned(),
    })
}

fn unlock(_: &mut State, request: wire::UnlockRequest) -> Result<wire::UnlockResponse, Status> {
    if request.unlock_key == UNLOCK_KEY {
        Ok(wire::UnlockResponse {})
    } else {
        Err(Status::failed_precondition("this is not the key"))
    }
}

fn join(state: &mut State, _: wire::JoinRequest) -> Result<wire::JoinResponse, Status> {
    let waits = state.pending_joins > 0;
    state.pending_joins = state.pending_joins.saturating_sub(1);
    Ok(wire::JoinResponse {
        node_id: node_id(),
        cluster_id: "c".to_owned(),
        role: wire::NodeRole::Worker.into(),
        waits,
        ..wire::JoinResponse::default()
    })
}

fn leave(_: &mut State, request: wire::LeaveRequest) -> Result<wire::LeaveResponse, Status> {
    if request.force {
        Ok(wire::LeaveResponse::default())
    } else {
        Err(Status::failed_precondition("this is the last manager: use --force"))
    }
}

fn get_cluster(
    _: &mut State,
    _: wire::GetClusterRequest,
) -> Result<wire::GetClusterResponse, Status> {
    Ok(wire::GetClusterResponse {
        id: "c".to_owned(),
        root_digest: "digest".to_owned(),
        ..wire::GetClusterResponse::default()
    })
}

fn get_join_token(
    _: &mut State,
    request: wire::GetJoinTokenRequest,
) -> Result<wire::GetJoinTokenResponse, Status> {
    Ok(wire::GetJoinTokenResponse {
        token: format!("token-{}-{}", request.role().as_str_name(), request.rotate),
        manager_addrs: vec!["192.0.2.1:2377".to_owned()],
    })
}

fn create_join_token(
    state: &mut State,
    request: wire::CreateJoinTokenRequest,
) -> Result<wire::CreateJoinTokenResponse, Status> {
    let number = u128::try_from(state.tokens.len()).unwrap();
    let created = wire::JoinToken {
        meta: Some(meta(3)),
        id: JoinTokenId::from_entropy(500 + number).to_string(),
        role: request.role,
        name: request.name,
        expires_ms: (request.ttl_ms > 0).then_some(NOW),
        uses_left: (request.uses > 0).then_some(request.uses),
        labels: request.labels,
        approve: request.approve,
        ..wire::JoinToken::default()
    };
    state.tokens.push(created.clone());
    Ok(wire::CreateJoinTokenResponse {
        token: "told-once".to_owned(),
        made: Some(created),
        manager_addrs: vec!["192.0.2.1:2377".to_owned()],
    })
}

fn list_join_tokens(
    state: &mut State,
    _: wire::ListJoinTokensRequest,
) -> Result<wire::ListJoinTokensResponse, Status> {
    Ok(wire::ListJoinTokensResponse { tokens: state.tokens.clone(), now_ms: NOW })
}

fn remove_join_token(
    state: &mut State,
    request: wire::RemoveJoinTokenRequest,
) -> Result<wire::RemoveJoinTokenResponse, Status> {
    let id = request.target;
    state.tokens.retain(|token| token.id != id);
    Ok(wire::RemoveJoinTokenResponse { id })
}

fn list_nodes(
    state: &mut State,
    _: wire::ListNodesRequest,
) -> Result<wire::ListNodesResponse, Status> {
    state.require_unlimited("ask an admin")?;
    Ok(wire::ListNodesResponse {
        nodes: vec![updated_node(state)],
        leader_node_id: node_id(),
        self_node_id: node_id(),
        members: vec![member()],
        ..wire::ListNodesResponse::default()
    })
}

fn update_node(
    state: &mut State,
    request: wire::UpdateNodeRequest,
) -> Result<wire::UpdateNodeResponse, Status> {
    state.availability = request.availability.or(state.availability);
    let node = Some(updated_node(state));
    Ok(wire::UpdateNodeResponse { node, notes: Vec::new(), volumes_can_move: false })
}

fn updated_node(state: &State) -> wire::Node {
    let mut node = node();
    if let (Some(spec), Some(availability)) = (&mut node.spec, state.availability) {
        spec.availability = availability;
    }
    node
}

fn get_ca(state: &mut State, _: wire::GetCaRequest) -> Result<wire::GetCaResponse, Status> {
    let mut response = wire::GetCaResponse {
        root_pem: "PEM".to_owned(),
        digest: "digest".to_owned(),
        ..wire::GetCaResponse::default()
    };
    // Each poll advances a rotation by one stage.
    if let Some(stage) = state.rotation.pop() {
        response.rotation = Some(wire::RotationProgress {
            stage: stage.into(),
            digest: "new".to_owned(),
            nodes: 1,
            ..wire::RotationProgress::default()
        });
    }
    Ok(response)
}

fn rotate_ca(
    state: &mut State,
    request: wire::RotateCaRequest,
) -> Result<wire::RotateCaResponse, Status> {
    if request.abort {
        return Err(Status::failed_precondition("there is nothing to abort"));
    }
    state.rotation = vec![Stage::Issuing, Stage::Spreading];
    Ok(wire::RotateCaResponse {})
}

fn set_autolock(
    _: &mut State,
    request: wire::SetAutolockRequest,
) -> Result<wire::SetAutolockResponse, Status> {
    let key = if request.autolock { UNLOCK_KEY } else { "" };
    Ok(wire::SetAutolockResponse {
        unlock_key: key.to_owned(),
        ..wire::SetAutolockResponse::default()
    })
}

fn get_unlock_key(
    _: &mut State,
    _: wire::GetUnlockKeyRequest,
) -> Result<wire::GetUnlockKeyResponse, Status> {
    Ok(wire::GetUnlockKeyResponse {
        unlock_key: UNLOCK_KEY.to_owned(),
        ..wire::GetUnlockKeyResponse::default()
    })
}

fn decide_node(
    _: &mut State,
    request: wire::DecideNodeRequest,
) -> Result<wire::DecideNodeResponse, Status> {
    Ok(wire::DecideNodeResponse { node_id: request.target, hostname: "n7".to_owned() })
}
