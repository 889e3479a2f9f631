//! Task rows, with the reason why a task is not running.

use crate::row::{Health, START_TIMEOUT};
use crate::task_list::ListedTask;
use serde::Serialize;
use weft_proto::reason::TaskReason;
use weft_proto::task_state::{DesiredState, TASK_STATES, TaskState};
use weft_proto::time::Timestamp;
use weft_proto::wire;

/// A task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TaskRow {
    /// Task ID.
    pub id: String,
    /// Task name, as in `web.1`.
    pub name: String,
    /// ID of its service.
    pub service: String,
    /// ID of its node; empty until it has one.
    pub node: String,
    /// Overall health.
    pub health: Health,
    /// Observed state.
    pub state: TaskState,
    /// Time of the last change of state, in milliseconds of Unix time.
    pub since: i64,
    /// Status message: why it is not running, or a warning; empty if it is healthy.
    pub says: String,
    /// Its desired state is running, and it has not been replaced.
    pub wanted: bool,
    /// It runs an older spec than its service has.
    pub outdated: bool,
    /// Its address on each network.
    pub addresses: Vec<Address>,
}

/// Address of a task on one network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Address {
    /// ID of the network.
    pub network: String,
    /// IPv4 address.
    pub addr: String,
}

/// Information about a task from the other lists.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TaskContext<'a> {
    /// Current spec of its service; `None` if the service was removed.
    pub(crate) spec: Option<&'a wire::TaskSpec>,
    /// Its node is down.
    pub(crate) is_lost: bool,
    /// Another task has its slot.
    pub(crate) is_replaced: bool,
}

impl TaskRow {
    /// Builds the row of a task.
    pub(crate) fn new(task: &ListedTask, context: TaskContext<'_>, now: Timestamp) -> Self {
        let status = task.status.clone().unwrap_or_default();
        let state = state(status.state);
        let is_over = context.is_replaced && state.is_terminal();
        let wanted = task.desired_state == DesiredState::Running.number() && !is_over;
        let says = says(&status, state, wanted);
        let age = now.since(Timestamp::from_millis(status.at_ms));
        let warning = status.task_reason() == Some(TaskReason::NotListening);
        let health = match (state.is_terminal(), wanted) {
            (true, false) => Health::Past,
            (true, true) if state == TaskState::Complete => Health::Past,
            (true, true) => Health::Bad,
            (false, false) => Health::Working,
            (false, true) if context.is_lost || warning || !status.error.is_empty() => Health::Bad,
            (false, true) if state == TaskState::Running => Health::Good,
            (false, true) if age > START_TIMEOUT && !says.is_empty() => Health::Bad,
            (false, true) => Health::Working,
        };

        TaskRow {
            id: task.id.clone(),
            name: format!("{}.{}", task.service_name, task.slot),
            service: task.service_id.clone(),
            node: task.node_id.clone(),
            health,
            state,
            since: status.at_ms,
            says,
            wanted,
            outdated: context.spec.is_some() && task.spec.as_deref() != context.spec,
            addresses: task.addresses.clone(),
        }
    }

    /// Reports whether it counts toward the desired tasks of its service.
    pub fn is_current(&self) -> bool {
        self.wanted && !self.state.is_terminal()
    }
}

/// Converts a state number. An unknown one, from a newer manager, maps to the preceding known
/// state.
fn state(number: u32) -> TaskState {
    TASK_STATES
        .iter()
        .rev()
        .find(|state| state.number() <= number)
        .copied()
        .unwrap_or(TaskState::New)
}

fn says(status: &wire::TaskStatus, state: TaskState, wanted: bool) -> String {
    // A task that was stopped is expected to have a non-zero exit code.
    let code = status.exit_code.filter(|code| *code != 0 && state != TaskState::Shutdown);
    let error = match (status.error.as_str(), code) {
        ("", Some(code)) => format!("exit code {code}"),
        (error, _) => error.to_owned(),
    };
    let message = TaskState::Running.strip_from(&status.message).trim_start_matches("though ");
    // The message of an old task describes its slot, not the task.
    let message = if state.is_terminal() && !wanted { "" } else { message };
    match (error.as_str(), message) {
        (_, "") => error,
        ("", message) => message.to_owned(),
        (error, message) => format!("{error}; {message}"),
    }
}
