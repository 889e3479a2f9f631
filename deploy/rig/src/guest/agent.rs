//! Implements the guest agent: runs jobs, reports their results, and reaps orphaned processes.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fs::{File, OpenOptions};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{fs, io, thread};

use nix::errno::Errno;
use nix::sys::signal::{Signal, kill, killpg};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;

use super::protocol;
use super::protocol::{BootConfig, Exec, Hardware, Job, JobResult, SignalRequest, suffix};
use crate::{nsenter, task};
use weft_proto::error_chain::error_chain;

/// `PATH` of programs; the kernel's default lacks `sbin`.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Polling interval of the shared directory, which does not support inotify. Short compared to
/// starting a program, and long compared to reading a directory, or that would fill the guest's CPU.
fn poll_interval(hardware: &Hardware) -> Duration {
    match hardware {
        Hardware::UserMode => Duration::from_millis(10),
        Hardware::Virtio { .. } => Duration::from_millis(500),
    }
}

/// Serves jobs until the guest is powered off.
pub(super) fn serve(host_dir: &Path, boot: &BootConfig) -> io::Result<Infallible> {
    let mut server = GuestAgent {
        protocol_dir: protocol::dir(host_dir),
        state: boot.state.clone(),
        running: BTreeMap::new(),
    };
    protocol::write_atomic(&server.protocol_dir.join(protocol::READY), &())?;
    loop {
        server.take()?;
        server.reap()?;
        thread::sleep(poll_interval(&boot.hardware));
    }
}

struct GuestAgent {
    protocol_dir: PathBuf,
    state: PathBuf,
    /// First process of each job, and its file name without a suffix.
    running: BTreeMap<Pid, PathBuf>,
}

impl GuestAgent {
    fn take(&mut self) -> io::Result<()> {
        for entry in fs::read_dir(&self.protocol_dir)? {
            let path = entry?.path();
            let kind = path.extension().and_then(|kind| kind.to_str());
            match kind {
                Some(suffix::JOB) => self.begin(&path)?,
                Some(suffix::SIGNAL) => self.signal(&path)?,
                Some(_) | None => {}
            }
        }
        Ok(())
    }

    fn begin(&mut self, path: &Path) -> io::Result<()> {
        let job: Job = protocol::read(path)?;
        fs::remove_file(path)?;
        let end = match job {
            Job::Connect(socket) => {
                JobResult::Exited(i32::from(UnixStream::connect(socket).is_err()))
            }
            Job::Exec(run) => match self.start(path, &run) {
                Ok(pid) => {
                    self.running.insert(pid, path.to_owned());
                    return Ok(());
                }
                Err(why) => JobResult::Failed(why),
            },
        };
        protocol::write_atomic(&path.with_extension(suffix::END), &end)
    }

    fn start(&self, path: &Path, run: &Exec) -> Result<Pid, String> {
        let reported = |error: io::Error| error.to_string();
        let (program, args) = run.words.split_first().ok_or("no program")?;
        let mut command = Command::new(program);
        command.args(args).stdin(Stdio::null()).process_group(0);
        command.env("PATH", PATH);
        for (name, value) in &run.env {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
        if let Some(dir) = &run.dir {
            command.current_dir(dir);
        }
        let outputs = match &run.log {
            Some(log) => [appended(log), appended(log)],
            None => [suffix::OUT, suffix::ERR].map(|part| File::create(path.with_extension(part))),
        };
        let [out, err] = outputs;
        command.stdout(out.map_err(reported)?).stderr(err.map_err(reported)?);
        let child = match &run.task {
            None => command.spawn().map_err(reported)?,
            Some(id) => {
                let pid = task::process(&[&self.state], id)
                    .ok_or_else(|| format!("{} {id}", protocol::NO_TASK))?;
                nsenter::spawn(pid, &mut command).map_err(|error| error_chain(&error))?
            }
        };
        i32::try_from(child.id()).map(Pid::from_raw).map_err(|error| error.to_string())
    }

    fn signal(&self, path: &Path) -> io::Result<()> {
        let request: SignalRequest = protocol::read(path)?;
        fs::remove_file(path)?;
        let job = path.with_extension(suffix::JOB);
        let pid = self.running.iter().find(|(_, running)| **running == job);
        let Some((pid, _)) = pid else {
            return Ok(());
        };
        let signal = Signal::try_from(request.signal)?;
        let sent = if request.group { killpg(*pid, signal) } else { kill(*pid, signal) };
        match sent {
            Ok(()) | Err(Errno::ESRCH) => Ok(()),
            Err(errno) => Err(errno.into()),
        }
    }

    /// Reaps all children: as PID 1, it inherits orphaned processes.
    fn reap(&mut self) -> io::Result<()> {
        loop {
            let (pid, end) = match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
                Ok(WaitStatus::Exited(pid, code)) => (pid, JobResult::Exited(code)),
                Ok(WaitStatus::Signaled(pid, signal, _)) => (pid, JobResult::Killed(signal as i32)),
                Ok(WaitStatus::StillAlive) | Err(Errno::ECHILD) => return Ok(()),
                Ok(_) | Err(Errno::EINTR) => continue,
                Err(errno) => return Err(errno.into()),
            };
            if let Some(job) = self.running.remove(&pid) {
                protocol::write_atomic(&job.with_extension(suffix::END), &end)?;
            }
        }
    }
}

fn appended(path: &Path) -> io::Result<File> {
    OpenOptions::new().create(true).append(true).open(path)
}
