//! Handles the RPCs about problems.

use crate::api::control_service::{ControlService, RpcResult};
use crate::request_context;
use std::time::Duration;
use tonic::Status;
use weft_commands::idempotency::RequestId;
use weft_commands::problem;
use weft_commands::release::requests::caller_name;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_proto::problem::Mute;
use weft_proto::spec::stack_of;
use weft_proto::{Name, wire};

/// Longest mute, so that a forgotten one ends.
const MAX_MUTE: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// Returns the stack that a request is limited to.
fn stack(scope: &Scope, requested: &str) -> RpcResult<Option<Name>> {
    match (scope.only(), requested) {
        (own, "") => Ok(own.cloned()),
        (Some(own), other) if own.as_str() != other => {
            Err(Status::permission_denied(format!("you are limited to stack {own}")).into())
        }
        (_, name) => name
            .parse()
            .map(Some)
            .map_err(|why| Status::invalid_argument(format!("stack: {why}")).into()),
    }
}

pub(super) async fn list(
    api: &ControlService,
    scope: &Scope,
    request: wire::ListProblemsRequest,
) -> RpcResult<wire::ListProblemsResponse> {
    let requested = request.stack;
    let stack = stack(scope, &requested)?;
    let timeline = api.judge()?.refresh().await;
    let view = api.proposer.local_view();
    // A stack that is gone, or misspelled, must not pass for healthy.
    let mut stacks = view.services().filter_map(|service| stack_of(&service.spec.labels));
    if !requested.is_empty() && !stacks.any(|name| name == requested) {
        return Err(Status::not_found(format!("no such stack: {requested}")).into());
    }
    let mut problems = problem::list(&timeline, stack.as_ref());
    if scope.only().is_none() {
        problem::advise_administrator(&timeline, &mut problems);
    }
    Ok(wire::ListProblemsResponse {
        idle_mutes: if stack.is_none() {
            problem::idle_mutes(&view, &timeline, api.now())
        } else {
            Vec::new()
        },
        problems,
        cluster_name: view.cluster().map(|cluster| cluster.display_name()).unwrap_or_default(),
    })
}

pub(super) async fn history(
    api: &ControlService,
    scope: &Scope,
    request: wire::ListHistoryRequest,
) -> RpcResult<wire::ListHistoryResponse> {
    let stack = stack(scope, &request.stack)?;
    let judge = api.judge()?;
    judge.refresh().await;
    let records = judge.history();
    let view = api.proposer.local_view();
    Ok(problem::history(&view, records, stack.as_ref(), &request))
}

pub(super) async fn mute(
    api: &ControlService,
    scope: &Scope,
    request: wire::MuteProblemRequest,
) -> RpcResult<wire::MuteProblemResponse> {
    let wire::MuteProblemRequest { key, duration_ms, reason, request_id } = request;
    let id = RequestId::read(&request_id)?.command("mute problem");
    let duration = Duration::from_millis(duration_ms);
    if duration > MAX_MUTE {
        return Err(Status::invalid_argument(
            "a problem can be muted for at most 30 days; for a service, the label \
             weft.problems.mute=true has no end",
        )
        .into());
    }
    let timeline = api.judge()?.refresh().await;
    // A mute may outlast its problem.
    let is_muted = api.view().await?.cluster().is_some_and(|it| it.mutes.contains_key(&key));
    if !(problem::may_mute(&timeline, scope, &key) || is_muted && scope.only().is_none()) {
        return Err(Status::not_found(
            "there is no such problem, or it is not only your stack's: see \"weft status\"",
        )
        .into());
    }
    request_context::set_summary(match duration.is_zero() {
        true => format!("unmuted problem {key}"),
        false => format!("muted problem {key} for {} s", duration.as_secs()),
    });
    let now = api.now();
    let decide = |state: &State| {
        let mute = Mute {
            until: now.after(duration),
            by: caller_name(state, scope),
            reason: reason.clone(),
            ..Mute::default()
        };
        problem::mute(state, &timeline, &key, mute, now)
    };
    api.commit(id, decide).await?;
    Ok(wire::MuteProblemResponse {})
}
