//! Formats tasks.

use crate::render::table::capitalize;
use crate::render::{table, time};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use weft_proto::object::{Node, NodeState, Task};
use weft_proto::reason::TaskReason;
use weft_proto::spec::ImageRef;
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, TaskId, wire};

/// Task in a list. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct TaskRow {
    pub(crate) id: TaskId,
    /// `web.1`.
    pub(crate) name: String,
    pub(crate) service: String,
    pub(crate) slot: u32,
    /// Container image, as specified; absent for host processes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) image: Option<ImageRef>,
    /// Null if it is not assigned yet.
    pub(crate) node_id: Option<NodeId>,
    /// Host name of the node; its ID after its removal.
    pub(crate) node: Option<String>,
    pub(crate) desired_state: DesiredState,
    pub(crate) state: TaskState,
    /// Time of the last state change, in milliseconds of Unix time.
    pub(crate) since: Timestamp,
    /// Activity, or the reason why it is pending.
    pub(crate) message: String,
    /// Error, if it failed.
    pub(crate) error: String,
    pub(crate) exit_code: Option<i32>,
    /// One address per network.
    pub(crate) addresses: Vec<String>,
    /// Ports published in host mode: `8080->80/tcp`.
    pub(crate) host_ports: Vec<String>,
    /// End of the wait that the message describes, in milliseconds of Unix time; null if there is
    /// none, or it is unknown.
    pub(crate) waits_until: Option<Timestamp>,
    /// The message says more than that the task runs.
    #[serde(skip)]
    pub(crate) is_notable: bool,
    /// Somebody has stopped its container, which no state of a task says.
    #[serde(skip)]
    pub(crate) is_stopped: bool,
    /// The message is a reason for waiting.
    #[serde(skip)]
    pub(crate) waits: bool,
    /// Replaced by a newer task in its slot.
    #[serde(skip)]
    pub(crate) past: bool,
    /// Show IDs in full.
    #[serde(skip)]
    pub(crate) whole: bool,
}

/// Host names by node ID.
pub(crate) type NodeNames = BTreeMap<NodeId, String>;

/// Collects the host names of nodes.
pub(crate) fn names(nodes: &[Node]) -> NodeNames {
    nodes.iter().map(|node| (node.id, node.description.hostname.clone())).collect()
}

/// Converts tasks to rows, by service and slot, newest first within a slot.
pub(crate) fn rows(tasks: &[Task], nodes: &NodeNames) -> Vec<TaskRow> {
    let mut tasks: Vec<&Task> = tasks.iter().collect();
    tasks.sort_by(|a, b| {
        let place = |task: &Task| (task.service_name.clone(), task.service, task.slot);
        let newest = (b.is_wanted(), b.meta.created_at).cmp(&(a.is_wanted(), a.meta.created_at));
        place(a).cmp(&place(b)).then(newest).then(a.id.cmp(&b.id))
    });
    let mut before = None;
    let mut rows = Vec::with_capacity(tasks.len());
    for task in tasks {
        let place = Some((task.service, task.slot));
        rows.push(row(task, nodes, before == place));
        before = place;
    }
    rows
}

fn row(task: &Task, nodes: &NodeNames, past: bool) -> TaskRow {
    let name = |id: NodeId| nodes.get(&id).cloned().unwrap_or_else(|| id.to_string());
    TaskRow {
        id: task.id,
        name: task.name(),
        service: task.service_name.to_string(),
        slot: task.slot,
        image: task.spec.image.as_ref().map(|image| image.reference.clone()),
        node_id: task.node,
        node: task.node.map(name),
        desired_state: task.desired,
        state: task.status.state,
        since: task.status.at,
        message: task.status.message.clone(),
        error: task.status.error.clone(),
        exit_code: task.status.exit_code,
        addresses: task.addresses.values().map(ToString::to_string).collect(),
        host_ports: task.spec.host_ports.iter().map(ToString::to_string).collect(),
        waits_until: None,
        is_notable: task.status.reason == Some(TaskReason::NotListening)
            || task.status.is_held()
            || task.network_task.is_some(),
        is_stopped: task.status.reason == Some(TaskReason::Stopped)
            && task.status.state >= TaskState::Running,
        waits: false,
        past,
        whole: false,
    }
}

