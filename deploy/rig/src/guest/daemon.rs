//! Runs the `weft daemon` of a guest, as a job.

use std::path::PathBuf;
use std::{fs, io};

use nix::sys::signal::Signal;

use super::client::{Job, JobHandle};
use super::protocol::{Exec, JobResult};
use super::{client, protocol};
use crate::daemon::{DaemonState, STOP_TIMEOUT};
use crate::error::RigError;
use crate::host::Host;
use crate::process::ProcessId;
use crate::{contract, poll};

impl Host {
    pub(crate) fn start_guest_daemon(&self, options: &[&str]) -> Result<ProcessId, RigError> {
        let machine = self.machine().ok_or_else(|| self.off())?;
        let mut args = vec![self.weft_path().display().to_string()];
        args.extend(contract::daemon(&self.state_dir(), &self.run_dir()));
        args.extend(options.iter().map(|option| (*option).to_owned()));
        let parent = self.layout().cgroup(self.name());
        let run = Exec {
            words: args,
            env: vec![
                (contract::CGROUP_PARENT_ENV.to_owned(), Some(parent)),
                (contract::ENGINE_ENV.0.to_owned(), Some(contract::ENGINE_ENV.1.to_owned())),
            ],
            log: Some(self.layout().log(self.name())),
            ..Exec::default()
        };
        let handle = client::submit(self, &Job::Exec(run))?;
        let path = self.job_file();
        protocol::write_atomic(&path, &handle.number()).map_err(|source| RigError::File {
            op: "write",
            path,
            source,
        })?;
        Ok(machine)
    }

    pub(crate) fn guest_daemon(&self) -> DaemonState {
        let Some(handle) = self.daemon_job() else {
            return DaemonState::Absent;
        };
        match (handle.end(), self.machine()) {
            (Some(JobResult::Exited(code)), _) => {
                DaemonState::Exited(format!("exit status: {code}"))
            }
            (Some(JobResult::Killed(signal)), _) => {
                DaemonState::Exited(format!("signal: {signal}"))
            }
            (Some(JobResult::Failed(why)), _) => DaemonState::Exited(why),
            (None, Some(machine)) => DaemonState::Running(machine),
            (None, None) => DaemonState::Exited("its machine is off".to_owned()),
        }
    }

    pub(crate) fn end_guest_daemon(&self, signal: Signal) -> Result<(), RigError> {
        let (Some(handle), DaemonState::Running(machine)) = (self.daemon_job(), self.daemon())
        else {
            return Ok(());
        };
        let path = self.job_file();
        handle.signal(signal, false).map_err(|source| RigError::File {
            op: "write",
            path,
            source,
        })?;
        let gone = || (handle.end().is_some() || !self.is_on()).then_some(());
        poll::until(STOP_TIMEOUT, gone).ok_or_else(|| RigError::StillRunning {
            what: format!("the daemon of guest {} (sent {signal})", self.name()),
            pids: vec![machine.pid],
            limit: STOP_TIMEOUT,
        })
    }

    /// Drops the record of a guest's daemon.
    pub(crate) fn forget_job(&self) -> Result<(), RigError> {
        let path = self.job_file();
        match fs::remove_file(&path) {
            Err(source) if source.kind() != io::ErrorKind::NotFound => {
                Err(RigError::File { op: "remove", path, source })
            }
            _ => Ok(()),
        }
    }

    fn daemon_job(&self) -> Option<JobHandle> {
        let number: String = protocol::read(&self.job_file()).ok()?;
        Some(JobHandle::at(&self.dir(), &number))
    }

    fn job_file(&self) -> PathBuf {
        self.dir().join("daemon.job")
    }
}
