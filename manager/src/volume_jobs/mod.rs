//! Serves `weft.v1.VolumeJobs` to the nodes. The decisions are in [`weft_core::volume_jobs`].

mod relay;

use crate::consensus::propose::retry::transact;
use crate::consensus::propose::{ProposeError, Proposer};
use crate::membership::recovery::create_backup;
use futures::stream::BoxStream;
use futures::{StreamExt, stream};
use relay::Relay;
use std::collections::BTreeSet;
use std::sync::Arc;
use tonic::{Request, Response, Status, Streaming};
use weft_core::entropy::Entropy;
use weft_core::images::packs;
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_core::volume_jobs;
use weft_core::volume_jobs::{Answer, Report};
use weft_proto::object::{ImageOrigin, JobKind};
use weft_proto::time::Clock;
use weft_proto::{BackupRepositoryId, NodeId, VolumeJobId, wire};

/// Bytes of the state, and digests of blobs, in one message.
const CHUNK_BYTES: usize = 256 << 10;
const CHUNK_BLOBS: usize = 1_000;

/// Implements the gRPC service `weft.v1.VolumeJobs`.
pub(crate) struct VolumeJobService {
    proposer: Arc<dyn Proposer>,
    clock: Arc<dyn Clock>,
    entropy: Arc<dyn Entropy>,
    relay: Relay,
}

impl VolumeJobService {
    /// Creates it. No job starts or advances without [`VolumeJobService::lead`].
    pub(crate) fn new(
        proposer: Arc<dyn Proposer>,
        clock: Arc<dyn Clock>,
        entropy: Arc<dyn Entropy>,
    ) -> Arc<Self> {
        Arc::new(VolumeJobService { proposer, clock, entropy, relay: Relay::default() })
    }
}

fn caller<T>(request: &Request<T>) -> Result<NodeId, Status> {
    let node = weft_pki::peer_of(request.extensions()).and_then(|peer| peer.node);
    Ok(node.ok_or_else(|| Status::unauthenticated("only nodes have volume jobs"))?.node)
}

fn invalid(error: impl ToString) -> Status {
    Status::invalid_argument(error.to_string())
}

fn not_its_job() -> Status {
    Status::permission_denied("the caller has no such job")
}

#[tonic::async_trait]
impl wire::volume_jobs_server::VolumeJobs for VolumeJobService {
    async fn get_orders(
        &self,
        request: Request<wire::GetOrdersRequest>,
    ) -> Result<Response<wire::GetOrdersResponse>, Status> {
        let node = caller(&request)?;
        // A node unseals a volume when its job is not listed, so a stale state must not answer.
        let view = self.proposer.fresh_view().await?;
        if view.node(node).is_none() {
            return Err(not_its_job());
        }
        Ok(Response::new(wire::GetOrdersResponse { orders: volume_jobs::orders(&view, node) }))
    }

    async fn report(
        &self,
        request: Request<wire::JobReport>,
    ) -> Result<Response<wire::JobReportResponse>, Status> {
        let node = caller(&request)?;
        let wire = request.into_inner();
        let id: VolumeJobId = wire.job_id.parse().map_err(invalid)?;
        let backups =
            |one: wire::BackupRepository| one.backups.into_iter().map(Into::into).collect();
        let catalog = wire.catalog.into_iter().map(TryInto::try_into);
        let report = Report {
            node,
            event: wire.event.parse().map_err(invalid)?,
            progress: wire.progress.unwrap_or_default().into(),
            token: wire.token,
            error: wire.error,
            backups: wire.repositories.into_iter().map(backups).collect(),
            opened: wire.opened,
            stored: wire.stored.and_then(|index| usize::try_from(index).ok()),
            catalog: catalog.collect::<Result<_, _>>().map_err(invalid)?,
        };
        let record = |state: &State| {
            let mut new_id = || BackupRepositoryId::from_entropy(self.entropy.bits());
            let now = self.clock.timestamp();
            let record = |job: &Arc<_>| volume_jobs::record(state, job, &report, now, &mut new_id);
            let unknown = || (Vec::new(), Answer { ended: true, ..Answer::default() });
            let (changes, outcome) = state.volume_job(id).map_or_else(unknown, record);
            Ok::<_, ProposeError>(Decision { changes, outcome })
        };
        // Reports of nodes are no entries for the audit log.
        let recorded =
            crate::request_context::serve(None, transact(&*self.proposer, record)).await?;
        let Answer { ended, restore_at, expired } = recorded.outcome;
        let restore_at_ms = restore_at.iter().map(|at| at.as_millis()).collect();
        Ok(Response::new(wire::JobReportResponse { ended, restore_at_ms, expired }))
    }

    type RelayStream = relay::Frames;

    async fn relay(
        &self,
        request: Request<Streaming<wire::RelayFrame>>,
    ) -> Result<Response<Self::RelayStream>, Status> {
        let node = caller(&request)?;
        let mut frames = request.into_inner();
        let first = frames.message().await?.ok_or_else(|| invalid("the stream is empty"))?;
        let id: VolumeJobId = first.job_id.parse().map_err(invalid)?;
        let view = self.proposer.fresh_view().await?;
        let job = view.volume_job(id).filter(|job| job.is_active()).ok_or_else(not_its_job)?;
        let expected = if first.accept { volume_jobs::peer(&view, job) } else { job.worker() };
        if expected != Some(node) {
            return Err(not_its_job());
        }
        drop(view);
        Ok(Response::new(self.relay.meet(id, first.accept, frames.boxed()).await?))
    }

    type ReadStateStream = BoxStream<'static, Result<wire::StatePart, Status>>;

    async fn read_state(
        &self,
        request: Request<wire::ReadStateRequest>,
    ) -> Result<Response<Self::ReadStateStream>, Status> {
        let node = caller(&request)?;
        let id: VolumeJobId = request.get_ref().job_id.parse().map_err(invalid)?;
        let view = self.proposer.fresh_view().await?;
        let job = view.volume_job(id).filter(|job| job.is_active()).ok_or_else(not_its_job)?;
        if (job.kind, job.worker()) != (JobKind::ClusterBackup, Some(node)) {
            return Err(not_its_job());
        }
        let pushed = view.images().filter(|image| image.origin != ImageOrigin::Cached);
        let packs = packs::blobs(&view);
        let blobs: BTreeSet<String> = pushed
            .flat_map(|image| &image.blobs)
            .chain(&packs)
            .map(|blob| blob.digest.hex().to_owned())
            .collect();
        let now = self.clock.timestamp();
        let encode = move || Some(create_backup(&view, now, env!("CARGO_PKG_VERSION"))?.encode());
        let bytes = tokio::task::spawn_blocking(encode).await.ok().flatten();
        let bytes = bytes.ok_or_else(|| Status::internal("cannot encode the state"))?;
        let data = |data: &[u8]| wire::StatePart { data: data.to_vec(), blobs: Vec::new() };
        let listed = |blobs: &[String]| wire::StatePart { data: Vec::new(), blobs: blobs.to_vec() };
        let mut parts: Vec<_> = bytes.chunks(CHUNK_BYTES).map(data).collect();
        parts.extend(Vec::from_iter(blobs).chunks(CHUNK_BLOBS).map(listed));
        Ok(Response::new(stream::iter(parts).map(Ok).boxed()))
    }
}
