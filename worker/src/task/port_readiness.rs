//! Checks the readiness of tasks without a health check: whether they listen on their published
//! ports.
//!
//! A program takes a moment after starting to accept connections, and clients that are sent to it
//! earlier are refused. A health check signals readiness; without one, the node checks which ports
//! are open.

use crate::task::health::TaskHealth;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep};
use weft_proto::TaskId;
use weft_runtime::{Port, Runtime};

/// The poll interval is the task's age divided by this, since most programs listen soon and clients
/// are waiting for the first backend.
const POLL_DIVISOR: u32 = 4;
const POLL_MIN: Duration = Duration::from_millis(10);
const POLL_MAX: Duration = Duration::from_millis(160);

/// Delay before reporting which ports a task waits for. Most programs listen sooner, and a report
/// for each would only load the managers.
const REPORT_DELAY: Duration = Duration::from_secs(1);

/// Tracks which tasks listen on their published ports. Dropping it cancels all checks.
#[derive(Debug)]
pub struct PortReadiness {
    runtime: Arc<dyn Runtime>,
    timeout: Duration,
    tasks: BTreeMap<TaskId, (TaskHealth, AbortHandle)>,
    waits: JoinSet<(TaskId, PortWait, Result<(), String>)>,
}

impl PortReadiness {
    /// Creates a tracker without tasks. Each task gets `timeout` to listen.
    pub fn new(runtime: Arc<dyn Runtime>, timeout: Duration) -> Self {
        PortReadiness { runtime, timeout, tasks: BTreeMap::new(), waits: JoinSet::new() }
    }

    /// Starts checking a running task, which is ready once it listens on all of these ports.
    pub fn watch(&mut self, task: TaskId, ports: BTreeSet<Port>) {
        if self.tasks.contains_key(&task) {
            return;
        }
        let closed = TaskHealth::NotListening(format_ports(&ports));
        let wait = self.wait(task, PortWait::until(ports, REPORT_DELAY.min(self.timeout)));
        self.tasks.insert(task, (closed, wait));
    }

    fn wait(&mut self, task: TaskId, mut wait: PortWait) -> AbortHandle {
        let runtime = Arc::clone(&self.runtime);
        self.waits.spawn(async move {
            let result = wait.run(&*runtime, task).await;
            (task, wait, result)
        })
    }

    /// Returns the health of a task; `Unchecked` if it is not tracked.
    pub fn health(&self, task: TaskId) -> &TaskHealth {
        self.tasks.get(&task).map_or(&TaskHealth::Unchecked, |(health, _)| health)
    }

    /// Removes the tasks for which `known` returns false.
    pub fn retain(&mut self, known: impl Fn(TaskId) -> bool) {
        self.tasks.retain(|task, (_, wait)| {
            let stays = known(*task);
            if !stays {
                wait.abort();
            }
            stays
        });
    }

    /// Returns when the health of a task changed. Cancel-safe.
    pub async fn changed(&mut self) {
        loop {
            match self.waits.join_next().await {
                Some(Ok((task, wait, result))) => {
                    let late = wait.begun.elapsed() >= self.timeout;
                    let next = match (&result, self.tasks.contains_key(&task)) {
                        (Err(_), true) if !late => Some(self.wait(task, wait.extend(self.timeout))),
                        _ => None,
                    };
                    if let Some((health, handle)) = self.tasks.get_mut(&task) {
                        *health = match (result, next) {
                            (Ok(()), _) => TaskHealth::Healthy,
                            (Err(ports), None) => TaskHealth::NeverListened(ports),
                            (Err(ports), Some(next)) => {
                                *handle = next;
                                TaskHealth::SlowToListen(ports)
                            }
                        };
                        return;
                    }
                }
                // Cancelled because its task is gone.
                Some(Err(_)) => {}
                None => std::future::pending().await,
            }
        }
    }
}

/// A pending wait for the ports of one task.
#[derive(Debug)]
struct PortWait {
    begun: Instant,
    timeout: Duration,
    closed: BTreeSet<Port>,
}

impl PortWait {
    fn until(closed: BTreeSet<Port>, timeout: Duration) -> Self {
        PortWait { begun: Instant::now(), timeout, closed }
    }

    /// Continues the wait with a new timeout, measured from the same start.
    fn extend(self, timeout: Duration) -> Self {
        PortWait { timeout, ..self }
    }

    /// Waits until all ports are open. Fails with the ones that are still closed at the timeout.
    async fn run(&mut self, runtime: &dyn Runtime, task: TaskId) -> Result<(), String> {
        loop {
            let open = runtime.open_ports(task);
            self.closed.retain(|port| !open.contains(port));
            if self.closed.is_empty() {
                return Ok(());
            }
            let waited = self.begun.elapsed();
            if waited >= self.timeout {
                return Err(format_ports(&self.closed));
            }
            sleep((waited / POLL_DIVISOR).clamp(POLL_MIN, POLL_MAX)).await;
        }
    }
}

/// Formats ports like `80/tcp, 53/udp`. A range may have thousands, and the text is replicated.
fn format_ports(ports: &BTreeSet<Port>) -> String {
    const NAMED: usize = 8;
    let named = ports.iter().take(NAMED).map(|(protocol, port)| format!("{port}/{protocol}"));
    let named = named.collect::<Vec<_>>().join(", ");
    match ports.len().saturating_sub(NAMED) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::task_id;
    use weft_proto::spec::Protocol;
    use weft_runtime::fake::FakeRuntime;

    #[tokio::test(start_paused = true)]
    async fn a_slow_task_reports_which_ports_it_waits_for() {
        let runtime = Arc::new(FakeRuntime::default());
        let mut readiness = PortReadiness::new(runtime.clone(), Duration::from_secs(30));
        let ports = [21, 40_000, 40_001].map(|port| (Protocol::Tcp, port));
        readiness.watch(task_id(1), ports.into());
        readiness.watch(task_id(2), ports.into());
        runtime.open(task_id(1), ports[0]);
        for port in ports {
            runtime.open(task_id(2), port);
        }
        readiness.changed().await;
        assert_eq!(*readiness.health(task_id(2)), TaskHealth::Healthy);
        readiness.changed().await;
        let closed = || "40000/tcp, 40001/tcp".to_owned();
        let health = readiness.health(task_id(1));
        assert_eq!(*health, TaskHealth::SlowToListen(closed()));
        readiness.changed().await;
        let health = readiness.health(task_id(1));
        assert_eq!(*health, TaskHealth::NeverListened(closed()));
    }

    #[test]
    fn only_the_first_ports_of_a_range_are_named() {
        let text = format_ports(&(1..=1_000).map(|port| (Protocol::Udp, port)).collect());
        assert!(text.ends_with("7/udp, 8/udp and 992 more"), "{text}");
    }
}
