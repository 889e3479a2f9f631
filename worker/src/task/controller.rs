//! Starts, stops and removes tasks in the background, with retries and backoff, so that none waits
//! for another.

use crate::task::{DataGuard, Waiting};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::{Id, JoinSet};
use tokio::time::Instant;
use tracing::{info, warn};
use weft_proto::TaskId;
use weft_proto::backoff::Backoff;
use weft_proto::error_chain::error_chain;
use weft_proto::reason::{TaskMessage, TaskReason};
use weft_runtime::engine::EngineError;
use weft_runtime::log::store::LogStore;
use weft_runtime::{Runtime, RuntimeError, StopPolicy, TaskLaunch};

/// Backoff before a failed stop or removal is retried.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(5));

/// A job for one task, with all it needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Job {
    /// Prepare the task, so that it can start without delay.
    Prepare(Box<TaskLaunch>),
    /// Prepare and start the task.
    Start(Box<TaskLaunch>),
    /// Stop the task, and keep its logs.
    Stop(StopPolicy),
    /// Stop the task, and remove everything it has.
    Remove(StopPolicy),
}

/// The failure of a task's last job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobFailure {
    /// Error message for users, with causes.
    pub error: String,
    /// What the error means for decisions.
    pub reason: Option<TaskReason>,
    /// True for a start that can never succeed.
    pub permanent: bool,
    /// True for a start; other jobs are retried.
    pub start: bool,
    attempts: u32,
    retry_at: Instant,
}

/// Runs jobs in the background. A task has at most one at a time, except that it can be stopped
/// while it is being started: a start may block for as long as a mount hangs. Dropping the
/// controller cancels all jobs, which every operation of a runtime tolerates.
#[derive(Debug)]
pub struct Controller {
    runner: Runner,
    /// Why tasks wait for their data.
    waits: watch::Receiver<BTreeMap<TaskId, TaskMessage>>,
    jobs: JoinSet<Result<(), RuntimeError>>,
    /// The current job of each task.
    busy: BTreeMap<TaskId, JobKind>,
    owners: BTreeMap<Id, (TaskId, JobKind)>,
    failures: BTreeMap<TaskId, JobFailure>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum JobKind {
    Start,
    Stop,
    Remove,
}

impl Controller {
    /// Creates a controller without jobs. Without a `guard`, no task waits for its data.
    pub fn new(runtime: Arc<dyn Runtime>, guard: Option<Arc<dyn DataGuard>>) -> Self {
        let (reasons, waits) = watch::channel(BTreeMap::new());
        Controller {
            runner: Runner { runtime, guard, reasons, logs: None },
            waits,
            jobs: JoinSet::new(),
            busy: BTreeMap::new(),
            owners: BTreeMap::new(),
            failures: BTreeMap::new(),
        }
    }

    /// Hands the output of each task to `logs` before the task is removed.
    #[must_use]
    pub fn keeping_logs(mut self, logs: Option<Arc<LogStore>>) -> Self {
        self.runner.logs = logs;
        self
    }

    /// Starts a job, unless the task already has one, or waits for a retry.
    pub fn begin(&mut self, task: TaskId, job: Job) {
        let kind = match job {
            Job::Prepare(_) | Job::Start(_) => JobKind::Start,
            Job::Stop(_) => JobKind::Stop,
            Job::Remove(_) => JobKind::Remove,
        };
        let waits = self
            .failures
            .get(&task)
            .is_some_and(|failure| !failure.start && failure.retry_at > Instant::now());
        let held = match self.busy.get(&task) {
            Some(JobKind::Start) => kind == JobKind::Start,
            Some(JobKind::Stop | JobKind::Remove) => true,
            None => false,
        };
        if waits || held {
            return;
        }
        info!(%task, verb = ?kind, "task job started");
        self.busy.insert(task, kind);
        let handle = self.jobs.spawn(self.runner.clone().run(task, job));
        self.owners.insert(handle.id(), (task, kind));
    }