/// Adds the end time of each wait to the rows.
pub(crate) fn wait(rows: &mut [TaskRow], waits: &[wire::TaskWait]) {
    for row in rows {
        if let Some(wait) = waits.iter().find(|wait| wait.task_id == row.id.as_str()) {
            row.waits = true;
            let until = Some(wait.until_ms).filter(|ms| *ms != 0);
            row.waits_until = until.map(Timestamp::from_millis);
        }
    }
}

/// Marks the tasks on nodes that are down, whose states are only the last known ones.
pub(crate) fn mark_lost(rows: &mut [TaskRow], nodes: &[Node]) {
    let down = |node: &&Node| node.status.state == NodeState::Down;
    let down: BTreeSet<NodeId> = nodes.iter().filter(down).map(|node| node.id).collect();
    for row in rows {
        let lost = row.node_id.is_some_and(|id| down.contains(&id));
        if lost && row.state == TaskState::Running && row.desired_state == DesiredState::Running {
            row.message = "its node is down".to_owned();
            row.waits = true;
        }
    }
}

const HEADER: [&str; 6] = ["ID", "NAME", "NODE", "DESIRED STATE", "CURRENT STATE", "MESSAGE"];

/// Formats the table at time `now`.
pub(crate) fn table(rows: &[TaskRow], now: Timestamp) -> String {
    let ports = rows.iter().any(|row| !row.host_ports.is_empty());
    let line = |row: &TaskRow| {
        [
            table::id(row.id.as_str(), row.whole),
            format!("{}{}", if row.past { " \\_ " } else { "" }, row.name),
            node(row),
            capitalize(&row.desired_state.to_string()),
            format!("{} {}", current_state(row), time::ago(now, row.since)),
            remark(row, now),
        ]
    };
    if !ports {
        return table::table(HEADER, rows.iter().map(line));
    }
    // Add the column only when needed, to keep the table narrow.
    let [id, name, node, desired, state, message] = HEADER;
    let header = [id, name, node, desired, state, "HOST PORTS", message];
    let line = |row: &TaskRow| {
        let [id, name, node, desired, state, message] = line(row);
        [id, name, node, desired, state, row.host_ports.join(", "), message]
    };
    table::table(header, rows.iter().map(line))
}

fn current_state(row: &TaskRow) -> String {
    if row.is_stopped { "Stopped".to_owned() } else { capitalize(&row.state.to_string()) }
}

/// Formats the node: its host name, or its ID after its removal.
fn node(row: &TaskRow) -> String {
    match (&row.node, row.node_id) {
        (Some(name), Some(id)) if name == id.as_str() => table::id(name, row.whole),
        (Some(name), _) => name.clone(),
        (None, _) => "-".to_owned(),
    }
}

/// Formats the message column: the error, the reason for waiting or stopping, and what happens to
/// the slot. Empty for a running task without a warning.
fn remark(row: &TaskRow, now: Timestamp) -> String {
    // The exit code of a task that was stopped is expected.
    let stopped = row.state == TaskState::Shutdown;
    let code = row.exit_code.filter(|code| *code != 0 && !stopped);
    let error = match (row.error.as_str(), code) {
        ("", Some(code)) => format!("exit code {code}"),
        (error, _) => error.to_owned(),
    };
    let messages = row.desired_state > DesiredState::Running;
    let says = if row.state.is_terminal() {
        if messages { stopped } else { !row.past }
    } else {
        messages || row.is_notable || row.waits || row.state < TaskState::Running
    };
    let left = row.waits_until.map(|until| until.since(now).as_secs());
    let message = match left.filter(|seconds| *seconds > 0) {
        Some(seconds) => {
            let left = time::span(Duration::from_secs(seconds));
            format!("{} (in {left})", row.message)
        }
        None => row.message.clone(),
    };
    match (error.as_str(), message.as_str()) {
        (_, "") => error,
        ("", message) if says => message.to_owned(),
        (_, message) if says && row.state.is_terminal() => format!("{error}; {message}"),
        (_, _) => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::fixture::web::{service, task};

    #[test]
    fn a_container_that_somebody_has_stopped_is_shown_as_stopped() {
        let shown = |state, reason| {
            let mut task = task(&service(1), 1, 1, state);
            task.status.reason = reason;
            let now = task.status.at;
            table(&rows(&[task], &NodeNames::new()), now)
        };
        for state in [TaskState::Running, TaskState::Orphaned] {
            let text = shown(state, Some(TaskReason::Stopped));
            assert!(text.contains("Stopped") && !text.contains("Orphaned"), "{text}");
        }
        assert!(shown(TaskState::Orphaned, None).contains("Orphaned"));
    }
}
