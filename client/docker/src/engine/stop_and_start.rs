//! Lets clients stop the container of a task and start it again, as backup tools do. The node holds the
//! task in between. Only the node itself can start a task's container, so a start never reaches the
//! engine.

use crate::cluster::Cluster;
use crate::engine::container_filters::TASK_LABELS;
use crate::engine::engine_api::{EngineApi, text};
use crate::engine::task_container::TaskContainer;
use crate::engine::with_tasks::TaskContainers;
use crate::error::{ApiError, Result};
use crate::server::discard;
use axum::extract::{Request, State};
use axum::http::{Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};
use weft_proto::TaskId;
use weft_proto::object::Task;

/// How long the node may take to notice a stop, or to start a container. Less than the minute after which
/// Docker's client for Python gives up.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Keeps the tasks of this node from being replaced while their containers are stopped.
#[tonic::async_trait]
pub trait TaskHolder: fmt::Debug + Send + Sync {
    /// Holds a task for a limited time. Returns once that is on disk.
    async fn hold(&self, task: TaskId) -> io::Result<()>;

    /// Lets the node start the task's container again, if it is held.
    fn release(&self, task: TaskId);

    /// Takes a hold back, because the engine has not stopped the container.
    fn cancel(&self, task: TaskId);
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verb {
    Stop,
    Start,
    Restart,
}

/// The container of a task, as a request has found it.
struct Target {
    tasks: TaskContainers,
    holder: Arc<dyn TaskHolder>,
    task: Task,
    id: String,
    /// Its process according to the engine; 0 if it does not run.
    pid: u64,
}

/// Middleware for `docker stop`, `start` and `restart`. `docker kill` only sends a signal, and passes.
pub(crate) async fn with_holds(
    State(cluster): State<Cluster>,
    request: Request,
    next: Next,
) -> Result<Response> {
    let path = request.uri().path().to_owned();
    let parts: Vec<&str> = path.split('/').filter(|part| !part.is_empty()).collect();
    let is_post = request.method() == Method::POST;
    let (name, verb) = match parts.as_slice() {
        ["containers", name, "stop"] if is_post => (*name, Verb::Stop),
        ["containers", name, "start"] if is_post => (*name, Verb::Start),
        ["containers", name, "restart"] if is_post => (*name, Verb::Restart),
        _ => return Ok(next.run(request).await),
    };
    let Some(target) = Target::find(&cluster, name).await? else {
        return Ok(next.run(request).await);
    };
    // It goes on without its client, which may be the container that it restarts.
    let handled = tokio::spawn(target.handle(verb, request, next)).await;
    handled.map_err(|error| ApiError::unavailable(format!("the request was cut short: {error}")))?
}

impl Target {
    /// Returns `None` unless the container is that of a service's task.
    async fn find(cluster: &Cluster, name: &str) -> Result<Option<Self>> {
        let (Some(holder), Some(socket)) = (cluster.task_holder(), cluster.engine().socket())
        else {
            return Ok(None);
        };
        let details = EngineApi(socket).find(&format!("/containers/{name}/json")).await?;
        let details = details.unwrap_or_default();
        if !TASK_LABELS.iter().any(|label| details["Config"]["Labels"][label].is_string()) {
            return Ok(None);
        }
        let (tasks, id) = (cluster.task_containers().clone(), text(&details["Id"]).to_owned());
        // A job would start from its beginning, although it may have been stopped to abort it.
        let is_replica = |task: &Task| task.iteration == 0 && task.spec.options.attached.is_none();
        let found = tasks.find_adopted(&id).await.filter(|found| is_replica(&found.task));
        Ok(found.map(|found| Target {
            tasks,
            holder: Arc::clone(holder),
            task: found.task,
            id,
            pid: details["State"]["Pid"].as_u64().unwrap_or_default(),
        }))
    }

    async fn handle(self, verb: Verb, request: Request, next: Next) -> Result<Response> {
        match verb {
            Verb::Stop => self.stop(request, next).await,
            Verb::Start => {
                discard(request.into_body()).await;
                if self.pid > 0 {
                    return Ok(StatusCode::NOT_MODIFIED.into_response());
                }
                self.start().await
            }
            Verb::Restart => {
                let stopped = self.stop(request, next).await;
                if stopped.as_ref().is_ok_and(has_stopped) {
                    return self.start().await;
                }
                self.holder.release(self.task.id);
                stopped
            }
        }
    }

    /// Has the engine stop the container, with the signal and the timeout of the request.
    async fn stop(&self, mut request: Request, next: Next) -> Result<Response> {
        let name = self.task.name();
        let query = request.uri().query().unwrap_or_default();
        let uri = format!("/containers/{}/stop?{query}", self.id).parse();
        *request.uri_mut() =
            uri.map_err(|error| ApiError::invalid(format!("invalid query: {error}")))?;
        self.holder.hold(self.task.id).await.map_err(|error| {
            ApiError::unavailable(format!(
                "task {name} was not stopped, because its node cannot record that it must stay down: \
                 {error}"
            ))
        })?;
        let response = next.run(request).await;
        if !has_stopped(&response) {
            self.holder.cancel(self.task.id);
            return Ok(response);
        }
        // Otherwise a start could take the run that has just ended for the next one.
        let is_stopped_run =
            |found: &TaskContainer| self.pid > 0 && u64::from(found.container.pid) == self.pid;
        if self.tasks.wait_until(TIMEOUT, |all| !all.iter().any(is_stopped_run)).await {
            return Ok(response);
        }
        Err(ApiError::unavailable(format!(
            "the container engine has not reported that task {name} has stopped: see `weft doctor`"
        )))
    }

    /// Returns when a container of the task's slot runs: its own, unless the cluster has replaced it.
    async fn start(&self) -> Result<Response> {
        let is_in_slot = |found: &TaskContainer| {
            (found.task.service, found.task.slot) == (self.task.service, self.task.slot)
        };
        for found in self.tasks.list().into_iter().filter(is_in_slot) {
            self.holder.release(found.task.id);
        }
        let runs = |found: &TaskContainer| {
            is_in_slot(found) && found.task.is_wanted() && found.container.pid > 0
        };
        if self.tasks.wait_until(TIMEOUT, |all| all.iter().any(runs)).await {
            return Ok(StatusCode::NO_CONTENT.into_response());
        }
        Err(ApiError::unavailable(format!(
            "task {} is free to start, but does not run on this node after {} s: `weft service ps {}` \
             shows what it waits for, or where it has moved",
            self.task.name(),
            TIMEOUT.as_secs(),
            self.task.service_name
        )))
    }
}

/// Checks whether the engine has stopped a container, or has found it stopped.
fn has_stopped(response: &Response) -> bool {
    response.status().is_success() || response.status() == StatusCode::NOT_MODIFIED
}
