//! Builds the final status of a task (complete, failed, rejected, shutdown), with an error message
//! for users.

use crate::task::{JobFailure, TaskView};
use nix::sys::signal::Signal;
use weft_proto::object::TaskStatus;
use weft_proto::reason::TaskReason;
use weft_proto::spec::Resources;
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;
use weft_runtime::{Exit, ExitReason};

/// Builds the status of a task that exited on its own.
pub(super) fn ended(exit: &Exit, limits: &Resources) -> TaskStatus {
    if exit.reason == ExitReason::Rebooted {
        return lost(exit.at.into());
    }
    if exit.is_success() {
        let finished = TaskStatus::new(TaskState::Complete, exit.at.into(), "finished");
        return TaskStatus { exit_code: Some(0), ..finished };
    }
    let own = reason(&exit.reason);
    if matches!(exit.reason, ExitReason::NotStarted(_)) {
        let message = TaskReason::NotStarted.with("failed to start");
        return TaskStatus {
            error: own,
            ..TaskStatus::new(TaskState::Failed, exit.at.into(), message)
        };
    }
    let error = if !exit.oom_killed {
        own
    } else if exit.reason == ExitReason::Signal(Signal::SIGKILL as i32) {
        out_of_memory(limits)
    } else {
        // The task outlived the process that was killed, and may have exited for another reason.
        format!("{own}, after one of its processes ran {}", out_of_memory(limits))
    };
    TaskStatus { exit_code: exit.shell_code(), ..failed(error, exit.at.into()) }
}

/// Builds the status of a service's task whose container somebody has stopped for good. It has neither
/// finished nor failed, so it counts as orphaned: its restart has no delay and uses no attempt.
pub(super) fn stopped_by_hand(exit: &Exit) -> TaskStatus {
    TaskStatus {
        error: reason(&exit.reason),
        ..TaskStatus::new(TaskState::Orphaned, exit.at.into(), TaskReason::Stopped.with("stopped"))
    }
}

/// Builds the status of a task that was stopped after failed health checks. Its exit code is
/// irrelevant.
pub(super) fn unhealthy(why: &str, exit: &Exit) -> TaskStatus {
    failed(why.to_owned(), exit.at.into())
}

/// Builds the status of a task that was stopped as desired. Its exit code is not a failure.
pub(super) fn shut_down(exit: &Exit) -> TaskStatus {
    let message = format!("stopped: {}", reason(&exit.reason));
    TaskStatus {
        exit_code: exit.shell_code(),
        ..TaskStatus::new(TaskState::Shutdown, exit.at.into(), message)
    }
}

/// Builds the status of a task whose process has exited while its container engine hangs.
pub(super) fn vanished(now: Timestamp) -> TaskStatus {
    TaskStatus {
        error: "its process has exited, and the container engine does not say why".to_owned(),
        ..TaskStatus::new(TaskState::Failed, now, "failed")
    }
}

/// Builds the status of a task that was cancelled before it started.
pub(super) fn never_started(now: Timestamp) -> TaskStatus {
    TaskStatus::new(TaskState::Shutdown, now, "stopped before it was started")
}

/// Builds the status of a task that was running when its node rebooted. This is not the task's
/// fault, so it counts as orphaned: its restart has no delay and uses no attempt.
pub(super) fn lost(at: Timestamp) -> TaskStatus {
    TaskStatus {
        state: TaskState::Orphaned,
        ..failed("lost in a reboot of its node".to_owned(), at)
    }
}

/// Builds the status of a prepared replacement that can no longer be started. It never ran, so its
/// update has not failed, and the cluster prepares another.
pub(super) fn lost_while_waiting(at: Timestamp) -> TaskStatus {
    let error =
        "lost before its start: its node rebooted, or its container was removed or started by hand";
    TaskStatus { state: TaskState::Orphaned, ..failed(error.to_owned(), at) }
}

/// Builds the status of a task that has ended with the one whose network it used. As after a reboot,
/// that is not its fault.
pub(super) fn lost_network(exit: &Exit) -> TaskStatus {
    let error = "the task whose network it used has ended".to_owned();
    TaskStatus { state: TaskState::Orphaned, ..failed(error, exit.at.into()) }
}

