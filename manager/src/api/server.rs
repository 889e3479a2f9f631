//! Implements `weft.v1.Control` by routing each RPC to its handler.

use crate::access::Frames;
use crate::api::control_service::{Answer, ControlService};
use crate::api::handlers::{
    audit, autolock, ca, cluster, keys, network, node, secret_or_config, service, task, token,
    user, volume, watch,
};
use crate::api::{access, explain};
use futures::stream::BoxStream;
use tonic::{Request, Status, Streaming};
use weft_proto::spec::SecretOrConfigKind;
use weft_proto::wire;
use weft_proto::wire::control_server::Control;

#[tonic::async_trait]
impl Control for ControlService {
    async fn get_cluster(
        &self,
        request: Request<wire::GetClusterRequest>,
    ) -> Answer<wire::GetClusterResponse> {
        cluster::get(self, request).await
    }

    async fn get_join_token(
        &self,
        request: Request<wire::GetJoinTokenRequest>,
    ) -> Answer<wire::GetJoinTokenResponse> {
        token::get(self, request).await
    }

    async fn list_nodes(
        &self,
        request: Request<wire::ListNodesRequest>,
    ) -> Answer<wire::ListNodesResponse> {
        node::list(self, request).await
    }

    async fn update_node(
        &self,
        request: Request<wire::UpdateNodeRequest>,
    ) -> Answer<wire::UpdateNodeResponse> {
        node::update(self, request).await
    }

    async fn remove_node(
        &self,
        request: Request<wire::RemoveNodeRequest>,
    ) -> Answer<wire::RemoveNodeResponse> {
        node::remove(self, request).await
    }

    async fn create_network(
        &self,
        request: Request<wire::CreateNetworkRequest>,
    ) -> Answer<wire::CreateNetworkResponse> {
        network::create(self, request).await
    }

    async fn list_networks(
        &self,
        request: Request<wire::ListNetworksRequest>,
    ) -> Answer<wire::ListNetworksResponse> {
        network::list(self, request).await
    }

    async fn remove_network(
        &self,
        request: Request<wire::RemoveNetworkRequest>,
    ) -> Answer<wire::RemoveNetworkResponse> {
        network::remove(self, request).await
    }

    async fn create_volume(
        &self,
        request: Request<wire::CreateVolumeRequest>,
    ) -> Answer<wire::CreateVolumeResponse> {
        volume::create(self, request).await
    }

    async fn list_volumes(
        &self,
        request: Request<wire::ListVolumesRequest>,
    ) -> Answer<wire::ListVolumesResponse> {
        volume::list(self, request).await
    }

    async fn remove_volume(
        &self,
        request: Request<wire::RemoveVolumeRequest>,
    ) -> Answer<wire::RemoveVolumeResponse> {
        volume::remove(self, request).await
    }

    async fn create_service(
        &self,
        request: Request<wire::CreateServiceRequest>,
    ) -> Answer<wire::CreateServiceResponse> {
        service::create(self, request).await
    }

    async fn create_stopped_service(
        &self,
        request: Request<wire::CreateServiceRequest>,
    ) -> Answer<wire::CreateServiceResponse> {
        service::create_stopped(self, request).await
    }

    async fn update_service(
        &self,
        request: Request<wire::UpdateServiceRequest>,
    ) -> Answer<wire::UpdateServiceResponse> {
        service::update(self, request).await
    }

    async fn rollback_service(
        &self,
        request: Request<wire::RollbackServiceRequest>,
    ) -> Answer<wire::RollbackServiceResponse> {
        service::rollback(self, request).await
    }

    async fn remove_service(
        &self,
        request: Request<wire::RemoveServiceRequest>,
    ) -> Answer<wire::RemoveServiceResponse> {
        service::remove(self, request).await
    }

    async fn stop_service(
        &self,
        request: Request<wire::StopServiceRequest>,
    ) -> Answer<wire::StopServiceResponse> {
        service::stop(self, request).await
    }

    async fn start_service(
        &self,
        request: Request<wire::StartServiceRequest>,
    ) -> Answer<wire::StartServiceResponse> {
        service::start(self, request).await
    }

    async fn list_services(
        &self,
        request: Request<wire::ListServicesRequest>,
    ) -> Answer<wire::ListServicesResponse> {
        service::list(self, request).await
    }

    async fn list_tasks(
        &self,
        request: Request<wire::ListTasksRequest>,
    ) -> Answer<wire::ListTasksResponse> {
        task::list(self, request).await
    }

    type ServiceLogsStream = BoxStream<'static, Result<wire::LogLine, Status>>;

    async fn service_logs(
        &self,
        request: Request<wire::ServiceLogsRequest>,
    ) -> Answer<Self::ServiceLogsStream> {
        task::logs(self, request).await
    }

    async fn explain(
        &self,
        request: Request<wire::ExplainRequest>,
    ) -> Answer<wire::ExplainResponse> {
        explain::connection(self, request).await
    }

    async fn explain_port(
        &self,
        request: Request<wire::ExplainPortRequest>,
    ) -> Answer<wire::ExplainResponse> {
        explain::published_port(self, request).await
    }

    type AccessStream = Frames;

    async fn access(
        &self,
        request: Request<Streaming<wire::AccessFrame>>,
    ) -> Answer<Self::AccessStream> {
        access::open(self, request).await
    }

    type WatchStream = BoxStream<'static, Result<wire::WatchEvent, Status>>;

    async fn watch(&self, request: Request<wire::WatchRequest>) -> Answer<Self::WatchStream> {
        watch::events(self, request).await
    }

    async fn state_hash(
        &self,
        request: Request<wire::StateHashRequest>,
    ) -> Answer<wire::StateHashResponse> {
        cluster::state_hash(self, request).await
    }

