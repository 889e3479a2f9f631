//! Describes tasks, with the reason why one does not run.

use crate::row::{Health, PATIENCE};
use serde::Serialize;
use weft_proto::task_state::{DesiredState, TASK_STATES, TaskState};
use weft_proto::time::Timestamp;
use weft_proto::wire;

/// A task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TaskRow {
    /// Its ID.
    pub id: String,
    /// Its name, as in `web.1`.
    pub name: String,
    /// ID of its service.
    pub service: String,
    /// ID of its node; empty until it has one.
    pub node: String,
    /// How it is.
    pub health: Health,
    /// Its state.
    pub state: TaskState,
    /// Time of the last change of state, in milliseconds of Unix time.
    pub since: i64,
    /// Why it does not run, or what is odd about it; empty if it is as it should be.
    pub says: String,
    /// The cluster wants it to run, and has nothing else in its place.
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

/// Message of a task that is as it should be; what is odd follows after a comma.
const RUNS: &str = "running";

/// What the other lists say about a task.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Surroundings<'a> {
    /// Spec of its service now; `None` if the service was removed.
    pub(crate) spec: Option<&'a wire::TaskSpec>,
    /// Its node is down.
    pub(crate) is_lost: bool,
    /// Another task has its slot.
    pub(crate) is_replaced: bool,
}

impl TaskRow {
    /// Describes a task.
    pub(crate) fn new(task: &wire::Task, around: Surroundings<'_>, now: Timestamp) -> Self {
        let status = task.status.clone().unwrap_or_default();
        let state = state(status.state);
        let is_over = around.is_replaced && state.is_terminal();
        let wanted = task.desired_state == DesiredState::Running.number() && !is_over;
        let says = says(&status, state, wanted);
        let age = now.since(Timestamp::from_millis(status.at_ms));
        let odd = status.message.starts_with("running, ");
        let health = match (state.is_terminal(), wanted) {
            (true, false) => Health::Past,
            (true, true) if state == TaskState::Complete => Health::Past,
            (true, true) => Health::Bad,
            (false, false) => Health::Working,
            (false, true) if around.is_lost || odd || !status.error.is_empty() => Health::Bad,
            (false, true) if state == TaskState::Running => Health::Good,
            (false, true) if age > PATIENCE && !says.is_empty() => Health::Bad,
            (false, true) => Health::Working,
        };
        let addresses = task.addresses.iter().map(|address| Address {
            network: address.network_id.clone(),
            addr: address.addr.clone(),
        });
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
            outdated: around.spec.is_some() && task.spec.as_ref() != around.spec,
            addresses: addresses.collect(),
        }
    }

    /// Counts as one of the tasks that its service should have.
    pub fn is_current(&self) -> bool {
        self.wanted && !self.state.is_terminal()
    }
}

/// Reads a state. One that a newer manager has counts as the known one before it.
fn state(number: u32) -> TaskState {
    TASK_STATES
        .iter()
        .rev()
        .find(|state| state.number() <= number)
        .copied()
        .unwrap_or(TaskState::New)
}

fn says(status: &wire::TaskStatus, state: TaskState, wanted: bool) -> String {
    // The exit code of a task that was stopped is expected.
    let code = status.exit_code.filter(|code| *code != 0 && state != TaskState::Shutdown);
    let error = match (status.error.as_str(), code) {
        ("", Some(code)) => format!("exit code {code}"),
        (error, _) => error.to_owned(),
    };
    let message = match status.message.strip_prefix(RUNS) {
        Some("") => "",
        Some(odd) if state == TaskState::Running => odd.trim_start_matches(", "),
        Some(_) | None => &status.message,
    };
    // What happens next to the slot of an old task is not its own story.
    let message = if state.is_terminal() && !wanted { "" } else { message };
    match (error.as_str(), message) {
        (_, "") => error,
        ("", message) => message.to_owned(),
        (error, message) => format!("{error}; {message}"),
    }
}
