//! Translates the engine's description of a container into the observed state of its task. Pure.

use crate::engine::oci::REFUSAL_CODE;
use crate::log::parse_time;
use crate::{Exit, ExitReason, TaskObservation};
use bollard::models::{ContainerState, ContainerStateStatusEnum as Status, HealthConfig};
use std::num::NonZeroU32;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use weft_proto::defaults;
use weft_proto::spec::HealthCheck;

/// The highest number of a terminating signal. The engine reports 128 plus the number.
const LAST_SIGNAL: i64 = 31;

/// Checks whether a running container is not in the run that is `known`: it was started again.
pub(super) fn is_second_run(known: &TaskObservation, seen: &TaskObservation) -> bool {
    let TaskObservation::Running { pid, started_at } = seen else {
        return false;
    };
    match known {
        TaskObservation::Prepared | TaskObservation::Starting => false,
        TaskObservation::Running { pid: first_pid, started_at: first_start } => {
            pid != first_pid && started_at != first_start
        }
        TaskObservation::Exited(_) => true,
    }
}

/// Derives the observed state of a task from its container.
pub(super) fn observation(state: &ContainerState) -> TaskObservation {
    match state.status {
        Some(Status::CREATED) => TaskObservation::Prepared,
        Some(Status::RUNNING | Status::PAUSED | Status::RESTARTING | Status::STOPPING) => {
            TaskObservation::Running {
                pid: state.pid.and_then(|pid| u32::try_from(pid).ok()).unwrap_or(0),
                started_at: time(state.started_at.as_deref()).unwrap_or(UNIX_EPOCH),
            }
        }
        Some(
            Status::STOPPED | Status::EXITED | Status::DEAD | Status::REMOVING | Status::EMPTY,
        )
        | None => TaskObservation::Exited(exit(state)),
    }
}

fn exit(state: &ContainerState) -> Exit {
    let started = time(state.started_at.as_deref());
    let error = state.error.as_deref().unwrap_or_default();
    let code = state.exit_code.unwrap_or(0);
    Exit {
        reason: match (started, code - 128) {
            (None, _) if !error.is_empty() => ExitReason::NotStarted(error.to_owned()),
            // Docker records the failed start in place of the exit.
            (Some(_), _) if error.contains(REFUSAL_CODE) => ExitReason::Stopped,
            (_, signal @ 1..=LAST_SIGNAL) => {
                ExitReason::Signal(i32::try_from(signal).unwrap_or_default())
            }
            _ => ExitReason::Code(i32::try_from(code).unwrap_or(i32::MAX)),
        },
        oom_killed: state.oom_killed.unwrap_or(false) && code != 0,
        at: time(state.finished_at.as_deref()).or(started).unwrap_or(UNIX_EPOCH),
    }
}

/// Parses a time. The engine uses the year 1 to mean never.
fn time(text: Option<&str>) -> Option<SystemTime> {
    parse_time(text?)
}

/// Health check of an image; `None` if it has none.
pub(super) fn health_check(config: &HealthConfig) -> Option<HealthCheck> {
    let words = config.test.as_deref()?;
    let command = match words {
        [kind, command] if kind == "CMD-SHELL" => {
            ["/bin/sh", "-c", command].map(str::to_owned).to_vec()
        }
        [kind, command @ ..] if kind == "CMD" && !command.is_empty() => command.to_vec(),
        _ => return None,
    };
    let span = |nanos: Option<i64>| nanos.and_then(|n| u64::try_from(n).ok()).filter(|n| *n > 0);
    let or = |nanos, default| span(nanos).map_or(default, Duration::from_nanos);
    let retries = config.retries.and_then(|n| u32::try_from(n).ok()).and_then(NonZeroU32::new);
    Some(HealthCheck {
        command,
        interval: or(config.interval, defaults::HEALTH_INTERVAL),
        timeout: or(config.timeout, defaults::HEALTH_TIMEOUT),
        retries: retries.or(NonZeroU32::new(defaults::HEALTH_RETRIES)).unwrap_or(NonZeroU32::MIN),
        start_period: or(config.start_period, Duration::ZERO),
        start_interval: span(config.start_interval).map(Duration::from_nanos),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ended(code: i64) -> ContainerState {
        ContainerState {
            status: Some(Status::EXITED),
            exit_code: Some(code),
            started_at: Some("2026-12-21T22:00:00Z".to_owned()),
            finished_at: Some("2026-12-21T22:00:01.5Z".to_owned()),
            ..ContainerState::default()
        }
    }

    fn reason(state: &ContainerState) -> ExitReason {
        observation(state).exit().unwrap().reason.clone()
    }

    #[test]
    fn an_exit_by_signal_is_reported_as_such() {
        assert_eq!(reason(&ended(0)), ExitReason::Code(0));
        assert_eq!(reason(&ended(137)), ExitReason::Signal(9));
        assert_eq!(reason(&ended(255)), ExitReason::Code(255));
    }

    #[test]
    fn a_refused_start_shows_that_the_container_was_stopped() {
        let state = ContainerState { error: Some(format!("weft: {REFUSAL_CODE}")), ..ended(128) };
        assert_eq!(reason(&state), ExitReason::Stopped);
    }

    #[test]
    fn a_container_that_never_ran_reports_why() {
        let state = ContainerState {
            error: Some("exec: \"x\": not found".to_owned()),
            started_at: Some("0001-01-01T00:00:00Z".to_owned()),
            ..ended(127)
        };
        let why = "exec: \"x\": not found".to_owned();
        assert_eq!(reason(&state), ExitReason::NotStarted(why));
    }

    #[test]
    fn the_health_check_of_an_image_may_be_for_a_shell_or_none() {
        let check = |words: &[&str]| {
            health_check(&HealthConfig {
                test: Some(words.iter().map(|word| (*word).to_owned()).collect()),
                interval: Some(5_000_000_000),
                ..HealthConfig::default()
            })
        };
        let shell = check(&["CMD-SHELL", "curl -f localhost"]).unwrap();
        assert_eq!(shell.command, ["/bin/sh", "-c", "curl -f localhost"]);
        assert_eq!(shell.interval, Duration::from_secs(5));
        assert_eq!(shell.timeout, defaults::HEALTH_TIMEOUT);
        assert_eq!(check(&["CMD", "pg_isready"]).unwrap().command, ["pg_isready"]);
        assert_eq!(check(&["NONE"]), None);
        assert_eq!(check(&[]), None);
    }
}
