//! Serves secrets and configs. Rows have no field for data, and only a config's can be requested.

use crate::error::{ApiError, Result};
use crate::json::Json;
use crate::row::stack;
use crate::state::User;
use crate::views::pairs;
use axum::extract::Path;
use serde::Serialize;
use weft_client::STALE;
use weft_proto::wire;

/// A secret or a config.
#[derive(Debug, Serialize)]
pub(super) struct FileRow {
    id: String,
    name: String,
    stack: String,
    /// Number of the current version of its data.
    version: u64,
    /// Time of that version, in milliseconds of Unix time, like `created`.
    changed: i64,
    created: i64,
    template: bool,
    labels: Vec<String>,
    /// Names of the services that use it.
    services: Vec<String>,
}

/// The current data of a config.
#[derive(Debug, Serialize)]
pub(super) struct ConfigData {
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

pub(super) async fn config_data(
    user: User,
    Path(target): Path<String>,
) -> Result<Json<ConfigData>> {
    let request = wire::ListMaterialsRequest { target: target.clone(), read: STALE };
    let listed = user.cluster.control().await?.list_configs(request).await?.into_inner();
    let config = listed.materials.into_iter().find_map(|listing| listing.material);
    let data = config
        .and_then(|config| config.versions.into_iter().max_by_key(|version| version.number))
        .map(|version| version.data)
        .ok_or_else(|| ApiError::not_found("config", &target))?;
    let bytes = data.len();
    // An archive of text files is valid UTF-8 too.
    let text = String::from_utf8(data).ok().filter(|text| !text.contains('\0'));
    Ok(Json(ConfigData { bytes, text }))
}

fn row(listing: wire::MaterialListing) -> FileRow {
    let material = listing.material.unwrap_or_default();
    let spec = material.spec.unwrap_or_default();
    let newest = material.versions.iter().map(|it| (it.number, it.at_ms)).max();
    let (version, changed) = newest.unwrap_or_default();
    FileRow {
        id: material.id,
        stack: stack(&spec.labels),
        labels: pairs(&spec.labels),
        name: spec.name,
        version,
        changed,
        created: material.meta.map_or(0, |meta| meta.created_at_ms),
        template: spec.template,
        services: listing.used_by,
    }
}
