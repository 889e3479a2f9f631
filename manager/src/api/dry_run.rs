//! Handles the RPC that checks a deployment without changing anything.

use crate::api::control_service::{ControlService, RpcResult};
use prost::Message;
use tonic::{Status, Streaming};
use weft_commands::dry_run::DryRun;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_proto::wire;

/// Maximum number of requests, and their total size. The copy of the state holds them in memory.
const MAX_REQUESTS: usize = 50_000;
const MAX_BYTES: usize = 256 << 20;

pub(super) async fn check_deployment(
    api: &ControlService,
    scope: &Scope,
    mut requests: Streaming<wire::DeploymentRequest>,
) -> RpcResult<wire::CheckDeploymentResponse> {
    let state = State::clone(&*api.view().await?);
    let mut dry_run = DryRun::new(state, scope.clone(), api.now());
    let mut refusals = Vec::new();
    let mut bytes = 0;
    while let Some(request) = requests.message().await? {
        bytes += request.encoded_len();
        if bytes > MAX_BYTES || refusals.len() == MAX_REQUESTS {
            return Err(Status::invalid_argument(format!(
                "the deployment has more than {MAX_REQUESTS} changes or {} MiB: split it into \
                 several stacks",
                MAX_BYTES >> 20
            ))
            .into());
        }
        let refusal = dry_run.apply(request, api.bits()).err();
        refusals.push(refusal.map(|error| error.message()).unwrap_or_default());
        // Thousands of buffered requests must not keep the thread from other work.
        tokio::task::yield_now().await;
    }
    Ok(wire::CheckDeploymentResponse { refusals, warnings: dry_run.warnings() })
}
