//! Simulates nodes that report their tasks as running immediately.

use crate::simulated::{Managers, Mark, Progress, worker};
use anyhow::Context;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};
use weft_core::store::View;
use weft_manager::store::Store;
use weft_proto::command::Change;
use weft_proto::object::{Object, ObjectKey, Task};
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::{Clock, SystemClock};
use weft_proto::{TaskId, wire};

/// Reports per proposal, the same as in a real manager's batches.
const BATCH: usize = 256;
/// Nodes in one proposal.
const NODES_AT_ONCE: u16 = 200;
/// Interval of heartbeats: short enough that no node is marked as down.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// Time for which real managers batch the reports of all sessions.
const BATCH_WINDOW: Duration = Duration::from_millis(15);

/// The simulated nodes of one cluster.
pub(crate) struct Nodes<'a> {
    managers: &'a Managers,
    store: Arc<Store>,
    heard: Vec<wire::Heard>,
    seen: u64,
    waiting: BTreeSet<TaskId>,
}

impl<'a> Nodes<'a> {
    /// Adds this many workers to the cluster.
    pub(crate) async fn join(managers: &'a Managers, count: u16) -> anyhow::Result<Nodes<'a>> {
        let first_manager = managers.first_manager();
        // Lower numbers belong to the managers.
        let numbers: Vec<u16> = (10..count.saturating_add(10)).collect();
        for chunk in numbers.chunks(NODES_AT_ONCE.into()) {
            let changes: Vec<Change> = chunk
                .iter()
                .map(|number| worker(first_manager, *number, None))
                .map(|node| Ok(Change::create(node?)))
                .collect::<anyhow::Result<_>>()?;
            managers.propose(changes).await?.context("simulated nodes")?;
        }
        let store = managers.store()?;
        let view = store.view();
        let heard = view.nodes().map(|node| wire::Heard {
            node_id: node.id.to_string(),
            applied_revision: u64::MAX,
            ..Default::default()
        });
        Ok(Nodes {
            managers,
            heard: heard.collect(),
            seen: view.revision(),
            store,
            waiting: BTreeSet::new(),
        })
    }

    /// Runs until `done` returns `true`, or until the timeout; `progress` counts every task.
    pub(crate) async fn live(
        &mut self,
        progress: &mut Progress,
        start: Instant,
        time_limit: Duration,
        done: impl Fn(&Mark) -> bool,
    ) -> anyhow::Result<bool> {
        let mut views = self.store.subscribe();
        let mut heard = Instant::now();
        self.managers.heard(&self.heard);
        loop {
            if heard.elapsed() >= HEARTBEAT_INTERVAL {
                self.managers.heard(&self.heard);
                heard = Instant::now();
            }
            let view = views.borrow_and_update().clone();
            self.process_changes(&view, progress);
            if done(&progress.mark(start.elapsed())) {
                return Ok(true);
            }
            if start.elapsed() > time_limit {
                return Ok(false);
            }
            if self.waiting.is_empty() {
                // Heartbeats continue without changes.
                drop(timeout(HEARTBEAT_INTERVAL, views.changed()).await);
                tokio::time::sleep(BATCH_WINDOW).await;
            } else {
                self.report().await?;
            }
        }
    }

    fn process_changes(&mut self, view: &View, progress: &mut Progress) {
        match self.store.changes_since(self.seen) {
            Ok(sets) => {
                for key in sets.iter().flat_map(|set| &set.changed) {
                    if let ObjectKey::Task(id) = key
                        && let Some(task) = view.task(*id)
                    {
                        self.notice(task, progress);
                    }
                }
            }
            // The changes are no longer available: reads the whole state.
            Err(_) => {
                for task in view.tasks() {
                    self.notice(task, progress);
                }
            }
        }
        // Changes newer than the view are seen again later.
        self.seen = view.revision();
    }

    fn notice(&mut self, task: &Task, progress: &mut Progress) {
        progress.see(task);
        if next_state(task).is_some() {
            self.waiting.insert(task.id);
        }
    }

    async fn report(&mut self) -> anyhow::Result<()> {
        let view = self.store.view();
        let now = SystemClock.timestamp();
        let mut changes = Vec::new();
        while changes.len() < BATCH
            && let Some(id) = self.waiting.pop_first()
        {
            let Some(task) = view.task(id) else { continue };
            if let Some(next) = next_state(task) {
                let mut task = Task::clone(task);
                task.status.state = next;
                task.status.at = now;
                task.status.message.clear();
                changes.push(Change::update(task));
            }
        }
        let tasks: Vec<TaskId> = changes.iter().filter_map(task_of).collect();
        if tasks.is_empty() {
            return Ok(());
        }
        if self.managers.propose(changes).await?.is_err() {
            // A task changed meanwhile; its newer version is processed next time.
            self.waiting.extend(tasks);
        }
        Ok(())
    }
}

fn task_of(change: &Change) -> Option<TaskId> {
    let Change::Put { object: Object::Task(task), .. } = change else {
        return None;
    };
    Some(task.id)
}

/// Next state that a perfect agent would report.
fn next_state(task: &Task) -> Option<TaskState> {
    task.node?;
    let wanted = task.desired == DesiredState::Running;
    if task.status.state.is_terminal() {
        None
    } else if !wanted {
        Some(TaskState::Shutdown)
    } else {
        (task.status.state < TaskState::Running).then_some(TaskState::Running)
    }
}
