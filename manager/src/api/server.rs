//! Implements `weft.v1.Control` by routing each RPC to its handler.

use crate::access::Frames;
use crate::api::control_service::{ControlService, RpcResult};
use crate::api::handlers::{
    audit, autolock, backup, ca, certificates, cluster, dry_run, image, keys, network, node,
    receiver, registry_login, secret_or_config, service, stats, task, token, user, volume,
    volume_job, watch,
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
    ) -> RpcResult<wire::GetClusterResponse> {
        cluster::get(self, request).await
    }

    async fn get_join_token(
        &self,
        request: Request<wire::GetJoinTokenRequest>,
    ) -> RpcResult<wire::GetJoinTokenResponse> {
        token::get(self, request).await
    }

    async fn list_nodes(
        &self,
        request: Request<wire::ListNodesRequest>,
    ) -> RpcResult<wire::ListNodesResponse> {
        node::list(self, request).await
    }

    async fn update_node(
        &self,
        request: Request<wire::UpdateNodeRequest>,
    ) -> RpcResult<wire::UpdateNodeResponse> {
        node::update(self, request).await
    }

    async fn remove_node(
        &self,
        request: Request<wire::RemoveNodeRequest>,
    ) -> RpcResult<wire::RemoveNodeResponse> {
        node::remove(self, request).await
    }

    async fn create_network(
        &self,
        request: Request<wire::CreateNetworkRequest>,
    ) -> RpcResult<wire::CreateNetworkResponse> {
        network::create(self, request).await
    }

    async fn list_networks(
        &self,
        request: Request<wire::ListNetworksRequest>,
    ) -> RpcResult<wire::ListNetworksResponse> {
        network::list(self, request).await
    }

    async fn update_network(
        &self,
        request: Request<wire::UpdateNetworkRequest>,
    ) -> RpcResult<wire::UpdateNetworkResponse> {
        network::update(self, request).await
    }

    async fn remove_network(
        &self,
        request: Request<wire::RemoveNetworkRequest>,
    ) -> RpcResult<wire::RemoveNetworkResponse> {
        network::remove(self, request).await
    }

    async fn create_volume(
        &self,
        request: Request<wire::CreateVolumeRequest>,
    ) -> RpcResult<wire::CreateVolumeResponse> {
        volume::create(self, request).await
    }

    async fn list_volumes(
        &self,
        request: Request<wire::ListVolumesRequest>,
    ) -> RpcResult<wire::ListVolumesResponse> {
        volume::list(self, request).await
    }

    async fn remove_volume(
        &self,
        request: Request<wire::RemoveVolumeRequest>,
    ) -> RpcResult<wire::RemoveVolumeResponse> {
        volume::remove(self, request).await
    }

    async fn use_volume(
        &self,
        request: Request<wire::UseVolumeRequest>,
    ) -> RpcResult<wire::UseVolumeResponse> {
        volume::choose(self, request).await
    }

    async fn update_volume(
        &self,
        request: Request<wire::UpdateVolumeRequest>,
    ) -> RpcResult<wire::UpdateVolumeResponse> {
        volume::update(self, request).await
    }

    async fn start_volume_job(
        &self,
        request: Request<wire::StartVolumeJobRequest>,
    ) -> RpcResult<wire::StartVolumeJobResponse> {
        volume_job::start(self, request).await
    }

    async fn cancel_volume_job(
        &self,
        request: Request<wire::CancelVolumeJobRequest>,
    ) -> RpcResult<wire::CancelVolumeJobResponse> {
        volume_job::cancel(self, request).await
    }

    async fn list_volume_jobs(
        &self,
        request: Request<wire::ListVolumeJobsRequest>,
    ) -> RpcResult<wire::ListVolumeJobsResponse> {
        volume_job::list(self, request).await
    }

    async fn list_backups(
        &self,
        request: Request<wire::ListBackupsRequest>,
    ) -> RpcResult<wire::ListBackupsResponse> {
        backup::list(self, request).await
    }

    async fn add_backup_target(
        &self,
        request: Request<wire::AddBackupTargetRequest>,
    ) -> RpcResult<wire::AddBackupTargetResponse> {
        backup::add_target(self, request).await
    }

    async fn update_backup_target(
        &self,
        request: Request<wire::UpdateBackupTargetRequest>,
    ) -> RpcResult<wire::UpdateBackupTargetResponse> {
        backup::update_target(self, request).await
    }

    async fn get_recovery_key(
        &self,
        request: Request<wire::GetRecoveryKeyRequest>,
    ) -> RpcResult<wire::GetRecoveryKeyResponse> {
        backup::recovery_key(self, request).await
    }

    async fn remove_backup_target(
        &self,
        request: Request<wire::RemoveBackupTargetRequest>,
    ) -> RpcResult<wire::RemoveBackupTargetResponse> {
        backup::remove_target(self, request).await
    }

    async fn list_backup_targets(
        &self,
        request: Request<wire::ListBackupTargetsRequest>,
    ) -> RpcResult<wire::ListBackupTargetsResponse> {
        backup::list_targets(self, request).await
    }

    async fn sign_in(
        &self,
        request: Request<wire::SignInRequest>,
    ) -> RpcResult<wire::SignInResponse> {
        user::sign_in(self, request).await
    }

    async fn check_session(
        &self,
        _: Request<wire::CheckSessionRequest>,
    ) -> RpcResult<wire::CheckSessionResponse> {
        // The authorization has checked it.
        Ok(tonic::Response::new(wire::CheckSessionResponse {}))
    }

    async fn sign_out(
        &self,
        request: Request<wire::SignOutRequest>,
    ) -> RpcResult<wire::SignOutResponse> {
        user::sign_out(self, request).await
    }

    async fn add_receiver(
        &self,
        request: Request<wire::AddReceiverRequest>,
    ) -> RpcResult<wire::AddReceiverResponse> {
        receiver::add(self, request).await
    }

    async fn list_receivers(
        &self,
        request: Request<wire::ListReceiversRequest>,
    ) -> RpcResult<wire::ListReceiversResponse> {
        receiver::list(self, request).await
    }

    async fn remove_receiver(
        &self,
        request: Request<wire::RemoveReceiverRequest>,
    ) -> RpcResult<wire::RemoveReceiverResponse> {
        receiver::remove(self, request).await
    }

    async fn test_receiver(
        &self,
        request: Request<wire::TestReceiverRequest>,
    ) -> RpcResult<wire::TestReceiverResponse> {
        receiver::test(self, request).await
    }

    async fn put_image(
        &self,
        request: Request<wire::PutImageRequest>,
    ) -> RpcResult<wire::PutImageResponse> {
        image::put(self, request).await
    }

    type PutLayerStream = BoxStream<'static, Result<wire::PutLayerResponse, Status>>;

    async fn put_layer(
        &self,
        request: Request<Streaming<wire::PutLayerRequest>>,
    ) -> RpcResult<Self::PutLayerStream> {
        image::put_layer(self, request.into_inner()).await
    }

    async fn list_images(
        &self,
        _: Request<wire::ListImagesRequest>,
    ) -> RpcResult<wire::ListImagesResponse> {
        image::list(self).await
    }

    async fn remove_image(
        &self,
        request: Request<wire::RemoveImageRequest>,
    ) -> RpcResult<wire::RemoveImageResponse> {
        image::remove(self, request).await
    }

    async fn create_service(
        &self,
        request: Request<wire::CreateServiceRequest>,
    ) -> RpcResult<wire::CreateServiceResponse> {
        service::create(self, request).await
    }

    async fn create_stopped_service(
        &self,
        request: Request<wire::CreateServiceRequest>,
    ) -> RpcResult<wire::CreateServiceResponse> {
        service::create_stopped(self, request).await
    }

    async fn update_service(
        &self,
        request: Request<wire::UpdateServiceRequest>,
    ) -> RpcResult<wire::UpdateServiceResponse> {
        service::update(self, request).await
    }

    async fn resolve_service_image(
        &self,
        request: Request<wire::ResolveServiceImageRequest>,
    ) -> RpcResult<wire::ResolveServiceImageResponse> {
        service::resolve_image(self, request).await
    }

    async fn check_deployment(
        &self,
        request: Request<Streaming<wire::DeploymentRequest>>,
    ) -> RpcResult<wire::CheckDeploymentResponse> {
        dry_run::check_deployment(self, request).await
    }

    async fn rollback_service(
        &self,
        request: Request<wire::RollbackServiceRequest>,
    ) -> RpcResult<wire::RollbackServiceResponse> {
        service::rollback(self, request).await
    }

    async fn remove_service(
        &self,
        request: Request<wire::RemoveServiceRequest>,
    ) -> RpcResult<wire::RemoveServiceResponse> {
        service::remove(self, request).await
    }

    async fn stop_service(
        &self,
        request: Request<wire::StopServiceRequest>,
    ) -> RpcResult<wire::StopServiceResponse> {
        service::stop(self, request).await
    }

    async fn start_service(
        &self,
        request: Request<wire::StartServiceRequest>,
    ) -> RpcResult<wire::StartServiceResponse> {
        service::start(self, request).await
    }

    async fn list_services(
        &self,
        request: Request<wire::ListServicesRequest>,
    ) -> RpcResult<wire::ListServicesResponse> {
        service::list(self, request).await
    }

    async fn list_tasks(
        &self,
        request: Request<wire::ListTasksRequest>,
    ) -> RpcResult<wire::ListTasksResponse> {
        task::list(self, request).await
    }

    type ServiceLogsStream = BoxStream<'static, Result<wire::LogLine, Status>>;

    async fn service_logs(
        &self,
        request: Request<wire::ServiceLogsRequest>,
    ) -> RpcResult<Self::ServiceLogsStream> {
        task::logs(self, request).await
    }

    async fn explain(
        &self,
        request: Request<wire::ExplainRequest>,
    ) -> RpcResult<wire::ExplainResponse> {
        explain::connection(self, request).await
    }

    async fn explain_port(
        &self,
        request: Request<wire::ExplainPortRequest>,
    ) -> RpcResult<wire::ExplainResponse> {
        explain::published_port(self, request).await
    }

    async fn get_stats(
        &self,
        request: Request<wire::GetStatsRequest>,
    ) -> RpcResult<wire::GetStatsResponse> {
        stats::get(self, request).await
    }

    type AccessStream = Frames;

    async fn access(
        &self,
        request: Request<Streaming<wire::AccessFrame>>,
    ) -> RpcResult<Self::AccessStream> {
        access::open(self, request).await
    }

    type WatchStream = BoxStream<'static, Result<wire::WatchEvent, Status>>;

    async fn watch(&self, request: Request<wire::WatchRequest>) -> RpcResult<Self::WatchStream> {
        watch::events(self, request).await
    }

    async fn state_hash(
        &self,
        request: Request<wire::StateHashRequest>,
    ) -> RpcResult<wire::StateHashResponse> {
        cluster::state_hash(self, request).await
    }

    type BackupStream = BoxStream<'static, Result<wire::BackupPart, Status>>;

    async fn backup(&self, request: Request<wire::BackupRequest>) -> RpcResult<Self::BackupStream> {
        cluster::backup(self, request).await
    }

    async fn update_cluster(
        &self,
        request: Request<wire::UpdateClusterRequest>,
    ) -> RpcResult<wire::UpdateClusterResponse> {
        cluster::update(self, request).await
    }

    async fn list_certificates(
        &self,
        request: Request<wire::ListCertificatesRequest>,
    ) -> RpcResult<wire::ListCertificatesResponse> {
        certificates::list(self, request).await
    }

    async fn renew_certificates(
        &self,
        request: Request<wire::RenewCertificatesRequest>,
    ) -> RpcResult<wire::RenewCertificatesResponse> {
        certificates::renew(self, request).await
    }

    async fn get_ca(&self, request: Request<wire::GetCaRequest>) -> RpcResult<wire::GetCaResponse> {
        ca::get(self, request).await
    }

    async fn rotate_ca(
        &self,
        request: Request<wire::RotateCaRequest>,
    ) -> RpcResult<wire::RotateCaResponse> {
        ca::rotate(self, request).await
    }

    async fn create_join_token(
        &self,
        request: Request<wire::CreateJoinTokenRequest>,
    ) -> RpcResult<wire::CreateJoinTokenResponse> {
        token::create(self, request).await
    }

    async fn list_join_tokens(
        &self,
        request: Request<wire::ListJoinTokensRequest>,
    ) -> RpcResult<wire::ListJoinTokensResponse> {
        token::list(self, request).await
    }

    async fn remove_join_token(
        &self,
        request: Request<wire::RemoveJoinTokenRequest>,
    ) -> RpcResult<wire::RemoveJoinTokenResponse> {
        token::remove(self, request).await
    }

    async fn decide_node(
        &self,
        request: Request<wire::DecideNodeRequest>,
    ) -> RpcResult<wire::DecideNodeResponse> {
        token::decide_node(self, request).await
    }

    async fn set_autolock(
        &self,
        request: Request<wire::SetAutolockRequest>,
    ) -> RpcResult<wire::SetAutolockResponse> {
        autolock::set(self, request).await
    }

    async fn get_unlock_key(
        &self,
        request: Request<wire::GetUnlockKeyRequest>,
    ) -> RpcResult<wire::GetUnlockKeyResponse> {
        autolock::unlock_key(self, request).await
    }

    async fn list_audit(
        &self,
        request: Request<wire::ListAuditRequest>,
    ) -> RpcResult<wire::ListAuditResponse> {
        audit::list(self, request).await
    }

    async fn create_user(
        &self,
        request: Request<wire::CreateUserRequest>,
    ) -> RpcResult<wire::CreateUserResponse> {
        user::create(self, request).await
    }

    async fn list_users(
        &self,
        request: Request<wire::ListUsersRequest>,
    ) -> RpcResult<wire::ListUsersResponse> {
        user::list(self, request).await
    }

    async fn update_user(
        &self,
        request: Request<wire::UpdateUserRequest>,
    ) -> RpcResult<wire::UpdateUserResponse> {
        user::update(self, request).await
    }

    async fn remove_user(
        &self,
        request: Request<wire::RemoveUserRequest>,
    ) -> RpcResult<wire::RemoveUserResponse> {
        user::remove(self, request).await
    }

    async fn renew_user(
        &self,
        request: Request<wire::RenewUserRequest>,
    ) -> RpcResult<wire::RenewUserResponse> {
        user::renew(self, request).await
    }

    async fn create_secret(
        &self,
        request: Request<wire::CreateMaterialRequest>,
    ) -> RpcResult<wire::CreateMaterialResponse> {
        secret_or_config::create(self, SecretOrConfigKind::Secret, request).await
    }

    async fn login_registry(
        &self,
        request: Request<wire::LoginRegistryRequest>,
    ) -> RpcResult<wire::LoginRegistryResponse> {
        registry_login::log_in(self, request).await
    }

    async fn update_secret(
        &self,
        request: Request<wire::UpdateMaterialRequest>,
    ) -> RpcResult<wire::UpdateMaterialResponse> {
        secret_or_config::update(self, SecretOrConfigKind::Secret, request).await
    }

    async fn list_secrets(
        &self,
        request: Request<wire::ListMaterialsRequest>,
    ) -> RpcResult<wire::ListMaterialsResponse> {
        secret_or_config::list(self, SecretOrConfigKind::Secret, request).await
    }

    async fn remove_secret(
        &self,
        request: Request<wire::RemoveMaterialRequest>,
    ) -> RpcResult<wire::RemoveMaterialResponse> {
        secret_or_config::remove(self, SecretOrConfigKind::Secret, request).await
    }

    async fn create_config(
        &self,
        request: Request<wire::CreateMaterialRequest>,
    ) -> RpcResult<wire::CreateMaterialResponse> {
        secret_or_config::create(self, SecretOrConfigKind::Config, request).await
    }

    async fn update_config(
        &self,
        request: Request<wire::UpdateMaterialRequest>,
    ) -> RpcResult<wire::UpdateMaterialResponse> {
        secret_or_config::update(self, SecretOrConfigKind::Config, request).await
    }

    async fn list_configs(
        &self,
        request: Request<wire::ListMaterialsRequest>,
    ) -> RpcResult<wire::ListMaterialsResponse> {
        secret_or_config::list(self, SecretOrConfigKind::Config, request).await
    }

    async fn remove_config(
        &self,
        request: Request<wire::RemoveMaterialRequest>,
    ) -> RpcResult<wire::RemoveMaterialResponse> {
        secret_or_config::remove(self, SecretOrConfigKind::Config, request).await
    }

    async fn get_keys(
        &self,
        request: Request<wire::GetKeysRequest>,
    ) -> RpcResult<wire::GetKeysResponse> {
        keys::get(self, request).await
    }

    async fn get_programmed(
        &self,
        request: Request<wire::GetProgrammedRequest>,
    ) -> RpcResult<wire::GetProgrammedResponse> {
        service::programmed(self, request).await
    }

    async fn update_keys(
        &self,
        request: Request<wire::UpdateKeysRequest>,
    ) -> RpcResult<wire::UpdateKeysResponse> {
        keys::update(self, request).await
    }
}
