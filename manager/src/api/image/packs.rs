//! Handles the RPCs that store the packs of a large tree, beside the layers of images.

use crate::api::control_service::{ControlService, RpcResult};
use weft_archive::{Outline, join};
use weft_commands::image::packs::{self, Offer};
use weft_commands::image::push::Uploader;
use weft_core::caller::Scope;
use weft_proto::packs::{Pack, PackList};
use weft_proto::wire;

pub(in crate::api) async fn salt(
    api: &ControlService,
    scope: &Scope,
    request: wire::GetPackSaltRequest,
) -> RpcResult<wire::GetPackSaltResponse> {
    let view = api.view().await?;
    let salt = packs::salt(&view, scope, &request.stack)?;
    Ok(wire::GetPackSaltResponse { salt: salt.0.to_vec() })
}

/// The pins protect the packs until the client has written the secret that lists them.
pub(in crate::api) async fn put(
    api: &ControlService,
    scope: &Scope,
    request: wire::PutPacksRequest,
) -> RpcResult<wire::PutPacksResponse> {
    let (blobs, view) = (api.blobs()?, api.view().await?);
    let offer = Offer::read(&view, request)?;
    let (mut pinned, uploader) = (offer.clone(), Uploader(scope.only().cloned()));
    let protect = blobs.on_disk(move |store| {
        store.pin(pinned.id, &pinned.packs)?;
        // A tree may have more packs than an uploader may have receipts.
        store.remove_receipts(&uploader, &pinned.packs);
        // Any other blob counts as missing, or a user could test guesses about the images of another stack.
        pinned.packs.retain(|pack| !store.has_pack(pack));
        Ok(pinned.packs)
    });
    let missing = protect.await.map_err(api.disk_error())?;
    let stored = missing.is_empty() && blobs.replicate(offer.id, &offer.packs).await?;
    Ok(wire::PutPacksResponse { missing: missing.iter().map(Into::into).collect(), stored })
}

/// Reads the names in a large tree; `None` if its packs are lost, which a deployment must be able to repair.
pub(in crate::api) async fn outline(api: &ControlService, list: PackList) -> Option<Outline> {
    let blobs = api.blobs.as_ref()?;
    let needed: Vec<_> = list.outline.iter().map(Pack::blob).collect();
    blobs.fetch_all(needed).await.ok()?;
    let read = blobs
        .on_disk(move |store| Ok(Outline::decode(join(list.outline, |pack| store.read(pack)))?));
    read.await.ok()
}
