//! Handles requests about tasks.

use crate::body::Json;
use crate::cluster::Cluster;
use crate::error::{ApiError, Result};
use crate::filters::Filters;
use crate::objects::addresses::Networks;
use crate::objects::service_handlers;
use crate::objects::spec::Mode;
use crate::objects::task::{Task, desired};
use crate::objects::task_list::TaskList;
use crate::objects::units::labels;
use crate::unread::UNREAD;
use axum::Router;
use axum::extract::{Path, Query, State};
use axum::response::Response;
use axum::routing::get;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::mem;
use weft_client::STALE;
use weft_proto::convert::SharedTask;
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::wire;

const FILTERS: [&str; 8] = [
    "desired-state",
    "id",
    "label",
    "name",
    "node",
    "runtime",
    "service",
    // Whether a task has the service's current spec, and counts. Only clients that wait for
    // convergence use it.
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
    tasks: Vec<SharedTask>,
    nodes: Vec<wire::Node>,
    services: BTreeMap<String, wire::Service>,
    networks: Networks,
}

async fn list(State(cluster): State<Cluster>, Query(query): Query<ListQuery>) -> Result<Response> {
    let filters = Filters::parse(query.filters.as_deref(), &FILTERS)?;
    let mut found = fetch(&cluster, filters.values("service")).await?;
    let mut list = TaskList::new(&found.networks);
    for task in mem::take(&mut found.tasks) {
        let service = found.services.get(&task.0.service_id);
        if service.is_some_and(|service| matches(&filters, &task, service, &found.nodes)) {
            list.add(task, &mode(service))?;
        }
    }
    Ok(UNREAD.json(list.finish()))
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
        let request = wire::ListTasksRequest {
            service: target.clone(),
            read: STALE,
            ..wire::ListTasksRequest::all()
        };
        let mut control = cluster.control();
        let tasks = async { Ok::<_, ApiError>(control.list_tasks(request).await?) };
        let (tasks, (services, networks)) =
            futures::try_join!(tasks, service_handlers::fetch(cluster, target))?;
        let mut tasks = tasks.into_inner();
        found.tasks.extend(tasks.take_tasks());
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
    (task, own_spec): &SharedTask,
    service: &wire::Service,
    nodes: &[wire::Node],
) -> bool {
    let spec = service.spec.as_ref();
    let mode = mode(Some(service));
    let own_node = || nodes.iter().find(|found| found.id == task.node_id);
    let is_on = |node: &String| {
        let hostname = own_node().and_then(|node| node.description.as_ref());
        task.node_id == *node || hostname.is_some_and(|found| found.hostname == *node)
    };
    let is_current = || {
        spec.is_some_and(|spec| spec.task.as_ref() == own_spec.as_deref())
            && counts_for_progress(task, &mode, own_node())
    };
    let full_name = || format!("{}.{}.{}", task.service_name, task.slot, task.id);
    let desired = desired(task.desired_state, &mode);
    filters.any("desired-state", |state| desired == state)
        && filters.any("id", |start| task.id.starts_with(start))
        && filters.any("name", |start| full_name().starts_with(start))
        && filters.any("node", is_on)
        && filters.any("runtime", |runtime| runtime == "container")
        && filters
            .any("_up-to-date", |wanted| is_current() == matches!(wanted.as_str(), "1" | "true"))
        && filters.labels("label", &labels(spec.map_or(&[], |spec| &spec.labels)))
}

/// Checks whether a client that waits for a service should count a task. Docker's CLI expects a task of
/// a global service or job to succeed on every node for which one is listed, even if the node is down or
/// drained. In the other modes it counts slots, and skips the nodes that are down by itself.
fn counts_for_progress(task: &wire::Task, mode: &Mode, node: Option<&wire::Node>) -> bool {
    if mode.has_slots() {
        return true;
    }
    let status = node.and_then(|node| node.status.as_ref());
    let is_up = status.is_some_and(|status| status.state() != wire::NodeState::Down);
    if mode.is_job() {
        let state = task.status.as_ref().and_then(|status| TaskState::from_number(status.state));
        is_up || state == Some(TaskState::Complete)
    } else {
        is_up && task.desired_state == DesiredState::Running.number()
    }
}

async fn inspect(State(cluster): State<Cluster>, Path(id): Path<String>) -> Result<Json<Task>> {
    let found = fetch(&cluster, &[]).await?;
    let mut matching = found.tasks.into_iter().filter(|(task, _)| task.id.starts_with(&id));
    let (first, spec) =
        matching.next().ok_or_else(|| ApiError::not_found(format!("task {id} not found")))?;
    if first.id != id && matching.next().is_some() {
        let problem = format!("task {id} is ambiguous: give more of its ID");
        return Err(ApiError::invalid(problem));
    }
    let mode = mode(found.services.get(&first.service_id));
    Ok(Json(Task::show(first, &spec.unwrap_or_default(), &mode, &found.networks)))
}
