//! The calls about the cluster, as the fake answers them.

use super::objects::{member, node, tasks};
use super::{Answer, NOW, Server, meta, node_id};
use std::pin::Pin;
use tokio_stream::Stream;
use tonic::{Request, Response, Status};
use weft_proto::wire::control_server::Control;
use weft_proto::{JoinTokenId, NetworkId, ServiceId, wire};

fn no_service(target: &str) -> Status {
    Status::not_found(format!("there is no service {target:?}: there is none at all"))
}

fn is(service: &wire::Service, target: &str) -> bool {
    service.id == target || service.spec.as_ref().is_some_and(|spec| spec.name == target)
}

impl Server {
    /// Stops or starts a service.
    fn switch(&self, target: &str, stop: bool) -> Result<wire::Service, Status> {
        let mut memory = self.state()?;
        memory.version += 1;
        let version = memory.version;
        let service =
            memory.services.iter_mut().find(|s| is(s, target)).ok_or_else(|| no_service(target))?;
        service.stopped = stop;
        service.meta = Some(meta(version));
        Ok(service.clone())
    }
}

#[tonic::async_trait]
impl Control for Server {
    async fn get_cluster(
        &self,
        _: Request<wire::GetClusterRequest>,
    ) -> Answer<wire::GetClusterResponse> {
        drop(self.state()?);
        Ok(Response::new(wire::GetClusterResponse {
            id: "c".to_owned(),
            root_digest: "digest".to_owned(),
            ..wire::GetClusterResponse::default()
        }))
    }

    async fn get_join_token(
        &self,
        request: Request<wire::GetJoinTokenRequest>,
    ) -> Answer<wire::GetJoinTokenResponse> {
        drop(self.state()?);
        let request = request.into_inner();
        Ok(Response::new(wire::GetJoinTokenResponse {
            token: format!("token-{}-{}", request.role().as_str_name(), request.rotate),
            manager_addrs: vec!["192.0.2.1:2377".to_owned()],
        }))
    }

    async fn list_nodes(
        &self,
        _: Request<wire::ListNodesRequest>,
    ) -> Answer<wire::ListNodesResponse> {
        self.state()?.allows("ask an admin")?;
        Ok(Response::new(wire::ListNodesResponse {
            nodes: vec![node()],
            leader_node_id: node_id(),
            self_node_id: node_id(),
            members: vec![member()],
            ..wire::ListNodesResponse::default()
        }))
    }

    async fn update_node(
        &self,
        request: Request<wire::UpdateNodeRequest>,
    ) -> Answer<wire::UpdateNodeResponse> {
        let mut node = node();
        if let (Some(spec), Some(availability)) =
            (&mut node.spec, request.into_inner().availability)
        {
            spec.availability = availability;
        }
        Ok(Response::new(wire::UpdateNodeResponse { node: Some(node), notes: Vec::new() }))
    }

    async fn remove_node(
        &self,
        _: Request<wire::RemoveNodeRequest>,
    ) -> Answer<wire::RemoveNodeResponse> {
        Err(Status::failed_precondition("node n1 is ready and cannot be removed"))
    }

    async fn create_network(
        &self,
        request: Request<wire::CreateNetworkRequest>,
    ) -> Answer<wire::CreateNetworkResponse> {
        let mut memory = self.state()?;
        let number = u128::try_from(memory.networks.len()).unwrap();
        let network = wire::Network {
            meta: Some(meta(2)),
            id: NetworkId::from_entropy(77 + number).to_string(),
            spec: request.into_inner().spec,
            vni: 4097,
            subnet: "10.0.0.0/24".to_owned(),
            subnet6: String::new(),
        };
        memory.networks.push(network.clone());
        Ok(Response::new(wire::CreateNetworkResponse { network: Some(network) }))
    }

    async fn list_networks(
        &self,
        _: Request<wire::ListNetworksRequest>,
    ) -> Answer<wire::ListNetworksResponse> {
        let networks = self.state()?.networks.clone();
        Ok(Response::new(wire::ListNetworksResponse {
            networks,
            ..wire::ListNetworksResponse::default()
        }))
    }

    async fn remove_network(
        &self,
        request: Request<wire::RemoveNetworkRequest>,
    ) -> Answer<wire::RemoveNetworkResponse> {
        let target = request.into_inner().target;
        let mut memory = self.state()?;
        memory.networks.retain(|network| network.id != target);
        Ok(Response::new(wire::RemoveNetworkResponse { network_id: target }))
    }

