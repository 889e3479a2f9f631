//! Handles requests about networks.

use crate::body::{Body, Json};
use crate::cluster::Cluster;
use crate::error::{ApiError, Result};
use crate::filters::Filters;
use crate::objects::network::{Network, NewNetwork, OVERLAY, SWARM};
use crate::objects::removal::Kind;
use crate::objects::units::labels;
use crate::objects::{concurrent_create, removal, unknown_fields};
use axum::Router;
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::routing::{get, post};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use weft_client::STALE;
use weft_proto::spec::HOST_NETWORK;
use weft_proto::wire;

pub(super) fn routes() -> Router<Cluster> {
    Router::new()
        .route("/networks", get(list))
        .route("/networks/create", post(create))
        .route("/networks/{id}", get(inspect).delete(remove).post(super::network_prune::prune))
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct ListQuery {
    filters: Option<String>,
}

async fn fetch(cluster: &Cluster, target: &str) -> Result<Vec<wire::Network>> {
    let request = wire::ListNetworksRequest { target: target.to_owned(), read: STALE };
    let response = cluster.control().list_networks(request).await?;
    Ok(response.into_inner().networks)
}

async fn list(
    State(cluster): State<Cluster>,
    Query(query): Query<ListQuery>,
) -> Result<Json<Vec<Network>>> {
    let known = ["dangling", "driver", "id", "label", "name", "scope", "type"];
    let filters = Filters::parse(query.filters.as_deref(), &known)?;
    let mut networks = fetch(&cluster, "").await?;
    if let [unused, ..] = filters.values("dangling") {
        let request = wire::ListServicesRequest { target: String::new(), read: STALE };
        let services = cluster.control().list_services(request).await?.into_inner().services;
        let unused = matches!(unused.as_str(), "1" | "true");
        networks.retain(|network| {
            let mut services = services.iter();
            unused != services.any(|service| removal::uses(service, &network.id))
        });
    }
    networks.retain(|network| filters.any("id", |part| network.id.contains(part.as_str())));
    let mut shown: Vec<Network> = networks.into_iter().map(Into::into).collect();
    shown.retain(|network| {
        filters.any("name", |part| network.name.contains(part.as_str()))
            && filters.any("driver", |driver| driver == OVERLAY)
            && filters.any("scope", |scope| scope == SWARM)
            && filters.any("type", |kind| kind == "custom")
            && filters.labels("label", &network.labels)
    });
    Ok(Json(shown))
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct InspectQuery {
    scope: Option<String>,
}

async fn inspect(
    State(cluster): State<Cluster>,
    Path(id): Path<String>,
    Query(query): Query<InspectQuery>,
) -> Result<Json<Network>> {
    let not_found = || ApiError::not_found(format!("network {id} not found"));
    if !matches!(query.scope.as_deref(), None | Some("" | SWARM)) {
        return Err(not_found());
    }
    let found = match fetch(&cluster, &id).await {
        Err(error) if error.status == StatusCode::NOT_FOUND => None,
        found => found?.into_iter().next(),
    };
    // Without a scope, the local engine serves its own host network.
    let is_host = id == HOST_NETWORK && query.scope.as_deref() == Some(SWARM);
    match found {
        Some(network) => Ok(Json(network.into())),
        None if is_host => Ok(Json(Network::host())),
        None => Err(not_found()),
    }
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Created {
    id: String,
    warning: String,
}

async fn create(
    State(cluster): State<Cluster>,
    Body(body): Body<Value>,
) -> Result<(StatusCode, Json<Created>)> {
    let mut warnings = Vec::new();
    let spec = unknown_fields::read::<NewNetwork>(body)?.read(&mut warnings)?;
    let (name, own) = (spec.name.clone(), labels(&spec.labels));
    let id = match create_network(&cluster, spec).await {
        Err(error) if concurrent_create::may_have_raced(&error, &own) => {
            let request = wire::ListNetworksRequest { target: name, read: None };
            cluster
                .control()
                .list_networks(request)
                .await?
                .into_inner()
                .networks
                .into_iter()
                .find(|network| {
                    let spec = network.spec.as_ref();
                    spec.is_some_and(|spec| concurrent_create::is_of_same_stack(&own, &spec.labels))
                })
                .ok_or(error)?
                .id
        }
        created => created?,
    };
    let warning = weft_client::terminal_text::one_line(&warnings.join("; "));
    Ok((StatusCode::CREATED, Json(Created { id, warning })))
}

/// Creates a network, and returns its ID.
pub(super) async fn create_network(cluster: &Cluster, spec: wire::NetworkSpec) -> Result<String> {
    let request = wire::CreateNetworkRequest { spec: Some(spec), request_id: String::new() };
    let response = cluster.control().create_network(request).await?;
    Ok(response.into_inner().network.unwrap_or_default().id)
}

async fn remove(State(cluster): State<Cluster>, Path(id): Path<String>) -> Result<StatusCode> {
    removal::remove(&cluster, Kind::Network, &id).await?;
    Ok(StatusCode::NO_CONTENT)
}
