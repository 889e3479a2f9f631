//! Imitates the agents. A task does what its command says: after a version come `missing`, `refused`,
//! `locked` if it crashes before it is ready, `early` if it is healthy sooner than under Docker, or
//! the seconds after which it exits and its exit code. It opens its ports, unless it is `deaf`, or listens
//! `elsewhere`, or only `on-80`. One that is `slow` takes 400 s to become ready.

use super::World;
use super::invariants::is_up;
use std::time::Duration;
use weft_core::fixture::TaskFixture;
use weft_proto::command::Change;
use weft_proto::object::{PortSource, Task, TaskPort};
use weft_proto::reason::TaskReason;
use weft_proto::spec::Protocol;
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;

/// Command of tasks that no node can prepare.
pub(crate) const MISSING: &str = "missing";

/// Command of tasks that are prepared, and that the engine then refuses to start.
pub(crate) const REFUSED: &str = "refused";

const SLOW_START: Duration = Duration::from_secs(400);

pub(super) fn says(task: &Task, word: &str) -> bool {
    task.spec.command.iter().any(|it| it == word)
}

/// Returns the lifetime and the exit code of a task that ends on its own.
fn exit(task: &Task) -> Option<(Duration, i32)> {
    let [_, seconds, code] = task.spec.command.as_slice() else { return None };
    Some((Duration::from_secs(seconds.parse().ok()?), code.parse().ok()?))
}

/// Returns the state of a task after one step of its agent; `None` if no agent has it.
pub(super) fn next_state(task: &Task, now: Timestamp) -> Option<TaskState> {
    let state = task.status.state;
    if state < TaskState::Assigned || state.is_terminal() {
        return None;
    }
    let is_slow = state == TaskState::Starting
        && says(task, "slow")
        && now.since(task.status.at) < SLOW_START;
    Some(if task.desired > DesiredState::Running {
        TaskState::Shutdown
    } else if says(task, MISSING) {
        TaskState::Rejected
    } else if state == TaskState::Assigned || task.replaces.is_some() || is_slow {
        TaskState::Starting
    } else if says(task, REFUSED) || says(task, "locked") {
        TaskState::Failed
    } else if let Some((life, code)) = exit(task)
        && state == TaskState::Running
        && now.since(task.status.at) >= life
    {
        if code == 0 { TaskState::Complete } else { TaskState::Failed }
    } else {
        TaskState::Running
    })
}

/// Returns an agent's report that a task has reached a state.
pub(crate) fn report(task: &Task, state: TaskState, now: Timestamp) -> Change {
    let waited = now.since(task.status.at);
    let mut task = task.clone().state(state).at(now.as_millis());
    if state == TaskState::Running && task.start_limit.is_some() {
        task.status.reason = None;
        task.status.startup = Some(waited);
        look_at_ports(&mut task);
    }
    if matches!(state, TaskState::Complete | TaskState::Failed) {
        task.status.exit_code =
            exit(&task).map(|(_, code)| code).or(says(&task, "locked").then_some(1));
    }
    if state == TaskState::Failed && says(&task, REFUSED) {
        task.status.set_message(TaskReason::NotStarted.with("failed to start"));
    }
    if says(&task, "listens") && state >= TaskState::Running {
        task.status.listening = [(Protocol::Tcp, 8000)].into();
    }
    if says(&task, "early") {
        task.status.dependents_delay = Duration::from_secs(30);
    }
    Change::update(task)
}

fn look_at_ports(task: &mut Task) {
    let is_open = |(_, port): &(Protocol, u16)| {
        !says(task, "deaf") && !says(task, "elsewhere") && (*port == 80 || !says(task, "on-80"))
    };
    let asked = task.ports.iter().filter(|port| port.source != PortSource::Inherited);
    task.status.listening = asked.map(TaskPort::socket).filter(is_open).collect();
    if task.listens_on_no_port() {
        task.status.set_message(TaskReason::NotListening.with("running, though nothing listens"));
        task.status.listens_elsewhere = !says(task, "deaf");
    }
}

/// Returns the report of a task that stays in its state: it is overdue, or has got other ports.
fn remark(task: &Task, now: Timestamp) -> Option<Change> {
    let limit = task.start_limit.filter(|_| task.is_wanted() && task.replaces.is_none())?;
    let mut new = task.clone();
    if task.status.state == TaskState::Starting && now.since(task.status.at) >= limit.time() {
        new.status.set_message(TaskReason::Overdue.with("its health check has not passed"));
    } else if task.is_running() && task.takes_requests() && !says(task, "listens") {
        look_at_ports(&mut new);
    }
    (new != *task).then(|| Change::update(new))
}

impl World {
    /// Takes the selected tasks one step further, on nodes without disks. Returns true if any changed.
    pub(crate) fn run_agents(&mut self, selected: impl Fn(&Task) -> bool) -> bool {
        let (view, mut reports) = (self.view(), Vec::new());
        for task in view.tasks().filter(|task| is_up(&view, task) && selected(task)) {
            let Some(next) = next_state(task, self.now()).filter(|it| *it != task.status.state)
            else {
                reports.extend(remark(task, self.now()));
                continue;
            };
            if task.service_name.as_str() == "migrate" && next != TaskState::Starting {
                self.migrations.push(format!("{} {next}", task.spec.command[0]));
            }
            reports.push(report(task, next, self.now()));
        }
        self.write(reports)
    }
}
