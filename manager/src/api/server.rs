//! Implements every RPC of `weft.v1.Control`. Larger handlers are inherent methods of the same name
//! in the `*_calls` files, which Rust prefers over these.

use crate::access::Frames;
use crate::api::blocking::block_in_place_if_large;
use crate::api::control_service::{Answer, ControlService, removed_id};
use crate::api::error::ApiError;
use crate::api::idempotency::RequestId;
use crate::api::{
    audit, backup, ca, cluster, http_routes, keys, logs, lookup, network, node, service, task,
    token, watch,
};
use crate::logs::follow;
use crate::propose::ProposeError;
use crate::propose::retry::Consistency;
use crate::request_context::Scope;
use crate::store::State;
use crate::users::{UserService, caller_role, may_change_members};
use crate::{request_context, volumes};
use futures::stream::BoxStream;
use futures::{StreamExt, stream};
use std::collections::BTreeSet;
use std::sync::Arc;
use tonic::{Request, Response, Status, Streaming};
use weft_pki::peer_of;
use weft_proto::spec::SecretOrConfigKind;
use weft_proto::time::Timestamp;
use weft_proto::wire::control_server::Control;
use weft_proto::{Name, TaskId, wire};

fn wait((task, until): (TaskId, Option<Timestamp>)) -> wire::TaskWait {
    wire::TaskWait { task_id: task.to_string(), until_ms: until.map_or(0, Timestamp::as_millis) }
}

#[tonic::async_trait]
impl Control for ControlService {
    async fn get_cluster(
        &self,
        request: Request<wire::GetClusterRequest>,
    ) -> Answer<wire::GetClusterResponse> {
        let view = self.read(request.into_inner().read).await?;
        let cluster = cluster::get(&view)?;
        Ok(Response::new(wire::GetClusterResponse {
            id: cluster.id.to_string(),
            root_digest: cluster::root(&cluster)?.digest().to_string(),
            settings: Some((&cluster.settings).into()),
            leader_node_id: self.leader(),
            revision: view.revision(),
            members: self.members.members(),
            autolock: cluster.unlock_key.is_some(),
            meta: Some(cluster.meta.into()),
            shown: self.shown(&view),
        }))
    }

    async fn get_join_token(
        &self,
        request: Request<wire::GetJoinTokenRequest>,
    ) -> Answer<wire::GetJoinTokenResponse> {
        self.get_join_token(request).await
    }

    async fn list_nodes(
        &self,
        request: Request<wire::ListNodesRequest>,
    ) -> Answer<wire::ListNodesResponse> {
        let view = self.read(request.into_inner().read).await?;
        let nodes = node::list(&view);
        Ok(Response::new(wire::ListNodesResponse {
            nodes: nodes.iter().map(|node| (&**node).into()).collect(),
            leader_node_id: self.leader(),
            self_node_id: self.members.this_node().to_string(),
            members: self.members.members(),
            shown: self.shown(&view),
            waiting: token::waiting(&view),
        }))
    }

    async fn update_node(
        &self,
        request: Request<wire::UpdateNodeRequest>,
    ) -> Answer<wire::UpdateNodeResponse> {
        let request = request.into_inner();
        if request.role.is_some() && !may_change_members() {
            return Err(ApiError::RolesAreForAdmins.into());
        }
        let edit = node::Edit::read(&request)?;
        let id = RequestId::read(&request.request_id)?.command("update node");
        let this = self.members.this_node();
        // Several nodes may share a host name, which only a linearizable read shows.
        let mut notes = Vec::new();
        let done = self
            .transact_idempotent(id, Consistency::Linearizable, |state| {
                let node = node::find(state, &request.target, this)?;
                node::check_version(&node, request.version)?;
                if edit.drains() {
                    notes = node::left_behind(state, &node);
                }
                node::update(state, &node, &edit, &self.members.members())
            })
            .await?;
        let (decided, view) = done.parts();
        let node = match (decided, view) {
            (Some(node), view) => {
                tracing::info!(node = %node.id, availability = %node.spec.availability, role = %node.spec.role, "node updated");
                view.and_then(|view| view.node(node.id).cloned()).unwrap_or_else(|| Arc::new(node))
            }
            (None, Some(view)) => node::find(&view, &request.target, this)?,
            (None, None) => return Err(ApiError::MadeAndGone("change").into()),
        };
        Ok(Response::new(wire::UpdateNodeResponse { node: Some((&*node).into()), notes }))
    }