    async fn create_stopped_service(
        &self,
        _: Request<wire::CreateServiceRequest>,
    ) -> Answer<wire::CreateServiceResponse> {
        Err(Status::unimplemented("not in these tests"))
    }

    async fn create_service(
        &self,
        request: Request<wire::CreateServiceRequest>,
    ) -> Answer<wire::CreateServiceResponse> {
        let mut memory = self.state()?;
        memory.version += 1;
        let mut spec = request.into_inner().spec.unwrap();
        for network in &mut spec.task.as_mut().unwrap().networks {
            let named = memory.networks.iter().find(|other| {
                let spec = other.spec.as_ref();
                spec.is_some_and(|spec| spec.name == network.network_id)
            });
            let Some(named) = named else {
                let name = &network.network_id;
                return Err(Status::not_found(format!("there is no network {name:?}")));
            };
            network.network_id.clone_from(&named.id);
        }
        let networks = spec.task.iter().flat_map(|task| &task.networks);
        let vip = |network: &wire::NetworkAttachment| wire::VirtualIp {
            network_id: network.network_id.clone(),
            addr: "10.0.0.2".to_owned(),
        };
        let service = wire::Service {
            vips: networks.map(vip).collect(),
            meta: Some(meta(memory.version)),
            id: ServiceId::from_entropy(1000 + u128::from(memory.version)).to_string(),
            ports: spec.ports.clone(),
            spec: Some(spec),
            ..wire::Service::default()
        };
        memory.services.push(service.clone());
        Ok(Response::new(wire::CreateServiceResponse {
            service: Some(service),
            warnings: Vec::new(),
        }))
    }

    async fn update_service(
        &self,
        request: Request<wire::UpdateServiceRequest>,
    ) -> Answer<wire::UpdateServiceResponse> {
        let request = request.into_inner();
        let mut memory = self.state()?;
        memory.version += 1;
        let version = memory.version;
        let service = memory
            .services
            .iter_mut()
            .find(|s| is(s, &request.target))
            .ok_or_else(|| no_service(&request.target))?;
        assert_eq!(service.meta.as_ref().unwrap().version, request.version);
        service.spec = request.spec;
        service.meta = Some(meta(version));
        let service = Some(service.clone());
        let moving = 0;
        Ok(Response::new(wire::UpdateServiceResponse { service, moving, warnings: Vec::new() }))
    }

    async fn rollback_service(
        &self,
        request: Request<wire::RollbackServiceRequest>,
    ) -> Answer<wire::RollbackServiceResponse> {
        Err(no_service(&request.into_inner().target))
    }

    async fn remove_service(
        &self,
        request: Request<wire::RemoveServiceRequest>,
    ) -> Answer<wire::RemoveServiceResponse> {
        let target = request.into_inner().target;
        self.state()?.services.retain(|service| !is(service, &target));
        Ok(Response::new(wire::RemoveServiceResponse { service_id: target }))
    }

    async fn stop_service(
        &self,
        request: Request<wire::StopServiceRequest>,
    ) -> Answer<wire::StopServiceResponse> {
        let service = self.switch(&request.into_inner().target, true)?;
        Ok(Response::new(wire::StopServiceResponse { service: Some(service) }))
    }

    async fn start_service(
        &self,
        request: Request<wire::StartServiceRequest>,
    ) -> Answer<wire::StartServiceResponse> {
        let service = self.switch(&request.into_inner().target, false)?;
        Ok(Response::new(wire::StartServiceResponse { service: Some(service) }))
    }

    async fn list_services(
        &self,
        request: Request<wire::ListServicesRequest>,
    ) -> Answer<wire::ListServicesResponse> {
        let target = request.into_inner().target;
        let memory = self.state()?;
        let services: Vec<_> = memory
            .services
            .iter()
            .filter(|s| target.is_empty() || is(s, &target))
            .map(|service| {
                let replicated = service.spec.as_ref().unwrap().replicated;
                // Those of a job complete at once.
                let tasks = replicated.map_or(0, |mode| match service.stopped {
                    true => 0,
                    false => mode.replicas,
                });
                wire::ServiceListing {
                    service: Some(service.clone()),
                    running: tasks,
                    wanted: tasks,
                    completed: 0,
                }
            })
            .collect();
        if services.is_empty() && !target.is_empty() {
            return Err(no_service(&target));
        }
        Ok(Response::new(wire::ListServicesResponse {
            services,
            ..wire::ListServicesResponse::default()
        }))
    }

