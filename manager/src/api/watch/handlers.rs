//! Handles the RPC that streams changes of the state.

use crate::api::control_service::{ControlService, RpcResult};
use crate::api::watch;
use futures::StreamExt;
use futures::stream::BoxStream;
use tonic::Status;
use weft_core::caller::Scope;
use weft_proto::wire;

pub(in crate::api) async fn events(
    api: &ControlService,
    scope: &Scope,
    request: wire::WatchRequest,
) -> RpcResult<BoxStream<'static, Result<wire::WatchEvent, Status>>> {
    let events = watch::events(&api.replica, api.proposer.clone(), scope, &request)?;
    Ok(events.boxed())
}
