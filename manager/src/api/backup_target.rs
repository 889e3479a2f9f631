//! Handles the RPCs about backup targets and their backups.

use crate::api::control_service::{ControlService, RpcResult};
use crate::request_context;
use std::time::Duration;
use tonic::Status;
use weft_commands::error::ApiError;
use weft_commands::idempotency::RequestId;
use weft_commands::volume::backup_target;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_core::volume_jobs;
use weft_core::volume_jobs::Planner;
use weft_proto::command::{Change, Precondition};
use weft_proto::object::ObjectKey;
use weft_proto::{BackupTargetId, Hex, SecretText, VolumeJobId, wire};

/// Beginning of every recovery key, so that people and secret scanners recognize it.
const KEY_PREFIX: &str = "WEFTBACKUP-1-";

/// Adds a target.
pub(super) async fn add_target(
    api: &ControlService,
    _: &Scope,
    request: wire::AddBackupTargetRequest,
) -> RpcResult<wire::AddBackupTargetResponse> {
    let bits = RequestId::read(&request.request_id)?.object("add backup target", || api.bits());
    let (target, id) = (BackupTargetId::from_entropy(bits), VolumeJobId::from_entropy(bits));
    let mut random = zeroize::Zeroizing::new([0; 32]);
    aws_lc_rs::rand::fill(&mut *random).map_err(|_| Status::internal("no random numbers"))?;
    let key = SecretText::from(format!("{KEY_PREFIX}{}", Hex(&*random)));
    request_context::set_summary(format!("added backup target {}", request.name));
    wait_for_manager(api).await?;
    let add = |state: &State| {
        backup_target::add(Planner { state, id, now: api.now() }, (target, &key), &request)
    };
    let recovery_key = api.transact(add).await?.outcome.expose().to_owned();
    Ok(wire::AddBackupTargetResponse { job_id: id.to_string(), recovery_key })
}

/// Gives the agent of a new cluster's manager a moment to connect, for scripts that add a target at once.
async fn wait_for_manager(api: &ControlService) -> Result<(), ApiError> {
    const INTERVAL: Duration = Duration::from_millis(100);
    for _ in 0..80 {
        if volume_jobs::has_ready_manager(&*api.view().await?) {
            break;
        }
        tokio::time::sleep(INTERVAL).await;
    }
    Ok(())
}

/// Changes a target.
pub(super) async fn update_target(
    api: &ControlService,
    _: &Scope,
    request: wire::UpdateBackupTargetRequest,
) -> RpcResult<wire::UpdateBackupTargetResponse> {
    let id = RequestId::read(&request.request_id)?.command("update backup target");
    let name = &request.target;
    if request.forget_missing {
        request_context::set_summary(format!(
            "gave up the missing backups of backup target {name}"
        ));
    } else if request.paused == Some(false) {
        request_context::set_summary(format!("resumed backup target {name}"));
    }
    let update = |state: &State| backup_target::update(state, &request, api.now());
    api.commit(id, update).await?;
    Ok(wire::UpdateBackupTargetResponse { name: request.target })
}

/// Returns the recovery key of a target, once the audit log has a record of that.
pub(super) async fn recovery_key(
    api: &ControlService,
    _: &Scope,
    request: wire::GetRecoveryKeyRequest,
) -> RpcResult<wire::GetRecoveryKeyResponse> {
    let view = api.view().await?;
    let target = backup_target::find(&view, &request.target)?;
    request_context::set_summary(format!("read the recovery key of backup target {}", target.name));
    // A transaction that changes nothing still leaves its actor in the audit log.
    let record =
        Change::Guard { key: ObjectKey::BackupTarget(target.id), expect: Precondition::Any };
    api.proposer.propose(vec![record]).await.map_err(ApiError::from)?;
    let recovery_key = target.recovery_key.expose().to_owned();
    Ok(wire::GetRecoveryKeyResponse { recovery_key })
}

/// Removes a target.
pub(super) async fn remove_target(
    api: &ControlService,
    _: &Scope,
    request: wire::RemoveBackupTargetRequest,
) -> RpcResult<wire::RemoveBackupTargetResponse> {
    let wire::RemoveBackupTargetRequest { target, force, request_id } = request;
    let id = RequestId::read(&request_id)?.command("remove backup target");
    request_context::set_summary(format!("removed backup target {target}"));
    let remove = |state: &State| backup_target::remove(state, &target, force);
    api.commit(id, remove).await?;
    Ok(wire::RemoveBackupTargetResponse { name: target })
}

/// Lists the targets.
pub(super) async fn list_targets(
    api: &ControlService,
    scope: &Scope,
    _: wire::ListBackupTargetsRequest,
) -> RpcResult<wire::ListBackupTargetsResponse> {
    let view = api.view().await?;
    let targets = backup_target::list(&view, scope, api.now());
    Ok(wire::ListBackupTargetsResponse { targets })
}

/// Lists backups.
pub(super) async fn list(
    api: &ControlService,
    scope: &Scope,
    request: wire::ListBackupsRequest,
) -> RpcResult<wire::ListBackupsResponse> {
    let view = api.view().await?;
    Ok(backup_target::backups(&view, scope, &request.volume)?)
}
