//! Starts, stops and removes single containers.

use crate::engine::client::{Engine, EngineError, status};
use crate::engine::{Shared, state};
use crate::{RuntimeError, StopPolicy, TaskObservation};
use bollard::errors::Error;
use bollard::query_parameters::{KillContainerOptionsBuilder, RemoveContainerOptionsBuilder};
use std::time::Duration;
use tokio::time::sleep;
use tracing::info;
use weft_proto::TaskId;

/// Status codes: no such container; the name is in use, or the container is not running.
const NOT_FOUND: u16 = 404;
const CONFLICT: u16 = 409;
/// Number and interval of the checks whether a container has been removed: ten seconds in total,
/// which a busy disk may need.
const REMOVAL_CHECKS: u32 = 100;
const REMOVAL_PAUSE: Duration = Duration::from_millis(100);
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

/// Starts a container. If it cannot be started, it is reported as exited, which is not an error.
pub(super) async fn start_container(
    shared: &Shared,
    engine: &Engine,
    task: TaskId,
    container: &str,
) -> Result<TaskObservation, EngineError> {
    if let Err(error) = engine.docker.start_container(container, None).await {
        let why = EngineError::of(error, &engine.socket);
        if let EngineError::Refused(why) = why {
            return Ok(shared.not_started(why));
        }
        return Err(why);
    }
    let found = engine
        .docker
        .inspect_container(container, None)
        .await
        .map_err(|error| EngineError::of(error, &engine.socket))?;
    let seen = state::observation(&found.state.unwrap_or_default());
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
    let found = match engine.docker.inspect_container(container, None).await {
        Err(error) if status(&error) == Some(NOT_FOUND) => None,
        found => found?.config,
    };
    Ok(found
        .and_then(|config| config.stop_signal)
        .filter(|signal| !signal.is_empty())
        .unwrap_or_else(|| policy.signal.to_string()))
}

pub(super) async fn kill(
    shared: &Shared,
    engine: &Engine,
    task: TaskId,
    container: &str,
    signal: &str,
) -> Result<(), RuntimeError> {
    let options = KillContainerOptionsBuilder::default().signal(signal).build();
    match engine.docker.kill_container(container, Some(options)).await {
        Ok(()) => Ok(()),
        // It has just exited, and an event will report that.
        Err(error) if status(&error) == Some(NOT_FOUND) || is_conflict(&error) => Ok(()),
        Err(error) => Err(shared.failed(task, engine, error)),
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
