//! Starts, stops and removes single containers.

use crate::attached::WaitingClient;
use crate::engine::client::{Engine, EngineError, status};
use crate::engine::{Shared, attached, client, file_trees, oom, state, watch};
use crate::{ExitReason, StopPolicy, TaskObservation};
use bollard::errors::Error;
use bollard::models::{ContainerInspectResponse, ContainerStateStatusEnum};
use bollard::query_parameters::{KillContainerOptionsBuilder, RemoveContainerOptionsBuilder};
use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::sleep;
use tracing::info;
use weft_proto::TaskId;

/// Status codes: no such container; the name is in use, or the container is not running.
pub(super) const NOT_FOUND: u16 = 404;
const CONFLICT: u16 = 409;
/// Number and interval of the checks whether a container has been removed: ten seconds in total,
/// which a busy disk may need.
const REMOVAL_CHECKS: u32 = 100;
const REMOVAL_PAUSE: Duration = Duration::from_millis(100);
/// Interval and number of the retries for a container in a transient state.
const TRANSIENT_RETRY_INTERVAL: Duration = Duration::from_millis(100);
const TRANSIENT_RETRIES: u32 = 50;
const SIGKILL: i32 = 9;
/// Messages that Podman returns with a generic status code instead of [`CONFLICT`].
const CONFLICT_MESSAGES: [&str; 2] = ["already in use", "container state improper"];

/// Returns true if a call conflicts with the container's state: its name is in use, or it is not
/// running.
pub(super) fn is_conflict(error: &Error) -> bool {
    let Error::DockerResponseServerError { status_code, message } = error else {
        return false;
    };
    *status_code == CONFLICT || CONFLICT_MESSAGES.iter().any(|words| message.contains(words))
}

/// Returns true if the engine responded, even if with an error or in a form that cannot be parsed.
pub(super) fn is_response(error: &Error) -> bool {
    status(error).is_some() || matches!(error, Error::JsonDataError { .. })
}

/// Inspects a container; `None` if it does not exist.
pub(super) async fn inspect(
    engine: &Engine,
    container: &str,
) -> Result<Option<ContainerInspectResponse>, Error> {
    inspect_with(&engine.docker, container).await
}

pub(super) async fn inspect_with(
    docker: &bollard::Docker,
    container: &str,
) -> Result<Option<ContainerInspectResponse>, Error> {
    let mut retries = 0..TRANSIENT_RETRIES;
    loop {
        match docker.inspect_container(container, None).await {
            Err(error) if status(&error) == Some(NOT_FOUND) => return Ok(None),
            // Podman reports a container as "stopped" until its cleanup is complete.
            Ok(found) if is_stopped(&found) && retries.next().is_some() => {
                sleep(TRANSIENT_RETRY_INTERVAL).await;
            }
            // It is being removed, or between two states.
            Err(error) if is_response(&error) && retries.next().is_some() => {
                sleep(TRANSIENT_RETRY_INTERVAL).await;
            }
            found => return found.map(Some),
        }
    }
}

fn is_stopped(found: &ContainerInspectResponse) -> bool {
    found
        .state
        .as_ref()
        .is_some_and(|state| state.status == Some(ContainerStateStatusEnum::STOPPED))
}

/// Derives the state of a task from its container.
pub(super) async fn observe(found: &ContainerInspectResponse) -> TaskObservation {
    let mut seen = state::observation(&found.state.clone().unwrap_or_default());
    if let TaskObservation::Exited(exit) = &mut seen
        && exit.reason == ExitReason::Signal(SIGKILL)
        && !exit.oom_killed
        && let Some(id) = found.id.clone()
    {
        let lookup = tokio::task::spawn_blocking(move || oom::was_killed(&id));
        exit.oom_killed = lookup.await.unwrap_or(false);
    }
    seen
}

