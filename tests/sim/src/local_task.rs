//! Simulates the runtime of one task, and drives it with the real agent's state machine.

use crate::rng::SimRng;
use std::path::PathBuf;
use std::time::UNIX_EPOCH;
use tokio::time::Instant;
use weft_proto::object::{Task, TaskStatus};
use weft_proto::task_state::DesiredState;
use weft_proto::time::Timestamp;
use weft_runtime::{Exit, ExitReason, TaskObservation};
use weft_worker::reconciler::DRAIN_TIMEOUT;
use weft_worker::task::{TaskHealth, TaskStep, TaskView, next_step};

/// A task on a simulated machine.
#[derive(Clone, Debug)]
pub(crate) struct LocalTask {
    pub(crate) task: Task,
    /// The last status that the agent reported, or that the cluster knows.
    pub(crate) status: TaskStatus,
    /// What the runtime has.
    seen: Option<TaskObservation>,
    stopping_since: Option<Instant>,
    /// When the runtime has finished its last operation.
    pub(crate) next: Instant,
}

impl LocalTask {
    pub(crate) fn new(task: Task, next: Instant) -> LocalTask {
        LocalTask { status: task.status.clone(), task, seen: None, stopping_since: None, next }
    }

    /// Takes a newer assignment. Returns true if that lacks the agent's last report.
    pub(crate) fn assign(&mut self, task: Task, next: Instant) -> bool {
        let stops = task.desired > DesiredState::Running;
        self.stopping_since = stops.then(|| self.stopping_since.unwrap_or_else(Instant::now));
        self.next = self.next.min(next);
        if task.status.state > self.status.state {
            self.status = task.status.clone();
        }
        self.task = task;
        self.status.state > self.task.status.state
    }

    /// Checks whether its process runs, whatever has been reported.
    pub(crate) fn runs(&self) -> bool {
        matches!(self.seen, Some(TaskObservation::Running { .. }))
    }

    /// Checks whether anything can still happen to it.
    pub(crate) fn is_active(&self) -> bool {
        !self.status.state.is_terminal() || self.runs()
    }

    pub(crate) fn lose_in_reboot(&mut self) {
        self.seen = None;
    }

    pub(crate) fn crash(&mut self) {
        if self.seen.is_some() {
            self.exit(1);
        }
    }

    fn exit(&mut self, code: i32) {
        let exit = Exit { reason: ExitReason::Code(code), oom_killed: false, at: UNIX_EPOCH };
        self.seen = Some(TaskObservation::Exited(exit));
    }

    /// Takes one step. Returns true if there is a new status to report.
    pub(crate) fn step(&mut self, can_start: bool, rng: &SimRng) -> bool {
        let step = next_step(&TaskView {
            task: &self.task,
            reported: self.status.state,
            netns: Some(&Ok(PathBuf::new())),
            drain_timed_out: self.stopping_since.is_some_and(|at| at.elapsed() >= DRAIN_TIMEOUT),
            network_timed_out: false,
            seen: self.seen.as_ref(),
            health: &TaskHealth::Unchecked,
            ports_reported: true,
            busy: false,
            pulls: false,
            abandoned: false,
            vanished: false,
            exit_reported: false,
            failure: None,
            now: Timestamp::default(),
        });
        let mut pause = rng.millis(1, 40);
        match step {
            TaskStep::Report(status) => {
                (self.status, self.next) = (status, Instant::now() + pause);
                return true;
            }
            TaskStep::Prepare(_) if can_start => self.seen = Some(TaskObservation::Prepared),
            TaskStep::Start(_) if can_start => {
                self.seen = Some(TaskObservation::Running { pid: 1, started_at: UNIX_EPOCH });
            }
            TaskStep::Stop => self.exit(0),
            TaskStep::Wait | TaskStep::Prepare(_) | TaskStep::Start(_) => {
                pause = rng.millis(300, 3000)
            }
        }
        self.next = Instant::now() + pause;
        false
    }
}
