//! Implements `weft.v1.Control` by routing each RPC to its handler.

use crate::agents::access::Frames;
use crate::api::cluster::{autolock, ca_rotation, key_rotation};
use crate::api::control_service::{ControlService, RpcResult};
use crate::api::http_routes::certificates;
use crate::api::image::registry_login;
use crate::api::node::join_token;
use crate::api::task::access;
use crate::api::volume::{backup_target, job};
use crate::api::{
    audit, cluster, dry_run, explain, image, network, node, receiver, secret_or_config, service,
    stats, task, user, volume, watch,
};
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
        cluster::handlers::get(self, request).await
    }

    async fn get_join_token(
        &self,
        request: Request<wire::GetJoinTokenRequest>,
    ) -> RpcResult<wire::GetJoinTokenResponse> {
        join_token::handlers::get(self, request).await
    }

    async fn list_nodes(
        &self,
        request: Request<wire::ListNodesRequest>,
    ) -> RpcResult<wire::ListNodesResponse> {
        node::handlers::list(self, request).await
    }

    async fn update_node(
        &self,
        request: Request<wire::UpdateNodeRequest>,
    ) -> RpcResult<wire::UpdateNodeResponse> {
        node::handlers::update(self, request).await
    }

    async fn remove_node(
        &self,
        request: Request<wire::RemoveNodeRequest>,
    ) -> RpcResult<wire::RemoveNodeResponse> {
        node::handlers::remove(self, request).await
    }

    async fn create_network(
        &self,
        request: Request<wire::CreateNetworkRequest>,
    ) -> RpcResult<wire::CreateNetworkResponse> {
        network::handlers::create(self, request).await
    }

    async fn list_networks(
        &self,
        request: Request<wire::ListNetworksRequest>,
    ) -> RpcResult<wire::ListNetworksResponse> {
        network::handlers::list(self, request).await
    }

    async fn update_network(
        &self,
        request: Request<wire::UpdateNetworkRequest>,
    ) -> RpcResult<wire::UpdateNetworkResponse> {
        network::handlers::update(self, request).await
    }

    async fn remove_network(
        &self,
        request: Request<wire::RemoveNetworkRequest>,
    ) -> RpcResult<wire::RemoveNetworkResponse> {
        network::handlers::remove(self, request).await
    }

    async fn create_volume(
        &self,
        request: Request<wire::CreateVolumeRequest>,
    ) -> RpcResult<wire::CreateVolumeResponse> {
        volume::handlers::create(self, request).await
    }

    async fn list_volumes(
        &self,
        request: Request<wire::ListVolumesRequest>,
    ) -> RpcResult<wire::ListVolumesResponse> {
        volume::handlers::list(self, request).await
    }

    async fn remove_volume(
        &self,
        request: Request<wire::RemoveVolumeRequest>,
    ) -> RpcResult<wire::RemoveVolumeResponse> {
        volume::handlers::remove(self, request).await
    }

    async fn use_volume(
        &self,
        request: Request<wire::UseVolumeRequest>,
    ) -> RpcResult<wire::UseVolumeResponse> {
        volume::handlers::choose(self, request).await
    }

    async fn update_volume(
        &self,
        request: Request<wire::UpdateVolumeRequest>,
    ) -> RpcResult<wire::UpdateVolumeResponse> {
        volume::handlers::update(self, request).await
    }

    async fn start_volume_job(
        &self,
        request: Request<wire::StartVolumeJobRequest>,
    ) -> RpcResult<wire::StartVolumeJobResponse> {
        job::handlers::start(self, request).await
    }

    async fn cancel_volume_job(
        &self,
        request: Request<wire::CancelVolumeJobRequest>,
    ) -> RpcResult<wire::CancelVolumeJobResponse> {
        job::handlers::cancel(self, request).await
    }

    async fn list_volume_jobs(
        &self,
        request: Request<wire::ListVolumeJobsRequest>,
    ) -> RpcResult<wire::ListVolumeJobsResponse> {
        job::handlers::list(self, request).await
    }

    async fn list_backups(
        &self,
        request: Request<wire::ListBackupsRequest>,
    ) -> RpcResult<wire::ListBackupsResponse> {
        backup_target::handlers::list(self, request).await
    }

    async fn add_backup_target(
        &self,
        request: Request<wire::AddBackupTargetRequest>,
    ) -> RpcResult<wire::AddBackupTargetResponse> {
        backup_target::handlers::add_target(self, request).await
    }

    async fn update_backup_target(
        &self,
        request: Request<wire::UpdateBackupTargetRequest>,
    ) -> RpcResult<wire::UpdateBackupTargetResponse> {
        backup_target::handlers::update_target(self, request).await
    }

    async fn get_recovery_key(
        &self,
        request: Request<wire::GetRecoveryKeyRequest>,
    ) -> RpcResult<wire::GetRecoveryKeyResponse> {
        backup_target::handlers::recovery_key(self, request).await
    }

    async fn remove_backup_target(
        &self,
        request: Request<wire::RemoveBackupTargetRequest>,
    ) -> RpcResult<wire::RemoveBackupTargetResponse> {
        backup_target::handlers::remove_target(self, request).await
    }

    async fn list_backup_targets(
        &self,
        request: Request<wire::ListBackupTargetsRequest>,
    ) -> RpcResult<wire::ListBackupTargetsResponse> {
        backup_target::handlers::list_targets(self, request).await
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
        receiver::handlers::add(self, request).await
    }

    async fn list_receivers(
        &self,
        request: Request<wire::ListReceiversRequest>,
    ) -> RpcResult<wire::ListReceiversResponse> {
        receiver::handlers::list(self, request).await
    }

    async fn remove_receiver(
        &self,
        request: Request<wire::RemoveReceiverRequest>,
    ) -> RpcResult<wire::RemoveReceiverResponse> {
        receiver::handlers::remove(self, request).await
    }

    async fn test_receiver(
        &self,
        request: Request<wire::TestReceiverRequest>,
    ) -> RpcResult<wire::TestReceiverResponse> {
        receiver::handlers::test(self, request).await
    }

    async fn put_image(
        &self,
        request: Request<wire::PutImageRequest>,
    ) -> RpcResult<wire::PutImageResponse> {
        image::handlers::put(self, request).await
    }

    type PutLayerStream = BoxStream<'static, Result<wire::PutLayerResponse, Status>>;

    async fn put_layer(
        &self,
        request: Request<Streaming<wire::PutLayerRequest>>,
    ) -> RpcResult<Self::PutLayerStream> {
        image::handlers::put_layer(self, request.into_inner()).await
    }

    async fn list_images(
        &self,
        _: Request<wire::ListImagesRequest>,
    ) -> RpcResult<wire::ListImagesResponse> {
        image::handlers::list(self).await
    }

    async fn remove_image(
        &self,
        request: Request<wire::RemoveImageRequest>,
    ) -> RpcResult<wire::RemoveImageResponse> {
        image::handlers::remove(self, request).await
    }

    async fn create_service(
        &self,
        request: Request<wire::CreateServiceRequest>,
    ) -> RpcResult<wire::CreateServiceResponse> {
        service::handlers::create(self, request).await
    }

    async fn create_stopped_service(
        &self,
        request: Request<wire::CreateServiceRequest>,
    ) -> RpcResult<wire::CreateServiceResponse> {
        service::handlers::create_stopped(self, request).await
    }

    async fn update_service(
        &self,
        request: Request<wire::UpdateServiceRequest>,
    ) -> RpcResult<wire::UpdateServiceResponse> {
        service::handlers::update(self, request).await
    }

    async fn resolve_service_image(
        &self,
        request: Request<wire::ResolveServiceImageRequest>,
    ) -> RpcResult<wire::ResolveServiceImageResponse> {
        service::handlers::resolve_image(self, request).await
    }

    async fn check_deployment(
        &self,
        request: Request<Streaming<wire::DeploymentRequest>>,
    ) -> RpcResult<wire::CheckDeploymentResponse> {
        dry_run::handlers::check_deployment(self, request).await
    }

    async fn rollback_service(
        &self,
        request: Request<wire::RollbackServiceRequest>,
    ) -> RpcResult<wire::RollbackServiceResponse> {
        service::handlers::rollback(self, request).await
    }

    async fn remove_service(
        &self,
        request: Request<wire::RemoveServiceRequest>,
    ) -> RpcResult<wire::RemoveServiceResponse> {
        service::handlers::remove(self, request).await
    }

    async fn stop_service(
        &self,
        request: Request<wire::StopServiceRequest>,
    ) -> RpcResult<wire::StopServiceResponse> {
        service::handlers::stop(self, request).await
    }

    async fn start_service(
        &self,
        request: Request<wire::StartServiceRequest>,
    ) -> RpcResult<wire::StartServiceResponse> {
        service::handlers::start(self, request).await
    }

    async fn list_services(
        &self,
        request: Request<wire::ListServicesRequest>,
    ) -> RpcResult<wire::ListServicesResponse> {
        service::handlers::list(self, request).await
    }

    async fn list_tasks(
        &self,
        request: Request<wire::ListTasksRequest>,
    ) -> RpcResult<wire::ListTasksResponse> {
        task::handlers::list(self, request).await
    }

    type ServiceLogsStream = BoxStream<'static, Result<wire::LogLine, Status>>;

    async fn service_logs(
        &self,
        request: Request<wire::ServiceLogsRequest>,
    ) -> RpcResult<Self::ServiceLogsStream> {
        task::handlers::logs(self, request).await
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
        stats::handlers::get(self, request).await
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
        watch::handlers::events(self, request).await
    }

    async fn state_hash(
        &self,
        request: Request<wire::StateHashRequest>,
    ) -> RpcResult<wire::StateHashResponse> {
        cluster::handlers::state_hash(self, request).await
    }

    type BackupStream = BoxStream<'static, Result<wire::BackupPart, Status>>;

    async fn backup(&self, request: Request<wire::BackupRequest>) -> RpcResult<Self::BackupStream> {
        cluster::handlers::backup(self, request).await
    }

    async fn update_cluster(
        &self,
        request: Request<wire::UpdateClusterRequest>,
    ) -> RpcResult<wire::UpdateClusterResponse> {
        cluster::handlers::update(self, request).await
    }

    async fn list_certificates(
        &self,
        request: Request<wire::ListCertificatesRequest>,
    ) -> RpcResult<wire::ListCertificatesResponse> {
        certificates::handlers::list(self, request).await
    }

    async fn renew_certificates(
        &self,
        request: Request<wire::RenewCertificatesRequest>,
    ) -> RpcResult<wire::RenewCertificatesResponse> {
        certificates::handlers::renew(self, request).await
    }

    async fn get_ca(&self, request: Request<wire::GetCaRequest>) -> RpcResult<wire::GetCaResponse> {
        ca_rotation::handlers::get(self, request).await
    }

    async fn rotate_ca(
        &self,
        request: Request<wire::RotateCaRequest>,
    ) -> RpcResult<wire::RotateCaResponse> {
        ca_rotation::handlers::rotate(self, request).await
    }

    async fn create_join_token(
        &self,
        request: Request<wire::CreateJoinTokenRequest>,
    ) -> RpcResult<wire::CreateJoinTokenResponse> {
        join_token::handlers::create(self, request).await
    }

    async fn list_join_tokens(
        &self,
        request: Request<wire::ListJoinTokensRequest>,
    ) -> RpcResult<wire::ListJoinTokensResponse> {
        join_token::handlers::list(self, request).await
    }

    async fn remove_join_token(
        &self,
        request: Request<wire::RemoveJoinTokenRequest>,
    ) -> RpcResult<wire::RemoveJoinTokenResponse> {
        join_token::handlers::remove(self, request).await
    }

    async fn decide_node(
        &self,
        request: Request<wire::DecideNodeRequest>,
    ) -> RpcResult<wire::DecideNodeResponse> {
        join_token::handlers::decide_node(self, request).await
    }

    async fn set_autolock(
        &self,
        request: Request<wire::SetAutolockRequest>,
    ) -> RpcResult<wire::SetAutolockResponse> {
        autolock::handlers::set(self, request).await
    }

    async fn get_unlock_key(
        &self,
        request: Request<wire::GetUnlockKeyRequest>,
    ) -> RpcResult<wire::GetUnlockKeyResponse> {
        autolock::handlers::unlock_key(self, request).await
    }

    async fn list_audit(
        &self,
        request: Request<wire::ListAuditRequest>,
    ) -> RpcResult<wire::ListAuditResponse> {
        audit::handlers::list(self, request).await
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
        secret_or_config::handlers::create(self, SecretOrConfigKind::Secret, request).await
    }

    async fn login_registry(
        &self,
        request: Request<wire::LoginRegistryRequest>,
    ) -> RpcResult<wire::LoginRegistryResponse> {
        registry_login::handlers::log_in(self, request).await
    }

    async fn update_secret(
        &self,
        request: Request<wire::UpdateMaterialRequest>,
    ) -> RpcResult<wire::UpdateMaterialResponse> {
        secret_or_config::handlers::update(self, SecretOrConfigKind::Secret, request).await
    }

    async fn list_secrets(
        &self,
        request: Request<wire::ListMaterialsRequest>,
    ) -> RpcResult<wire::ListMaterialsResponse> {
        secret_or_config::handlers::list(self, SecretOrConfigKind::Secret, request).await
    }

    async fn remove_secret(
        &self,
        request: Request<wire::RemoveMaterialRequest>,
    ) -> RpcResult<wire::RemoveMaterialResponse> {
        secret_or_config::handlers::remove(self, SecretOrConfigKind::Secret, request).await
    }

    async fn create_config(
        &self,
        request: Request<wire::CreateMaterialRequest>,
    ) -> RpcResult<wire::CreateMaterialResponse> {
        secret_or_config::handlers::create(self, SecretOrConfigKind::Config, request).await
    }

    async fn update_config(
        &self,
        request: Request<wire::UpdateMaterialRequest>,
    ) -> RpcResult<wire::UpdateMaterialResponse> {
        secret_or_config::handlers::update(self, SecretOrConfigKind::Config, request).await
    }

    async fn list_configs(
        &self,
        request: Request<wire::ListMaterialsRequest>,
    ) -> RpcResult<wire::ListMaterialsResponse> {
        secret_or_config::handlers::list(self, SecretOrConfigKind::Config, request).await
    }

    async fn remove_config(
        &self,
        request: Request<wire::RemoveMaterialRequest>,
    ) -> RpcResult<wire::RemoveMaterialResponse> {
        secret_or_config::handlers::remove(self, SecretOrConfigKind::Config, request).await
    }

    async fn get_keys(
        &self,
        request: Request<wire::GetKeysRequest>,
    ) -> RpcResult<wire::GetKeysResponse> {
        key_rotation::handlers::get(self, request).await
    }

    async fn get_programmed(
        &self,
        request: Request<wire::GetProgrammedRequest>,
    ) -> RpcResult<wire::GetProgrammedResponse> {
        service::handlers::programmed(self, request).await
    }

    async fn update_keys(
        &self,
        request: Request<wire::UpdateKeysRequest>,
    ) -> RpcResult<wire::UpdateKeysResponse> {
        key_rotation::handlers::update(self, request).await
    }
}