/// Starts a container. If it cannot be started, it is reported as exited, which is not an error.
/// A `waiting` client is taken when it gets the container's streams.
pub(super) async fn start_container(
    shared: &Shared,
    engine: &Engine,
    task: TaskId,
    container: &str,
    waiting: &Mutex<Option<WaitingClient>>,
) -> Result<TaskObservation, EngineError> {
    let removed = || shared.not_started("its container was removed before it started".to_owned());
    let trees = shared.files.trees(task);
    if let Err(why) = trees.fill_volumes().await {
        return Ok(shared.not_started(why));
    }
    if let Err(why) = file_trees::mount_nested_volumes(shared, engine, &trees).await {
        return Ok(shared.not_started(why));
    }
    if let Err(error) = shared.files.permit_start(task) {
        return Ok(shared.not_started(format!("its files cannot be written: {error}")));
    }
    // Podman sets a container up when something attaches to it, so this needs the permit too.
    let streams = waiting.lock().as_ref().map(|client| client.streams);
    let connection = match streams {
        Some(streams) => attached::connect(engine, container, streams).await.map(Some),
        None => Ok(None),
    };
    let connection = match connection {
        Ok(connection) => connection,
        Err(error) => {
            shared.files.forbid_start(task);
            return Ok(shared.not_started(format!("cannot attach to its container: {error}")));
        }
    };
    let started = engine.docker.start_container(container, None).await;
    shared.files.forbid_start(task);
    if let Some(connection) = connection.filter(|_| !started.as_ref().is_err_and(is_response))
        && let Some(client) = waiting.lock().take()
    {
        attached::serve(engine, container, client, connection);
    }
    let unanswered = match started {
        Ok(_) => {
            trees.started();
            None
        }
        Err(error) if status(&error) == Some(NOT_FOUND) => return Ok(removed()),
        Err(error) => match EngineError::of(error, &engine.socket) {
            EngineError::Refused(why) | EngineError::WrongArchitecture(why) => {
                return Ok(shared.not_started(why));
            }
            why @ EngineError::Unresponsive { .. } => Some(why),
            why @ (EngineError::Missing | EngineError::NotReady(_) | EngineError::DiskFull(_)) => {
                return Err(why);
            }
        },
    };
    // The command may have run. Reporting a failure without knowing would make a job run twice.
    let seen = loop {
        let engine = client::ready(&shared.state).await?;
        match inspect(&engine, container).await {
            Ok(Some(found)) => break observe(&found).await,
            Ok(None) => break TaskObservation::Exited(shared.lost(watch::REMOVED)),
            Err(_) => sleep(watch::RETRY).await,
        }
    };
    if let Some(why) = unanswered.filter(|_| seen == TaskObservation::Prepared) {
        return Err(why);
    }
    shared.record_running(task, &seen);
    info!(%task, container, "container started");
    Ok(seen)
}

/// Signal that stops a container: the task's, or its image's own.
pub(super) async fn stop_signal(
    engine: &Engine,
    container: &str,
    policy: StopPolicy,
) -> Result<String, Error> {
    Ok(inspect(engine, container)
        .await?
        .and_then(|found| found.config?.stop_signal)
        .filter(|signal| !signal.is_empty())
        .unwrap_or_else(|| policy.signal.to_string()))
}

pub(super) async fn kill(engine: &Engine, container: &str, signal: &str) -> Result<(), Error> {
    let options = KillContainerOptionsBuilder::default().signal(signal).build();
    match engine.docker.kill_container(container, Some(options)).await {
        // It has just exited, and an event will report that.
        Err(error) if status(&error) == Some(NOT_FOUND) || is_conflict(&error) => Ok(()),
        killed => killed,
    }
}

pub(super) async fn remove_container(engine: &Engine, container: &str) -> Result<(), Error> {
    // Anonymous volumes cannot be reused, so they are removed with it.
    let options = RemoveContainerOptionsBuilder::default().force(true).v(true).build();
    match engine.docker.remove_container(container, Some(options)).await {
        Err(error) if status(&error) == Some(NOT_FOUND) => Ok(()),
        // Another call, by this daemon or another client, is already removing it.
        Err(error) if is_conflict(&error) => gone(engine, container).await.ok_or(error),
        removed => removed,
    }
}

/// Waits until a container has been removed; `None` on timeout.
async fn gone(engine: &Engine, container: &str) -> Option<()> {
    for _ in 0..REMOVAL_CHECKS {
        let found = engine.docker.inspect_container(container, None).await;
        if found.is_err_and(|error| status(&error) == Some(NOT_FOUND)) {
            return Some(());
        }
        sleep(REMOVAL_PAUSE).await;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_conflicts_are_recognized_for_both_engines() {
        let text = |status_code, message: &str| {
            is_conflict(&Error::DockerResponseServerError {
                status_code,
                message: message.to_owned(),
            })
        };
        assert!(text(409, "Conflict. The container name is already in use"));
        assert!(text(500, "container create: that name is already in use"));
        assert!(text(500, "can only kill running containers: container state improper"));
        assert!(!text(500, "no space left on device"));
    }
}
