//! Handles requests about services.

use crate::body::{Body, Json};
use crate::cluster::Cluster;
use crate::error::{ApiError, Result};
use crate::filters::Filters;
use crate::object_version;
use crate::object_version::ATTEMPTS;
use crate::objects::addresses::Networks;
use crate::objects::service::Service;
use crate::objects::spec::ServiceSpec;
use crate::objects::{concurrent_create, registry_auth, stopped, unknown_fields};
use crate::query::Flag;
use axum::Router;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use axum::routing::{get, post};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tonic::{Code, Status};
use weft_client::STALE;
use weft_client::terminal_text::one_line;
use weft_proto::{spec, wire};

/// Maximum length of a service name.
const NAME_MAX: usize = 63;

pub(super) fn routes() -> Router<Cluster> {
    Router::new()
        .route("/services", get(list))
        .route("/services/create", post(create))
        .route("/services/{id}", get(inspect).delete(remove))
        .route("/services/{id}/update", post(update))
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct ListQuery {
    filters: Option<String>,
    status: Flag,
}

/// Lists services, along with the networks that are needed to format their addresses.
pub(super) async fn fetch(
    cluster: &Cluster,
    target: &str,
) -> Result<(Vec<wire::ServiceListing>, Networks)> {
    let (mut services, mut networks) = (cluster.control(), cluster.control());
    let target = target.to_owned();
    let (services, networks) = futures::try_join!(
        services.list_services(wire::ListServicesRequest { target, read: STALE }),
        networks.list_networks(wire::ListNetworksRequest { target: String::new(), read: STALE }),
    )?;
    let networks = networks.into_inner().networks.into();
    Ok((services.into_inner().services, networks))
}

async fn list(
    State(cluster): State<Cluster>,
    Query(query): Query<ListQuery>,
) -> Result<Json<Vec<Service>>> {
    let known = ["id", "label", "mode", "name", "runtime"];
    let filters = Filters::parse(query.filters.as_deref(), &known)?;
    let (services, networks) = fetch(&cluster, "").await?;
    let shown = services
        .iter()
        .filter(|listing| matches(&filters, listing))
        .map(|listing| Service::show(listing, &networks, query.status.is_on()));
    Ok(Json(shown.collect()))
}

fn matches(filters: &Filters, listing: &wire::ServiceListing) -> bool {
    let service = listing.service.clone().unwrap_or_default();
    let spec = ServiceSpec::from(&service.spec.unwrap_or_default());
    filters.any("id", |start| service.id.starts_with(start))
        && filters.any("name", |start| spec.name.starts_with(start))
        && filters.any("mode", |mode| spec.mode.name() == mode)
        && filters.any("runtime", |runtime| runtime == "container")
        && filters.labels("label", &spec.labels)
}

async fn inspect(State(cluster): State<Cluster>, Path(id): Path<String>) -> Result<Json<Service>> {
    let (services, networks) = fetch(&cluster, &id).await?;
    let listing = services.first().ok_or_else(|| not_found(&id))?;
    Ok(Json(Service::show(listing, &networks, false)))
}

fn not_found(id: &str) -> ApiError {
    ApiError::not_found(format!("service {id} not found"))
}

#[derive(Debug, Serialize)]
struct Created {
    #[serde(rename = "ID")]
    id: String,
    #[serde(rename = "Warnings")]
    warnings: Vec<String>,
}

async fn create(
    State(cluster): State<Cluster>,
    headers: HeaderMap,
    Body(body): Body<Value>,
) -> Result<(StatusCode, Json<Created>)> {
    let sent: ServiceSpec = unknown_fields::read(body)?;
    let mut warnings = Vec::new();
    let mut spec = sent.apply_to(&wire::ServiceSpec::default(), &mut warnings)?;
    if spec.name.is_empty() {
        let image = &sent.task_template.container_spec.image;
        spec.name = generated_name(image, cluster.now().as_millis().unsigned_abs());
    }
    warnings.extend(registry_auth::attach(&cluster, &headers, &mut spec).await?);
    let request = wire::CreateServiceRequest { spec: Some(spec), request_id: String::new() };
    let id = match cluster.control().create_service(request).await {
        Ok(response) => {
            let response = response.into_inner();
            warnings.extend(response.warnings);
            warnings.extend(sent.platform_warning(response.service.as_ref()));
            response.service.unwrap_or_default().id
        }
        Err(error) => {
            let error = error.into();
            let existing = created_concurrently(&cluster, &sent, &error).await?;
            existing.ok_or(error)?
        }
    };
    Ok((StatusCode::CREATED, Json(Created { id, warnings: printable(&warnings) })))
}

/// Docker's CLI prints warnings as they are, and they may quote a registry or a label.
fn printable(warnings: &[String]) -> Vec<String> {
    warnings.iter().map(|warning| one_line(warning)).collect()
}

/// Finds the identical service that a concurrent deployment of the same stack has just created.
async fn created_concurrently(
    cluster: &Cluster,
    sent: &ServiceSpec,
    error: &ApiError,
) -> Result<Option<String>> {
    if !concurrent_create::may_have_raced(error, &sent.labels) {
        return Ok(None);
    }
    let Some(service) = fetch_latest(cluster, &sent.name).await? else {
        return Ok(None);
    };
    let stored = stopped::shown_spec(&service);
    let done = is_already_applied(cluster, sent, &stored).await?;
    Ok(done.then_some(service.id))
}

async fn fetch_latest(cluster: &Cluster, target: &str) -> Result<Option<wire::Service>> {
    let request = wire::ListServicesRequest { target: target.to_owned(), read: None };
    Ok(cluster
        .control()
        .list_services(request)
        .await?
        .into_inner()
        .services
        .into_iter()
        .next()
        .and_then(|listing| listing.service))
}

/// Generates a service name from its image and the time.
fn generated_name(image: &str, now: u64) -> String {
    let last = image.rsplit('/').next().unwrap_or_default();
    let plain: String = last
        .split([':', '@'])
        .next()
        .unwrap_or_default()
        .chars()
        .map(|c| if c.is_ascii_alphanumeric() { c } else { '-' })
        .collect();
    let suffix = format!("-{now:x}");
    let plain: String = plain.chars().take(NAME_MAX - suffix.len()).collect();
    format!("{plain}{suffix}")
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct UpdateQuery {
    version: Option<String>,
    rollback: Option<String>,
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Updated {
    warnings: Vec<String>,
}

async fn update(
    State(cluster): State<Cluster>,
    Path(id): Path<String>,
    Query(query): Query<UpdateQuery>,
    headers: HeaderMap,
    Body(body): Body<Value>,
) -> Result<Json<Updated>> {
    let sent: ServiceSpec = unknown_fields::read(body)?;
    let rolls_back = match query.rollback.as_deref() {
        None | Some("") => false,
        Some("previous") => true,
        Some(other) => {
            let problem = format!("invalid rollback {other:?}: expected previous");
            return Err(ApiError::invalid(problem));
        }
    };
    let given = object_version::parse(query.version.as_deref())?;
    let mut attempt = 1;
    loop {
        let service = fetch_latest(&cluster, &id).await?.ok_or_else(|| not_found(&id))?;
        let stored = stopped::shown_spec(&service);
        if given != object_version::of_spec(service.meta, service.spec_version).version {
            // If two clients deploy one stack concurrently, the second finds its change already
            // applied.
            return if !rolls_back && is_already_applied(&cluster, &sent, &stored).await? {
                Ok(Json(Updated::default()))
            } else {
                Err(ApiError::out_of_sequence())
            };
        }
        let written = if rolls_back {
            roll_back(&cluster, &service).await
        } else {
            let mut warnings = Vec::new();
            let mut spec = if has_fixed_address(&stored) {
                with_network_ids(&cluster, &sent).await?.apply_to(&stored, &mut warnings)?
            } else {
                sent.apply_to(&stored, &mut warnings)?
            };
            stopped::keep_replicas(&service, &mut spec);
            warnings.extend(registry_auth::attach(&cluster, &headers, &mut spec).await?);
            write(&cluster, &service, &sent, spec, warnings).await
        };
        match written {
            Ok(warnings) => return Ok(Json(Updated { warnings: printable(&warnings) })),
            // The service changed concurrently. If its spec did, the next attempt detects that.
            Err(status) if status.code() == Code::Aborted && attempt < ATTEMPTS => attempt += 1,
            Err(status) => return Err(status.into()),
        }
    }
}

/// Reports whether the stored spec already matches what the client sent.
async fn is_already_applied(
    cluster: &Cluster,
    sent: &ServiceSpec,
    stored: &wire::ServiceSpec,
) -> Result<bool> {
    let sent = with_network_ids(cluster, sent).await?;
    let mut applied = sent.apply_to(stored, &mut Vec::new())?;
    keep_digest(&mut applied, stored);
    if ServiceSpec::from(&applied) == ServiceSpec::from(stored) {
        return Ok(true);
    }
    // Managers normalize some values, so equal specs may be spelled differently.
    let read = |spec: &wire::ServiceSpec| spec::ServiceSpec::try_from(spec.clone()).ok();
    Ok(match (read(&applied), read(stored)) {
        (Some(applied), Some(stored)) => applied.written_like(&stored) == stored,
        (_, _) => false,
    })
}

/// Copies the resolved digest and architectures if the image reference is unchanged.
fn keep_digest(spec: &mut wire::ServiceSpec, stored: &wire::ServiceSpec) {
    let image = spec.task.as_mut().and_then(|task| task.image.as_mut());
    let known = stored.task.as_ref().and_then(|task| task.image.as_ref());
    if let (Some(image), Some(known)) = (image, known)
        && image.digest.is_empty()
        && image.reference == known.reference
    {
        image.digest.clone_from(&known.digest);
        image.processors.clone_from(&known.processors);
    }
}

/// Reports whether an attachment has a fixed address, which Docker's format cannot express. `docker
/// stack` refers to networks by name, so the attachment would not be matched.
fn has_fixed_address(stored: &wire::ServiceSpec) -> bool {
    stored.task.iter().flat_map(|task| &task.networks).any(|network| !network.address.is_empty())
}

/// Replaces network names with IDs, which stored specs use.
async fn with_network_ids(cluster: &Cluster, sent: &ServiceSpec) -> Result<ServiceSpec> {
    let mut sent = sent.clone();
    let request = wire::ListNetworksRequest { target: String::new(), read: STALE };
    let known = cluster.control().list_networks(request).await?.into_inner();
    sent.task_template.set_network_ids(&known.networks);
    Ok(sent)
}

fn version(service: &wire::Service) -> u64 {
    service.meta.map_or(0, |meta| meta.version)
}

async fn write(
    cluster: &Cluster,
    service: &wire::Service,
    sent: &ServiceSpec,
    spec: wire::ServiceSpec,
    mut warnings: Vec<String>,
) -> Result<Vec<String>, Status> {
    let request = wire::UpdateServiceRequest {
        target: service.id.clone(),
        version: version(service),
        spec: Some(spec),
        rebalance: false,
        request_id: String::new(),
        resolve_image: false,
        force: false,
    };
    let response = cluster.control().update_service(request).await?.into_inner();
    warnings.extend(response.warnings);
    warnings.extend(sent.platform_warning(response.service.as_ref()));
    Ok(warnings)
}

async fn roll_back(cluster: &Cluster, service: &wire::Service) -> Result<Vec<String>, Status> {
    let request = wire::RollbackServiceRequest {
        target: service.id.clone(),
        version: version(service),
        request_id: String::new(),
        force: false,
    };
    Ok(cluster.control().rollback_service(request).await?.into_inner().warnings)
}

async fn remove(State(cluster): State<Cluster>, Path(id): Path<String>) -> Result<()> {
    let request = wire::RemoveServiceRequest { target: id, request_id: String::new() };
    cluster.control().remove_service(request).await?;
    Ok(())
}
