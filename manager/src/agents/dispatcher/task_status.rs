//! Turns task statuses that agents report into changes of the state. Pure.

use crate::agents::dispatcher::node_hello::shorten;
use std::collections::BTreeMap;
use std::time::Duration;
use weft_commands::viewers::without_arguments;
use weft_core::store::State;
use weft_proto::command::Change;
use weft_proto::object::{StartLimit, Task, TaskStatus};
use weft_proto::reason::TaskReason;
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, TaskId, window, wire};

/// Maximum length of a message and error of a status. They are replicated and kept with the task's
/// record.
const MAX_TEXT: usize = 1024;

/// Identifies a report by its sender and task.
pub(super) type ReportKey = (NodeId, TaskId);

/// A task status that is not in the state yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Report {
    /// Session that it was received on.
    pub(super) session: u64,
    pub(super) status: TaskStatus,
}

/// Validates a report; `None` if it is malformed. Texts are truncated, and times in the future
/// become now, so that a node can neither fill the log nor delay what waits for a time.
///
/// `sent`: the node's clock when it sent the report, if known. It corrects the times in the report
/// for clock skew.
pub(super) fn read(
    wire: wire::TaskReport,
    sent: Option<Timestamp>,
    now: Timestamp,
) -> Option<(TaskId, TaskStatus)> {
    let task = wire.task_id.parse().ok()?;
    let mut status = TaskStatus::try_from(wire.status?).ok()?;
    shorten(&mut status.message, MAX_TEXT);
    shorten(&mut status.error, MAX_TEXT);
    status.at = match sent {
        Some(sent) => now.before(sent.since(status.at)),
        None => status.at.min(now),
    };
    Some((task, status))
}

/// Reports, classified by outcome.
#[derive(Debug, Default)]
pub(super) struct Plan {
    /// Changes for reports that advance their task.
    pub(super) changes: BTreeMap<ReportKey, Change>,
    /// Reports of tasks on other nodes. Tasks never move, so these stay invalid.
    pub(super) foreign: Vec<ReportKey>,
    /// Reports of tasks that the state does not have, or not on any node. A newer state may.
    pub(super) unknown: Vec<ReportKey>,
}

/// Sorts reports by a state. Drops those that change nothing.
pub(super) fn plan(view: &State, reports: &BTreeMap<ReportKey, Report>) -> Plan {
    let mut plan = Plan::default();
    for (key @ (node, task), report) in reports {
        let Some((task, on)) = view.task(*task).and_then(|task| Some((task, task.node?))) else {
            plan.unknown.push(*key);
            continue;
        };
        let storable = window::storable_status(report.status.clone(), view.is_finalized());
        let reported = without_arguments(&task.spec, with_stop_reason(task, &storable));
        if on != *node {
            plan.foreign.push(*key);
        } else if let Some(status) =
            updated_status(&task.status, &reported).or_else(|| updated_running(task, &storable))
        {
            let startup = startup(task, &report.status);
            let mut task = Task::clone(task);
            // A restarted agent no longer knows the port.
            let image_port = task.status.image_port.or(status.image_port);
            // The container may be gone by the time that the task's end is reported.
            let container = status.container.clone().or(task.status.container.take());
            // Successors are held to the ports that it had open while it ran.
            let listening = match status.state == TaskState::Running {
                true => status.listening.clone(),
                false => std::mem::take(&mut task.status.listening),
            };
            let listens_elsewhere = status.listens_elsewhere && task.start_limit.is_some();
            task.status = TaskStatus {
                image_port,
                container,
                listening,
                startup,
                listens_elsewhere,
                ..status
            };
            plan.changes.insert(*key, Change::update(task));
        }
    }
    plan
}

/// Returns how long a task has taken to become ready. One that has opened none of its ports runs
/// before it is ready, so its start lasts until it opens one.
fn startup(task: &Task, reported: &TaskStatus) -> Option<Duration> {
    let known = &task.status;
    if task.start_limit.is_none() || reported.state != TaskState::Running {
        return known.startup;
    }
    let waited = reported.at.since(known.at);
    let is_first_port = task.listens_on_no_port() && !reported.listening.is_empty();
    let startup = if known.state < TaskState::Starting {
        Duration::ZERO
    } else if known.state == TaskState::Starting {
        waited
    } else if known.state == TaskState::Running && is_first_port {
        known.startup.unwrap_or_default() + waited
    } else {
        return known.startup;
    };
    Some(startup.min(StartLimit::MAX_USUAL))
}

/// Keeps the message of a task that is to stop: it says why, which its node does not know.
fn with_stop_reason(task: &Task, reported: &TaskStatus) -> TaskStatus {
    let mut status = reported.clone();
    if task.desired == DesiredState::Running {
        return status;
    }
    let why = &task.status.message;
    if status.state == TaskState::Shutdown {
        status.set_message(format!("{why}; {}", reported.message));
    } else if !status.state.is_terminal() {
        status.set_message(why.as_str());
    }
    status
}

