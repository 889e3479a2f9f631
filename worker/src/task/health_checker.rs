//! Schedules and runs the health checks of this node's tasks, independently of each other.

use crate::task::DataGuard;
use crate::task::health::{HealthState, TaskHealth};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use tracing::debug;
use weft_proto::TaskId;
use weft_proto::object::Task;
use weft_proto::spec::{HealthCheck, LoopbackCheck, LoopbackCheckError};
use weft_runtime::{Runtime, check_loopback};

/// Interval at which the ports of starting tasks are read.
const PORT_POLL: Duration = Duration::from_millis(200);

/// Runs health checks of tasks. Dropping it cancels those that are running.
#[derive(Debug)]
pub struct HealthChecker {
    runtime: Arc<dyn Runtime>,
    guard: Option<Arc<dyn DataGuard>>,
    tasks: BTreeMap<TaskId, HealthState>,
    /// Of the tasks whose label replaces the command.
    by_label: BTreeMap<TaskId, Result<LoopbackCheck, LoopbackCheckError>>,
    running: JoinSet<Checked>,
    busy: BTreeSet<TaskId>,
    next_port_poll: Instant,
}

/// The outcome of one check.
#[derive(Debug)]
struct Checked {
    task: TaskId,
    took: Duration,
    result: Result<(), String>,
}

impl HealthChecker {
    /// Creates a checker without tasks. `guard` knows when tasks are paused.
    pub fn new(runtime: Arc<dyn Runtime>, guard: Option<Arc<dyn DataGuard>>) -> Self {
        HealthChecker {
            runtime,
            guard,
            tasks: BTreeMap::new(),
            by_label: BTreeMap::new(),
            running: JoinSet::new(),
            busy: BTreeSet::new(),
            next_port_poll: Instant::now(),
        }
    }

    /// Starts checking a task that runs since `started`. `healthy`: the cluster has already seen it
    /// healthy.
    pub fn watch(&mut self, task: &Task, check: &HealthCheck, started: Instant, healthy: bool) {
        self.tasks.entry(task.id).or_insert_with(|| {
            self.by_label.extend(task.spec.loopback_check().map(|it| (task.id, it)));
            HealthState::new(check.clone(), task.start_limit, started, healthy, Instant::now())
        });
    }

    /// Returns the health of a task with a health check.
    pub fn health(&self, task: TaskId) -> &TaskHealth {
        self.tasks.get(&task).map_or(&TaskHealth::Starting, HealthState::health)
    }

    /// Returns how long the services that depend on a task still have to wait.
    pub fn dependents_delay(&self, task: TaskId) -> Duration {
        let checks = self.tasks.get(&task);
        checks.map(|checks| checks.dependents_delay(Instant::now())).unwrap_or_default()
    }

    /// Removes the tasks for which `known` returns false.
    pub fn retain(&mut self, known: impl Fn(TaskId) -> bool) {
        self.tasks.retain(|task, _| known(*task));
        self.by_label.retain(|task, _| known(*task));
    }

    /// Runs due health checks, and returns when the health of a task has changed. Cancel-safe.
    pub async fn changed(&mut self) {
        loop {
            let next = self.begin_due();
            let due = async move {
                match next {
                    Some(at) => sleep_until(at).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                Some(done) = self.running.join_next(), if !self.running.is_empty() => {
                    // After a panic the task stays marked as busy, and is not checked again.
                    if done.is_ok_and(|checked| self.record_result(checked)) {
                        return;
                    }
                }
                () = due => {}
            }
        }
    }

    /// Looks at the ports of the tasks whose checks wait for one, and returns when to look again.
    fn poll_ports(&mut self, now: Instant) -> Option<Instant> {
        if self.next_port_poll <= now {
            self.next_port_poll = now + PORT_POLL;
            for (task, checks) in &mut self.tasks {
                if checks.awaits_port() && checks.due() > Some(now) {
                    checks.observe_ports(!self.runtime.open_ports(*task).is_empty(), now);
                }
            }
        }
        self.tasks.values().any(HealthState::awaits_port).then_some(self.next_port_poll)
    }

    /// Starts all due health checks, and returns the time of the next one.
    fn begin_due(&mut self) -> Option<Instant> {
        let now = Instant::now();
        let mut next = self.poll_ports(now);
        for (task, checks) in &self.tasks {
            let Some(due) = checks.due().filter(|_| !self.busy.contains(task)) else {
                continue;
            };
            if due > now {
                next = Some(next.map_or(due, |next| next.min(due)));
                continue;
            }
            self.busy.insert(*task);
            let (task, runtime) = (*task, Arc::clone(&self.runtime));
            let (command, timeout) = checks.next_check();
            let by_label = self.by_label.get(&task).cloned();
            let guard = self.guard.clone();
            self.running.spawn(async move {
                loop {
                    let begun = Instant::now();
                    let result = match &by_label {
                        None => runtime.check(task, &command, timeout).await,
                        Some(Ok(check)) => check_loopback(&*runtime, task, check, timeout).await,
                        Some(Err(error)) => Err(error.to_string()),
                    };
                    // A check that a pause has failed says nothing about the task.
                    match guard.as_ref().filter(|_| result.is_err()) {
                        Some(guard) if guard.was_paused(task, begun).await => {}
                        Some(_) | None => return Checked { task, took: begun.elapsed(), result },
                    }
                }
            });
        }
        next
    }

    fn record_result(&mut self, Checked { task, took, result }: Checked) -> bool {
        self.busy.remove(&task);
        if let Err(why) = &result {
            debug!(%task, why, "health check failed");
        }
        let checks = self.tasks.get_mut(&task);
        checks.is_some_and(|checks| checks.step(Instant::now(), took, result))
    }
}
