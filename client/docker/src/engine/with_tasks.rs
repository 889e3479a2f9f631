//! Shows the containers of this node's tasks as Swarm does: with their networks and ports, and as
//! members of those networks. To the engine they have no network.
//!
//! Everything comes from the node's own assignments, so it also works on workers.

use crate::body::Json;
use crate::cluster::Cluster;
use crate::engine::container_filters::{ContainerFilters, TASK_LABELS};
use crate::engine::engine_api::{EngineApi, edit_response};
use crate::engine::task_container::TaskContainer;
use crate::engine::{task_networks, volumes_from};
use crate::error::{ApiError, Result};
use axum::extract::{Request, State};
use axum::http::{Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long a daemon that has started may take to know its tasks again.
const ADOPTION: Duration = Duration::from_secs(15);
/// How often a request that waits for the tasks looks at them.
const POLL: Duration = Duration::from_millis(100);

/// Lists the containers of this node's tasks. By default there are none.
#[derive(Clone)]
pub struct TaskContainers {
    list: Arc<dyn Fn() -> Vec<TaskContainer> + Send + Sync>,
    since: Instant,
}

impl TaskContainers {
    /// Uses `list` for each request.
    pub fn new(list: impl Fn() -> Vec<TaskContainer> + Send + Sync + 'static) -> Self {
        Self { list: Arc::new(list), since: Instant::now() }
    }

    /// Returns the current ones.
    pub fn list(&self) -> Vec<TaskContainer> {
        (self.list)()
    }

    /// Waits until the running tasks in a list of containers are known. A proxy asks as soon as the
    /// socket is back, and would keep an answer without addresses until the next event.
    async fn await_adoption(&self, summaries: &[Value]) {
        let is_running_task = |summary: &&Value| {
            summary["State"] == "running"
                && TASK_LABELS.iter().any(|it| summary["Labels"][it].is_string())
        };
        let are_known = |known: &[TaskContainer]| {
            let is_known =
                |it: &Value| known.iter().any(|task| it["Id"] == task.container.id.as_str());
            summaries.iter().filter(is_running_task).all(is_known)
        };
        self.wait_until(ADOPTION.saturating_sub(self.since.elapsed()), are_known).await;
    }

    /// Finds the task of a container, also just after the daemon has started.
    pub(super) async fn find_adopted(&self, id: &str) -> Option<TaskContainer> {
        let is_it = |found: &TaskContainer| found.container.id.as_str() == id;
        let limit = ADOPTION.saturating_sub(self.since.elapsed());
        self.wait_until(limit, |known| known.iter().any(is_it)).await;
        self.list().into_iter().find(is_it)
    }

    /// Waits until the containers satisfy a condition. Returns false if they do not within `limit`.
    pub(super) async fn wait_until(
        &self,
        limit: Duration,
        condition: impl Fn(&[TaskContainer]) -> bool,
    ) -> bool {
        let end = Instant::now() + limit;
        while Instant::now() < end {
            if condition(&self.list()) {
                return true;
            }
            tokio::time::sleep(POLL).await;
        }
        false
    }

    /// Finds the running container whose default host name, such as `web-1`, is `name`. Tools find
    /// their own container that way, since in Docker it is the container's ID. Scripts use `web.1`, the former default.
    fn with_host_name(&self, name: &str) -> Option<String> {
        let mut running = self.list().into_iter().filter(|found| found.container.pid > 0);
        let found = running.find(|found| {
            found.task.spec.hostname.is_none()
                && (found.task.default_hostname() == name || found.task.name() == name)
        })?;
        Some(found.container.id.as_str().to_owned())
    }

    /// Returns those whose network is the cluster's, by container ID. Labels could be anybody's.
    fn networked(&self) -> BTreeMap<String, TaskContainer> {
        let own = self.list().into_iter().filter(|found| !found.task.spec.options.host_network);
        own.map(|found| (found.container.id.as_str().to_owned(), found)).collect()
    }
}

impl Default for TaskContainers {
    fn default() -> Self {
        Self::new(Vec::new)
    }
}

impl fmt::Debug for TaskContainers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TaskContainers").finish_non_exhaustive()
    }
}

