//! Keeps the truth about the processes of a machine, and is the runtime that its worker sees.
//!
//! It remembers what the runtime for processes does: an exit survives a reboot, a task that was running
//! is then lost, and one that was only prepared is gone.

use super::TaskBehavior;
use crate::manager::SimClock;
use crate::rng::SimRng;
use async_trait::async_trait;
use futures::StreamExt;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;
use weft_desired::Desired;
use weft_proto::TaskId;
use weft_proto::object::{ImageDataCheck, Task};
use weft_proto::reason::TaskMessage;
use weft_proto::spec::DataSource;
use weft_proto::time::Clock;
use weft_runtime::{
    Exit, ExitReason, LogLines, LogQuery, Port, Runtime, RuntimeError, StopPolicy, TaskLaunch,
    TaskObservation,
};
use weft_worker::task::{DataGuard, Waiting};

/// Longest operation of the runtime, in milliseconds.
const SLOWEST_OPERATION_MS: u64 = 40;
/// Interval at which a task that waits for its disk looks again.
const RECHECK: Duration = Duration::from_millis(500);

/// The process of a task.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Process {
    /// Its task.
    pub task: TaskId,
    /// The name of its service.
    pub service: String,
    /// The argument of its command; 0 if it has none.
    pub version: u64,
    /// Whether it mounts something.
    pub has_data: bool,
}

/// A process that has started.
#[derive(Clone, Debug)]
pub struct Start {
    /// The process.
    pub process: Process,
    /// The boot of its machine.
    pub boot: u64,
}

#[derive(Debug)]
pub(super) struct Processes {
    state: Mutex<State>,
    changes: watch::Sender<u64>,
    behavior: Arc<TaskBehavior>,
    clock: Arc<SimClock>,
    rng: SimRng,
}

#[derive(Debug, Default)]
struct State {
    tasks: BTreeMap<TaskId, Entry>,
    /// The tasks whose preparation waits for free space.
    waiting: BTreeSet<TaskId>,
    starts: Vec<Start>,
    boot: u64,
    is_disk_full: bool,
    is_data_missing: bool,
    assigned: Option<watch::Receiver<Arc<Desired>>>,
}

#[derive(Clone, Debug)]
struct Entry {
    /// `None` if it was stopped before it was prepared.
    process: Option<Process>,
    seen: TaskObservation,
    predates_boot: bool,
}

impl Entry {
    fn prepared(process: Option<Process>) -> Self {
        Entry { process, seen: TaskObservation::Prepared, predates_boot: false }
    }

    fn runs(&self) -> bool {
        matches!(self.seen, TaskObservation::Running { .. })
    }
}

impl Processes {
    pub(super) fn new(behavior: Arc<TaskBehavior>, clock: Arc<SimClock>, rng: SimRng) -> Self {
        Processes { state: Mutex::default(), changes: watch::Sender::new(0), behavior, clock, rng }
    }

    /// Returns what a machine finds that boots from a copy of this one's disk.
    pub(super) fn copy(&self) -> Self {
        let copy = Self::new(Arc::clone(&self.behavior), Arc::clone(&self.clock), self.rng.fork());
        copy.state.lock().tasks = self.state.lock().tasks.clone();
        copy.lose_power();
        copy
    }

    /// Takes the assignments of a daemon that starts.
    pub(super) fn follow(&self, assigned: watch::Receiver<Arc<Desired>>) {
        let mut state = self.state.lock();
        state.assigned = Some(assigned);
        state.waiting.clear();
    }

    pub(super) fn lose_power(&self) {
        let mut state = self.state.lock();
        state.boot += 1;
        state.tasks.retain(|_, entry| entry.seen != TaskObservation::Prepared);
        state.tasks.values_mut().for_each(|entry| entry.predates_boot = true);
        for entry in state.tasks.values_mut().filter(|entry| entry.runs()) {
            entry.seen = self.exited(ExitReason::Rebooted);
        }
    }

    pub(super) fn boot(&self) -> u64 {
        self.state.lock().boot
    }

    pub(super) fn set_disk_full(&self, full: bool) {
        self.state.lock().is_disk_full = full;
    }

    pub(super) fn set_data_missing(&self, missing: bool) {
        self.state.lock().is_data_missing = missing;
    }

    pub(super) fn is_data_missing(&self) -> bool {
        self.state.lock().is_data_missing
    }

    pub(super) fn crash(&self, task: TaskId) {
        if let Some(entry) = self.state.lock().tasks.get_mut(&task).filter(|it| it.runs()) {
            entry.seen = self.exited(ExitReason::Code(1));
        }
        self.announce();
    }

    pub(super) fn running(&self) -> BTreeSet<Process> {
        let state = self.state.lock();
        state.tasks.values().filter(|it| it.runs()).filter_map(|it| it.process.clone()).collect()
    }

    pub(super) fn take_starts(&self) -> Vec<Start> {
        std::mem::take(&mut self.state.lock().starts)
    }

    /// Runs until dropped.
    pub(super) async fn fail_at_random(self: Arc<Self>) {
        loop {
            sleep(self.rng.millis(500, 1500)).await;
            for process in self.running() {
                if self.fails() {
                    self.crash(process.task);
                }
            }
        }
    }

    fn fails(&self) -> bool {
        self.rng.per_mille(self.behavior.failing.load(Ordering::Relaxed))
    }

