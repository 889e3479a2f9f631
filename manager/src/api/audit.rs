//! Handles the RPC that lists the audit log.

use crate::api::control_service::{ControlService, RpcResult};
use weft_commands::audit;
use weft_core::caller::Scope;
use weft_proto::wire;

pub(super) async fn list(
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
