//! Starts, stops and kills the `weft daemon` process of a host.

use std::fs;
use std::fs::OpenOptions;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use nix::sys::signal::Signal;

use crate::error::RigError;
use crate::guest::client;
use crate::guest::client::Job;
use crate::host::Host;
use crate::process::ProcessId;
use crate::{contract, poll};

/// Timeout for a daemon to exit after SIGTERM: it transfers leadership and syncs its log.
pub(crate) const STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// Number of lines of a daemon's log that error messages quote.
const TAIL: usize = 25;

/// State of a host's daemon.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DaemonState {
    /// Not started, or stopped.
    Absent,
    /// Running.
    Running(ProcessId),
    /// Exited on its own, with the exit status or signal if known.
    Exited(String),
}

/// The daemon as a child of this process; `None` inside when another process started it.
#[derive(Debug, Default)]
pub(crate) struct ChildSlot(Mutex<Option<Child>>);

impl ChildSlot {
    fn lock(&self) -> MutexGuard<'_, Option<Child>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Stores a child.
    pub(crate) fn hold(&self, child: Child) {
        *self.lock() = Some(child);
    }

    /// Reaps the child, so that it does not stay as a zombie.
    pub(crate) fn reap(&self) -> Option<String> {
        let ended = self.lock().as_mut()?.try_wait().ok()??;
        Some(ended.to_string())
    }
}

impl Host {
    /// Starts the daemon in this host's namespaces. Returns as soon as the process exists; call
    /// [`Host::wait_ready`] before using it.
    ///
    /// # Errors
    /// [`RigError::DaemonRunning`], [`RigError::Spawn`], or a file could not be created.
    pub fn start_daemon(&self) -> Result<ProcessId, RigError> {
        self.start_daemon_with(&[])
    }

    /// Like [`Host::start_daemon`], with more options.
    ///
    /// # Errors
    /// As [`Host::start_daemon`].
    pub fn start_daemon_with(&self, options: &[&str]) -> Result<ProcessId, RigError> {
        if let DaemonState::Running(id) = self.daemon() {
            return Err(RigError::DaemonRunning { host: self.name().to_owned(), pid: id.pid });
        }
        if self.guest_config().is_some() {
            return self.start_guest_daemon(options);
        }
        let (state, run) = (self.state_dir(), self.run_dir());
        for dir in [&state, &run] {
            fs::create_dir_all(dir).map_err(file("create", dir))?;
        }
        let log = self.layout().log(self.name());
        let to_log = || OpenOptions::new().create(true).append(true).open(&log);
        let stderr = to_log().map_err(file("open", &log))?;
        let stdout = to_log().map_err(file("open", &log))?;

        let mut command = Command::new(self.weft_path());
        command.args(contract::daemon(&state, &run)).args(options);
        if let Some(tasks) = self.containers() {
            command.arg("--container-engine").arg(&tasks.engine);
        }
        command.env(contract::CGROUP_PARENT_ENV, self.layout().cgroup(self.name()));
        command.env(contract::ENGINE_ENV.0, contract::ENGINE_ENV.1);
        command.stdin(Stdio::null()).stdout(stdout).stderr(stderr);
        // A separate process group, so that Ctrl-C in the terminal does not stop the demo.
        command.process_group(0);
        let child = self.spawn(&mut command)?.map_err(|source| RigError::Spawn {
            program: crate::command::line(&command),
            host: self.name().to_owned(),
            source,
        })?;
        let pid = i32::try_from(child.id()).unwrap_or(i32::MAX);
        *self.slot().lock() = Some(child);
        let Some(id) = ProcessId::of(pid) else {
            return Err(self.ended());
        };
        let pid_file = self.layout().pid_file(self.name());
        let text = serde_json::to_vec(&id)
            .map_err(|source| RigError::State { path: pid_file.clone(), source })?;
        fs::write(&pid_file, text).map_err(file("write", &pid_file))?;
        Ok(id)
    }

    /// Waits until the daemon accepts connections on its socket.
    ///
    /// # Errors
    /// [`RigError::DaemonExited`] as soon as it exits, or [`RigError::TimedOut`] after `timeout`.
    /// Both include the end of its log.
    pub fn wait_ready(&self, timeout: Duration) -> Result<(), RigError> {
        let socket = self.socket();
        poll::until(timeout, || {
            if self.listens(&socket) {
                return Some(Ok(()));
            }
            match self.daemon() {
                DaemonState::Running(_) => None,
                DaemonState::Absent | DaemonState::Exited(_) => Some(Err(self.ended())),
            }
        })
        .unwrap_or_else(|| {
            Err(RigError::TimedOut {
                what: format!("the daemon of {} listens on {}", self.name(), socket.display()),
                timeout,
                logs: self.log_tail(),
            })
        })
    }

