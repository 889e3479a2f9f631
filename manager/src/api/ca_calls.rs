//! Handles the RPCs about cluster settings, root CA rotation and data-plane keys.

use crate::api::control_service::{Answer, ControlService};
use crate::api::error::ApiError;
use crate::api::idempotency::RequestId;
use crate::api::{ca, cluster, keys};
use crate::propose::retry::Consistency;
use crate::request_context;
use crate::store::State;
use tonic::{Request, Response};
use weft_proto::wire;

impl ControlService {
    /// Changes cluster settings.
    pub(super) async fn update_cluster(
        &self,
        request: Request<wire::UpdateClusterRequest>,
    ) -> Answer<wire::UpdateClusterResponse> {
        let request = request.into_inner();
        let id = RequestId::read(&request.request_id)?.command("update cluster");
        request_context::set_summary(ca::summary(&request));
        let decide = |state: &State| ca::update(state, &request);
        self.transact_idempotent(id, Consistency::Linearizable, decide).await?;
        tracing::info!(ttl_ms = request.certificate_ttl_ms, "cluster updated");
        Ok(Response::new(wire::UpdateClusterResponse {}))
    }

    /// Begins a rotation of the root CA, or aborts it.
    pub(super) async fn rotate_ca(
        &self,
        request: Request<wire::RotateCaRequest>,
    ) -> Answer<wire::RotateCaResponse> {
        let request = request.into_inner();
        let id = RequestId::read(&request.request_id)?.command("rotate ca");
        if request.abort {
            request_context::set_summary("aborted the root CA rotation");
            self.transact_idempotent(id, Consistency::Linearizable, ca::abort).await?;
            tracing::info!("root CA rotation aborted");
        } else {
            let view = self.view().await?;
            let cluster = cluster::get(&view)?.id;
            let (root, now) = ca::new_root(cluster, &request)?;
            request_context::set_summary("started a root CA rotation");
            let begin = |state: &State| ca::rotate(state, &root, now);
            self.transact_idempotent(id, Consistency::Linearizable, begin).await?;
            tracing::info!(root = %root.cert().digest(), "root CA rotation started");
        }
        Ok(Response::new(wire::RotateCaResponse {}))
    }

    /// Rotates the keys of encrypted networks, or changes how often they rotate.
    pub(super) async fn update_keys(
        &self,
        request: Request<wire::UpdateKeysRequest>,
    ) -> Answer<wire::UpdateKeysResponse> {
        let request = request.into_inner();
        let update = keys::KeyUpdate::read(&request)?;
        let id = RequestId::read(&request.request_id)?.command("update keys");
        let decide = |state: &State| {
            request_context::set_summary(update.words());
            update.decide(state)
        };
        let (decided, view) =
            self.transact_idempotent(id, Consistency::Linearizable, decide).await?.parts();
        let (epoch, every) = match (decided, view) {
            (Some(decided), _) => (decided.epoch, decided.every),
            (None, Some(view)) => {
                let cluster = cluster::get(&view)?;
                (cluster.keys_wanted, cluster.settings.key_rotation)
            }
            (None, None) => return Err(ApiError::MadeAndGone("change").into()),
        };
        tracing::info!(epoch, ?every, rotate = request.rotate, "data-plane keys updated");
        Ok(Response::new(wire::UpdateKeysResponse {
            epoch,
            rotation_ms: u64::try_from(every.as_millis()).unwrap_or(u64::MAX),
        }))
    }
}
