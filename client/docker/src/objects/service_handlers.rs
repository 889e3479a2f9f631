//! Handles requests about services.

use crate::body::{Body, Json};
use crate::cluster::Cluster;
use crate::error::{ApiError, Result};
use crate::filters::Filters;
use crate::object_version;
use crate::object_version::ATTEMPTS;
use crate::objects::addresses::Networks;
use crate::objects::read_back::{self, Stored};
use crate::objects::service::{Extras, Service, written_previous_spec, written_spec};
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
use weft_proto::convert::MAX_DOCKER_JSON_BYTES;
use weft_proto::wire;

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
    let extras = Extras { status: query.status.is_on(), defaults: false };
    let shown = services
        .iter()
        .filter(|listing| matches(&filters, listing))
        .map(|listing| Service::show(listing, &networks, extras));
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

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct InspectQuery {
    insert_defaults: Flag,
}

async fn inspect(
    State(cluster): State<Cluster>,
    Path(id): Path<String>,
    Query(query): Query<InspectQuery>,
) -> Result<Json<Service>> {
    let (services, networks) = fetch(&cluster, &id).await?;
    let listing = services.first().ok_or_else(|| not_found(&id))?;
    let extras = Extras { status: false, defaults: query.insert_defaults.is_on() };
    Ok(Json(Service::show(listing, &networks, extras)))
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
    let sent: ServiceSpec = unknown_fields::read(body.clone())?;
    let mut warnings = Vec::new();
    let mut spec = sent.apply_to(&wire::ServiceSpec::default(), &mut warnings)?;
    if spec.name.is_empty() {
        let image = &sent.task_template.container_spec.image;
        spec.name = generated_name(image, cluster.now().as_millis().unsigned_abs());
    }
    let json = read_back::of_request(&body, &spec, &networks_of(&cluster, &sent).await?);
    spec.docker = Some(to_store(Some(json), None, &mut warnings));
    warnings.extend(registry_auth::attach(&headers, &mut spec)?);
    let request = wire::CreateServiceRequest { spec: Some(spec), ..Default::default() };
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

/// Returns what a service is to remember of a request, and of the spec before it.
fn to_store(
    spec: Option<Value>,
    previous: Option<Value>,
    warnings: &mut Vec<String>,
) -> wire::DockerJson {
    let [mut spec, mut previous] =
        [spec, previous].map(|json| json.map(|it| it.to_string()).unwrap_or_default());
    if spec.len() > MAX_DOCKER_JSON_BYTES {
        spec.clear();
        warnings.push(format!(
            "the spec has more than {} KiB of JSON, so it is returned in normalized form",
            MAX_DOCKER_JSON_BYTES >> 10
        ));
    }
    if previous.len() > MAX_DOCKER_JSON_BYTES {
        previous.clear();
    }
    wire::DockerJson { spec, previous }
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
    let sent: ServiceSpec = unknown_fields::read(body.clone())?;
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
            let mut warnings = sent.kept_label_warnings(written_spec(&service).as_ref());
            let mut spec = updated_spec(&cluster, &service, &body, &sent, &mut warnings).await?;
            warnings.extend(registry_auth::attach(&headers, &mut spec)?);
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

/// Returns the spec that a request asks for. `sent` is its parsed `body`.
async fn updated_spec(
    cluster: &Cluster,
    service: &wire::Service,
    body: &Value,
    sent: &ServiceSpec,
    warnings: &mut Vec<String>,
) -> Result<wire::ServiceSpec> {
    let stored = stopped::shown_spec(service);
    let networks = networks_of(cluster, sent).await?;
    let with_ids = sent.with_network_ids(&networks);
    let applied = if has_fixed_address(&stored) { &with_ids } else { sent };
    let mut spec = applied.apply_to(&stored, warnings)?;
    stopped::keep_replicas(service, &mut spec);
    let shown = written_spec(service);
    let shown_image = shown.as_ref().map(|it| &it["TaskTemplate"]["ContainerSpec"]["Image"]);
    if shown_image.is_some_and(|image| *image == sent.task_template.container_spec.image)
        && !wants_newest_image(cluster, &with_ids, &stored)
    {
        read_back::keep_digest(&mut spec, &stored);
    }
    spec.docker =
        Some(to_store(Some(read_back::of_request(body, &spec, &networks)), shown, warnings));
    Ok(spec)
}

/// Decides whether a tag that comes back as it was shown is resolved again. In Swarm mode, new tasks
/// pull the newest image of a tag, and running ones stay.
///
/// Docker's CLI asks for the newest image by sending its digest. It cannot find that without an engine,
/// or for a pushed image. An update that changes nothing else can then have no other purpose.
fn wants_newest_image(cluster: &Cluster, sent: &ServiceSpec, stored: &wire::ServiceSpec) -> bool {
    let Some((meant, stored)) =
        Stored::new(stored).and_then(|it| Some((it.meaning(sent)?, it.spec)))
    else {
        return true;
    };
    let is_pushed = stored.task.image.as_ref().is_some_and(|image| image.stored.is_some());
    let cannot_resolve = is_pushed || cluster.engine().socket().is_none();
    !meant.task.keeps_tasks_of(&stored.task) || (cannot_resolve && meant == stored)
}

/// Reports whether the stored spec already matches what the client sent.
async fn is_already_applied(
    cluster: &Cluster,
    sent: &ServiceSpec,
    stored: &wire::ServiceSpec,
) -> Result<bool> {
    let sent = sent.with_network_ids(&networks_of(cluster, sent).await?);
    let mut applied = sent.apply_to(stored, &mut Vec::new())?;
    read_back::keep_digest(&mut applied, stored);
    // Managers normalize some values, so equal specs may be spelled differently.
    let means_the_same = |stored: Stored<'_>| stored.meaning(&sent).as_ref() == Some(&stored.spec);
    Ok(ServiceSpec::from(&applied) == ServiceSpec::from(stored)
        || Stored::new(stored).is_some_and(means_the_same))
}

/// Reports whether an attachment has a fixed address, which Docker's format cannot express. `docker
/// stack` refers to networks by name, so the attachment would not be matched.
fn has_fixed_address(stored: &wire::ServiceSpec) -> bool {
    stored.task.iter().flat_map(|task| &task.networks).any(|network| !network.address.is_empty())
}

/// Lists the networks that a spec may name. One of them may have been created a moment ago.
async fn networks_of(cluster: &Cluster, sent: &ServiceSpec) -> Result<Vec<wire::Network>> {
    if !sent.has_networks() {
        return Ok(Vec::new());
    }
    let request = wire::ListNetworksRequest { target: String::new(), read: None };
    Ok(cluster.control().list_networks(request).await?.into_inner().networks)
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
    let json = to_store(written_previous_spec(service), written_spec(service), &mut Vec::new());
    let request = wire::RollbackServiceRequest {
        docker: Some(json),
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