    /// Checks whether a process on this host listens on a socket.
    fn listens(&self, socket: &Path) -> bool {
        if self.guest_config().is_some() {
            let requested = client::run(self, &Job::Connect(socket.to_owned()), STOP_TIMEOUT);
            return requested.is_ok_and(|output| output.success());
        }
        UnixStream::connect(socket).is_ok()
    }

    /// Current state of the daemon. For a guest, the process is that of the virtual machine.
    pub fn daemon(&self) -> DaemonState {
        if self.guest_config().is_some() {
            return self.guest_daemon();
        }
        if let Some(how) = self.slot().reap() {
            return DaemonState::Exited(how);
        }
        let pid_file = self.layout().pid_file(self.name());
        let recorded = fs::read(pid_file).ok().and_then(|text| serde_json::from_slice(&text).ok());
        match recorded {
            None => DaemonState::Absent,
            Some(id) if ProcessId::is_alive(&id) => DaemonState::Running(id),
            Some(_) => DaemonState::Exited("unseen".to_owned()),
        }
    }

    /// Stops the daemon (SIGTERM) and waits for it. Its tasks keep running. No error if it is not
    /// running.
    ///
    /// # Errors
    /// [`RigError::StillRunning`] if it does not exit.
    pub fn stop_daemon(&self) -> Result<(), RigError> {
        self.end_daemon(Signal::SIGTERM)
    }

    /// Kills the daemon (SIGKILL), but not its tasks. No error if it is not running.
    ///
    /// # Errors
    /// [`RigError::StillRunning`] if it does not exit.
    pub fn kill_daemon(&self) -> Result<(), RigError> {
        self.end_daemon(Signal::SIGKILL)
    }

    fn end_daemon(&self, signal: Signal) -> Result<(), RigError> {
        if self.guest_config().is_some() {
            self.end_guest_daemon(signal)?;
            return self.forget_job();
        }
        if let DaemonState::Running(id) = self.daemon() {
            id.signal(signal)?;
            let gone = poll::until(STOP_TIMEOUT, || {
                self.slot().reap();
                (!id.is_alive()).then_some(())
            });
            if gone.is_none() {
                let what = format!("the daemon of {} (sent {signal})", self.name());
                return Err(RigError::StillRunning {
                    what,
                    pids: vec![id.pid],
                    limit: STOP_TIMEOUT,
                });
            }
        }
        self.forget_daemon()
    }

    /// Drops the record of a daemon that is gone.
    pub(crate) fn forget_daemon(&self) -> Result<(), RigError> {
        self.slot().reap();
        *self.slot().lock() = None;
        self.forget_job()?;
        let pid_file = self.layout().pid_file(self.name());
        match fs::remove_file(&pid_file) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                Err(file("remove", &pid_file)(error))
            }
            _ => Ok(()),
        }
    }

    /// The daemon's whole log; empty before its first start.
    pub fn log(&self) -> String {
        let bytes = fs::read(self.layout().log(self.name())).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// The end of the daemon's log with a heading, for error messages.
    pub fn log_tail(&self) -> String {
        let log = self.log();
        let lines: Vec<&str> = log.lines().collect();
        let tail = lines.get(lines.len().saturating_sub(TAIL)..).unwrap_or_default().join("\n");
        let path = self.layout().log(self.name());
        format!("--- {} ({}) ---\n{tail}", path.display(), state_word(&self.daemon()))
    }

    pub(crate) fn ended(&self) -> RigError {
        let how = state_word(&self.daemon());
        RigError::DaemonExited { host: self.name().to_owned(), how, log: self.log_tail() }
    }
}

fn state_word(state: &DaemonState) -> String {
    match state {
        DaemonState::Absent => "not started".to_owned(),
        DaemonState::Running(id) => format!("running as {}", id.pid),
        DaemonState::Exited(how) => how.clone(),
    }
}

fn file(op: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> RigError {
    let path = path.to_owned();
    move |source| RigError::File { op, path, source }
}
