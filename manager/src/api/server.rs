//! Implements `weft.v1.Control` by routing each RPC to its handler.

use crate::agents::access::Frames;
use crate::api::cluster::{autolock, ca_rotation, key_rotation};
use crate::api::control_service::{ControlService, RpcResult, with_scope};
use crate::api::http_routes::certificates;
use crate::api::image::registry_login;
use crate::api::node::join_token;
use crate::api::task::access;
use crate::api::volume::{backup_target, job};
use crate::api::{
    audit, cluster, dry_run, explain, image, network, node, problem, public_dns, receiver, release,
    secret_or_config, service, stats, task, user, volume, watch,
};
use futures::stream::BoxStream;
use tonic::metadata::MetadataValue;
use tonic::{Request, Response, Status, Streaming};
use weft_proto::log_pattern::SEARCH_HEADER;
use weft_proto::spec::SecretOrConfigKind::{Config, Secret};
use weft_proto::wire::control_server::Control;
use weft_proto::wire::*;

/// Each row is an RPC and its handler, which gets the service, the caller, the argument in
/// parentheses if there is one, and the message. Those in brackets need the caller's credentials, or
/// have no caller yet, and get the whole request.
macro_rules! handlers {
    ([$($raw:ident($in:ty) -> $out:ty = $raw_handler:path;)*]
     $($rpc:ident($request:ty) -> $response:ty = $($handler:ident)::+ $(($argument:expr))?;)*) => {
        #[tonic::async_trait]
        impl Control for ControlService {
            type AccessStream = Frames;
            type BackupStream = BoxStream<'static, Result<BackupPart, Status>>;
            type PutLayerStream = BoxStream<'static, Result<PutLayerResponse, Status>>;
            type ServiceLogsStream = BoxStream<'static, Result<LogLine, Status>>;
            type WatchStream = BoxStream<'static, Result<WatchEvent, Status>>;

            async fn service_logs(
                &self,
                request: Request<ServiceLogsRequest>,
            ) -> Result<Response<Self::ServiceLogsStream>, Status> {
                let (scope, message) = with_scope(request)?;
                let mut response = Response::new(task::handlers::logs(self, &scope, message).await?);
                response.metadata_mut().insert(SEARCH_HEADER, MetadataValue::from_static("1"));
                Ok(response)
            }

            $(async fn $raw(&self, request: Request<$in>) -> Result<Response<$out>, Status> {
                Ok(Response::new($raw_handler(self, request).await?))
            })*

            $(async fn $rpc(&self, request: Request<$request>) -> Result<Response<$response>, Status> {
                let (scope, message) = with_scope(request)?;
                Ok(Response::new($($handler)::+(self, &scope, $($argument,)? message).await?))
            })*
        }
    };
}