    /// Returns when the next job has finished, or has a new reason to wait; never if there is none.
    /// Cancel-safe.
    pub async fn finished(&mut self) {
        let finished = tokio::select! {
            Some(finished) = self.jobs.join_next_with_id() => finished,
            _ = self.waits.changed() => return,
        };
        match finished {
            Ok((id, outcome)) => {
                self.record_result(id, outcome.map_err(|error| JobError::from(&error)))
            }
            Err(error) => {
                let text = format!("internal error: {error}");
                self.record_result(
                    error.id(),
                    Err(JobError { text, reason: None, permanent: false }),
                );
            }
        }
    }

    /// Returns true if the task has a running job.
    pub fn is_busy(&self, task: TaskId) -> bool {
        self.busy.contains_key(&task)
    }

    /// Returns why the job of a task waits for the task's data.
    pub fn data_wait(&self, task: TaskId) -> Option<TaskMessage> {
        self.waits.borrow().get(&task).cloned()
    }

    /// Lists the tasks with a running job.
    pub fn busy(&self) -> impl Iterator<Item = TaskId> + '_ {
        self.busy.keys().copied()
    }

    /// Returns why a task could not be started.
    pub fn start_failure(&self, task: TaskId) -> Option<&JobFailure> {
        self.failures.get(&task).filter(|failure| failure.start)
    }

    /// Lists the errors of jobs that are being retried.
    pub fn problems(&self) -> impl Iterator<Item = String> + '_ {
        self.failures
            .iter()
            .filter(|(_, failure)| !failure.start)
            .map(|(task, failure)| format!("task {task}: {}", failure.error))
    }

    /// Returns the time of the next retry.
    pub fn retry_at(&self) -> Option<Instant> {
        self.failures
            .iter()
            .filter(|(task, failure)| !failure.start && !self.busy.contains_key(task))
            .map(|(_, failure)| failure.retry_at)
            .min()
    }

    /// Removes the failures of tasks for which `known` returns false.
    pub fn retain(&mut self, known: impl Fn(TaskId) -> bool) {
        self.failures.retain(|task, _| known(*task));
    }

    fn record_result(&mut self, id: Id, outcome: Result<(), JobError>) {
        let Some((task, kind)) = self.owners.remove(&id) else {
            return;
        };
        if self.busy.get(&task) != Some(&kind) {
            // The start of a task that was stopped meanwhile: its result does not matter.
            return;
        }
        self.busy.remove(&task);
        let Err(error) = outcome else {
            self.failures.remove(&task);
            return;
        };
        warn!(%task, error = %error.text, "task job failed");
        let attempts = self.failures.get(&task).map_or(0, |last| last.attempts);
        let pause = BACKOFF.delay(attempts);
        let failure = JobFailure {
            error: error.text,
            reason: error.reason,
            permanent: error.permanent,
            start: kind == JobKind::Start,
            attempts: attempts.saturating_add(1),
            retry_at: Instant::now() + pause,
        };
        self.failures.insert(task, failure);
    }
}

struct JobError {
    text: String,
    reason: Option<TaskReason>,
    permanent: bool,
}

impl From<&RuntimeError> for JobError {
    fn from(error: &RuntimeError) -> Self {
        let is_foreign =
            matches!(error, RuntimeError::Engine { why: EngineError::WrongArchitecture(_), .. });
        JobError {
            text: error_chain(error),
            reason: is_foreign.then_some(TaskReason::WrongArchitecture),
            permanent: matches!(error, RuntimeError::Launch { .. }),
        }
    }
}

/// What jobs need.
#[derive(Clone, Debug)]
struct Runner {
    runtime: Arc<dyn Runtime>,
    guard: Option<Arc<dyn DataGuard>>,
    logs: Option<Arc<LogStore>>,
    reasons: watch::Sender<BTreeMap<TaskId, TaskMessage>>,
}