    async fn list_tasks(
        &self,
        request: Request<wire::ListTasksRequest>,
    ) -> Answer<wire::ListTasksResponse> {
        let target = request.into_inner().service;
        let memory = self.state()?;
        let meant = memory.services.iter().filter(|s| target.is_empty() || is(s, &target));
        if !target.is_empty() && !memory.services.iter().any(|s| is(s, &target)) {
            return Err(no_service(&target));
        }
        Ok(Response::new(wire::ListTasksResponse {
            waits: Vec::new(),
            tasks: meant.flat_map(tasks).collect(),
            nodes: vec![node()],
            ..wire::ListTasksResponse::default()
        }))
    }

    type ServiceLogsStream = Pin<Box<dyn Stream<Item = Result<wire::LogLine, Status>> + Send>>;

    async fn service_logs(
        &self,
        _: Request<wire::ServiceLogsRequest>,
    ) -> Answer<Self::ServiceLogsStream> {
        let line = |text: &str, stderr| {
            Ok(wire::LogLine {
                task_id: String::new(),
                task_name: "web.1".to_owned(),
                node_id: node_id(),
                at_ms: NOW,
                stderr,
                line: text.as_bytes().to_vec(),
                note: String::new(),
            })
        };
        let lines = vec![line("hello", false), line("oh no", true)];
        Ok(Response::new(Box::pin(tokio_stream::iter(lines))))
    }

    type WatchStream = Pin<Box<dyn Stream<Item = Result<wire::WatchEvent, Status>> + Send>>;

    async fn watch(&self, _: Request<wire::WatchRequest>) -> Answer<Self::WatchStream> {
        Err(Status::unimplemented("the fake has no history"))
    }

    async fn state_hash(
        &self,
        _: Request<wire::StateHashRequest>,
    ) -> Answer<wire::StateHashResponse> {
        Err(Status::unimplemented("the fake has no state"))
    }

    type BackupStream = Pin<Box<dyn Stream<Item = Result<wire::BackupPart, Status>> + Send>>;

    async fn backup(&self, _: Request<wire::BackupRequest>) -> Answer<Self::BackupStream> {
        // Cut off in the middle.
        let part = wire::BackupPart { data: b"weftbak1".to_vec() };
        Ok(Response::new(Box::pin(tokio_stream::iter([Ok(part)]))))
    }
    async fn update_cluster(
        &self,
        request: Request<wire::UpdateClusterRequest>,
    ) -> Answer<wire::UpdateClusterResponse> {
        self.state()?.certificate_ttl_ms = request.into_inner().certificate_ttl_ms;
        Ok(Response::new(wire::UpdateClusterResponse {}))
    }

    async fn get_ca(&self, _: Request<wire::GetCaRequest>) -> Answer<wire::GetCaResponse> {
        let mut memory = self.state()?;
        let mut answer = wire::GetCaResponse {
            root_pem: "PEM".to_owned(),
            digest: "digest".to_owned(),
            ..wire::GetCaResponse::default()
        };
        // A change takes as many looks as there are stages.
        if let Some(stage) = memory.rotation.pop() {
            answer.rotation = Some(wire::RotationProgress {
                stage: stage.into(),
                digest: "new".to_owned(),
                nodes: 1,
                ..wire::RotationProgress::default()
            });
        }
        Ok(Response::new(answer))
    }

    async fn rotate_ca(
        &self,
        request: Request<wire::RotateCaRequest>,
    ) -> Answer<wire::RotateCaResponse> {
        let request = request.into_inner();
        let mut memory = self.state()?;
        if request.abort {
            return Err(Status::failed_precondition("there is nothing to call off"));
        }
        use wire::root_rotation::Stage;
        memory.rotation = vec![Stage::Issuing, Stage::Spreading];
        memory.root = Some((request.cert_pem, request.key_pem));
        Ok(Response::new(wire::RotateCaResponse {}))
    }

