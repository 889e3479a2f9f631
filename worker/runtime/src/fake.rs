//! Mocks a task runtime without processes, for tests.

use crate::{
    Exit, ExitReason, Hold, LogLine, LogLines, LogQuery, Port, Runtime, RuntimeError, StopPolicy,
    Tail, TaskLaunch, TaskObservation, VolumeStorage,
};
use async_trait::async_trait;
use futures::StreamExt;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::sync::watch;
use weft_proto::TaskId;

/// A recorded call with its arguments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Call {
    /// [`Runtime::prepare`]
    Prepare(Box<TaskLaunch>),
    /// [`Runtime::start`]
    Start(TaskId),
    /// [`Runtime::stop`]
    Stop(TaskId, StopPolicy),
    /// [`Runtime::remove`]
    Remove(TaskId),
}

#[derive(Debug, Default)]
struct State {
    tasks: BTreeMap<TaskId, (TaskLaunch, TaskObservation)>,
    logs: BTreeMap<TaskId, Vec<LogLine>>,
    calls: Vec<Call>,
    starts: VecDeque<Result<TaskObservation, RuntimeError>>,
    failures: VecDeque<RuntimeError>,
    checks: BTreeMap<TaskId, String>,
    open: BTreeMap<TaskId, BTreeSet<Port>>,
    volumes: BTreeMap<String, VolumeStorage>,
    volumes_unknown: bool,
    holds: BTreeMap<TaskId, Hold>,
    pids: u32,
}

/// Records calls and returns queued results. By default every start succeeds, and every stop makes
/// the task exit with code 0. Its clock is fixed at the Unix epoch.
#[derive(Debug, Default)]
pub struct FakeRuntime {
    state: Mutex<State>,
    changes: watch::Sender<u64>,
}

impl FakeRuntime {
    /// Creates a runtime without tasks.
    pub fn new() -> Self {
        Self::default()
    }

    /// Queues a result for [`Runtime::start`]. With `Starting` the call blocks until the task is
    /// put into another state.
    pub fn push_start(&self, outcome: Result<TaskObservation, RuntimeError>) {
        self.state.lock().starts.push_back(outcome);
    }

    /// Queues an error for the next call of prepare, stop or remove.
    pub fn push_failure(&self, error: RuntimeError) {
        self.state.lock().failures.push_back(error);
    }

    /// Sets the result of a task's health checks; `None`: success.
    pub fn set_health_check(&self, task: TaskId, why: Option<&str>) {
        let checks = &mut self.state.lock().checks;
        match why {
            Some(why) => _ = checks.insert(task, why.to_owned()),
            None => _ = checks.remove(&task),
        }
    }

    /// Sets the volumes that it lists.
    pub fn set_volumes(&self, volumes: BTreeMap<String, VolumeStorage>) {
        self.state.lock().volumes = volumes;
    }

    /// Makes listing the volumes fail from now on.
    pub fn forget_volumes(&self) {
        self.state.lock().volumes_unknown = true;
    }

    /// Opens a port of a task.
    pub fn open(&self, task: TaskId, port: Port) {
        self.state.lock().open.entry(task).or_default().insert(port);
    }

    /// Simulates a task exiting on its own.
    pub fn exit(&self, task: TaskId, reason: ExitReason) {
        self.set(task, exited(reason));
    }

    /// Puts a hold on a task, or releases it.
    pub fn set_hold(&self, task: TaskId, hold: Hold) {
        self.state.lock().holds.insert(task, hold);
        self.announce();
    }

    /// Puts a task into any state.
    pub fn set(&self, task: TaskId, observation: TaskObservation) {
        if let Some((_, seen)) = self.state.lock().tasks.get_mut(&task) {
            *seen = observation;
        }
        self.announce();
    }

    /// Adds a line to a task's logs.
    pub fn push_log(&self, task: TaskId, line: LogLine) {
        self.state.lock().logs.entry(task).or_default().push(line);
    }

    /// Returns the `/etc/resolv.conf` of a task.
    pub fn resolv_conf(&self, task: TaskId) -> Option<String> {
        self.state.lock().tasks.get(&task).map(|(launch, _)| launch.resolv_conf.clone())
    }

    /// Returns and clears the recorded calls, in order.
    pub fn take_calls(&self) -> Vec<Call> {
        std::mem::take(&mut self.state.lock().calls)
    }

    fn announce(&self) {
        self.changes.send_modify(|count| *count = count.wrapping_add(1));
    }

