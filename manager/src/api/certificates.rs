//! Handles the RPCs for the certificates of HTTP routes.

use crate::api::blocking::block_in_place_if_large;
use crate::api::control_service::{ControlService, RpcResult};
use crate::request_context;
use weft_commands::http_routes::certificates;
use weft_commands::idempotency::RequestId;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_proto::{SecretOrConfigId, wire};

pub(super) async fn list(
    api: &ControlService,
    scope: &Scope,
    request: wire::ListCertificatesRequest,
) -> RpcResult<wire::ListCertificatesResponse> {
    let view = api.read(request.read).await?;
    let now = api.now();
    let certificates = block_in_place_if_large(&view, || certificates::list(&view, scope, now));
    Ok(wire::ListCertificatesResponse { certificates, shown: api.shown(&view) })
}

pub(super) async fn renew(
    api: &ControlService,
    scope: &Scope,
    request: wire::RenewCertificatesRequest,
) -> RpcResult<wire::RenewCertificatesResponse> {
    let id = RequestId::read(&request.request_id)?.command("renew certificates");
    let host = request.host.trim_end_matches('.').to_ascii_lowercase();
    request_context::set_summary(match host.as_str() {
        "" => "requested the certificates that are missing or due".to_owned(),
        host => format!("requested a certificate for {host}"),
    });
    let decide = |state: &State| {
        let mut new_id = || SecretOrConfigId::from_entropy(api.bits());
        certificates::renew(state, scope, &host, api.now(), &mut new_id)
    };
    let (decided, _) = api.commit(id, decide).await?.parts();
    let hosts = match decided {
        Some(hosts) => hosts,
        // A repeated request: the attempt may have ended since.
        None if !host.is_empty() => vec![host],
        None => {
            let all = certificates::list(&*api.view().await?, scope, api.now()).into_iter();
            let open = all.filter(|it| it.automatic && (it.requested || !it.error.is_empty()));
            open.map(|it| it.host).collect()
        }
    };
    Ok(wire::RenewCertificatesResponse { hosts })
}