handlers! {
    [
        access(Streaming<AccessFrame>) -> Self::AccessStream = access::open;
        sign_in(SignInRequest) -> SignInResponse = user::sign_in;
        sign_out(SignOutRequest) -> SignOutResponse = user::sign_out;
        renew_user(RenewUserRequest) -> RenewUserResponse = user::renew;
        check_session(CheckSessionRequest) -> CheckSessionResponse = check_session;
    ]
    list_audit(ListAuditRequest) -> ListAuditResponse = audit::handlers::list;
    set_autolock(SetAutolockRequest) -> SetAutolockResponse = autolock::handlers::set;
    get_unlock_key(GetUnlockKeyRequest) -> GetUnlockKeyResponse = autolock::handlers::unlock_key;
    list_backups(ListBackupsRequest) -> ListBackupsResponse = backup_target::handlers::list;
    add_backup_target(AddBackupTargetRequest) -> AddBackupTargetResponse = backup_target::handlers::add_target;
    update_backup_target(UpdateBackupTargetRequest) -> UpdateBackupTargetResponse =
        backup_target::handlers::update_target;
    get_recovery_key(GetRecoveryKeyRequest) -> GetRecoveryKeyResponse = backup_target::handlers::recovery_key;
    remove_backup_target(RemoveBackupTargetRequest) -> RemoveBackupTargetResponse =
        backup_target::handlers::remove_target;
    list_backup_targets(ListBackupTargetsRequest) -> ListBackupTargetsResponse = backup_target::handlers::list_targets;
    get_ca(GetCaRequest) -> GetCaResponse = ca_rotation::handlers::get;
    rotate_ca(RotateCaRequest) -> RotateCaResponse = ca_rotation::handlers::rotate;
    list_certificates(ListCertificatesRequest) -> ListCertificatesResponse = certificates::handlers::list;
    renew_certificates(RenewCertificatesRequest) -> RenewCertificatesResponse = certificates::handlers::renew;
    get_cluster(GetClusterRequest) -> GetClusterResponse = cluster::handlers::get;
    state_hash(StateHashRequest) -> StateHashResponse = cluster::handlers::state_hash;
    backup(BackupRequest) -> Self::BackupStream = cluster::handlers::backup;
    update_cluster(UpdateClusterRequest) -> UpdateClusterResponse = cluster::handlers::update;
    check_deployment(Streaming<DeploymentRequest>) -> CheckDeploymentResponse = dry_run::handlers::check_deployment;
    explain(ExplainRequest) -> ExplainResponse = explain::connection;
    explain_port(ExplainPortRequest) -> ExplainResponse = explain::published_port;
    put_image(PutImageRequest) -> PutImageResponse = image::handlers::put;
    remove_image(RemoveImageRequest) -> RemoveImageResponse = image::handlers::remove;
    put_layer(Streaming<PutLayerRequest>) -> Self::PutLayerStream = image::handlers::put_layer;
    list_images(ListImagesRequest) -> ListImagesResponse = image::handlers::list;
    start_volume_job(StartVolumeJobRequest) -> StartVolumeJobResponse = job::handlers::start;
    cancel_volume_job(CancelVolumeJobRequest) -> CancelVolumeJobResponse = job::handlers::cancel;
    list_volume_jobs(ListVolumeJobsRequest) -> ListVolumeJobsResponse = job::handlers::list;
    get_join_token(GetJoinTokenRequest) -> GetJoinTokenResponse = join_token::handlers::get;
    create_join_token(CreateJoinTokenRequest) -> CreateJoinTokenResponse = join_token::handlers::create;
    list_join_tokens(ListJoinTokensRequest) -> ListJoinTokensResponse = join_token::handlers::list;
    remove_join_token(RemoveJoinTokenRequest) -> RemoveJoinTokenResponse = join_token::handlers::remove;
    decide_node(DecideNodeRequest) -> DecideNodeResponse = join_token::handlers::decide_node;
    get_keys(GetKeysRequest) -> GetKeysResponse = key_rotation::handlers::get;
    update_keys(UpdateKeysRequest) -> UpdateKeysResponse = key_rotation::handlers::update;
    create_network(CreateNetworkRequest) -> CreateNetworkResponse = network::handlers::create;
    list_networks(ListNetworksRequest) -> ListNetworksResponse = network::handlers::list;
    update_network(UpdateNetworkRequest) -> UpdateNetworkResponse = network::handlers::update;
    remove_network(RemoveNetworkRequest) -> RemoveNetworkResponse = network::handlers::remove;
    list_nodes(ListNodesRequest) -> ListNodesResponse = node::handlers::list;
    update_node(UpdateNodeRequest) -> UpdateNodeResponse = node::handlers::update;
    remove_node(RemoveNodeRequest) -> RemoveNodeResponse = node::handlers::remove;
    add_receiver(AddReceiverRequest) -> AddReceiverResponse = receiver::handlers::add;
    list_receivers(ListReceiversRequest) -> ListReceiversResponse = receiver::handlers::list;
    remove_receiver(RemoveReceiverRequest) -> RemoveReceiverResponse = receiver::handlers::remove;
    test_receiver(TestReceiverRequest) -> TestReceiverResponse = receiver::handlers::test;
    add_dns_name(AddDnsNameRequest) -> DnsNameChanges = public_dns::handlers::add;
    list_dns_names(ListDnsNamesRequest) -> ListDnsNamesResponse = public_dns::handlers::list;
    remove_dns_name(RemoveDnsNameRequest) -> RemoveDnsNameResponse = public_dns::handlers::remove;
    resume_dns_name(ResumeDnsNameRequest) -> DnsNameChanges = public_dns::handlers::resume;
    login_registry(LoginRegistryRequest) -> LoginRegistryResponse = registry_login::handlers::log_in;
    submit_release(SubmitReleaseRequest) -> SubmitReleaseResponse = release::handlers::submit;
    rollback_stack(RollbackStackRequest) -> RollbackStackResponse = release::handlers::roll_back;
    update_release(UpdateReleaseRequest) -> UpdateReleaseResponse = release::handlers::update;
    list_problems(ListProblemsRequest) -> ListProblemsResponse = problem::handlers::list;
    mute_problem(MuteProblemRequest) -> MuteProblemResponse = problem::handlers::mute;
    list_history(ListHistoryRequest) -> ListHistoryResponse = problem::handlers::history;
    list_releases(ListReleasesRequest) -> ListReleasesResponse = release::handlers::list;
    diff_releases(DiffReleasesRequest) -> DiffReleasesResponse = release::handlers::diff;
    create_secret(CreateMaterialRequest) -> CreateMaterialResponse = secret_or_config::handlers::create(Secret);
    update_secret(UpdateMaterialRequest) -> UpdateMaterialResponse = secret_or_config::handlers::update(Secret);
    list_secrets(ListMaterialsRequest) -> ListMaterialsResponse = secret_or_config::handlers::list(Secret);
    remove_secret(RemoveMaterialRequest) -> RemoveMaterialResponse = secret_or_config::handlers::remove(Secret);
    create_config(CreateMaterialRequest) -> CreateMaterialResponse = secret_or_config::handlers::create(Config);
    update_config(UpdateMaterialRequest) -> UpdateMaterialResponse = secret_or_config::handlers::update(Config);
    list_configs(ListMaterialsRequest) -> ListMaterialsResponse = secret_or_config::handlers::list(Config);
    remove_config(RemoveMaterialRequest) -> RemoveMaterialResponse = secret_or_config::handlers::remove(Config);
    create_service(CreateServiceRequest) -> CreateServiceResponse = service::handlers::create;
    create_stopped_service(CreateServiceRequest) -> CreateServiceResponse = service::handlers::create_stopped;
    update_service(UpdateServiceRequest) -> UpdateServiceResponse = service::handlers::update;
    resolve_service_image(ResolveServiceImageRequest) -> ResolveServiceImageResponse = service::handlers::resolve_image;
    rollback_service(RollbackServiceRequest) -> RollbackServiceResponse = service::handlers::rollback;
    remove_service(RemoveServiceRequest) -> RemoveServiceResponse = service::handlers::remove;
    stop_service(StopServiceRequest) -> StopServiceResponse = service::handlers::stop;
    start_service(StartServiceRequest) -> StartServiceResponse = service::handlers::start;
    list_services(ListServicesRequest) -> ListServicesResponse = service::handlers::list;
    get_programmed(GetProgrammedRequest) -> GetProgrammedResponse = service::handlers::programmed;
    get_stats(GetStatsRequest) -> GetStatsResponse = stats::handlers::get;
    list_tasks(ListTasksRequest) -> ListTasksResponse = task::handlers::list;
    create_user(CreateUserRequest) -> CreateUserResponse = user::create;
    list_users(ListUsersRequest) -> ListUsersResponse = user::list;
    update_user(UpdateUserRequest) -> UpdateUserResponse = user::update;
    remove_user(RemoveUserRequest) -> RemoveUserResponse = user::remove;
    create_volume(CreateVolumeRequest) -> CreateVolumeResponse = volume::handlers::create;
    list_volumes(ListVolumesRequest) -> ListVolumesResponse = volume::handlers::list;
    remove_volume(RemoveVolumeRequest) -> RemoveVolumeResponse = volume::handlers::remove;
    use_volume(UseVolumeRequest) -> UseVolumeResponse = volume::handlers::choose;
    update_volume(UpdateVolumeRequest) -> UpdateVolumeResponse = volume::handlers::update;
    watch(WatchRequest) -> Self::WatchStream = watch::handlers::events;
}

/// The authorization has checked it already.
async fn check_session(
    _: &ControlService,
    _: Request<CheckSessionRequest>,
) -> RpcResult<CheckSessionResponse> {
    Ok(CheckSessionResponse {})
}