    async fn remove_node(
        &self,
        request: Request<wire::RemoveNodeRequest>,
    ) -> Answer<wire::RemoveNodeResponse> {
        let request = request.into_inner();
        let this = self.members.this_node();
        let id = RequestId::read(&request.request_id)?.command("remove node");
        let mut lost = Vec::new();
        let remove = |state: &State| {
            let node = node::find(state, &request.target, this)?;
            lost = volumes::without_node(state, node.id).lost;
            let members = self.members.members();
            if request.revoke {
                request_context::set_summary(format!("revoked node {}", node.description.hostname));
                return node::revoke(state, &node, this, &members);
            }
            node::remove(state, &node, request.force, &members)
        };
        let removed = self.transact_idempotent(id, Consistency::Linearizable, remove).await?;
        Ok(Response::new(wire::RemoveNodeResponse {
            node_id: removed_id(removed, "node", &request.target),
            lost_volumes: lost,
        }))
    }

    async fn create_network(
        &self,
        request: Request<wire::CreateNetworkRequest>,
    ) -> Answer<wire::CreateNetworkResponse> {
        self.create_network(request).await
    }

    async fn list_networks(
        &self,
        request: Request<wire::ListNetworksRequest>,
    ) -> Answer<wire::ListNetworksResponse> {
        let request = request.into_inner();
        let view = self.read(request.read).await?;
        let networks = network::list(&view, &Scope::current(), &request.target)?;
        Ok(Response::new(wire::ListNetworksResponse {
            shown: self.shown(&view),
            networks: networks.iter().map(|network| (&**network).into()).collect(),
        }))
    }

    async fn remove_network(
        &self,
        request: Request<wire::RemoveNetworkRequest>,
    ) -> Answer<wire::RemoveNetworkResponse> {
        self.remove_network(request).await
    }

    async fn create_volume(
        &self,
        request: Request<wire::CreateVolumeRequest>,
    ) -> Answer<wire::CreateVolumeResponse> {
        self.create_volume(request).await
    }

    async fn list_volumes(
        &self,
        request: Request<wire::ListVolumesRequest>,
    ) -> Answer<wire::ListVolumesResponse> {
        self.list_volumes(request).await
    }

    async fn remove_volume(
        &self,
        request: Request<wire::RemoveVolumeRequest>,
    ) -> Answer<wire::RemoveVolumeResponse> {
        self.remove_volume(request).await
    }

    async fn create_service(
        &self,
        request: Request<wire::CreateServiceRequest>,
    ) -> Answer<wire::CreateServiceResponse> {
        self.create_service(request).await
    }

    async fn create_stopped_service(
        &self,
        request: Request<wire::CreateServiceRequest>,
    ) -> Answer<wire::CreateServiceResponse> {
        self.create_stopped_service(request).await
    }

    async fn update_service(
        &self,
        request: Request<wire::UpdateServiceRequest>,
    ) -> Answer<wire::UpdateServiceResponse> {
        self.update_service(request).await
    }

    async fn rollback_service(
        &self,
        request: Request<wire::RollbackServiceRequest>,
    ) -> Answer<wire::RollbackServiceResponse> {
        self.rollback_service(request).await
    }

    async fn remove_service(
        &self,
        request: Request<wire::RemoveServiceRequest>,
    ) -> Answer<wire::RemoveServiceResponse> {
        self.remove_service(request).await
    }

    async fn stop_service(
        &self,
        request: Request<wire::StopServiceRequest>,
    ) -> Answer<wire::StopServiceResponse> {
        self.stop_service(request).await
    }

    async fn start_service(
        &self,
        request: Request<wire::StartServiceRequest>,
    ) -> Answer<wire::StartServiceResponse> {
        self.start_service(request).await
    }