/// Builds the status of a task whose network cannot be configured.
pub(super) fn no_network(reason: &str, now: Timestamp) -> TaskStatus {
    failed(format!("network: {reason}"), now)
}

/// Builds the status of a task that failed to start, transiently or permanently.
pub(super) fn start_failed(failure: &JobFailure, view: &TaskView<'_>) -> TaskStatus {
    let mut status = failed(failure.error.clone(), view.now);
    status.reason = failure.reason;
    // A task can only be rejected before Starting: there is no such transition from Starting.
    if failure.permanent && view.reported <= TaskState::Preparing {
        status.state = TaskState::Rejected;
    }
    status
}

/// Builds the status of a task whose spec can never run on this node. `reported` is its last
/// reported state.
pub fn rejected(error: String, reported: TaskState, now: Timestamp) -> TaskStatus {
    let mut status = failed(error, now);
    if reported <= TaskState::Preparing {
        status.state = TaskState::Rejected;
    }
    status
}

fn failed(error: String, at: Timestamp) -> TaskStatus {
    TaskStatus { error, ..TaskStatus::new(TaskState::Failed, at, "failed") }
}

fn reason(reason: &ExitReason) -> String {
    match reason {
        ExitReason::Code(code) => format!("exit code {code}"),
        ExitReason::Signal(number) => match Signal::try_from(*number) {
            Ok(signal) => format!("killed by {}", signal.as_str()),
            Err(_) => format!("killed by signal {number}"),
        },
        ExitReason::NotStarted(text) | ExitReason::Lost(text) => text.clone(),
        ExitReason::Rebooted => "its node was restarted".to_owned(),
        ExitReason::Stopped => "its container was stopped by hand".to_owned(),
    }
}

fn out_of_memory(limits: &Resources) -> String {
    if limits.memory_bytes == 0 {
        "out of memory: the node has none left".to_owned()
    } else {
        format!("out of memory: limit {}", size(limits.memory_bytes))
    }
}

/// Formats a size in the largest binary unit without a fraction, as users write limits.
fn size(bytes: u64) -> String {
    let units = [("GiB", 30), ("MiB", 20), ("KiB", 10)];
    let whole = units.into_iter().find(|(_, shift)| bytes >> shift << shift == bytes && bytes > 0);
    match whole {
        Some((unit, shift)) => format!("{} {unit}", bytes >> shift),
        None => format!("{bytes} bytes"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::UNIX_EPOCH;

    fn exit(reason: ExitReason, oom_killed: bool) -> Exit {
        Exit { reason, oom_killed, at: UNIX_EPOCH }
    }

    fn limit(memory_bytes: u64) -> Resources {
        Resources { nano_cpus: 0, memory_bytes }
    }

    #[test]
    fn an_exit_is_described_in_the_error_message() {
        let cases = [
            (exit(ExitReason::Code(1), false), 0, "exit code 1", Some(1)),
            (exit(ExitReason::Signal(9), false), 0, "killed by SIGKILL", Some(137)),
            (exit(ExitReason::Signal(9), true), 64 << 20, "out of memory: limit 64 MiB", Some(137)),
            (
                exit(ExitReason::Code(3), true),
                16 << 20,
                "exit code 3, after one of its processes ran out of memory: limit 16 MiB",
                Some(3),
            ),
            (
                exit(ExitReason::NotStarted("command \"x\" not found".into()), false),
                0,
                "command \"x\" not found",
                None,
            ),
        ];
        for (exit, memory, error, code) in cases {
            let status = ended(&exit, &limit(memory));
            assert_eq!(status.state, TaskState::Failed);
            assert_eq!((status.error.as_str(), status.exit_code), (error, code));
        }
    }

    #[test]
    fn only_code_zero_is_complete() {
        let status = ended(&exit(ExitReason::Code(0), false), &limit(0));
        assert_eq!((status.state, status.exit_code), (TaskState::Complete, Some(0)));
        assert_eq!(status.error, "");
    }

    #[test]
    fn sizes_keep_their_exact_value() {
        let texts = [1 << 30, 1536 << 20, 3 << 10, 1000].map(size);
        assert_eq!(texts, ["1 GiB", "1536 MiB", "3 KiB", "1000 bytes"]);
    }
}
