//! Implements `task-exec`: executes another command in a running task's cgroup and namespaces, with
//! its privileges. Exec sessions use [`enter`] too.

use super::init::environment;
use super::reaper::Reaper;
use super::setup_error::{SetupError, step};
use super::stderr::log_error;
use super::{capabilities, command, priority, privileges};
use crate::cgroup::Group;
use crate::pidfd::Process;
use crate::shim::{rlimits, user_and_groups};
use crate::task_dir::TaskDir;
use nix::sched::CloneFlags;
use nix::sys::signal::Signal;
use nix::sys::stat::Mode;
use nix::unistd::{Gid, Pid, Uid};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::fd::OwnedFd;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Child, Command, ExitCode, ExitStatus, Stdio};
use std::time::{Duration, Instant};
use std::{fs, io};

/// Exit code if the command could not be executed, as in `docker exec`.
pub(super) const NOT_RUN: u8 = 126;
/// Exit code after a timeout, as in `timeout(1)`.
pub(super) const TIMED_OUT: u8 = 124;
/// Polling interval while waiting for the command to exit.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Executes `command` in the task of `dir`, with a timeout in milliseconds, and returns its exit
/// code.
pub(super) fn run(dir: &TaskDir, millis: &str, command: &[OsString]) -> ExitCode {
    let timeout = Duration::from_millis(millis.parse().unwrap_or_default());
    match execute(dir, timeout, command) {
        Ok(Some(status)) => ExitCode::from(exit_code(status)),
        Ok(None) => {
            log_error(format_args!("it took longer than {timeout:?}"));
            ExitCode::from(TIMED_OUT)
        }
        Err(error) => {
            log_error(error.message());
            ExitCode::from(NOT_RUN)
        }
    }
}

/// Returns the exit code that a shell would report.
pub(super) fn exit_code(status: ExitStatus) -> u8 {
    let code = status.code().or_else(|| status.signal().map(|signal| 128 + signal));
    code.and_then(|code| u8::try_from(code).ok()).unwrap_or(u8::MAX)
}

/// Overrides of the task's own settings for a process that enters it.
#[derive(Debug, Default)]
pub(super) struct Overrides<'a> {
    /// User and group.
    pub(super) user: Option<&'a str>,
    /// Working directory.
    pub(super) working_dir: Option<&'a Path>,
    /// Pipes for its input and output.
    pub(super) streams: &'a [OwnedFd],
}

/// Moves this process into a running task: its cgroup, namespaces, limits, user and working
/// directory. Returns the task's environment. Only its children join the PID namespace.
pub(super) fn enter(
    dir: &TaskDir,
    overrides: &Overrides<'_>,
) -> Result<BTreeMap<String, String>, SetupError> {
    let not_running = || io::Error::from(io::ErrorKind::NotFound);
    let record = dir
        .launch()
        .and_then(|record| record.ok_or_else(not_running))
        .map_err(step("cannot read the launch record"))?;
    let variables = dir.variables().map_err(step("cannot read the secret variables"))?;
    let launch = record
        .launch
        .expanded(&variables)
        .map_err(io::Error::other)
        .map_err(step("cannot expand the secret variables"))?;
    let running = dir
        .running()
        .and_then(|record| record.ok_or_else(not_running))
        .map_err(step("the task is not running"))?;
    // The record identifies the process even if its PID was reused.
    let process = Process::reopen(running.process)
        .and_then(|found| found.ok_or_else(not_running))
        .map_err(step("the task is not running"))?;

    record.cgroups.join(Group::Task(launch.id))?;
    // Do not inherit the daemon's OOM score. Best effort: a container may forbid it.
    let _ = fs::write("/proc/self/oom_score_adj", launch.options.oom_score_adj.to_string());
    priority::reset();
    nix::sys::stat::umask(Mode::from_bits_truncate(0o022));
    // The task can see a child before it executes the command, while its binary and open files are
    // still the host's.
    nix::sys::prctl::set_dumpable(false).map_err(step("cannot make the process non-dumpable"))?;
    let all = CloneFlags::CLONE_NEWNS
        | CloneFlags::CLONE_NEWPID
        | CloneFlags::CLONE_NEWNET
        | CloneFlags::CLONE_NEWUTS
        | CloneFlags::CLONE_NEWIPC
        | CloneFlags::CLONE_NEWCGROUP;
    nix::sched::setns(process.fd(), all).map_err(step("cannot enter the task"))?;
    rlimits::set(&launch.options)?;
    let user = overrides.user.or(launch.user.as_deref());
    let account = user_and_groups::find(user, &launch.options.groups)?;
    for pipe in overrides.streams {
        // Lets a user other than root open /dev/stdout.
        let (uid, gid) = (Uid::from_raw(account.uid), Gid::from_raw(account.gid));
        nix::unistd::fchown(pipe, Some(uid), Some(gid))
            .map_err(step("cannot change the owner of the output pipes"))?;
    }
    privileges::drop_to(&account, capabilities::of(&launch.options)?)?;
    let cwd = overrides.working_dir.unwrap_or(&launch.working_dir);
    nix::unistd::chdir(cwd).map_err(step(format!("working directory {}", cwd.display())))?;
    Ok(environment(&launch, &account.home))
}

fn execute(
    dir: &TaskDir,
    timeout: Duration,
    argv: &[OsString],
) -> Result<Option<ExitStatus>, SetupError> {
    let env = enter(dir, &Overrides::default())?;
    let name = argv.first().map(|word| word.to_string_lossy().into_owned()).unwrap_or_default();
    let program = command::find(&name, env.get("PATH").map_or("", String::as_str))?;
    let reaper = Reaper::open();
    let mut command = match &reaper {
        Some(reaper) => {
            let mut command = reaper.command(timeout.as_millis().to_string());
            command.arg(&program).arg(&name);
            command
        }
        None => {
            let mut command = Command::new(&program);
            // All processes of the group can be killed together.
            command.arg0(&name).process_group(0);
            command
        }
    };
    let mut child = command
        .args(argv.iter().skip(1))
        .env_clear()
        .envs(env)
        .stdin(Stdio::null())
        .spawn()
        .map_err(command::cannot_execute(name.as_ref(), program.as_ref()))?;
    let ended = match reaper {
        // The reaper enforces the timeout.
        Some(_) => child.wait().map(Some),
        None => wait(child, timeout),
    };
    ended.map_err(step("cannot wait for the command"))
}

/// Waits for a command without a reaper, and kills its process group after `timeout`.
fn wait(mut child: Child, timeout: Duration) -> io::Result<Option<ExitStatus>> {
    let until = Instant::now() + timeout;
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(Some(status));
        }
        if Instant::now() >= until {
            let group = Pid::from_raw(i32::try_from(child.id()).unwrap_or(i32::MAX));
            // The group may have just exited.
            let _ = nix::sys::signal::killpg(group, Signal::SIGKILL);
            child.wait()?;
            return Ok(None);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
