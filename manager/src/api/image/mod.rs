//! Handles the RPCs that push, list and remove stored images.

pub(super) mod digest;
pub(super) mod packs;
pub(super) mod registry_timeout;

use crate::api::control_service::{ControlService, RpcResult};
use crate::blobs::{BlobError, BlobWriter, Blobs, Upload};
use crate::request_context;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt, stream};
use std::time::Duration;
use tokio::time::timeout;
use tonic::Status;
use weft_commands::error::ApiError;
use weft_commands::image;
use weft_commands::image::push;
use weft_commands::image::push::{Layers, Push, Uploader};
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_proto::object::Blob;
use weft_proto::wire;

/// Longest silence of a client within an upload. Until then, no other can resume it.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) async fn put(
    api: &ControlService,
    scope: &Scope,
    request: wire::PutImageRequest,
) -> RpcResult<wire::PutImageResponse> {
    let (blobs, view) = (api.blobs()?, api.view().await?);
    let push = Push::read(&view, scope, request)?;
    let (layers, uploads) = find_layers(blobs, &view, &push).await.map_err(api.disk_error())?;
    let Some((image, documents)) = push.assemble(&layers) else {
        let missing = missing_layers(&push, &layers, &uploads);
        return Ok(wire::PutImageResponse { missing, ..Default::default() });
    };
    let (id, listed) = (image.id, image.blobs.clone());
    let written = blobs.on_disk(move |store| {
        store.pin(id, &listed)?;
        documents.iter().try_for_each(|bytes| store.put_document(bytes))?;
        // A layer may have been collected before it was pinned.
        Ok(listed.iter().all(|blob| store.has(blob)))
    });
    let is_whole = written.await.map_err(api.disk_error())?;
    if let Some(source) = push.source.as_ref().filter(|_| !is_whole) {
        return Err(ApiError::from(image::ImageError::NoData(source.name.clone())).into());
    }
    if !is_whole || !blobs.replicate(id, &image.blobs).await? {
        return Ok(wire::PutImageResponse::default());
    }
    let stack = image.stack.as_ref().map(|stack| format!(" for stack {stack}")).unwrap_or_default();
    request_context::set_summary(format!(
        "pushed image {}{stack} ({})",
        image.name,
        image.digest.short()
    ));
    let stored = api.transact(|state| push.store(state, &image, api.now())).await?;
    let (uploader, listed) = (push.uploader.clone(), image.blobs.clone());
    let tidy = blobs.on_disk(move |store| {
        store.remove_receipts(&uploader, &listed);
        Ok(())
    });
    tidy.await.map_err(Status::from)?;
    let record = stored.view.image(id);
    Ok(wire::PutImageResponse {
        missing: Vec::new(),
        image: Some(record.map_or(&image, |record| record).into()),
        unchanged: stored.outcome,
        warnings: push::warnings(&view, &image),
    })
}

/// Finds the layers of a push on this manager's disk. Also returns what its uploader has sent.
async fn find_layers(
    blobs: &Blobs,
    state: &State,
    push: &Push,
) -> Result<(Layers, Vec<Upload>), BlobError> {
    let (reusable, needed) = (push.reusable_layers(state), push.diff_ids());
    let uploader = push.uploader.clone();
    let found = blobs.on_disk(move |store| {
        let uploads = store.uploads_by(&uploader);
        let sent = uploads.iter().filter(|upload| upload.complete).map(|it| it.layer.clone());
        let mut layers = Layers::new();
        for layer in reusable.into_iter().chain(sent) {
            if let Some(id) = layer.diff_id.clone().filter(|id| needed.contains(id))
                && !layers.contains_key(&id)
                && let Some(compression) = store.compression(&layer)
            {
                layers.insert(id, (layer, compression));
            }
        }
        Ok((layers, uploads))
    });
    found.await
}

