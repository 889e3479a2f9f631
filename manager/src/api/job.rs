//! Handles the RPC that starts a run of a scheduled job.

use crate::api::control_service::{ControlService, RpcResult};
use weft_commands::idempotency::RequestId;
use weft_commands::lookup;
use weft_commands::service::job_runs;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_proto::object::Service;
use weft_proto::wire;

/// Starts a run now.
pub(super) async fn run(
    api: &ControlService,
    scope: &Scope,
    request: wire::RunJobRequest,
) -> RpcResult<wire::RunJobResponse> {
    let wire::RunJobRequest { target, request_id } = request;
    let id = RequestId::read(&request_id)?.command("run job");
    let start = |state: &State| job_runs::start(state, scope, &target);
    let (decided, view) = api.commit(id, start).await?.parts();
    let job = match decided {
        Some(job) => job,
        None => Service::clone(&*lookup::service(&view, scope, &target)?),
    };
    Ok(wire::RunJobResponse {
        service_id: job.id.to_string(),
        number: job_runs::last_requested(&job),
    })
}