/// Returns the status after a report on the ports or the hold of a task that stays in the state running.
fn updated_running(task: &Task, reported: &TaskStatus) -> Option<TaskStatus> {
    // A hold counts from its stop, and requests that failed during it say nothing about the next run.
    let stops_or_starts = task.status.is_held() != reported.is_held();
    (task.is_wanted() && reported.updates_running(&task.status)).then(|| TaskStatus {
        at: if stops_or_starts { reported.at } else { task.status.at },
        dependents_delay: task.status.dependents_delay,
        ..reported.clone()
    })
}

/// Returns the status after a report; `None` if nothing changed. A task that is not running yet may
/// update its message without changing its state, and so may one whose process has exited.
fn updated_status(known: &TaskStatus, reported: &TaskStatus) -> Option<TaskStatus> {
    if known.state.agent_may_report(reported.state) {
        return Some(reported.clone());
    }
    let waits = (TaskState::Accepted..TaskState::Running).contains(&known.state)
        || reported.reason == Some(TaskReason::ExitUnreported);
    let remark = known.state == reported.state && known.message != reported.message;
    (waits && remark && reported.at >= known.at)
        .then(|| TaskStatus { at: known.at, ..reported.clone() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::fixture::{self, TaskFixture};
    use weft_proto::object::{Cluster, PortSource, TaskPort};
    use weft_proto::spec::Protocol;

    #[test]
    fn a_hold_and_its_end_are_recorded_once_all_managers_know_them() {
        let node = fixture::node(1);
        let task = fixture::task(1, &fixture::service(1, 1)).on(&node).state(TaskState::Running);
        let running = TaskStatus::new(TaskState::Running, Timestamp::default(), "running");
        let held = |until: &str| {
            TaskStatus::new(TaskState::Running, running.at, TaskReason::Stopped.with(until))
        };
        let is_recorded = |cluster: Cluster, known: &TaskStatus, status: &TaskStatus| {
            let known = Task { status: known.clone(), ..task.clone() };
            let view =
                weft_core::fixture::state(vec![cluster.into(), node.clone().into(), known.into()]);
            let report = Report { session: 1, status: status.clone() };
            !plan(&view, &BTreeMap::from([((node.id, task.id), report)])).changes.is_empty()
        };
        assert!(is_recorded(fixture::cluster(), &running, &held("until noon")));
        assert!(is_recorded(fixture::cluster(), &held("until noon"), &held("until one")));
        assert!(!is_recorded(fixture::cluster(), &held("until one"), &held("until one")));
        assert!(is_recorded(fixture::cluster(), &held("until one"), &running));
        assert!(!is_recorded(fixture::oldest_cluster(), &running, &held("until noon")));
    }

    #[test]
    fn a_task_runs_anew_from_the_end_of_its_hold() {
        let mut task = fixture::task(1, &fixture::service(1, 1)).state(TaskState::Running).at(1);
        task.status.set_message(TaskReason::Stopped.with("until noon"));
        let running = TaskStatus::new(TaskState::Running, Timestamp::from_millis(9), "running");
        assert_eq!(updated_running(&task, &running).unwrap().at, running.at);
    }

    #[test]
    fn each_hold_has_the_age_of_its_stop_also_when_it_is_extended() {
        let mut task = fixture::task(1, &fixture::service(1, 1)).state(TaskState::Running).at(1);
        let reports =
            [(Some("noon"), 5, 5), (Some("one"), 6, 5), (None, 7, 7), (Some("two"), 8, 8)];
        for (until, at, since) in reports {
            let mut status =
                TaskStatus::new(TaskState::Running, Timestamp::from_millis(at), "running");
            if let Some(until) = until {
                status.set_message(TaskReason::Stopped.with(until));
            }
            task.status = updated_running(&task, &status).unwrap();
            assert_eq!(task.status.at, Timestamp::from_millis(since));
        }
    }

    #[test]
    fn a_start_lasts_until_the_first_port_is_open() {
        let service = fixture::service(1, 1);
        let mut task = Task::new(TaskId::FIRST, service.id, service.spec.name, service.spec.task);
        let source = PortSource::Published(Some(8080));
        task.ports =
            vec![TaskPort { protocol: Protocol::Tcp, target: 80, source, required: false }];
        task.start_limit = Some(StartLimit::default());
        task.status.state = TaskState::Starting;
        for (second, state, listens, expected) in [
            (30, TaskState::Running, false, 30),
            (400, TaskState::Running, true, 400),
            (900, TaskState::Running, true, 400),
            (999, TaskState::Shutdown, true, 400),
        ] {
            let mut reported = TaskStatus::new(state, Timestamp::from_millis(second * 1_000), "");
            reported.listening.extend(listens.then_some((Protocol::Tcp, 80)));
            task.status = TaskStatus { startup: startup(&task, &reported), ..reported };
            assert_eq!(task.status.startup, Some(Duration::from_secs(expected)), "at {second} s");
        }
    }
}