/// Middleware that completes the responses about containers and networks.
pub(crate) async fn with_tasks(
    State(cluster): State<Cluster>,
    mut request: Request,
    next: Next,
) -> Result<Response> {
    let uri = request.uri().clone();
    let path: Vec<&str> = uri.path().split('/').filter(|part| !part.is_empty()).collect();
    if request.method() != Method::GET {
        if let (["containers", "create"], Some(engine)) =
            (path.as_slice(), cluster.engine().socket())
        {
            request = volumes_from::expand(engine, request).await?;
        }
        return Ok(next.run(request).await);
    }
    let query = uri.query().unwrap_or_default();
    let tasks = cluster.task_containers();
    match path.as_slice() {
        ["containers", "json"] => list(&cluster, query, request, next).await,
        ["containers", name, "json"] => {
            if let Some(id) = tasks.with_host_name(name)
                && let Ok(uri) = format!("/containers/{id}/json?{query}").parse()
            {
                *request.uri_mut() = uri;
            }
            edit(next.run(request).await, |details| {
                let tasks = tasks.networked();
                let found = details["Id"].as_str().and_then(|id| tasks.get(id));
                if let (Some(found), Some(details)) = (found, details.as_object_mut()) {
                    found.complete_details(details);
                }
            })
            .await
        }
        ["networks"] => {
            edit(next.run(request).await, |list| {
                task_networks::complete_list(list, query, &tasks.list());
            })
            .await
        }
        ["networks", name] => {
            let response = next.run(request).await;
            let tasks = tasks.list();
            if response.status() == StatusCode::NOT_FOUND
                && let Some(mut network) = task_networks::find(name, query, &tasks)
            {
                task_networks::add_members(&mut network, &tasks);
                return Ok(Json(network).into_response());
            }
            edit(response, |network| task_networks::add_members(network, &tasks)).await
        }
        _ => Ok(next.run(request).await),
    }
}

async fn list(
    cluster: &Cluster,
    query: &str,
    mut request: Request,
    next: Next,
) -> Result<Response> {
    let filters = ContainerFilters::split(query)?;
    if let Some((_, rest)) = &filters {
        let uri = format!("/containers/json?{rest}").parse();
        *request.uri_mut() =
            uri.map_err(|err| ApiError::invalid(format!("invalid query: {err}")))?;
    }
    // Taken out, since completing it needs further requests to the engine.
    let (response, listed) = edit_response(next.run(request).await, Value::take).await?;
    let Some(mut listed) = listed else {
        return Ok(response);
    };
    if let Some(list) = listed.as_array_mut() {
        complete_list(cluster, list).await;
        if let Some((filters, _)) = &filters {
            filters.apply(list);
        }
    }
    edit(response, |body| *body = listed).await
}

async fn complete_list(cluster: &Cluster, list: &mut [Value]) {
    cluster.task_containers().await_adoption(list).await;
    let tasks = cluster.task_containers().networked();
    let mut images = BTreeMap::new();
    for summary in list {
        let image = summary["ImageID"].as_str().unwrap_or_default().to_owned();
        let found = summary["Id"].as_str().and_then(|id| tasks.get(id));
        let (Some(found), Some(summary)) = (found, summary.as_object_mut()) else {
            continue;
        };
        if !images.contains_key(&image) {
            let exposed = exposed_ports(cluster, &image, summary).await;
            images.insert(image.clone(), exposed.unwrap_or_default());
        }
        found.complete_summary(summary, &images[&image]);
    }
}

/// Asks the engine for the `ExposedPorts` of a container's image.
async fn exposed_ports(
    cluster: &Cluster,
    image: &str,
    container: &serde_json::Map<String, Value>,
) -> Option<Value> {
    let engine = EngineApi(cluster.engine().socket()?);
    let details = match engine.get(&format!("/images/{image}/json")).await {
        Ok(details) if details["Os"] != "" => details,
        // The image was removed, or Docker inspects it as empty because it has skipped a layer.
        _ => engine
            .get(&format!("/containers/{}/json", container.get("Id")?.as_str()?))
            .await
            .ok()?,
    };
    details.pointer("/Config/ExposedPorts").cloned()
}

async fn edit(response: Response, change: impl FnOnce(&mut Value)) -> Result<Response> {
    Ok(edit_response(response, change).await?.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[tokio::test(start_paused = true)]
    async fn a_list_waits_only_for_running_tasks_and_only_after_the_start() {
        let containers = TaskContainers::new(Vec::new);
        let task = |state| json!({"Id": "a", "State": state, "Labels": {TASK_LABELS[0]: "t"}});
        let waited = async |summary: Value| {
            let start = Instant::now();
            containers.await_adoption(&[summary]).await;
            start.elapsed()
        };
        assert_eq!(waited(json!({"Id": "b", "State": "running"})).await, Duration::ZERO);
        assert_eq!(waited(task("exited")).await, Duration::ZERO);
        assert_eq!(waited(task("running")).await, ADOPTION);
        assert_eq!(waited(task("running")).await, Duration::ZERO);
    }
}
