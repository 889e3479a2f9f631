//! Serves secrets and configs. Rows have no field for data, and only a config's can be requested.

use crate::error::{ApiError, Result};
use crate::json::Json;
use crate::row::stack;
use crate::state::User;
use crate::views::pairs;
use axum::extract::Path;
use serde::Serialize;
use weft_client::STALE;
use weft_client::in_use::Versions;
use weft_proto::wire;

/// A secret or a config.
#[derive(Debug, Serialize)]
pub(super) struct FileRow {
    id: String,
    name: String,
    stack: String,
    /// The versions in use, and a newer one if it exists: `2 (3 is newer)`.
    versions: String,
    /// Ascending; empty if all services use the newest version.
    in_use: Vec<VersionRow>,
    /// Number of the newest version of its data.
    version: u64,
    /// Time of that version, in milliseconds of Unix time, like `created`.
    changed: i64,
    created: i64,
    template: bool,
    labels: Vec<String>,
    /// Names of the services that use it.
    services: Vec<String>,
}

#[derive(Debug, Serialize)]
struct VersionRow {
    version: u64,
    /// Names of the services that use it.
    services: Vec<String>,
}

/// The data of one version of a config.
#[derive(Debug, Serialize)]
pub(super) struct ConfigData {
    version: u64,
    /// Says who uses it.
    heading: String,
    bytes: usize,
    /// `None` if it is no text.
    text: Option<String>,
}

pub(super) async fn secrets(user: User) -> Result<Json<Vec<FileRow>>> {
    let request = wire::ListMaterialsRequest { target: String::new(), read: STALE };
    let listed = user.cluster.control().await?.list_secrets(request).await?.into_inner();
    Ok(Json(listed.materials.into_iter().map(row).collect()))
}

pub(super) async fn configs(user: User) -> Result<Json<Vec<FileRow>>> {
    let request = wire::ListMaterialsRequest { target: String::new(), read: STALE };
    let listed = user.cluster.control().await?.list_configs(request).await?.into_inner();
    Ok(Json(listed.materials.into_iter().map(row).collect()))
}

/// Returns the versions in use, from the latest one, and then a newer one if it exists.
pub(super) async fn config_data(
    user: User,
    Path(target): Path<String>,
) -> Result<Json<Vec<ConfigData>>> {
    let request = wire::ListMaterialsRequest { target: target.clone(), read: STALE };
    let listed = user.cluster.control().await?.list_configs(request).await?.into_inner();
    let listing = listed.materials.first().ok_or_else(|| ApiError::not_found("config", &target))?;
    let data = |(version, heading): (u64, String)| {
        let stored = &listing.material.as_ref()?.versions;
        let data = &stored.iter().find(|stored| stored.number == version)?.data;
        // An archive of text files is valid UTF-8 too.
        let text = std::str::from_utf8(data).ok().filter(|text| !text.contains('\0'));
        Some(ConfigData { version, heading, bytes: data.len(), text: text.map(str::to_owned) })
    };
    Ok(Json(Versions::of(listing).headings().into_iter().filter_map(data).collect()))
}

fn row(listing: wire::MaterialListing) -> FileRow {
    let versions = Versions::of(&listing);
    let in_use = versions.in_use.iter().filter(|_| versions.has_earlier());
    let in_use =
        in_use.map(|used| VersionRow { version: used.version, services: used.services.clone() });
    let material = listing.material.unwrap_or_default();
    let spec = material.spec.unwrap_or_default();
    let newest = material.versions.iter().map(|it| (it.number, it.at_ms)).max();
    let (version, changed) = newest.unwrap_or_default();
    FileRow {
        id: material.id,
        stack: stack(&spec.labels),
        labels: pairs(&spec.labels),
        name: spec.name,
        versions: versions.summary(),
        in_use: in_use.collect(),
        version,
        changed,
        created: material.meta.map_or(0, |meta| meta.created_at_ms),
        template: spec.template,
        services: listing.used_by,
    }
}