    type BackupStream = BoxStream<'static, Result<wire::BackupPart, Status>>;

    async fn backup(&self, request: Request<wire::BackupRequest>) -> Answer<Self::BackupStream> {
        cluster::backup(self, request).await
    }

    async fn update_cluster(
        &self,
        request: Request<wire::UpdateClusterRequest>,
    ) -> Answer<wire::UpdateClusterResponse> {
        cluster::update(self, request).await
    }

    async fn get_ca(&self, request: Request<wire::GetCaRequest>) -> Answer<wire::GetCaResponse> {
        ca::get(self, request).await
    }

    async fn rotate_ca(
        &self,
        request: Request<wire::RotateCaRequest>,
    ) -> Answer<wire::RotateCaResponse> {
        ca::rotate(self, request).await
    }

    async fn create_join_token(
        &self,
        request: Request<wire::CreateJoinTokenRequest>,
    ) -> Answer<wire::CreateJoinTokenResponse> {
        token::create(self, request).await
    }

    async fn list_join_tokens(
        &self,
        request: Request<wire::ListJoinTokensRequest>,
    ) -> Answer<wire::ListJoinTokensResponse> {
        token::list(self, request).await
    }

    async fn remove_join_token(
        &self,
        request: Request<wire::RemoveJoinTokenRequest>,
    ) -> Answer<wire::RemoveJoinTokenResponse> {
        token::remove(self, request).await
    }

    async fn decide_node(
        &self,
        request: Request<wire::DecideNodeRequest>,
    ) -> Answer<wire::DecideNodeResponse> {
        token::decide_node(self, request).await
    }

    async fn set_autolock(
        &self,
        request: Request<wire::SetAutolockRequest>,
    ) -> Answer<wire::SetAutolockResponse> {
        autolock::set(self, request).await
    }

    async fn get_unlock_key(
        &self,
        request: Request<wire::GetUnlockKeyRequest>,
    ) -> Answer<wire::GetUnlockKeyResponse> {
        autolock::unlock_key(self, request).await
    }

    async fn list_audit(
        &self,
        request: Request<wire::ListAuditRequest>,
    ) -> Answer<wire::ListAuditResponse> {
        audit::list(self, request).await
    }

    async fn create_user(
        &self,
        request: Request<wire::CreateUserRequest>,
    ) -> Answer<wire::CreateUserResponse> {
        user::create(self, request).await
    }

    async fn list_users(
        &self,
        request: Request<wire::ListUsersRequest>,
    ) -> Answer<wire::ListUsersResponse> {
        user::list(self, request).await
    }

    async fn update_user(
        &self,
        request: Request<wire::UpdateUserRequest>,
    ) -> Answer<wire::UpdateUserResponse> {
        user::update(self, request).await
    }

    async fn remove_user(
        &self,
        request: Request<wire::RemoveUserRequest>,
    ) -> Answer<wire::RemoveUserResponse> {
        user::remove(self, request).await
    }

    async fn renew_user(
        &self,
        request: Request<wire::RenewUserRequest>,
    ) -> Answer<wire::RenewUserResponse> {
        user::renew(self, request).await
    }

    async fn create_secret(
        &self,
        request: Request<wire::CreateMaterialRequest>,
    ) -> Answer<wire::CreateMaterialResponse> {
        secret_or_config::create(self, SecretOrConfigKind::Secret, request).await
    }

    async fn update_secret(
        &self,
        request: Request<wire::UpdateMaterialRequest>,
    ) -> Answer<wire::UpdateMaterialResponse> {
        secret_or_config::update(self, SecretOrConfigKind::Secret, request).await
    }

    async fn list_secrets(
        &self,
        request: Request<wire::ListMaterialsRequest>,
    ) -> Answer<wire::ListMaterialsResponse> {
        secret_or_config::list(self, SecretOrConfigKind::Secret, request).await
    }

    async fn remove_secret(
        &self,
        request: Request<wire::RemoveMaterialRequest>,
    ) -> Answer<wire::RemoveMaterialResponse> {
        secret_or_config::remove(self, SecretOrConfigKind::Secret, request).await
    }

    async fn create_config(
        &self,
        request: Request<wire::CreateMaterialRequest>,
    ) -> Answer<wire::CreateMaterialResponse> {
        secret_or_config::create(self, SecretOrConfigKind::Config, request).await
    }

    async fn update_config(
        &self,
        request: Request<wire::UpdateMaterialRequest>,
    ) -> Answer<wire::UpdateMaterialResponse> {
        secret_or_config::update(self, SecretOrConfigKind::Config, request).await
    }

    async fn list_configs(
        &self,
        request: Request<wire::ListMaterialsRequest>,
    ) -> Answer<wire::ListMaterialsResponse> {
        secret_or_config::list(self, SecretOrConfigKind::Config, request).await
    }

    async fn remove_config(
        &self,
        request: Request<wire::RemoveMaterialRequest>,
    ) -> Answer<wire::RemoveMaterialResponse> {
        secret_or_config::remove(self, SecretOrConfigKind::Config, request).await
    }

    async fn get_keys(
        &self,
        request: Request<wire::GetKeysRequest>,
    ) -> Answer<wire::GetKeysResponse> {
        keys::get(self, request).await
    }

    async fn get_programmed(
        &self,
        request: Request<wire::GetProgrammedRequest>,
    ) -> Answer<wire::GetProgrammedResponse> {
        service::programmed(self, request).await
    }

    async fn update_keys(
        &self,
        request: Request<wire::UpdateKeysRequest>,
    ) -> Answer<wire::UpdateKeysResponse> {
        keys::update(self, request).await
    }
}
