//! Handles requests about tasks.

use crate::body::Json;
use crate::cluster::Cluster;
use crate::error::{ApiError, Result};
use crate::filters::Filters;
use crate::objects::addresses::Networks;
use crate::objects::service_handlers;
use crate::objects::spec::Mode;
use crate::objects::task::{Task, desired};
use crate::objects::units::labels;
use axum::Router;
use axum::extract::{Path, Query, State};
use axum::routing::get;
use serde::Deserialize;
use std::collections::BTreeMap;
use weft_client::STALE;
use weft_proto::wire;

const FILTERS: [&str; 8] = [
    "desired-state",
    "id",
    "label",
    "name",
    "node",
    "runtime",
    "service",
    // Whether a task has the service's current spec. Used by clients that wait for convergence.
    "_up-to-date",
];

pub(super) fn routes() -> Router<Cluster> {
    Router::new().route("/tasks", get(list)).route("/tasks/{id}", get(inspect))
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct ListQuery {
    filters: Option<String>,
}

/// Tasks, with the objects that they refer to.
struct Found {
    tasks: Vec<wire::Task>,
    nodes: Vec<wire::Node>,
    services: BTreeMap<String, wire::Service>,
    networks: Networks,
}

async fn list(
    State(cluster): State<Cluster>,
    Query(query): Query<ListQuery>,
) -> Result<Json<Vec<Task>>> {
    let filters = Filters::parse(query.filters.as_deref(), &FILTERS)?;
    let found = fetch(&cluster, filters.values("service")).await?;
    let matches = |task: &wire::Task| {
        let service = found.services.get(&task.service_id);
        service.is_some_and(|service| matches(&filters, task, service, &found.nodes))
    };
    let (matching, _): (Vec<_>, Vec<_>) = found.tasks.into_iter().partition(matches);
    let show = |task: wire::Task| {
        let mode = mode(found.services.get(&task.service_id));
        Task::show(task, &mode, &found.networks)
    };
    Ok(Json(matching.into_iter().map(show).collect()))
}

/// Fetches the tasks of some services, or all of them.
async fn fetch(cluster: &Cluster, services: &[String]) -> Result<Found> {
    let all = [String::new()];
    let targets = match services {
        [] => &all[..],
        some => some,
    };
    let mut found = Found {
        tasks: Vec::new(),
        nodes: Vec::new(),
        services: BTreeMap::new(),
        networks: Networks::default(),
    };
    for target in targets {
        let request =
            wire::ListTasksRequest { service: target.clone(), read: STALE, ..Default::default() };
        let mut control = cluster.control();
        let tasks = async { Ok::<_, ApiError>(control.list_tasks(request).await?) };
        let (tasks, (services, networks)) =
            futures::try_join!(tasks, service_handlers::fetch(cluster, target))?;
        let tasks = tasks.into_inner();
        found.tasks.extend(tasks.tasks);
        found.nodes = tasks.nodes;
        found.networks = networks;
        let services = services
            .into_iter()
            .filter_map(|listing| listing.service)
            .map(|service| (service.id.clone(), service));
        found.services.extend(services);
    }
    Ok(found)
}

fn mode(service: Option<&wire::Service>) -> Mode {
    service.and_then(|service| service.spec.as_ref()).map(Mode::from).unwrap_or_default()
}

fn matches(
    filters: &Filters,
    task: &wire::Task,
    service: &wire::Service,
    nodes: &[wire::Node],
) -> bool {
    let spec = service.spec.as_ref();
    let is_on = |node: &String| {
        let hostname = nodes
            .iter()
            .find(|found| found.id == task.node_id)
            .and_then(|node| node.description.as_ref());
        task.node_id == *node || hostname.is_some_and(|found| found.hostname == *node)
    };
    let is_current = || spec.is_some_and(|spec| spec.task == task.spec);
    let full_name = || format!("{}.{}.{}", task.service_name, task.slot, task.id);
    let desired = desired(task.desired_state, &mode(Some(service)));
    filters.any("desired-state", |state| desired == state)
        && filters.any("id", |start| task.id.starts_with(start))
        && filters.any("name", |start| full_name().starts_with(start))
        && filters.any("node", is_on)
        && filters.any("runtime", |runtime| runtime == "container")
        && filters
            .any("_up-to-date", |wanted| is_current() == matches!(wanted.as_str(), "1" | "true"))
        && filters.labels("label", &labels(spec.map_or(&[], |spec| &spec.labels)))
}

async fn inspect(State(cluster): State<Cluster>, Path(id): Path<String>) -> Result<Json<Task>> {
    let found = fetch(&cluster, &[]).await?;
    let mut matching = found.tasks.into_iter().filter(|task| task.id.starts_with(&id));
    let first =
        matching.next().ok_or_else(|| ApiError::not_found(format!("task {id} not found")))?;
    if first.id != id && matching.next().is_some() {
        let problem = format!("task {id} is ambiguous: give more of its ID");
        return Err(ApiError::invalid(problem));
    }
    let mode = mode(found.services.get(&first.service_id));
    Ok(Json(Task::show(first, &mode, &found.networks)))
}
