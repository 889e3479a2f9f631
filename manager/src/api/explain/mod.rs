//! Diagnoses connectivity for `weft explain`: compares the desired state with the actual kernel
//! state of the task's node.
//!
//! [`resolve`] finds the object behind a name, [`backends`] lists its tasks and whether each
//! accepts connections, and [`diagnose`] and [`kernel`] check the path hop by hop. All of them are
//! pure. [`port`] does the same for connections from outside the cluster.

mod backends;
mod diagnose;
mod kernel;
mod node_access;
mod port;
mod preference;
mod resolve;
#[cfg(test)]
mod tests;

pub(super) use port::published_port;

use crate::api::control_service::{ControlService, RpcResult};
use crate::api::task::logs::find_task;
use diagnose::{Facts, diagnose};
use resolve::{ResolvedTarget, resolve};
use std::time::Duration;
use tokio::time::timeout;
use weft_commands::error::ApiError;
use weft_core::caller::Scope;
use weft_core::store::{State, View};
use weft_proto::convert::ConvertError;
use weft_proto::object::Task;
use weft_proto::trace::{ConnectionQuery, Trace};
use weft_proto::wire;

/// Timeout of a linearizable read. A missing leader may be the reason for the call, so this
/// manager's local state is the fallback.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// Traces the connection on the task's node, and diagnoses the result.
pub(super) async fn connection(
    api: &ControlService,
    scope: &Scope,
    request: wire::ExplainRequest,
) -> RpcResult<wire::ExplainResponse> {
    let (view, leaderless) = api.newest_view().await;
    let source = find_task(&view, scope, &request.task).map_err(ApiError::from)?;
    let source = view.task(source).ok_or(ApiError::CreatedButRemoved("task"))?;
    let query = wire::TraceRequest {
        task_id: source.id.to_string(),
        name: request.name.trim().to_owned(),
        port: request.port,
        ..wire::TraceRequest::default()
    };
    let mut query = ConnectionQuery::try_from(query).map_err(ApiError::Field)?;
    // Programs read `/etc/hosts` before they ask the resolver.
    let mut hosts = source.spec.options.extra_hosts.iter();
    let entry = hosts.find(|host| host.name.eq_ignore_ascii_case(&query.name));
    if let Some(addr) =
        entry.and_then(|host| source.host_address(host.addr, view.gateway_slice(source)))
    {
        query.name = addr.to_string();
    }
    let target = resolve(&view, scope, source, &query.name);
    // A user limited to a stack must learn nothing outside it, not even that a name exists.
    if let (Some(stack), ResolvedTarget::Nothing) = (scope.only(), &target) {
        let problem = format!("is not a service or task of stack {stack}");
        return Err(ApiError::Field(ConvertError::at("name", problem)).into());
    }
    let facts = Facts {
        state: &view,
        source,
        query: &query,
        target,
        seen: api.trace(&view, source, &query).await,
        leaderless,
    };
    let (findings, backends) = diagnose(&facts);
    Ok(wire::ExplainResponse {
        task: source.name(),
        findings: findings.iter().map(Into::into).collect(),
        backends,
    })
}

impl ControlService {
    /// Returns the newest state available, and whether it may be stale.
    async fn newest_view(&self) -> (View, bool) {
        match timeout(READ_TIMEOUT, self.view()).await {
            Ok(Ok(view)) => (view, false),
            Ok(Err(_)) | Err(_) => (self.replica.store.view(), true),
        }
    }

    async fn trace(
        &self,
        state: &State,
        task: &Task,
        query: &ConnectionQuery,
    ) -> Result<Trace, String> {
        let node = task.node.and_then(|node| state.node(node)).ok_or("it has no node")?;
        let tracing = self.tracing.as_ref().ok_or("this manager does not support tracing")?;
        tracing.trace(node.id, query.clone()).await.map_err(|reason| reason.to_string())
    }
}