fn missing_layers(push: &Push, layers: &Layers, uploads: &[Upload]) -> Vec<wire::MissingLayer> {
    let missing = push.diff_ids().into_iter().filter(|id| !layers.contains_key(id));
    missing
        .map(|id| {
            let begun = uploads.iter().filter(|upload| !upload.complete).map(|it| &it.layer);
            let partial =
                begun.filter(|it| it.diff_id.as_ref() == Some(&id)).max_by_key(|it| it.size);
            wire::MissingLayer {
                diff_id: id.to_string(),
                partial_digest: partial.map(|it| it.digest.to_string()).unwrap_or_default(),
                received: partial.map_or(0, |it| it.size),
            }
        })
        .collect()
}

/// Every chunk is acknowledged. On a slow link the client's keepalive pings queue behind its data,
/// so it needs another sign that the manager is alive.
pub(super) async fn put_layer(
    api: &ControlService,
    scope: &Scope,
    mut chunks: impl Stream<Item = Result<wire::PutLayerRequest, Status>> + Send + Unpin + 'static,
) -> RpcResult<BoxStream<'static, Result<wire::PutLayerResponse, Status>>> {
    let head = next(&mut chunks).await?;
    let layer = head.layer.ok_or(ApiError::Incomplete("layer"))?;
    let layer = Blob::try_from(layer).map_err(ApiError::Field)?;
    layer.diff_id.as_ref().ok_or(ApiError::Incomplete("diff_id"))?;
    let uploader = Uploader(scope.only().cloned());
    let disk_error = api.disk_error();
    let writer = api.blobs()?.upload(uploader, layer, head.offset).await.map_err(&disk_error)?;
    let start = (Some(writer), chunks, disk_error);
    let acknowledgments =
        stream::try_unfold(start, |(writer, mut chunks, disk_error)| async move {
            let Some(writer): Option<BlobWriter> = writer else {
                return Ok(None);
            };
            let (received, writer) = if writer.is_full() {
                let received = writer.written();
                writer.finish().await.map_err(&disk_error)?;
                (received, None)
            } else {
                let writer =
                    writer.write(next(&mut chunks).await?.data).await.map_err(&disk_error)?;
                (writer.written(), Some(writer))
            };
            let response = wire::PutLayerResponse { received, stored: writer.is_none() };
            Ok(Some((response, (writer, chunks, disk_error))))
        });
    Ok(acknowledgments.boxed())
}

async fn next(
    chunks: &mut (impl Stream<Item = Result<wire::PutLayerRequest, Status>> + Unpin),
) -> Result<wire::PutLayerRequest, Status> {
    let chunk = timeout(UPLOAD_TIMEOUT, chunks.next()).await.ok().flatten();
    chunk.ok_or_else(|| Status::unavailable("the upload broke off"))?
}

pub(super) async fn list(
    api: &ControlService,
    scope: &Scope,
    _: wire::ListImagesRequest,
) -> RpcResult<wire::ListImagesResponse> {
    let view = api.view().await?;
    let (copies, managers) = api.blobs()?.copies().await;
    Ok(wire::ListImagesResponse {
        images: image::listings(&view, scope, &copies),
        managers: u32::try_from(managers).unwrap_or(u32::MAX),
        architectures: push::architectures(&view),
        surplus_ids: image::surplus_ids(&view, scope, api.clock.timestamp()),
    })
}

pub(super) async fn remove(
    api: &ControlService,
    scope: &Scope,
    request: wire::RemoveImageRequest,
) -> RpcResult<wire::RemoveImageResponse> {
    let removed = api.transact(|state| image::remove(state, scope, &request, api.now())).await?;
    Ok(removed.outcome)
}

impl ControlService {
    /// Returns a function that names this manager in the errors of its disk.
    fn disk_error(&self) -> impl Fn(BlobError) -> Status + Send + Sync + use<> {
        let manager = self.shown(&self.proposer.local_view()).unwrap_or_default().hostname;
        move |error| {
            let status = Status::from(error);
            Status::new(status.code(), format!("manager {manager}: {}", status.message()))
        }
    }
}
