//! Implements `weft.v1.Control` by routing each RPC to its handler.

use crate::agents::access::Frames;
use crate::api::control_service::{ControlService, RpcResult, SEEN, with_scope};
use crate::api::task::access;
use crate::api::{
    audit, autolock, backup_target, ca_rotation, certificates, check_change, cluster, dry_run,
    explain, image, issuer, job, join_token, key_rotation, login, network, node, problem,
    public_dns, receiver, registry_login, release, secret_or_config, service, stats, task, user,
    volume, volume_job, volume_sizes, watch,
};
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use tonic::metadata::MetadataValue;
use tonic::{Request, Response, Status, Streaming};
use weft_commands::viewers;
use weft_proto::log_pattern::SEARCH_HEADER;
use weft_proto::spec::SecretOrConfigKind::{Config, Secret};
use weft_proto::wire::control_server::Control;
use weft_proto::wire::*;

/// Each row is an RPC and its handler, which gets the service, the caller, the argument in
/// parentheses if there is one, and the message. Those in brackets need the caller's credentials, or
/// have no caller yet, and get the whole request. Those in braces are open to viewers, and their
/// responses pass [`viewers::shown`]. The others are bound to the version that the caller has seen.
macro_rules! handlers {
    ([$($raw:ident($in:ty) -> $out:ty = $raw_handler:path;)*]
     {$($read:ident($query:ty) -> $answer:ty = $reader:path;)*}
     $($rpc:ident($request:ty) -> $response:ty = $($handler:ident)::+ $(($argument:expr))?;)*) => {
        /// The methods whose responses pass [`viewers::shown`].
        #[cfg(test)]
        pub(super) const FOR_VIEWERS: &[&str] = &["list_tasks", "watch", $(stringify!($read)),*];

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
                let mut response = Response::new(task::logs(self, &scope, message).await?);
                response.metadata_mut().insert(SEARCH_HEADER, MetadataValue::from_static("1"));
                Ok(response)
            }

            async fn list_tasks(
                &self,
                request: Request<ListTasksRequest>,
            ) -> Result<Response<ListTasksResponse>, Status> {
                let (scope, message) = with_scope(request)?;
                let response = task::list(self, &scope, message).await?;
                Ok(response.map(|listed| viewers::shown(&scope, listed)))
            }

            async fn watch(
                &self,
                request: Request<WatchRequest>,
            ) -> Result<Response<Self::WatchStream>, Status> {
                let (scope, message) = with_scope(request)?;
                let events = watch::handlers::events(self, &scope, message).await?;
                Ok(Response::new(events.map_ok(move |event| viewers::shown(&scope, event)).boxed()))
            }

            $(async fn $read(&self, request: Request<$query>) -> Result<Response<$answer>, Status> {
                let (scope, message) = with_scope(request)?;
                let response = $reader(self, &scope, message).await?;
                Ok(Response::new(viewers::shown(&scope, response)))
            })*

            $(async fn $raw(&self, request: Request<$in>) -> Result<Response<$out>, Status> {
                Ok(Response::new($raw_handler(self, request).await?))
            })*

            $(async fn $rpc(&self, request: Request<$request>) -> Result<Response<$response>, Status> {
                let version = weft_proto::seen::read(&request)?;
                let (scope, message) = with_scope(request)?;
                let seen = version.map(|version| self.seen(&scope, version));
                let handled = $($handler)::+(self, &scope, $($argument,)? message);
                Ok(Response::new(SEEN.scope(seen, handled).await?))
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
        get_login_methods(GetLoginMethodsRequest) -> GetLoginMethodsResponse = login::methods;
        begin_login(BeginLoginRequest) -> BeginLoginResponse = login::begin;
        finish_login(FinishLoginRequest) -> FinishLoginResponse = login::finish;
        check_session(CheckSessionRequest) -> CheckSessionResponse = check_session;
    ]
    {
        list_backups(ListBackupsRequest) -> ListBackupsResponse = backup_target::list;
        list_backup_targets(ListBackupTargetsRequest) -> ListBackupTargetsResponse = backup_target::list_targets;
        get_ca(GetCaRequest) -> GetCaResponse = ca_rotation::get;
        list_certificates(ListCertificatesRequest) -> ListCertificatesResponse = certificates::list;
        get_cluster(GetClusterRequest) -> GetClusterResponse = cluster::get;
        state_hash(StateHashRequest) -> StateHashResponse = cluster::state_hash;
        list_images(ListImagesRequest) -> ListImagesResponse = image::list;
        list_volume_jobs(ListVolumeJobsRequest) -> ListVolumeJobsResponse = volume_job::list;
        get_volume_sizes(GetVolumeSizesRequest) -> GetVolumeSizesResponse = volume_sizes::get;
        get_keys(GetKeysRequest) -> GetKeysResponse = key_rotation::get;
        list_networks(ListNetworksRequest) -> ListNetworksResponse = network::list;
        list_nodes(ListNodesRequest) -> ListNodesResponse = node::list;
        list_dns_names(ListDnsNamesRequest) -> ListDnsNamesResponse = public_dns::list;
        list_problems(ListProblemsRequest) -> ListProblemsResponse = problem::list;
        list_history(ListHistoryRequest) -> ListHistoryResponse = problem::history;
        list_releases(ListReleasesRequest) -> ListReleasesResponse = release::list;
        diff_releases(DiffReleasesRequest) -> DiffReleasesResponse = release::diff;
        list_services(ListServicesRequest) -> ListServicesResponse = service::list;
        get_programmed(GetProgrammedRequest) -> GetProgrammedResponse = service::programmed;
        get_stats(GetStatsRequest) -> GetStatsResponse = stats::handlers::get;
        list_users(ListUsersRequest) -> ListUsersResponse = user::list;
        list_issuers(ListIssuersRequest) -> ListIssuersResponse = issuer::list;
        list_volumes(ListVolumesRequest) -> ListVolumesResponse = volume::list;
    }
    list_audit(ListAuditRequest) -> ListAuditResponse = audit::list;
    set_autolock(SetAutolockRequest) -> SetAutolockResponse = autolock::set;
    get_unlock_key(GetUnlockKeyRequest) -> GetUnlockKeyResponse = autolock::unlock_key;
    add_backup_target(AddBackupTargetRequest) -> AddBackupTargetResponse = backup_target::add_target;
    update_backup_target(UpdateBackupTargetRequest) -> UpdateBackupTargetResponse =
        backup_target::update_target;
    get_recovery_key(GetRecoveryKeyRequest) -> GetRecoveryKeyResponse = backup_target::recovery_key;
    remove_backup_target(RemoveBackupTargetRequest) -> RemoveBackupTargetResponse =
        backup_target::remove_target;
    rotate_ca(RotateCaRequest) -> RotateCaResponse = ca_rotation::rotate;
    renew_certificates(RenewCertificatesRequest) -> RenewCertificatesResponse = certificates::renew;
    backup(BackupRequest) -> Self::BackupStream = cluster::backup;
    update_cluster(UpdateClusterRequest) -> UpdateClusterResponse = cluster::update;
    check_deployment(Streaming<DeploymentRequest>) -> CheckDeploymentResponse = dry_run::check_deployment;
    check_change(CheckChangeRequest) -> CheckChangeResponse = check_change::check;
    explain(ExplainRequest) -> ExplainResponse = explain::connection;
    explain_port(ExplainPortRequest) -> ExplainResponse = explain::published_port;
    put_image(PutImageRequest) -> PutImageResponse = image::put;
    remove_image(RemoveImageRequest) -> RemoveImageResponse = image::remove;
    get_pack_salt(GetPackSaltRequest) -> GetPackSaltResponse = image::packs::salt;
    put_packs(PutPacksRequest) -> PutPacksResponse = image::packs::put;
    put_layer(Streaming<PutLayerRequest>) -> Self::PutLayerStream = image::put_layer;
    start_volume_job(StartVolumeJobRequest) -> StartVolumeJobResponse = volume_job::start;
    cancel_volume_job(CancelVolumeJobRequest) -> CancelVolumeJobResponse = volume_job::cancel;
    get_join_token(GetJoinTokenRequest) -> GetJoinTokenResponse = join_token::get;
    create_join_token(CreateJoinTokenRequest) -> CreateJoinTokenResponse = join_token::create;
    list_join_tokens(ListJoinTokensRequest) -> ListJoinTokensResponse = join_token::list;
    remove_join_token(RemoveJoinTokenRequest) -> RemoveJoinTokenResponse = join_token::remove;
    decide_node(DecideNodeRequest) -> DecideNodeResponse = join_token::decide_node;
    update_keys(UpdateKeysRequest) -> UpdateKeysResponse = key_rotation::update;
    create_network(CreateNetworkRequest) -> CreateNetworkResponse = network::create;
    update_network(UpdateNetworkRequest) -> UpdateNetworkResponse = network::update;
    remove_network(RemoveNetworkRequest) -> RemoveNetworkResponse = network::remove;
    update_node(UpdateNodeRequest) -> UpdateNodeResponse = node::update;
    preview_drain(PreviewDrainRequest) -> PreviewDrainResponse = node::preview_drain;
    remove_node(RemoveNodeRequest) -> RemoveNodeResponse = node::remove;
    add_receiver(AddReceiverRequest) -> AddReceiverResponse = receiver::add;
    list_receivers(ListReceiversRequest) -> ListReceiversResponse = receiver::list;
    remove_receiver(RemoveReceiverRequest) -> RemoveReceiverResponse = receiver::remove;
    test_receiver(TestReceiverRequest) -> TestReceiverResponse = receiver::test;
    add_dns_name(AddDnsNameRequest) -> DnsNameChanges = public_dns::add;
    remove_dns_name(RemoveDnsNameRequest) -> RemoveDnsNameResponse = public_dns::remove;
    resume_dns_name(ResumeDnsNameRequest) -> DnsNameChanges = public_dns::resume;
    login_registry(LoginRegistryRequest) -> LoginRegistryResponse = registry_login::log_in;
    submit_release(SubmitReleaseRequest) -> SubmitReleaseResponse = release::submit;
    rollback_stack(RollbackStackRequest) -> RollbackStackResponse = release::roll_back;
    update_release(UpdateReleaseRequest) -> UpdateReleaseResponse = release::update;
    mute_problem(MuteProblemRequest) -> MuteProblemResponse = problem::mute;
    create_secret(CreateMaterialRequest) -> CreateMaterialResponse = secret_or_config::create(Secret);
    update_secret(UpdateMaterialRequest) -> UpdateMaterialResponse = secret_or_config::update(Secret);
    list_secrets(ListMaterialsRequest) -> ListMaterialsResponse = secret_or_config::list(Secret);
    remove_secret(RemoveMaterialRequest) -> RemoveMaterialResponse = secret_or_config::remove(Secret);
    create_config(CreateMaterialRequest) -> CreateMaterialResponse = secret_or_config::create(Config);
    update_config(UpdateMaterialRequest) -> UpdateMaterialResponse = secret_or_config::update(Config);
    list_configs(ListMaterialsRequest) -> ListMaterialsResponse = secret_or_config::list(Config);
    remove_config(RemoveMaterialRequest) -> RemoveMaterialResponse = secret_or_config::remove(Config);
    get_tree_outline(GetTreeOutlineRequest) -> GetTreeOutlineResponse = secret_or_config::outline;
    create_service(CreateServiceRequest) -> CreateServiceResponse = service::create;
    create_stopped_service(CreateServiceRequest) -> CreateServiceResponse = service::create_stopped;
    update_service(UpdateServiceRequest) -> UpdateServiceResponse = service::update;
    resolve_service_image(ResolveServiceImageRequest) -> ResolveServiceImageResponse = service::resolve_image;
    rollback_service(RollbackServiceRequest) -> RollbackServiceResponse = service::rollback;
    remove_service(RemoveServiceRequest) -> RemoveServiceResponse = service::remove;
    stop_service(StopServiceRequest) -> StopServiceResponse = service::stop;
    start_service(StartServiceRequest) -> StartServiceResponse = service::start;
    run_job(RunJobRequest) -> RunJobResponse = job::run;
    create_user(CreateUserRequest) -> CreateUserResponse = user::create;
    update_user(UpdateUserRequest) -> UpdateUserResponse = user::update;
    remove_user(RemoveUserRequest) -> RemoveUserResponse = user::remove;
    add_issuer(AddIssuerRequest) -> AddIssuerResponse = issuer::add;
    remove_issuer(RemoveIssuerRequest) -> RemoveIssuerResponse = issuer::remove;
    create_volume(CreateVolumeRequest) -> CreateVolumeResponse = volume::create;
    remove_volume(RemoveVolumeRequest) -> RemoveVolumeResponse = volume::remove;
    use_volume(UseVolumeRequest) -> UseVolumeResponse = volume::choose;
    update_volume(UpdateVolumeRequest) -> UpdateVolumeResponse = volume::update;
}

/// The authorization has checked it already.
async fn check_session(
    _: &ControlService,
    _: Request<CheckSessionRequest>,
) -> RpcResult<CheckSessionResponse> {
    Ok(CheckSessionResponse {})
}
