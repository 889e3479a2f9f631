//! Handles requests about secrets and configs, which differ only in their kind.

use crate::body::{Body, Json};
use crate::cluster::Cluster;
use crate::error::{ApiError, Result};
use crate::filters::Filters;
use crate::object_version;
use crate::objects::removal::Kind;
use crate::objects::secret_or_config::{SecretOrConfig, Spec};
use crate::objects::units::wire_labels;
use crate::objects::{concurrent_create, removal, unknown_fields};
use axum::Router;
use axum::extract::{Extension, Path, Query, State};
use axum::http::StatusCode;
use axum::routing::{get, post};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use weft_client::STALE;
use weft_proto::spec::SecretOrConfigKind;
use weft_proto::wire;

pub(super) fn routes() -> Router<Cluster> {
    let of = |path: &str, kind: SecretOrConfigKind| {
        Router::new()
            .route(path, get(list))
            .route(&format!("{path}/create"), post(create))
            .route(&format!("{path}/{{id}}"), get(inspect).delete(remove))
            .route(&format!("{path}/{{id}}/update"), post(update))
            .layer(Extension(kind))
    };
    let secrets = of("/secrets", SecretOrConfigKind::Secret);
    secrets.merge(of("/configs", SecretOrConfigKind::Config))
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct ListQuery {
    filters: Option<String>,
}

/// Fetches one, or all for an empty `target`.
pub(super) async fn fetch(
    cluster: &Cluster,
    kind: SecretOrConfigKind,
    target: &str,
    read: Option<wire::ReadOptions>,
) -> Result<Vec<wire::Material>> {
    let target = target.to_owned();
    let request = wire::ListMaterialsRequest { target, read };
    let mut control = cluster.control();
    let response = match kind {
        SecretOrConfigKind::Secret => control.list_secrets(request).await?,
        SecretOrConfigKind::Config => control.list_configs(request).await?,
    };
    Ok(response.into_inner().materials.into_iter().filter_map(|listing| listing.material).collect())
}

async fn list(
    State(cluster): State<Cluster>,
    Extension(kind): Extension<SecretOrConfigKind>,
    Query(query): Query<ListQuery>,
) -> Result<Json<Vec<SecretOrConfig>>> {
    let filters = Filters::parse(query.filters.as_deref(), &["id", "label", "name", "names"])?;
    let mut found = Vec::new();
    for object in fetch(&cluster, kind, "", STALE).await? {
        let shown = SecretOrConfig::show(object);
        let spec = &shown.spec;
        let matches = filters.any("id", |start| shown.id.starts_with(start))
            && filters.any("name", |start| spec.name.starts_with(start))
            && filters.any("names", |name| spec.name == *name)
            && filters.labels("label", &spec.labels);
        if matches {
            found.push(shown);
        }
    }
    Ok(Json(found))
}

async fn inspect(
    State(cluster): State<Cluster>,
    Extension(kind): Extension<SecretOrConfigKind>,
    Path(id): Path<String>,
) -> Result<Json<SecretOrConfig>> {
    let found = fetch(&cluster, kind, &id, STALE)
        .await?
        .into_iter()
        .next()
        .ok_or_else(|| not_found(kind, &id))?;
    Ok(Json(SecretOrConfig::show(found)))
}

fn not_found(kind: SecretOrConfigKind, id: &str) -> ApiError {
    ApiError::not_found(format!("{kind} {id} not found"))
}

#[derive(Debug, Serialize)]
struct Created {
    #[serde(rename = "ID")]
    id: String,
}

async fn create(
    State(cluster): State<Cluster>,
    Extension(kind): Extension<SecretOrConfigKind>,
    Body(body): Body<Value>,
) -> Result<(StatusCode, Json<Created>)> {
    let sent: Spec = unknown_fields::read(body)?;
    let id = match create_secret_or_config(&cluster, kind, &sent).await {
        Err(error) if concurrent_create::may_have_raced(&error, &sent.labels) => {
            let id = fetch(&cluster, kind, &sent.name, None)
                .await?
                .into_iter()
                .find(|existing| {
                    let spec = existing.spec.as_ref();
                    spec.is_some_and(|spec| {
                        concurrent_create::is_of_same_stack(&sent.labels, &spec.labels)
                    })
                })
                .ok_or(error)?
                .id;
            // Changes nothing if the data is the same.
            change(&cluster, kind, &id, sent.data()?.bytes(), None).await?;
            id
        }
        created => created?,
    };
    Ok((StatusCode::CREATED, Json(Created { id })))
}

/// Creates one, and returns its ID.
pub(super) async fn create_secret_or_config(
    cluster: &Cluster,
    kind: SecretOrConfigKind,
    sent: &Spec,
) -> Result<String> {
    let request = wire::CreateMaterialRequest {
        spec: Some(sent.read()?),
        data: sent.data()?.bytes().to_vec(),
        request_id: String::new(),
    };
    let mut control = cluster.control();
    let response = match kind {
        SecretOrConfigKind::Secret => control.create_secret(request).await?,
        SecretOrConfigKind::Config => control.create_config(request).await?,
    };
    Ok(response.into_inner().material.unwrap_or_default().id)
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct UpdateQuery {
    version: Option<String>,
}

/// Updates the labels, as Docker does, and also the data, which Docker rejects. Services then get
/// the new data through a rolling update.
async fn update(
    State(cluster): State<Cluster>,
    Extension(kind): Extension<SecretOrConfigKind>,
    Path(id): Path<String>,
    Query(query): Query<UpdateQuery>,
    Body(body): Body<Value>,
) -> Result<()> {
    let sent: Spec = unknown_fields::read(body)?;
    let found = fetch(&cluster, kind, &id, None).await?.into_iter().next();
    let found = found.ok_or_else(|| not_found(kind, &id))?;
    object_version::check(query.version.as_deref(), found.meta.unwrap_or_default().version)?;
    let old = SecretOrConfig::show(found);
    sent.check_change(&old.spec)?;
    let labels = (sent.labels != old.spec.labels)
        .then(|| wire::MaterialLabels { labels: wire_labels(&sent.labels) });
    // With new labels, clients send back the data that they were shown, which may have been rolled back.
    let is_echo = labels.is_some() && sent.data()? == old.spec.data()?;
    let data = if is_echo { Vec::new() } else { sent.data()?.bytes().to_vec() };
    if data.is_empty() && labels.is_none() {
        return Ok(());
    }
    change(&cluster, kind, &old.id, &data, labels).await
}

async fn change(
    cluster: &Cluster,
    kind: SecretOrConfigKind,
    id: &str,
    data: &[u8],
    labels: Option<wire::MaterialLabels>,
) -> Result<()> {
    let request = wire::UpdateMaterialRequest {
        target: id.to_owned(),
        data: data.to_vec(),
        labels,
        ..wire::UpdateMaterialRequest::default()
    };
    let mut control = cluster.control();
    match kind {
        SecretOrConfigKind::Secret => control.update_secret(request).await?,
        SecretOrConfigKind::Config => control.update_config(request).await?,
    };
    Ok(())
}

async fn remove(
    State(cluster): State<Cluster>,
    Extension(kind): Extension<SecretOrConfigKind>,
    Path(id): Path<String>,
) -> Result<StatusCode> {
    removal::remove(&cluster, Kind::SecretOrConfig(kind), &id).await?;
    Ok(StatusCode::NO_CONTENT)
}
