//! Finds out whether a service listens where its routes and published ports lead.

use crate::release::verdict::joiners::Joiners;
use weft_core::store::State;
use weft_deploy::replica::{LISTEN_DEADLINE, START_ALLOWANCE};
use weft_proto::object::{ReleaseStep, Service, StackRelease, Task, TaskPort};
use weft_proto::reason::TaskReason;
use weft_proto::spec::{FailureAction, Protocol};
use weft_proto::time::Timestamp;

/// A running task that cannot answer, while no other task of its service can. One is enough, since
/// some programs listen only in the replica that is their leader.
#[derive(Clone, Copy, Debug)]
pub(super) struct ClosedPort<'a> {
    pub(super) task: &'a Task,
    /// It ran before the step, which has given it other ports.
    has_new_ports: bool,
}

impl<'a> ClosedPort<'a> {
    pub(super) fn find(
        state: &State,
        release: &StackRelease,
        step: &ReleaseStep,
        service: &Service,
        tasks: &[&'a Task],
    ) -> Option<Self> {
        let may_fail = service.spec.update.failure_action != FailureAction::Continue;
        if !(step.has_acted() && may_fail && tasks.iter().any(|task| task.is_running())) {
            return None;
        }
        let old =
            step.before.as_ref().map(|spec| state.task_ports(service, spec)).unwrap_or_default();
        let needs_open_port = !service.spec.mode.is_job() && !release.force && !release.goes_back();
        let is_closed = |task: &Task| {
            task.fails_to_listen_for_routes()
                || misses_new_target(task, &old)
                || needs_open_port && task.listens_on_no_port()
        };
        let mut running = tasks.iter().copied().filter(|task| task.is_running());
        let task = running.next().filter(|task| is_closed(task) && running.all(is_closed))?;
        let sockets = |ports: &[TaskPort]| Vec::from_iter(ports.iter().map(TaskPort::socket));
        let has_new_ports = task.status.at < step.since
            && (task.start_limit.is_none() || sockets(&old) != sockets(&task.ports));
        Some(ClosedPort { task, has_new_ports })
    }

    /// Checks whether waiting any longer is pointless. A first version that listens nowhere may only
    /// be slow, and there is nothing to go back to, so it never fails by time.
    pub(super) fn is_final(&self, now: Timestamp, joiners: &Joiners<'_>) -> bool {
        let status = &self.task.status;
        if status.reason != Some(TaskReason::NotListening) || joiners.are_starting {
            return false;
        }
        // A joiner that has just started may yet open it.
        let has_new_ports = self.has_new_ports && joiners.last_start.is_none();
        let waited = now.since(joiners.last_start.map_or(status.at, |at| at.max(status.at)));
        let Some(limit) = self.task.start_limit else {
            return has_new_ports || waited > LISTEN_DEADLINE;
        };
        let is_up = status.listens_elsewhere || !status.listening.is_empty();
        // Its node has waited before it reported the task as running.
        let is_late = waited + START_ALLOWANCE > limit.time();
        has_new_ports || is_late && (is_up || limit.usual.is_some())
    }
}

/// Checks whether a published port has got a target on which the task does not listen.
fn misses_new_target(task: &Task, old: &[TaskPort]) -> bool {
    task.ports.iter().any(|port| {
        port.protocol == Protocol::Tcp
            && port.formerly(old, &task.ports).is_some_and(|it| it.target != port.target)
            && task.fails_to_listen_on(port.target)
    })
}
