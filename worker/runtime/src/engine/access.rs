//! Implements task access for containers: commands through the engine, and file copies through a
//! helper process.

use crate::access::{Ending, NOT_EXECUTABLE, NOT_FOUND};
use crate::engine::attach::attach;
use crate::engine::client::EngineError;
use crate::engine::output::EngineOutput;
use crate::engine::watch::runs_in;
use crate::engine::{EngineRuntime, client};
use crate::pidfd::start_ticks;
use crate::session_helper::HelperRequest;
use crate::task_dir::ProcessRecord;
use crate::{
    AccessError, FilesRequest, OpenProgram, Program, ProgramEvent, TaskAccess, TaskObservation,
    session_helper,
};
use async_trait::async_trait;
use bollard::Docker;
use bollard::exec::{CreateExecOptions, ResizeExecOptions};
use bytes::Bytes;
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tokio::time::sleep;
use weft_proto::TaskId;
use weft_proto::access::{ExecSpec, TerminalSize};
use weft_proto::spec::secret_variable::SecretVariables;

/// The engine responds before a command has started, and closes its stream before the exit code is
/// known. These are the interval and number of the retries.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
const ATTEMPTS: usize = 40;
/// Grace period for a command after its client has disconnected.
const HANGUP_GRACE: Duration = Duration::from_secs(2);

#[async_trait]
impl TaskAccess for EngineRuntime {
    async fn exec(&self, task: TaskId, request: &ExecSpec) -> Result<OpenProgram, AccessError> {
        let container = self.shared.tasks.get(task).map_err(AccessError::new)?.container;
        let engine = client::ready(&self.shared.state).await.map_err(AccessError::new)?;
        let refused = |error| AccessError::new(EngineError::of(error, &engine.socket));
        let exec =
            engine.docker.create_exec(&container, create(request)).await.map_err(refused)?.id;
        let terminal = request.terminal.is_some();
        let (read, write) =
            attach(&engine.socket, &exec, terminal).await.map_err(AccessError::new)?.into_split();
        let mut program = ContainerProgram {
            docker: engine.docker.clone(),
            output: EngineOutput::read(read, terminal, pid(engine.docker.clone(), exec.clone())),
            exec,
            last: Bytes::new(),
            ended: false,
            sizing: JoinSet::new(),
        };
        if let Some(size) = request.terminal {
            program.set_size(size);
        }
        Ok(OpenProgram {
            input: request.input.then(|| Box::new(write) as _),
            program: Box::new(program),
            source: None,
        })
    }

    async fn attach(&self, task: TaskId) -> Result<OpenProgram, AccessError> {
        self.shared.tasks.attach(task, self.shared.keeper(task)).await
    }

    fn secret_variables(&self, task: TaskId) -> Result<SecretVariables, AccessError> {
        self.shared.files.variables(task).map_err(AccessError::new)
    }

    fn is_abandoned(&self, task: TaskId) -> bool {
        self.shared.tasks.is_abandoned(task, &self.shared.keeper(task))
    }

    async fn files(
        &self,
        task: TaskId,
        request: &FilesRequest,
    ) -> Result<OpenProgram, AccessError> {
        let entry = self.shared.tasks.get(task).map_err(AccessError::new)?;
        let TaskObservation::Running { pid, .. } = entry.observation else {
            return Err(AccessError::new("the task is not running"));
        };
        let start_ticks = start_ticks(pid)
            .ok()
            .flatten()
            .filter(|_| self.is_of_task(task, pid))
            .ok_or_else(|| AccessError::new("the task is no longer running"))?;
        let request = HelperRequest::Files {
            process: ProcessRecord { pid, start_ticks },
            cgroup: None,
            order: request.clone(),
        };
        session_helper::start(&self.shared.config.program, request).await
    }

    fn is_of_task(&self, task: TaskId, pid: u32) -> bool {
        let entry = self.shared.tasks.get(task);
        let launch = entry.ok().and_then(|entry| entry.launch);
        runs_in(pid, launch.and_then(|launch| launch.netns.clone()).as_deref())
    }
}

fn create(request: &ExecSpec) -> CreateExecOptions<String> {
    CreateExecOptions {
        cmd: Some(request.command.clone()),
        env: Some(request.environment.clone()),
        user: request.user.clone(),
        working_dir: request.working_dir.clone(),
        tty: Some(request.terminal.is_some()),
        attach_stdin: Some(request.input),
        attach_stdout: Some(true),
        attach_stderr: Some(true),
        ..CreateExecOptions::default()
    }
}

