//! Handles the RPC that checks a deployment without changing anything.

use crate::api::control_service::{ControlService, RpcResult};
use prost::Message;
use std::collections::BTreeMap;
use tonic::{Status, Streaming};
use weft_commands::dry_run::{DryRun, written_spec};
use weft_commands::release::step_order::take_steps;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_proto::wire;

/// Maximum number of requests, and their total size. The copy of the state holds them in memory.
const MAX_REQUESTS: usize = 50_000;
const MAX_BYTES: usize = 256 << 20;
/// Maximum number of steps that wait for later ones. Each may be tried once for each other.
const MAX_WAITING: usize = 100;

pub(super) async fn check_deployment(
    api: &ControlService,
    scope: &Scope,
    mut requests: Streaming<wire::DeploymentRequest>,
) -> RpcResult<wire::CheckDeploymentResponse> {
    let state = State::clone(&*api.view().await?);
    let mut dry_run = DryRun::new(state, scope.clone(), api.now());
    let mut refusals = Vec::new();
    let mut bytes = 0;
    let mut waiting = Vec::new();
    let mut positions = BTreeMap::new();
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
        if let Some(spec) = request.request.as_ref().and_then(written_spec) {
            positions.insert(spec.name.clone(), refusals.len());
        }
        let step = (request.in_release && waiting.len() < MAX_WAITING).then(|| request.clone());
        let mut refusal = dry_run.apply(request, api.bits()).err();
        if let Some(step) = step
            && refusal.take().is_some()
        {
            waiting.push((refusals.len(), step));
        }
        refusals.push(refusal.map(|error| error.message_for_stack_file()).unwrap_or_default());
        // Thousands of buffered requests must not keep the thread from other work.
        tokio::task::yield_now().await;
    }
    for ((at, _), error) in take_steps(waiting, |(_, step)| dry_run.apply(step.clone(), api.bits()))
    {
        refusals[at] = error.message_for_stack_file();
    }
    for (service, error) in dry_run.final_refusals() {
        if let Some(&at) = positions.get(service) {
            let refusal = &mut refusals[at];
            if !refusal.is_empty() {
                refusal.push('\n');
            }
            refusal.push_str(&error.message_for_stack_file());
        }
    }
    Ok(wire::CheckDeploymentResponse {
        refusals,
        warnings: dry_run.warnings(),
        foreign_writers: dry_run.foreign_writers(),
    })
}