    async fn list_services(
        &self,
        request: Request<wire::ListServicesRequest>,
    ) -> Answer<wire::ListServicesResponse> {
        let request = request.into_inner();
        let view = self.read(request.read).await?;
        let scope = Scope::current();
        let list = || service::listings(&view, &scope, &request.target);
        let services = match request.target.as_str() {
            "" => block_in_place_if_large(&view, list)?,
            _ => list()?,
        };
        let certificates = match request.target.as_str() {
            "" => http_routes::ordered(&view, &scope),
            _ => Vec::new(),
        };
        Ok(Response::new(wire::ListServicesResponse {
            services,
            certificates,
            shown: self.shown(&view),
            role: wire::UserRole::from(caller_role()).into(),
            stack: scope.only().map(Name::to_string).unwrap_or_default(),
        }))
    }

    async fn list_tasks(
        &self,
        request: Request<wire::ListTasksRequest>,
    ) -> Answer<wire::ListTasksResponse> {
        let request = request.into_inner();
        let view = self.read(request.read).await?;
        let scope = Scope::current();
        let service = match request.service.as_str() {
            "" => None,
            target => Some(lookup::service(&view, &scope, target)?.id),
        };
        let node = match request.node.as_str() {
            "" => None,
            target => Some(node::find(&view, target, self.members.this_node())?.id),
        };
        let shown = self.shown(&view);
        let answer = block_in_place_if_large(&view, || {
            let (mut tasks, mut waits) = task::list_with_waits(&view, service, node);
            tasks.retain(|task| task::in_scope(&view, &scope, task));
            let listed: BTreeSet<TaskId> = tasks.iter().map(|task| task.id).collect();
            waits.retain(|id, _| listed.contains(id));
            let nodes = task::nodes_of(&view, &tasks);
            wire::ListTasksResponse {
                tasks: tasks.iter().map(|task| (&**task).into()).collect(),
                waits: waits.into_iter().map(wait).collect(),
                nodes: nodes.iter().map(|node| (&**node).into()).collect(),
                shown,
            }
        });
        Ok(Response::new(answer))
    }

    type ServiceLogsStream = BoxStream<'static, Result<wire::LogLine, Status>>;

    async fn service_logs(
        &self,
        request: Request<wire::ServiceLogsRequest>,
    ) -> Answer<Self::ServiceLogsStream> {
        // Logs are needed most when there is no leader: the tasks known here will do then.
        let request = request.into_inner();
        let fresh = self.read(request.read).await;
        let stale = matches!(fresh, Err(ApiError::Propose(ProposeError::NoLeader(_))));
        let view = if stale { self.replica.store.view() } else { fresh? };
        let (followed, query) = logs::query(&view, &Scope::current(), &request)?;
        let stale = stale.then(|| wire::LogLine {
            note: "no leader: these are the tasks that this manager knows".to_owned(),
            ..wire::LogLine::default()
        });
        let nothing_yet = query.tasks.is_empty().then(|| wire::LogLine {
            note: logs::why_none(&view, followed).to_owned(),
            ..wire::LogLine::default()
        });
        let lines = match (query.follow, query.tasks.is_empty()) {
            (true, _) => follow(self.logs.clone(), &self.replica.store, followed, query),
            (false, true) => stream::empty().boxed(),
            (false, false) => self.logs.logs(query),
        };
        Ok(Response::new(
            stream::iter(stale.into_iter().chain(nothing_yet)).chain(lines).map(Ok).boxed(),
        ))
    }

    async fn explain(
        &self,
        request: Request<wire::ExplainRequest>,
    ) -> Answer<wire::ExplainResponse> {
        self.explain(request).await
    }

    async fn explain_port(
        &self,
        request: Request<wire::ExplainPortRequest>,
    ) -> Answer<wire::ExplainResponse> {
        self.explain_port(request).await
    }

    type AccessStream = Frames;

    async fn access(
        &self,
        request: Request<Streaming<wire::AccessFrame>>,
    ) -> Answer<Self::AccessStream> {
        self.access(request).await
    }

    type WatchStream = BoxStream<'static, Result<wire::WatchEvent, Status>>;