/// Returns the process ID of a command once it has started; `None` if it has exited.
async fn pid(docker: Docker, exec: String) -> Option<u32> {
    for _ in 0..ATTEMPTS {
        let seen = docker.inspect_exec(&exec).await.ok()?;
        let pid = seen.pid.and_then(|pid| u32::try_from(pid).ok()).filter(|pid| *pid > 0);
        if pid.is_some() {
            return pid.filter(|_| seen.running == Some(true));
        }
        sleep(RETRY_INTERVAL).await;
    }
    None
}

/// A command in a container.
struct ContainerProgram {
    docker: Docker,
    exec: String,
    output: EngineOutput,
    /// The end of its output, where older engines report why they could not run it.
    last: Bytes,
    ended: bool,
    /// Resizes its terminal as soon as the engine allows. Aborted on drop.
    sizing: JoinSet<()>,
}

impl ContainerProgram {
    /// Returns how the command exited, once the engine knows.
    async fn ending(&self) -> Ending {
        for _ in 0..ATTEMPTS {
            let seen = self.docker.inspect_exec(&self.exec).await;
            if let Ok(seen) = seen
                && seen.running != Some(true)
                && let Some(code) = seen.exit_code
            {
                let code = i32::try_from(code).unwrap_or(i32::MAX);
                return Ending { code: refine_exit_code(code, &self.last), message: String::new() };
            }
            sleep(RETRY_INTERVAL).await;
        }
        Ending {
            code: 1,
            message: "the container engine did not report the command's exit code".to_owned(),
        }
    }

    /// Resizes in the background. The engine rejects a resize before the command has started and
    /// after it has exited, and the caller should not wait for the retries.
    fn set_size(&mut self, size: TerminalSize) {
        // Cancels any retries with an older size.
        self.sizing = JoinSet::new();
        let (docker, exec) = (self.docker.clone(), self.exec.clone());
        self.sizing.spawn(async move {
            for _ in 0..ATTEMPTS {
                let size = ResizeExecOptions { height: size.rows, width: size.columns };
                if docker.resize_exec(&exec, size).await.is_ok() {
                    return;
                }
                sleep(RETRY_INTERVAL).await;
            }
        });
    }
}

/// Distinguishes a missing command from one that cannot be executed, which engines before version
/// 23 do not.
fn refine_exit_code(code: i32, last: &[u8]) -> i32 {
    let last = String::from_utf8_lossy(last);
    let missing = ["executable file not found", "no such file or directory"];
    let refused = code == NOT_EXECUTABLE && last.starts_with("OCI runtime exec failed");
    if refused && missing.iter().any(|pattern| last.contains(pattern)) { NOT_FOUND } else { code }
}

/// Sends a signal to a command and its children, if it is running. The engine has no API for that.
async fn send(docker: &Docker, exec: &str, signal: Signal) {
    let seen = docker.inspect_exec(exec).await;
    let pid = seen
        .ok()
        .filter(|seen| seen.running == Some(true))
        .and_then(|seen| i32::try_from(seen.pid?).ok());
    if let Some(pid) = pid.filter(|pid| *pid > 1).map(Pid::from_raw) {
        // It may have just exited.
        let _ = killpg(pid, signal).or_else(|_| kill(pid, signal));
    }
}

#[async_trait]
impl Program for ContainerProgram {
    async fn next(&mut self) -> ProgramEvent {
        if let Some(event) = self.output.next().await {
            if let ProgramEvent::Output(data) | ProgramEvent::Errors(data) = &event {
                self.last = data.clone();
            }
            return event;
        }
        let ending = self.ending().await;
        self.ended = true;
        ProgramEvent::Ended(ending)
    }

    async fn resize(&mut self, size: TerminalSize) {
        self.set_size(size);
    }

    async fn signal(&mut self, signal: i32) {
        if let Ok(signal) = Signal::try_from(signal) {
            send(&self.docker, &self.exec, signal).await;
        }
    }
}

impl Drop for ContainerProgram {
    fn drop(&mut self) {
        let Ok(handle) = Handle::try_current() else {
            return;
        };
        if self.ended {
            return;
        }
        let (docker, exec) = (self.docker.clone(), self.exec.clone());
        handle.spawn(async move {
            send(&docker, &exec, Signal::SIGHUP).await;
            sleep(HANGUP_GRACE).await;
            send(&docker, &exec, Signal::SIGKILL).await;
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_command_exits_with_127_on_every_engine() {
        let refused = |why: &str| format!("OCI runtime exec failed: exec failed: {why}: unknown");
        let missing = refused("exec: \"x\": executable file not found in $PATH");
        assert_eq!(refine_exit_code(126, missing.as_bytes()), 127);
        let denied = refused("exec: \"/etc/hosts\": permission denied");
        assert_eq!(refine_exit_code(126, denied.as_bytes()), 126);
        assert_eq!(refine_exit_code(126, b"cat: no such file or directory"), 126);
        assert_eq!(refine_exit_code(3, missing.as_bytes()), 3);
    }
}