    fn record(&self, call: Call) -> Result<(), RuntimeError> {
        let mut state = self.state.lock();
        state.calls.push(call);
        state.failures.pop_front().map_or(Ok(()), Err)
    }

    fn observation(&self, task: TaskId) -> Result<TaskObservation, RuntimeError> {
        let state = self.state.lock();
        let known = state.tasks.get(&task).ok_or(RuntimeError::UnknownTask(task))?;
        Ok(known.1.clone())
    }
}

fn exited(reason: ExitReason) -> TaskObservation {
    TaskObservation::Exited(Exit { reason, oom_killed: false, at: UNIX_EPOCH })
}

#[async_trait]
impl Runtime for FakeRuntime {
    async fn prepare(&self, launch: TaskLaunch) -> Result<(), RuntimeError> {
        self.record(Call::Prepare(Box::new(launch.clone())))?;
        let task = launch.id;
        let fresh = (launch.clone(), TaskObservation::Prepared);
        let conflict = self.state.lock().tasks.entry(task).or_insert(fresh).0 != launch;
        self.announce();
        if conflict { Err(RuntimeError::Conflict(task)) } else { Ok(()) }
    }

    async fn update_resolv_conf(&self, task: TaskId, text: &str) -> Result<(), RuntimeError> {
        let mut state = self.state.lock();
        let (launch, _) = state.tasks.get_mut(&task).ok_or(RuntimeError::UnknownTask(task))?;
        text.clone_into(&mut launch.resolv_conf);
        Ok(())
    }

    async fn start(&self, task: TaskId) -> Result<TaskObservation, RuntimeError> {
        self.state.lock().calls.push(Call::Start(task));
        let seen = self.observation(task)?;
        if seen != TaskObservation::Prepared {
            return Ok(seen);
        }
        let queued = {
            let mut state = self.state.lock();
            state.pids += 1;
            let running =
                TaskObservation::Running { pid: state.pids, started_at: SystemTime::UNIX_EPOCH };
            state.starts.pop_front().unwrap_or(Ok(running))
        };
        self.set(task, queued?);
        let mut changes = self.changes();
        loop {
            changes.borrow_and_update();
            let seen = self.observation(task)?;
            if seen != TaskObservation::Starting || changes.changed().await.is_err() {
                return Ok(seen);
            }
        }
    }

    async fn stop(
        &self,
        task: TaskId,
        policy: StopPolicy,
    ) -> Result<TaskObservation, RuntimeError> {
        self.record(Call::Stop(task, policy))?;
        if self.observation(task)?.exit().is_none() {
            self.set(task, exited(ExitReason::Code(0)));
        }
        self.observation(task)
    }

    async fn volumes(&self) -> Option<BTreeMap<String, VolumeStorage>> {
        let state = self.state.lock();
        (!state.volumes_unknown).then(|| state.volumes.clone())
    }

    async fn remove_volume(&self, name: &str) -> Result<(), String> {
        self.state.lock().volumes.remove(name);
        Ok(())
    }

    async fn remove(&self, task: TaskId) -> Result<(), RuntimeError> {
        self.record(Call::Remove(task))?;
        self.state.lock().tasks.remove(&task);
        self.announce();
        Ok(())
    }

    async fn check(&self, task: TaskId, _: &[String], _: Duration) -> Result<(), String> {
        self.state.lock().checks.get(&task).cloned().map_or(Ok(()), Err)
    }

    fn hold(&self, task: TaskId) -> Option<Hold> {
        self.state.lock().holds.get(&task).copied()
    }

    fn open_ports(&self, task: TaskId) -> BTreeSet<Port> {
        self.state.lock().open.get(&task).cloned().unwrap_or_default()
    }

    fn observe(&self) -> BTreeMap<TaskId, TaskObservation> {
        let state = self.state.lock();
        state.tasks.iter().map(|(task, (_, seen))| (*task, seen.clone())).collect()
    }

    fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    async fn logs(&self, task: TaskId, query: LogQuery) -> Result<LogLines, RuntimeError> {
        self.observation(task)?;
        let mut lines = self.state.lock().logs.get(&task).cloned().unwrap_or_default();
        lines.retain(|line| query.since.is_none_or(|since| line.time >= since));
        if let Tail::Last(wanted) = query.tail {
            lines.drain(..lines.len().saturating_sub(wanted));
        }
        Ok(futures::stream::iter(lines.into_iter().map(Ok)).boxed())
    }
}