    async fn watch(&self, request: Request<wire::WatchRequest>) -> Answer<Self::WatchStream> {
        let events = watch::events(&self.replica, self.proposer.clone(), request.get_ref())?;
        Ok(Response::new(events.boxed()))
    }

    async fn state_hash(
        &self,
        request: Request<wire::StateHashRequest>,
    ) -> Answer<wire::StateHashResponse> {
        let view = self.replica.wait_for_revision(request.get_ref().revision).await?;
        let revision = view.revision();
        let hash = tokio::task::spawn_blocking(move || view.hash())
            .await
            .map_err(|error| Status::internal(error.to_string()))?;
        Ok(Response::new(wire::StateHashResponse {
            revision,
            sha256: hash.iter().map(|byte| format!("{byte:02x}")).collect(),
            node_id: self.members.this_node().to_string(),
        }))
    }

    type BackupStream = BoxStream<'static, Result<wire::BackupPart, Status>>;

    async fn backup(&self, request: Request<wire::BackupRequest>) -> Answer<Self::BackupStream> {
        let taken_at = Timestamp::from_millis(request.get_ref().at_ms);
        let view = self.view().await?;
        tracing::info!(revision = view.revision(), "backup started");
        let parts = backup::parts(view, taken_at).await?;
        Ok(Response::new(stream::iter(parts).boxed()))
    }
    async fn update_cluster(
        &self,
        request: Request<wire::UpdateClusterRequest>,
    ) -> Answer<wire::UpdateClusterResponse> {
        self.update_cluster(request).await
    }

    async fn get_ca(&self, _: Request<wire::GetCaRequest>) -> Answer<wire::GetCaResponse> {
        let view = self.view().await?;
        Ok(Response::new(ca::show(&view)?))
    }

    async fn rotate_ca(
        &self,
        request: Request<wire::RotateCaRequest>,
    ) -> Answer<wire::RotateCaResponse> {
        self.rotate_ca(request).await
    }

    async fn create_join_token(
        &self,
        request: Request<wire::CreateJoinTokenRequest>,
    ) -> Answer<wire::CreateJoinTokenResponse> {
        self.create_join_token(request).await
    }

    async fn list_join_tokens(
        &self,
        request: Request<wire::ListJoinTokensRequest>,
    ) -> Answer<wire::ListJoinTokensResponse> {
        self.list_join_tokens(request).await
    }

    async fn remove_join_token(
        &self,
        request: Request<wire::RemoveJoinTokenRequest>,
    ) -> Answer<wire::RemoveJoinTokenResponse> {
        self.remove_join_token(request).await
    }

    async fn decide_node(
        &self,
        request: Request<wire::DecideNodeRequest>,
    ) -> Answer<wire::DecideNodeResponse> {
        self.decide_node(request).await
    }

    async fn set_autolock(
        &self,
        request: Request<wire::SetAutolockRequest>,
    ) -> Answer<wire::SetAutolockResponse> {
        self.set_autolock(request).await
    }

    async fn get_unlock_key(
        &self,
        request: Request<wire::GetUnlockKeyRequest>,
    ) -> Answer<wire::GetUnlockKeyResponse> {
        self.get_unlock_key(request).await
    }

    async fn list_audit(
        &self,
        request: Request<wire::ListAuditRequest>,
    ) -> Answer<wire::ListAuditResponse> {
        let request = request.into_inner();
        let stale = request.stale;
        let view = self.read(Some(wire::ReadOptions { stale, min_revision: 0 })).await?;
        let records = audit::list(&view, &request);
        Ok(Response::new(wire::ListAuditResponse {
            records: records.iter().map(|record| (&**record).into()).collect(),
            revision: view.revision(),
        }))
    }

    async fn create_user(
        &self,
        request: Request<wire::CreateUserRequest>,
    ) -> Answer<wire::CreateUserResponse> {
        let request = request.into_inner();
        let name = RequestId::read(&request.request_id)?;
        let call = "create user";
        let named = name.command(call).map(|id| (id, name.object(call, || 0)));
        Ok(Response::new(self.users()?.create(&request, named).await?))
    }

