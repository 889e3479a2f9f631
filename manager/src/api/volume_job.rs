//! Handles the RPCs that start, cancel and list volume jobs.

use crate::api::control_service::{ControlService, RpcResult};
use crate::request_context;
use std::time::Duration;
use weft_commands::error::ApiError;
use weft_commands::idempotency::RequestId;
use weft_commands::volume::job;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_core::volume_jobs;
use weft_core::volume_jobs::Planner;
use weft_core::volumes::{current_copies, mounts_volume};
use weft_proto::{VolumeJobId, wire};

/// Starts a job.
pub(super) async fn start(
    api: &ControlService,
    scope: &Scope,
    request: wire::StartVolumeJobRequest,
) -> RpcResult<wire::StartVolumeJobResponse> {
    let bits = RequestId::read(&request.request_id)?.object("start volume job", || api.bits());
    let id = VolumeJobId::from_entropy(bits);
    if matches!(request.action.as_str(), "backup" | "move") {
        wait_for_first_report(api, &request.volumes).await?;
    }
    let start = |state: &State| {
        let planner = Planner { state, id, now: api.now() };
        let decision = job::start(planner, scope, api.members.this_node(), &request)?;
        let trial = if request.dry_run { "dry run of the " } else { "" };
        let (job, dumps) =
            (&decision.outcome, volume_jobs::audited_dumps(state, &decision.outcome));
        request_context::set_summary(format!("started the {trial}{}{dumps}", job.describe()));
        let outcome = job::listing(state, scope, &decision.outcome, planner.now);
        Ok(Decision { changes: decision.changes, outcome })
    };
    let job = Some(api.transact(start).await?.outcome);
    Ok(wire::StartVolumeJobResponse { job })
}

/// Gives the node of a volume a moment to report its first write, for scripts that fill and then copy it.
/// A move needs that report, and a backup takes along only the other volumes whose data is reported.
async fn wait_for_first_report(api: &ControlService, names: &[String]) -> Result<(), ApiError> {
    const INTERVAL: Duration = Duration::from_millis(250);
    for _ in 0..32 {
        let view = api.view().await?;
        let is_unwritten = |name: &String| {
            current_copies(&view, name).is_empty()
                && view.tasks().any(|task| task.is_wanted() && mounts_volume(&view, task, name))
        };
        if !names.iter().any(is_unwritten) {
            break;
        }
        tokio::time::sleep(INTERVAL).await;
    }
    Ok(())
}

/// Cancels a job.
pub(super) async fn cancel(
    api: &ControlService,
    scope: &Scope,
    request: wire::CancelVolumeJobRequest,
) -> RpcResult<wire::CancelVolumeJobResponse> {
    let id = RequestId::read(&request.request_id)?.command("cancel volume job");
    let cancel = |state: &State| -> Result<_, ApiError> {
        let job = job::find(state, scope, &request.target)?;
        let Decision { changes, outcome: warnings } =
            job::cancel(state, job, &request.target, api.now())?;
        request_context::set_summary(match warnings.as_slice() {
            [] => format!("cancelled the {}", job.describe()),
            given_up => format!("cancelled a restore: {}", given_up.join("; ")),
        });
        Ok(Decision {
            changes,
            outcome: wire::CancelVolumeJobResponse { job_id: job.id.to_string(), warnings },
        })
    };
    let (response, _) = api.commit(id, cancel).await?.parts();
    Ok(response.unwrap_or_default())
}

/// Lists jobs, or returns one.
pub(super) async fn list(
    api: &ControlService,
    scope: &Scope,
    request: wire::ListVolumeJobsRequest,
) -> RpcResult<wire::ListVolumeJobsResponse> {
    let view = api.view().await?;
    let jobs = match request.job_id.as_str() {
        "" => job::list(&view, scope, api.now()),
        id => vec![job::listing(&view, scope, job::find(&view, scope, id)?, api.now())],
    };
    Ok(wire::ListVolumeJobsResponse { jobs })
}
