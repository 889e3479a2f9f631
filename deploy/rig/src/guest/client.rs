//! Submits jobs to a guest, from the machine's side.

use std::ffi::OsStr;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use std::{fs, io};

use nix::sys::signal::Signal;

use super::protocol;
pub(crate) use super::protocol::Job;
use super::protocol::{Exec, JobResult, SignalRequest, suffix};
use crate::command::Output;
use crate::error::RigError;
use crate::host::Host;
use crate::poll;

/// Counter for unique job numbers.
static NEXT: AtomicU32 = AtomicU32::new(1);

/// Timeout for the result of a killed job.
const KILL_TIMEOUT: Duration = Duration::from_secs(20);

/// A submitted job.
#[derive(Debug, Clone)]
pub(crate) struct JobHandle {
    base: PathBuf,
}

impl JobHandle {
    /// Finds a job by its number, in a host's directory.
    pub(crate) fn at(host_dir: &Path, number: &str) -> Self {
        Self { base: protocol::dir(host_dir).join(number) }
    }

    /// Its number, for another process.
    pub(crate) fn number(&self) -> String {
        let name = self.base.file_name().unwrap_or_default();
        name.to_string_lossy().into_owned()
    }

    fn part(&self, suffix: &str) -> PathBuf {
        self.base.with_extension(suffix)
    }

    /// Returns the result, once the job has finished.
    pub(crate) fn end(&self) -> Option<JobResult> {
        protocol::read(&self.part(suffix::END)).ok()
    }

    /// Asks the guest to send a signal to the job.
    pub(crate) fn signal(&self, signal: Signal, group: bool) -> io::Result<()> {
        let signal = signal as i32;
        protocol::write_atomic(&self.part(suffix::SIGNAL), &SignalRequest { signal, group })
    }

    fn text(&self, suffix: &str) -> String {
        let bytes = fs::read(self.part(suffix)).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Removes all its files.
    fn discard(&self) {
        for suffix in [suffix::OUT, suffix::ERR, suffix::END, suffix::SIGNAL] {
            // Missing files are fine, and leftovers are removed with the rig.
            let _gone = fs::remove_file(self.part(suffix));
        }
    }
}

/// Checks whether a job failed to start because its task does not exist.
pub(crate) fn is_no_such_task(why: &io::Error) -> bool {
    why.to_string().contains(protocol::NO_TASK)
}

/// Converts a command to a job.
pub(crate) fn to_exec(command: &Command) -> Exec {
    let text = |word: &OsStr| word.to_string_lossy().into_owned();
    let args = std::iter::once(command.get_program()).chain(command.get_args());
    let env = command.get_envs();
    Exec {
        words: args.map(text).collect(),
        env: env.map(|(name, value)| (text(name), value.map(text))).collect(),
        dir: command.get_current_dir().map(Path::to_owned),
        ..Exec::default()
    }
}

/// Submits a job to a running guest.
///
/// # Errors
/// [`RigError::GuestOff`], or the file cannot be written.
pub(crate) fn submit(host: &Host, job: &Job) -> Result<JobHandle, RigError> {
    if !host.is_on() {
        return Err(host.off());
    }
    let count = NEXT.fetch_add(1, Ordering::Relaxed);
    let number = format!("{}-{count}", std::process::id());
    let handle = JobHandle::at(&host.dir(), &number);
    let path = handle.part(suffix::JOB);
    protocol::write_atomic(&path, job).map_err(|source| RigError::File {
        op: "write",
        path,
        source,
    })?;
    Ok(handle)
}

/// Runs a job on a guest to completion, and kills it after `limit`.
///
/// # Errors
/// [`RigError::GuestOff`], [`RigError::Spawn`], [`RigError::TooSlow`].
pub(crate) fn run(host: &Host, job: &Job, limit: Duration) -> Result<Output, RigError> {
    let line = match job {
        Job::Exec(run) => run.words.join(" "),
        Job::Connect(socket) => format!("connect to {}", socket.display()),
    };
    let handle = submit(host, job)?;
    let wait = |limit| {
        let ended = poll::until_exit(limit, || match handle.end() {
            Some(end) => Some(Ok(end)),
            // The guest may have powered off right after the job finished.
            None if !host.is_on() => Some(handle.end().ok_or_else(|| host.off())),
            None => None,
        });
        ended.transpose()
    };
    let ended = wait(limit)?;
    if ended.is_none() {
        handle.signal(Signal::SIGKILL, true).map_err(|source| RigError::File {
            op: "write",
            path: handle.part(suffix::SIGNAL),
            source,
        })?;
        wait(KILL_TIMEOUT)?;
    }
    let (stdout, stderr) = (handle.text(suffix::OUT), handle.text(suffix::ERR));
    handle.discard();
    let (command, name) = (line, host.name().to_owned());
    let status = match ended {
        Some(JobResult::Exited(code)) => ExitStatus::from_raw(code << 8),
        Some(JobResult::Killed(signal)) => ExitStatus::from_raw(signal),
        Some(JobResult::Failed(why)) => {
            return Err(RigError::Spawn {
                program: command,
                host: name,
                source: io::Error::other(why),
            });
        }
        None => {
            return Err(RigError::TooSlow {
                command,
                host: name,
                limit,
                output: format!("{stderr} {stdout}"),
            });
        }
    };
    Ok(Output { status, stdout, stderr })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_keeps_the_arguments_environment_and_directory_of_its_command() {
        let mut command = Command::new("curl");
        command.args(["-s", "x y"]).env("A", "1").env_remove("B");
        command.current_dir("/tmp");
        let job = to_exec(&command);
        assert_eq!(job.words, ["curl", "-s", "x y"]);
        let env = [("A".to_owned(), Some("1".to_owned())), ("B".to_owned(), None)];
        assert_eq!(job.env, env);
        assert_eq!(job.dir, Some(PathBuf::from("/tmp")));
    }
}