    async fn list_users(
        &self,
        request: Request<wire::ListUsersRequest>,
    ) -> Answer<wire::ListUsersResponse> {
        let request = request.into_inner();
        let stale = request.stale;
        let view = self.read(Some(wire::ReadOptions { stale, min_revision: 0 })).await?;
        let users = UserService::list(&view, &request.target)?;
        Ok(Response::new(wire::ListUsersResponse { users }))
    }

    async fn update_user(
        &self,
        request: Request<wire::UpdateUserRequest>,
    ) -> Answer<wire::UpdateUserResponse> {
        let request = request.into_inner();
        let id = RequestId::read(&request.request_id)?.command("update user");
        Ok(Response::new(self.users()?.update(&request, id).await?))
    }

    async fn remove_user(
        &self,
        request: Request<wire::RemoveUserRequest>,
    ) -> Answer<wire::RemoveUserResponse> {
        let target = request.into_inner().target;
        Ok(Response::new(self.users()?.remove(&target).await?))
    }

    async fn renew_user(
        &self,
        request: Request<wire::RenewUserRequest>,
    ) -> Answer<wire::RenewUserResponse> {
        let caller = peer_of(request.extensions()).and_then(|peer| peer.user).ok_or_else(|| {
            Status::unauthenticated(
                "only users can renew their \
                                                                   certificate",
            )
        })?;
        let request = request.into_inner();
        let answer = self.users()?.renew(&caller, &request.csr_der).await?;
        Ok(Response::new(answer))
    }

    async fn create_secret(
        &self,
        request: Request<wire::CreateMaterialRequest>,
    ) -> Answer<wire::CreateMaterialResponse> {
        self.create_secret_or_config(SecretOrConfigKind::Secret, request).await
    }

    async fn update_secret(
        &self,
        request: Request<wire::UpdateMaterialRequest>,
    ) -> Answer<wire::UpdateMaterialResponse> {
        self.relabel_and_update(SecretOrConfigKind::Secret, request).await
    }

    async fn list_secrets(
        &self,
        request: Request<wire::ListMaterialsRequest>,
    ) -> Answer<wire::ListMaterialsResponse> {
        self.list_secrets_and_configs(SecretOrConfigKind::Secret, request).await
    }

    async fn remove_secret(
        &self,
        request: Request<wire::RemoveMaterialRequest>,
    ) -> Answer<wire::RemoveMaterialResponse> {
        self.remove_secret_or_config(SecretOrConfigKind::Secret, request).await
    }

    async fn create_config(
        &self,
        request: Request<wire::CreateMaterialRequest>,
    ) -> Answer<wire::CreateMaterialResponse> {
        self.create_secret_or_config(SecretOrConfigKind::Config, request).await
    }

    async fn update_config(
        &self,
        request: Request<wire::UpdateMaterialRequest>,
    ) -> Answer<wire::UpdateMaterialResponse> {
        self.relabel_and_update(SecretOrConfigKind::Config, request).await
    }

    async fn list_configs(
        &self,
        request: Request<wire::ListMaterialsRequest>,
    ) -> Answer<wire::ListMaterialsResponse> {
        self.list_secrets_and_configs(SecretOrConfigKind::Config, request).await
    }

    async fn remove_config(
        &self,
        request: Request<wire::RemoveMaterialRequest>,
    ) -> Answer<wire::RemoveMaterialResponse> {
        self.remove_secret_or_config(SecretOrConfigKind::Config, request).await
    }

    async fn get_keys(
        &self,
        request: Request<wire::GetKeysRequest>,
    ) -> Answer<wire::GetKeysResponse> {
        let view = self.read(request.into_inner().read).await?;
        let mut answer = keys::get(&view, &self.members.keys_awaited())?;
        answer.shown = self.shown(&view);
        Ok(Response::new(answer))
    }

    async fn get_programmed(
        &self,
        request: Request<wire::GetProgrammedRequest>,
    ) -> Answer<wire::GetProgrammedResponse> {
        self.get_programmed(request).await
    }

    async fn update_keys(
        &self,
        request: Request<wire::UpdateKeysRequest>,
    ) -> Answer<wire::UpdateKeysResponse> {
        self.update_keys(request).await
    }
}
