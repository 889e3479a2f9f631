//! Handles the RPC that streams changes of the state.

use crate::api::control_service::{ControlService, RpcResult};
use crate::api::watch;
use futures::StreamExt;
use futures::stream::BoxStream;
use tonic::{Request, Response, Status};
use weft_proto::wire;

pub(in crate::api) async fn events(
    api: &ControlService,
    request: Request<wire::WatchRequest>,
) -> RpcResult<BoxStream<'static, Result<wire::WatchEvent, Status>>> {
    let events = watch::events(&api.replica, api.proposer.clone(), request.get_ref())?;
    Ok(Response::new(events.boxed()))
}
