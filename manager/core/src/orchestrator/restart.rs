//! Decides whether and when a task that exited is restarted: restart policy, backoff, number of
//! attempts. Attempts are counted in the slot's task records, so the count survives a leader
//! change.

use crate::orchestrator::slot_history::SlotHistory;
use std::time::Duration;
use weft_proto::object::Task;
use weft_proto::reason::TaskReason;
use weft_proto::spec::{RestartCondition, RestartPolicy};
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;

/// Pause before a replacement that was lost while it waited is made again. It keeps a node that
/// loses each of them from filling the log.
const PREPARE_AGAIN_AFTER: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Restart {
    Now,
    /// After its backoff.
    At(Timestamp),
    /// The policy forbids it.
    Never,
}

/// Applies its own restart policy to `ended`, the last task in `history`.
pub(super) fn decide(history: &SlotHistory, ended: &Task, now: Timestamp) -> Restart {
    decide_by(history, ended, &ended.spec.restart, now)
}

/// The same with the policy that its service sets, which differs for a scheduled job.
pub(super) fn decide_by(
    history: &SlotHistory,
    ended: &Task,
    policy: &RestartPolicy,
    now: Timestamp,
) -> Restart {
    match due(history, ended, policy) {
        None => Restart::Never,
        Some(_) if lost_with_node(ended) && !lost_while_waiting(ended) => Restart::Now,
        Some(due) if due <= now => Restart::Now,
        Some(due) => Restart::At(due),
    }
}

/// Returns true for a prepared replacement that was taken away before it could start, by a reboot
/// or by hand. It never ran, so the restart policy does not apply.
fn lost_while_waiting(ended: &Task) -> bool {
    ended.replaces.is_some()
        && matches!(ended.status.state, TaskState::Orphaned | TaskState::Shutdown)
}

fn wanted(ended: &Task) -> bool {
    match ended.spec.restart.condition {
        // The condition is about the program, which has not ended by itself.
        RestartCondition::None => ended.status.reason == Some(TaskReason::Stopped),
        RestartCondition::OnFailure => ended.status.state != TaskState::Complete,
        RestartCondition::Any => true,
    }
}

/// Returns true for a task that ended with its node. Delays and attempts are for programs that fail.
fn lost_with_node(ended: &Task) -> bool {
    ended.status.state == TaskState::Orphaned
}

fn attempts_used_up(history: &SlotHistory, ended: &Task, policy: &RestartPolicy) -> bool {
    !lost_with_node(ended)
        && policy.max_attempts > 0
        && attempts(history, ended, policy) >= policy.max_attempts
}

/// Counts earlier tasks of the slot that exited on their own: those of the same run of a job, which
/// an update does not prolong, and otherwise those with the same spec. The window ends with `ended`,
/// not now, so that the decision is stable.
fn attempts(history: &SlotHistory, ended: &Task, policy: &RestartPolicy) -> u32 {
    let is_job = ended.iteration > 0;
    let failed = history.tasks.iter().filter(|task| {
        task.id != ended.id
            && (is_job || task.spec == ended.spec)
            && task.iteration == ended.iteration
            && matches!(
                task.status.state,
                TaskState::Complete | TaskState::Failed | TaskState::Rejected
            )
            && (policy.window == Duration::ZERO
                || ended.status.at.since(task.status.at) <= policy.window)
    });
    u32::try_from(failed.count()).unwrap_or(u32::MAX)
}

/// Returns when the policy restarts the slot of `ended`; `None` if never.
pub(super) fn due(
    history: &SlotHistory,
    ended: &Task,
    policy: &RestartPolicy,
) -> Option<Timestamp> {
    if lost_while_waiting(ended) {
        return Some(ended.status.at.after(PREPARE_AGAIN_AFTER));
    }
    let again = wanted(ended) && !attempts_used_up(history, ended, policy);
    let delay = if lost_with_node(ended) { Duration::ZERO } else { policy.delay };
    again.then(|| ended.status.at.after(delay))
}

/// Describes the restart decision for `service ps`.
pub(super) fn describe(history: &SlotHistory, ended: &Task, policy: &RestartPolicy) -> String {
    if lost_while_waiting(ended) {
        return "is prepared again".to_owned();
    }
    if !wanted(ended) {
        return match policy.condition {
            RestartCondition::None => "not started again: its restart condition is none",
            RestartCondition::OnFailure | RestartCondition::Any => "done",
        }
        .to_owned();
    }
    if lost_with_node(ended) {
        return "starts again immediately".to_owned();
    }
    let max = policy.max_attempts;
    let used = attempts(history, ended, policy);
    match (max, used >= max) {
        (0, _) => format!("starts again {} after it exited", seconds(policy.delay)),
        (_, true) => format!("not started again: {used} of {max} attempts used"),
        (_, false) => format!(
            "starts again {} after it exited, attempt {} of {max}",
            seconds(policy.delay),
            used.saturating_add(1)
        ),
    }
}

/// `5 s`, `0.5 s`.
pub(super) fn seconds(span: Duration) -> String {
    match (span.as_secs(), span.subsec_millis()) {
        (whole, 0) => format!("{whole} s"),
        (whole, millis) => format!("{whole}.{millis:03} s"),
    }
}