impl Runner {
    async fn run(self, task: TaskId, job: Job) -> Result<(), RuntimeError> {
        let runtime = &self.runtime;
        match job {
            Job::Prepare(launch) => self.prepare(*launch).await.map(drop),
            Job::Start(launch) => {
                if self.prepare(*launch).await? && self.may_start(task).await {
                    if let Some(logs) = &self.logs {
                        logs.resume(task).await;
                    }
                    runtime.start(task).await?;
                }
                Ok(())
            }
            Job::Stop(policy) => runtime.stop(task, policy).await.map(drop),
            Job::Remove(policy) => match runtime.stop(task, policy).await {
                Ok(seen) => {
                    if let Some(logs) = &self.logs {
                        logs.keep(task, seen.exit()).await;
                    }
                    runtime.remove(task).await
                }
                // Removal has stronger means to deal with a task that does not exit.
                Err(RuntimeError::UnknownTask(_) | RuntimeError::Unkillable { .. }) => {
                    runtime.remove(task).await
                }
                Err(error) => Err(error),
            },
        }
    }

    /// Returns false if the task was given up while it waited for its data.
    async fn prepare(&self, mut launch: TaskLaunch) -> Result<bool, RuntimeError> {
        let task = launch.id;
        let is_new = || !self.runtime.observe().contains_key(&task);
        let Some(guard) = self.guard.as_ref().filter(|_| is_new()) else {
            return prepare(&*self.runtime, launch).await.map(|()| true);
        };
        let Some(had_data) = guard.before_prepare(task, &self.waiting(task)).await else {
            return Ok(false);
        };
        if let Some(container) = &mut launch.image {
            container.data_check = guard.image_check(task, &had_data).await.map(Box::new);
        }
        prepare(&*self.runtime, launch).await?;
        guard.after_prepare(task, &had_data).await;
        Ok(true)
    }

    async fn may_start(&self, task: TaskId) -> bool {
        match &self.guard {
            Some(guard) => guard.before_start(task, &self.waiting(task)).await.is_some(),
            None => true,
        }
    }

    fn waiting(&self, task: TaskId) -> Waiting {
        Waiting::new(task, self.reasons.clone())
    }
}

async fn prepare(runtime: &dyn Runtime, launch: TaskLaunch) -> Result<(), RuntimeError> {
    let task = launch.id;
    match runtime.prepare(launch.clone()).await {
        // Prepared by an earlier daemon with other node facts. It never ran, so it can be replaced.
        Err(RuntimeError::Conflict(_)) => {
            runtime.remove(task).await?;
            runtime.prepare(launch).await
        }
        prepared => prepared,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::task_id;
    use weft_runtime::TaskObservation;
    use weft_runtime::fake::{Call, FakeRuntime};

    const POLICY: StopPolicy = StopPolicy { signal: 15, grace: Duration::ZERO };

    fn start(controller: &mut Controller) -> TaskId {
        let launch = TaskLaunch::new(task_id(1), vec!["true".to_owned()]);
        controller.begin(launch.id, Job::Start(Box::new(launch)));
        task_id(1)
    }

    #[tokio::test]
    async fn a_task_that_cannot_be_killed_is_removed_by_the_last_resort() {
        let runtime = Arc::new(FakeRuntime::new());
        let mut controller = Controller::new(runtime.clone(), None);
        let task = start(&mut controller);
        controller.finished().await;
        runtime.push_failure(RuntimeError::Unkillable { task, waited_s: 10 });
        controller.begin(task, Job::Remove(POLICY));
        controller.finished().await;
        assert_eq!(controller.problems().count(), 0);
        assert_eq!(runtime.take_calls().last(), Some(&Call::Remove(task)));
    }

    #[tokio::test]
    async fn a_task_whose_start_hangs_can_be_stopped() {
        let runtime = Arc::new(FakeRuntime::new());
        runtime.push_start(Ok(TaskObservation::Starting));
        let mut controller = Controller::new(runtime.clone(), None);
        let task = start(&mut controller);
        let mut changes = runtime.changes();
        changes
            .wait_for(|_| runtime.observe().get(&task) == Some(&TaskObservation::Starting))
            .await
            .unwrap();
        controller.begin(task, Job::Stop(POLICY));
        controller.finished().await;
        controller.finished().await;
        assert!(runtime.observe()[&task].exit().is_some());
        assert!(!controller.is_busy(task));
    }
}
