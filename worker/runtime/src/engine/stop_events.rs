//! Notes that somebody stops the container of a task through the engine's own socket. Programs exit with
//! 0 when they are asked to stop, so the exit alone would pass for finished work.

use crate::engine::Shared;
use crate::engine::client::Engine;
use crate::engine::container::stop_signal;
use crate::engine::container_config::TASK_LABEL;
use crate::engine::task_entry::Stopper;
use crate::{StopPolicy, TaskObservation};
use bollard::models::EventMessage;
use nix::sys::signal::Signal;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use weft_proto::TaskId;
use weft_proto::convert::signal_name;

/// Docker sends `kill` with the signal before a container exits, and `stop` only afterwards. Podman
/// sends just `stop`.
pub(super) const STOP_EVENTS: [&str; 2] = ["kill", "stop"];

/// How engines stop a container that has no stop signal of its own.
const DEFAULT_STOP: StopPolicy =
    StopPolicy { signal: Signal::SIGTERM as i32, grace: Duration::ZERO };

/// Takes in one of these events.
pub(super) async fn note(shared: &Shared, engine: &Engine, event: &EventMessage) {
    if let Some(task) = stopped_task(shared, engine, event).await {
        shared.tasks.set_stopper(task, Stopper::User);
    }
}

async fn stopped_task(shared: &Shared, engine: &Engine, event: &EventMessage) -> Option<TaskId> {
    let attributes = event.actor.as_ref()?.attributes.as_ref()?;
    let task: TaskId = attributes.get(TASK_LABEL)?.parse().ok()?;
    let entry = shared.tasks.get(task).ok().filter(|entry| entry.stopper.is_none())?;
    let at: SystemTime = UNIX_EPOCH + Duration::from_nanos(event.time_nano?.try_into().ok()?);
    // A held container may be in its next run by now.
    if !matches!(entry.observation, TaskObservation::Running { started_at, .. } if started_at <= at)
    {
        return None;
    }
    if event.action.as_deref() == Some("stop") {
        return Some(task);
    }
    let sent = attributes.get("signal")?;
    let own = stop_signal(engine, &entry.container, DEFAULT_STOP).await.ok()?;
    asks_to_stop(sent, &own).then_some(task)
}

/// Checks whether the signal that was `sent` asks a container with this `own` stop signal to stop. SIGKILL
/// does not ask: `docker kill` is how people try out a crash.
fn asks_to_stop(sent: &str, own: &str) -> bool {
    match signal_name(sent) {
        Some("SIGKILL") => false,
        Some("SIGTERM") => true,
        // Real-time signals have no name here, so any of them matches systemd's.
        sent => sent == signal_name(own),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_stop_signal_and_sigterm_ask_a_container_to_stop() {
        for (sent, own) in [("15", "15"), ("15", "SIGQUIT"), ("3", "QUIT"), ("37", "SIGRTMIN+3")] {
            assert!(asks_to_stop(sent, own), "{sent} for {own}");
        }
        for (sent, own) in [("1", "15"), ("3", "15"), ("9", "15"), ("9", "KILL"), ("37", "15")] {
            assert!(!asks_to_stop(sent, own), "{sent} for {own}");
        }
    }
}
