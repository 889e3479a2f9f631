//! Implements `weft.v1.Blobs`, for nodes and for the other managers.

use crate::blobs::Blobs;
use futures::stream::BoxStream;
use std::sync::Arc;
use tonic::{Request, Response, Status};
use weft_core::images::{lookup_and_expiry, packs};
use weft_core::store::{State, View};
use weft_proto::convert::ConvertError;
use weft_proto::object::Blob;
use weft_proto::spec::Digest;
use weft_proto::{NodeId, TaskId, wire};

/// Implements the gRPC service `weft.v1.Blobs`.
#[derive(Clone, Debug)]
pub struct BlobService(pub Arc<Blobs>);

impl BlobService {
    /// Returns a state in which `allows` holds. The caller may have its task from a manager that
    /// is ahead of this one.
    async fn view_where(&self, allows: impl Fn(&State) -> bool) -> Result<Option<View>, Status> {
        let proposer = &self.0.config.proposer;
        let local = proposer.local_view();
        let view = if allows(&local) { local } else { proposer.fresh_view().await? };
        Ok(allows(&view).then_some(view))
    }
}

fn caller<T>(request: &Request<T>) -> Result<NodeId, Status> {
    let node = weft_pki::peer_of(request.extensions()).and_then(|peer| peer.node);
    Ok(node.ok_or_else(|| Status::unauthenticated("only nodes can read blobs"))?.node)
}

fn is_manager(state: &State, node: NodeId) -> bool {
    state.node(node).is_some_and(|node| node.manager.is_some())
}

fn invalid(error: impl ToString) -> Status {
    Status::invalid_argument(error.to_string())
}

#[tonic::async_trait]
impl wire::blobs_server::Blobs for BlobService {
    type GetBlobStream = BoxStream<'static, Result<wire::BlobChunk, Status>>;

    async fn get_blob(
        &self,
        request: Request<wire::GetBlobRequest>,
    ) -> Result<Response<Self::GetBlobStream>, Status> {
        let node = caller(&request)?;
        let digest: Digest = request.get_ref().digest.parse().map_err(invalid)?;
        let may_read = |state: &State| {
            is_manager(state, node)
                || lookup_and_expiry::node_may_read(state, node, &digest)
                || packs::node_may_read(state, node, &digest)
        };
        if self.view_where(may_read).await?.is_none() {
            return Err(Status::permission_denied("no task of this node needs the blob"));
        }
        Ok(Response::new(self.0.send(digest, request.get_ref().offset).await?))
    }

    async fn replicate_blobs(
        &self,
        request: Request<wire::ReplicateBlobsRequest>,
    ) -> Result<Response<wire::ReplicateBlobsResponse>, Status> {
        let request = request.into_inner();
        let image = request.image_id.parse().map_err(invalid)?;
        let blobs: Result<_, ConvertError> =
            request.blobs.into_iter().map(Blob::try_from).collect();
        let complete = self.0.accept(image, blobs.map_err(invalid)?).await?;
        Ok(Response::new(wire::ReplicateBlobsResponse { complete }))
    }

    async fn list_complete(
        &self,
        _: Request<wire::ListCompleteRequest>,
    ) -> Result<Response<wire::ListCompleteResponse>, Status> {
        Ok(Response::new(wire::ListCompleteResponse { image_ids: self.0.complete().await? }))
    }

    async fn cache_image(
        &self,
        request: Request<wire::CacheImageRequest>,
    ) -> Result<Response<wire::CacheImageResponse>, Status> {
        let node = caller(&request)?;
        let wire::CacheImageRequest { task_id, forwarded } = request.into_inner();
        let id: TaskId = task_id.parse().map_err(invalid)?;
        let local = self.0.config.proposer.local_view();
        if !forwarded && local.cluster().is_some_and(|cluster| !cluster.settings.image_cache) {
            return Ok(Response::new(wire::CacheImageResponse::default()));
        }
        let may_ask = |state: &State| {
            let may = |on| on == Some(node) || (forwarded && is_manager(state, node));
            state.task(id).is_some_and(|task| may(task.node))
        };
        let view = self.view_where(may_ask).await?;
        let task = view.as_ref().and_then(|view| Some((view, view.task(id)?)));
        let (view, task) = task.ok_or_else(|| Status::permission_denied("it is not its task"))?;
        let state = self.0.cache(view, task, !forwarded).await?.into();
        Ok(Response::new(wire::CacheImageResponse { state }))
    }
}