    async fn create_join_token(
        &self,
        request: Request<wire::CreateJoinTokenRequest>,
    ) -> Answer<wire::CreateJoinTokenResponse> {
        let mut memory = self.state()?;
        let request = request.into_inner();
        let number = u128::try_from(memory.tokens.len()).unwrap();
        let made = wire::JoinToken {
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
        memory.tokens.push(made.clone());
        Ok(Response::new(wire::CreateJoinTokenResponse {
            token: "told-once".to_owned(),
            made: Some(made),
            manager_addrs: vec!["192.0.2.1:2377".to_owned()],
        }))
    }

    async fn list_join_tokens(
        &self,
        _: Request<wire::ListJoinTokensRequest>,
    ) -> Answer<wire::ListJoinTokensResponse> {
        Ok(Response::new(wire::ListJoinTokensResponse {
            tokens: self.state()?.tokens.clone(),
            now_ms: NOW,
        }))
    }

    async fn remove_join_token(
        &self,
        request: Request<wire::RemoveJoinTokenRequest>,
    ) -> Answer<wire::RemoveJoinTokenResponse> {
        let id = request.into_inner().target;
        self.state()?.tokens.retain(|token| token.id != id);
        Ok(Response::new(wire::RemoveJoinTokenResponse { id }))
    }

    async fn decide_node(
        &self,
        request: Request<wire::DecideNodeRequest>,
    ) -> Answer<wire::DecideNodeResponse> {
        let request = request.into_inner();
        let mut memory = self.state()?;
        memory.decided.push((request.target.clone(), request.accept));
        Ok(Response::new(wire::DecideNodeResponse {
            node_id: request.target,
            hostname: "n7".to_owned(),
        }))
    }

    async fn set_autolock(
        &self,
        request: Request<wire::SetAutolockRequest>,
    ) -> Answer<wire::SetAutolockResponse> {
        let key = if request.get_ref().autolock { UNLOCK_KEY } else { "" };
        Ok(Response::new(wire::SetAutolockResponse {
            unlock_key: key.to_owned(),
            ..wire::SetAutolockResponse::default()
        }))
    }

    async fn get_unlock_key(
        &self,
        _: Request<wire::GetUnlockKeyRequest>,
    ) -> Answer<wire::GetUnlockKeyResponse> {
        Ok(Response::new(wire::GetUnlockKeyResponse {
            unlock_key: UNLOCK_KEY.to_owned(),
            ..wire::GetUnlockKeyResponse::default()
        }))
    }

    async fn list_audit(
        &self,
        request: Request<wire::ListAuditRequest>,
    ) -> Answer<wire::ListAuditResponse> {
        let request = request.into_inner();
        let record = |revision: u64, identity: &str, summary: &str| wire::AuditRecord {
            revision,
            at_ms: NOW,
            actor: Some(wire::Actor {
                identity: identity.to_owned(),
                origin: "socket of n1".to_owned(),
                call: "Control/CreateService".to_owned(),
                summary: summary.to_owned(),
            }),
        };
        let mut records = vec![
            record(7, "local/uid/0", "created service web"),
            record(9, "spiffe://c/user/alice", "removed service web"),
        ];
        records.retain(|one| {
            let actor = one.actor.as_ref().unwrap();
            one.revision > request.after_revision && actor.identity.contains(&request.actor)
        });
        Ok(Response::new(wire::ListAuditResponse { records, revision: 9 }))
    }

    async fn create_user(
        &self,
        _: Request<wire::CreateUserRequest>,
    ) -> Answer<wire::CreateUserResponse> {
        Err(Status::permission_denied("the fake knows no users"))
    }

    async fn list_users(
        &self,
        _: Request<wire::ListUsersRequest>,
    ) -> Answer<wire::ListUsersResponse> {
        Ok(Response::new(wire::ListUsersResponse::default()))
    }

    async fn update_user(
        &self,
        _: Request<wire::UpdateUserRequest>,
    ) -> Answer<wire::UpdateUserResponse> {
        Err(Status::permission_denied("the fake knows no users"))
    }

    async fn remove_user(
        &self,
        _: Request<wire::RemoveUserRequest>,
    ) -> Answer<wire::RemoveUserResponse> {
        Err(Status::permission_denied("the fake knows no users"))
    }

    async fn renew_user(
        &self,
        _: Request<wire::RenewUserRequest>,
    ) -> Answer<wire::RenewUserResponse> {
        Err(Status::permission_denied("the fake knows no users"))
    }

    async fn create_volume(
        &self,
        _: Request<wire::CreateVolumeRequest>,
    ) -> Answer<wire::CreateVolumeResponse> {
        Err(Status::unimplemented("not in this fake"))
    }

    async fn list_volumes(
        &self,
        _: Request<wire::ListVolumesRequest>,
    ) -> Answer<wire::ListVolumesResponse> {
        Err(Status::unimplemented("not in this fake"))
    }

    async fn remove_volume(
        &self,
        _: Request<wire::RemoveVolumeRequest>,
    ) -> Answer<wire::RemoveVolumeResponse> {
        Err(Status::unimplemented("not in this fake"))
    }

    async fn create_secret(
        &self,
        request: Request<wire::CreateMaterialRequest>,
    ) -> Answer<wire::CreateMaterialResponse> {
        let request = request.into_inner();
        let mut memory = self.state()?;
        memory.allows("ask an admin")?;
        let name = request.spec.unwrap_or_default().name;
        memory.secrets.push((name, request.data));
        Ok(Response::new(wire::CreateMaterialResponse::default()))
    }

    async fn update_secret(
        &self,
        _: Request<wire::UpdateMaterialRequest>,
    ) -> Answer<wire::UpdateMaterialResponse> {
        Err(Status::unimplemented("not in this fake"))
    }

    async fn list_secrets(
        &self,
        _: Request<wire::ListMaterialsRequest>,
    ) -> Answer<wire::ListMaterialsResponse> {
        drop(self.state()?);
        Ok(Response::new(wire::ListMaterialsResponse::default()))
    }

    async fn remove_secret(
        &self,
        _: Request<wire::RemoveMaterialRequest>,
    ) -> Answer<wire::RemoveMaterialResponse> {
        Err(Status::unimplemented("not in this fake"))
    }

    async fn create_config(
        &self,
        _: Request<wire::CreateMaterialRequest>,
    ) -> Answer<wire::CreateMaterialResponse> {
        Err(Status::unimplemented("not in this fake"))
    }

    async fn update_config(
        &self,
        _: Request<wire::UpdateMaterialRequest>,
    ) -> Answer<wire::UpdateMaterialResponse> {
        Err(Status::unimplemented("not in this fake"))
    }

    async fn list_configs(
        &self,
        _: Request<wire::ListMaterialsRequest>,
    ) -> Answer<wire::ListMaterialsResponse> {
        Err(Status::unimplemented("not in this fake"))
    }

    async fn remove_config(
        &self,
        _: Request<wire::RemoveMaterialRequest>,
    ) -> Answer<wire::RemoveMaterialResponse> {
        Err(Status::unimplemented("not in this fake"))
    }

    async fn explain(&self, _: Request<wire::ExplainRequest>) -> Answer<wire::ExplainResponse> {
        Err(Status::unimplemented("not in this fake"))
    }

    async fn explain_port(
        &self,
        _: Request<wire::ExplainPortRequest>,
    ) -> Answer<wire::ExplainResponse> {
        Err(Status::unimplemented("not in this fake"))
    }

    type AccessStream = Pin<Box<dyn Stream<Item = Result<wire::AccessFrame, Status>> + Send>>;

    async fn access(
        &self,
        _: Request<tonic::Streaming<wire::AccessFrame>>,
    ) -> Answer<Self::AccessStream> {
        Err(Status::unimplemented("not in this fake"))
    }

    async fn get_programmed(
        &self,
        _: Request<wire::GetProgrammedRequest>,
    ) -> Answer<wire::GetProgrammedResponse> {
        Ok(Response::new(wire::GetProgrammedResponse::default()))
    }

    async fn get_keys(&self, _: Request<wire::GetKeysRequest>) -> Answer<wire::GetKeysResponse> {
        Ok(Response::new(wire::GetKeysResponse::default()))
    }

    async fn update_keys(
        &self,
        _: Request<wire::UpdateKeysRequest>,
    ) -> Answer<wire::UpdateKeysResponse> {
        Err(Status::unimplemented("the fake has no keys"))
    }
}

/// Of 32 zeros.
pub(crate) const UNLOCK_KEY: &str =
    "WFLK_1_0000000000000000000000000000000000000000000000000004vvtecg6mxy52";
