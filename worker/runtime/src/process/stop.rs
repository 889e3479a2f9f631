//! Stops tasks: sends the stop signal, and kills the cgroup after the grace period.

use super::Shared;
use super::adopt::record;
use crate::cgroup::{Group, KILL_DEADLINE};
use crate::pidfd::{Disposition, Process, disposition};
use crate::{Exit, ExitReason, RuntimeError, StopPolicy, TaskObservation};
use rustix::process::Signal;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};
use weft_proto::TaskId;

/// Time to wait for the supervisor before the cgroup is killed again: a task that was just being
/// started may have joined it in between.
const KILL_RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Sampling interval for a task that does not handle its stop signal. Long enough to detect a
/// working program.
const IDLE_INTERVAL: Duration = Duration::from_millis(100);

/// The signal that needs no handler.
const SIGKILL: i32 = 9;

/// Signals whose default action does not terminate a process (CHLD, CONT, STOP, TSTP, TTIN, TTOU,
/// URG, WINCH).
const NON_FATAL_SIGNALS: [i32; 8] = [17, 18, 19, 20, 21, 22, 23, 28];

impl Shared {
    pub(super) async fn stop(
        self: &Arc<Self>,
        task: TaskId,
        policy: StopPolicy,
    ) -> Result<TaskObservation, RuntimeError> {
        if self.cancel_prepared(task).await? {
            return self.tasks.observation(task);
        }
        match timeout(policy.grace, self.stop_gracefully(task, policy.signal)).await {
            Ok(Ok(Some(ended))) => return Ok(ended),
            // Its start may have failed meanwhile.
            Ok(Ok(None)) if self.cancel_prepared(task).await? => {
                return self.tasks.observation(task);
            }
            Ok(Ok(None)) => {}
            Ok(Err(error)) => return Err(error),
            Err(_) => {
                info!(%task, grace_ms = policy.grace.as_millis(), "task did not exit within its grace period, killing it");
            }
        }
        self.kill(task).await
    }

    pub(super) async fn remove(self: &Arc<Self>, task: TaskId) -> Result<(), RuntimeError> {
        if self.tasks.observation(task).is_err() {
            return Ok(());
        }
        let unstarted = self.cancel_prepared(task).await?;
        if !unstarted && let Err(error) = self.kill(task).await {
            warn!(%task, %error, "supervisor is stuck, killing it");
            self.kill_supervisor(task).await?;
        }
        let shared = Arc::clone(self);
        self.ends.run(move || shared.discard(task)).await?;
        self.tasks.remove(task);
        Ok(())
    }

    /// Cancels a task that was only prepared. Returns false if it was already started.
    async fn cancel_prepared(self: &Arc<Self>, task: TaskId) -> Result<bool, RuntimeError> {
        let exit = Exit {
            reason: ExitReason::NotStarted("stopped before it was started".to_owned()),
            oom_killed: false,
            at: (self.config.now)(),
        };
        let ended = TaskObservation::Exited(exit.clone());
        if !self.tasks.replace_prepared(task, ended)? {
            return Ok(false);
        }
        let dir = self.tasks.dir(task)?;
        self.ends
            .run(move || {
                record(&dir, task, &exit);
                Ok(())
            })
            .await?;
        Ok(true)
    }

    /// Sends the stop signal, and returns how the task exited; `None` if waiting is pointless.
    async fn stop_gracefully(
        self: &Arc<Self>,
        task: TaskId,
        signal: i32,
    ) -> Result<Option<TaskObservation>, RuntimeError> {
        // A task that is being started gets the signal as soon as it runs.
        let started = |seen: &TaskObservation| *seen != TaskObservation::Starting;
        let TaskObservation::Running { pid, .. } = self.tasks.wait(task, started).await? else {
            return Ok(None);
        };
        let ended = self.tasks.wait(task, |seen| seen.exit().is_some());
        let idle = async {
            let mut before = None;
            // Checked repeatedly, because a program that is still starting installs its handler
            // later.
            while !self.send_stop_signal(task, pid, signal)? {
                let shared = Arc::clone(self);
                let seen = self.ends.run(move || Ok(shared.activity(task, pid))).await?;
                if signal == SIGKILL || seen.is_some_and(|seen| seen.is_idle(before.as_ref())) {
                    return Ok(());
                }
                before = seen;
                sleep(IDLE_INTERVAL).await;
            }
            std::future::pending().await
        };
        tokio::select! {
            ended = ended => ended.map(Some),
            idle = idle => idle.map(|()| None),
        }
    }

    /// Signals the init process of a task. Returns false if the signal would have no effect.
    fn send_stop_signal(&self, task: TaskId, pid: u32, signal: i32) -> Result<bool, RuntimeError> {
        let failed = |source| RuntimeError::Signal { task, signal, source };
        let named = Signal::from_named_raw(signal)
            .ok_or_else(|| failed(io::Error::from(io::ErrorKind::InvalidInput)))?;
        let record = self.tasks.dir(task)?.running().map_err(failed)?;
        let Some(process) = record
            .map(|record| Process::reopen(record.process))
            .transpose()
            .map_err(failed)?
            .flatten()
        else {
            return Ok(true); // already exited; the exit record will follow
        };
        // The default action of signals does not apply to the init process of a PID namespace.
        let ignored = disposition(pid, signal) == Disposition::Default
            && !NON_FATAL_SIGNALS.contains(&signal);
        if ignored {
            return Ok(false);
        }
        process.signal(named).map_err(failed)?;
        Ok(true)
    }

    /// Kills all processes of a task, and returns how it exited.
    async fn kill(self: &Arc<Self>, task: TaskId) -> Result<TaskObservation, RuntimeError> {
        let rounds = KILL_DEADLINE.as_millis() / KILL_RETRY_INTERVAL.as_millis();
        for _ in 0..rounds {
            let shared = Arc::clone(self);
            self.ends.run(move || Ok(shared.cgroups.kill_all(Group::Task(task))?)).await?;
            let exited = self.tasks.wait(task, |seen| seen.exit().is_some());
            if let Ok(ended) = timeout(KILL_RETRY_INTERVAL, exited).await {
                return ended;
            }
        }
        Err(RuntimeError::Unkillable { task, waited_s: KILL_DEADLINE.as_secs() })
    }

    /// Kills the supervisor as a last resort. The task's result is unknown then, and what is left
    /// of it is killed.
    async fn kill_supervisor(self: &Arc<Self>, task: TaskId) -> Result<(), RuntimeError> {
        let signal = Signal::KILL.as_raw();
        let failed = |source| RuntimeError::Signal { task, signal, source };
        if let Some(record) = self.tasks.dir(task)?.shim().map_err(failed)?
            && let Some(process) = Process::reopen(record).map_err(failed)?
        {
            process.signal(Signal::KILL).map_err(failed)?;
        }
        let exited = self.tasks.wait(task, |seen| seen.exit().is_some());
        match timeout(KILL_DEADLINE, exited).await {
            Ok(ended) => ended.map(|_| ()),
            Err(_) => Err(RuntimeError::Unkillable { task, waited_s: KILL_DEADLINE.as_secs() }),
        }
    }
}
