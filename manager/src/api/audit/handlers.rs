//! Handles the RPC that lists the audit log.

use crate::api::audit;
use crate::api::control_service::{ControlService, RpcResult};
use crate::auth::request_context::Scope;
use weft_proto::wire;

pub(in crate::api) async fn list(
    api: &ControlService,
    _: &Scope,
    request: wire::ListAuditRequest,
) -> RpcResult<wire::ListAuditResponse> {
    let stale = request.stale;
    let view = api.read(Some(wire::ReadOptions { stale, min_revision: 0 })).await?;
    let records = audit::list(&view, &request);
    Ok(wire::ListAuditResponse {
        records: records.iter().map(|record| (&**record).into()).collect(),
        revision: view.revision(),
    })
}