    fn exited(&self, reason: ExitReason) -> TaskObservation {
        TaskObservation::Exited(Exit { reason, oom_killed: false, at: self.clock.now() })
    }

    fn announce(&self) {
        self.changes.send_modify(|count| *count += 1);
    }

    async fn take_time(&self) {
        sleep(self.rng.millis(1, SLOWEST_OPERATION_MS)).await;
    }

    fn assigned(&self, task: TaskId) -> Option<Task> {
        self.state.lock().assigned.as_ref()?.borrow().tasks.get(&task).cloned()
    }

    /// Waits until the data of a task is there. `None` if the task is no longer to run.
    async fn wait_for_data(&self, task: TaskId, waiting: &Waiting) -> Option<()> {
        loop {
            let task = self.assigned(task).filter(Task::is_wanted)?;
            if task.spec.mounts.is_empty() || !self.is_data_missing() {
                return Some(());
            }
            waiting.show(TaskMessage::waiting_for_data("its disk is not mounted"));
            sleep(RECHECK).await;
        }
    }
}

#[async_trait]
impl Runtime for Processes {
    async fn prepare(&self, launch: TaskLaunch) -> Result<(), RuntimeError> {
        let id = launch.id;
        let task = self.assigned(id).ok_or(RuntimeError::UnknownTask(id))?;
        let process = Process {
            task: id,
            service: task.service_name.to_string(),
            version: launch.command.get(1).and_then(|it| it.parse().ok()).unwrap_or(0),
            has_data: !task.spec.mounts.is_empty(),
        };
        self.take_time().await;
        loop {
            {
                let mut state = self.state.lock();
                if !state.is_disk_full || state.tasks.contains_key(&id) {
                    state.waiting.remove(&id);
                    state.tasks.entry(id).or_insert(Entry::prepared(Some(process)));
                    break;
                }
                state.waiting.insert(id);
            }
            sleep(RECHECK).await;
        }
        self.announce();
        Ok(())
    }

    async fn start(&self, task: TaskId) -> Result<TaskObservation, RuntimeError> {
        self.take_time().await;
        let state = &mut *self.state.lock();
        let entry = state.tasks.get_mut(&task).ok_or(RuntimeError::UnknownTask(task))?;
        if entry.seen != TaskObservation::Prepared {
            return Ok(entry.seen.clone());
        }
        if self.fails() {
            entry.seen = self.exited(ExitReason::Code(1));
        } else {
            entry.seen = TaskObservation::Running { pid: 1, started_at: self.clock.now() };
            self.behavior.ran.fetch_add(1, Ordering::Relaxed);
            let boot = state.boot;
            state.starts.extend(entry.process.clone().map(|process| Start { process, boot }));
        }
        self.announce();
        Ok(entry.seen.clone())
    }

    async fn stop(&self, task: TaskId, _: StopPolicy) -> Result<TaskObservation, RuntimeError> {
        self.take_time().await;
        let mut state = self.state.lock();
        if state.waiting.remove(&task) {
            state.tasks.insert(task, Entry::prepared(None));
        }
        let entry = state.tasks.get_mut(&task).ok_or(RuntimeError::UnknownTask(task))?;
        if entry.runs() {
            entry.seen = self.exited(ExitReason::Code(0));
        } else if entry.seen.exit().is_none() {
            entry.seen = self.exited(ExitReason::NotStarted("stopped".to_owned()));
        }
        self.announce();
        Ok(entry.seen.clone())
    }

    async fn remove(&self, task: TaskId) -> Result<(), RuntimeError> {
        self.take_time().await;
        self.state.lock().tasks.remove(&task);
        self.announce();
        Ok(())
    }

    async fn check(&self, _: TaskId, _: &[String], _: Duration) -> Result<(), String> {
        Ok(())
    }

    fn progress(&self, task: TaskId) -> Option<String> {
        self.state.lock().waiting.contains(&task).then(|| "waiting for free space".to_owned())
    }

    fn predates_boot(&self, task: TaskId) -> bool {
        self.state.lock().tasks.get(&task).is_none_or(|entry| entry.predates_boot)
    }

    fn open_ports(&self, task: TaskId) -> BTreeSet<Port> {
        let runs = self.state.lock().tasks.get(&task).is_some_and(Entry::runs);
        runs.then_some((weft_proto::spec::Protocol::Tcp, 80)).into_iter().collect()
    }

    fn observe(&self) -> BTreeMap<TaskId, TaskObservation> {
        self.state.lock().tasks.iter().map(|(task, entry)| (*task, entry.seen.clone())).collect()
    }

    fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    async fn logs(&self, _: TaskId, _: LogQuery) -> Result<LogLines, RuntimeError> {
        Ok(futures::stream::empty().boxed())
    }
}

#[async_trait]
impl DataGuard for Processes {
    async fn before_prepare(
        &self,
        task: TaskId,
        waiting: &Waiting,
    ) -> Option<BTreeSet<DataSource>> {
        self.wait_for_data(task, waiting).await.map(|()| BTreeSet::new())
    }

    async fn image_check(&self, _: TaskId, _: &BTreeSet<DataSource>) -> Option<ImageDataCheck> {
        None
    }

    async fn after_prepare(&self, _: TaskId, _: &BTreeSet<DataSource>) {}

    async fn before_start(&self, task: TaskId, waiting: &Waiting) -> Option<()> {
        self.wait_for_data(task, waiting).await
    }
}
