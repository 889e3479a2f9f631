//! Serves the images that the managers store, and those that services get from registries.

use crate::error::Result;
use crate::json::Json;
use crate::state::User;
use serde::Serialize;
use std::collections::BTreeMap;
use weft_client::STALE;
use weft_client::in_use::InUse;
use weft_proto::wire;
use weft_proto::wire::stored_image::Origin;

#[derive(Debug, Serialize)]
pub(super) struct Images {
    /// Number of managers, each of which should have every stored image.
    managers: u32,
    stored: Vec<Stored>,
    pulled: Vec<Pulled>,
}

#[derive(Debug, Serialize)]
struct Stored {
    id: String,
    name: String,
    /// Empty if it is for the whole cluster.
    stack: String,
    digest: String,
    /// `pushed`, `cached`, or `replaced` if its name went to another image.
    origin: &'static str,
    architectures: Vec<String>,
    /// In bytes, compressed.
    size: u64,
    /// In milliseconds of Unix time.
    created: i64,
    /// Managers that respond and have all of it.
    copies: u32,
    /// Names of the services that run it, or would after a rollback.
    services: Vec<String>,
}

#[derive(Debug, Serialize)]
struct Pulled {
    name: String,
    /// Empty if each node resolves the name on its own.
    digest: String,
    /// Names of the services that run it.
    services: Vec<String>,
}

pub(super) async fn list(user: User) -> Result<Json<Images>> {
    let mut control = user.cluster.control().await?;
    let request = wire::ListServicesRequest { target: String::new(), read: STALE };
    let services = control.list_services(request).await?.into_inner().services;
    let listed = control.list_images(wire::ListImagesRequest {}).await?.into_inner();
    Ok(Json(Images {
        managers: listed.managers,
        stored: listed.images.into_iter().map(stored).collect(),
        pulled: pulled(services),
    }))
}

fn stored(listing: wire::ImageListing) -> Stored {
    let image = listing.image.unwrap_or_default();
    let origin = match (image.origin(), image.replaced_ms) {
        (Origin::Cached, _) => "cached",
        (_, Some(_)) => "replaced",
        (_, None) => "pushed",
    };
    Stored {
        id: image.id,
        name: image.name,
        stack: image.stack,
        digest: image.digest,
        origin,
        architectures: image.processors,
        size: image.blobs.iter().map(|blob| blob.size).sum(),
        created: image.meta.map_or(0, |meta| meta.created_at_ms),
        copies: listing.copies,
        services: listing.services,
    }
}

fn pulled(services: Vec<wire::ServiceListing>) -> Vec<Pulled> {
    let mut users: BTreeMap<(String, String), Vec<String>> = BTreeMap::new();
    for listing in &services {
        let spec = listing.service.as_ref().and_then(|service| service.spec.as_ref());
        let name = spec.map(|spec| spec.name.clone()).unwrap_or_default();
        let in_use = InUse::of(listing);
        for program in in_use.programs().filter(|it| !it.image.is_empty() && !it.stored) {
            let names = users.entry((program.image.clone(), program.digest.clone())).or_default();
            // Its programs may differ only in their commands.
            if names.last() != Some(&name) {
                names.push(name.clone());
            }
        }
    }
    users.into_iter().map(|((name, digest), services)| Pulled { name, digest, services }).collect()
}
