//! Supervises one task: starts it in new namespaces, logs its output, records its exit.

use super::output::Output;
use super::proxy_protocol::ProxyProtocolRelay;
use super::setup_error::{SetupError, step};
use super::stderr::log_error;
use super::{Clock, TASK_INIT, priority};
use crate::cgroup::Group;
use crate::log::LogWriter;
use crate::pidfd::start_ticks;
use crate::task_dir::{LaunchRecord, ProcessRecord, RunningRecord, TaskDir};
use crate::{Exit, ExitReason, TaskLaunch, task_file};
use nix::sched::CloneFlags;
use nix::sys::signal::{SigSet, Signal};
use std::fs::{File, TryLockError};
use std::io::{PipeWriter, Read, Write};
use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, ExitCode, ExitStatus, Stdio};
use std::{fs, io, thread};
use zeroize::Zeroizing;

/// Supervises a task until it exits. The supervisor's own errors go to stderr, which is a file in
/// the task's directory.
pub(super) fn run(dir: &TaskDir, now: Clock) -> ExitCode {
    match supervise(dir, now) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            log_error(format_args!("supervisor: {}", error.message()));
            ExitCode::FAILURE
        }
    }
}

fn supervise(dir: &TaskDir, now: Clock) -> Result<(), SetupError> {
    detach()?;
    priority::lower();
    let lock = dir.make_lock().map_err(step("cannot open the lock"))?;
    match lock.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => return Ok(()), // another supervisor is running
        Err(TryLockError::Error(error)) => return Err(step("cannot take the lock")(error)),
    }
    let done = dir.exit().map_err(step("cannot read the exit record"))?;
    let launch_record = dir.launch().map_err(step("cannot read the launch record"))?;
    let (None, Some(launch_record)) = (done, launch_record) else {
        return Ok(());
    };
    let ran = register_supervisor(dir, &launch_record)
        .and_then(|()| receive_files(launch_record.files))
        .and_then(|files| run_task(dir, &launch_record, files, now));
    let reason = match ran {
        Ok(reason) => reason,
        Err(error) => ExitReason::NotStarted(error.message()),
    };
    let group = Group::Task(launch_record.launch.id);
    let failed = reason != ExitReason::Code(0);
    let exit = Exit {
        reason,
        oom_killed: failed && launch_record.cgroups.oom_kills(group).is_ok_and(|kills| kills > 0),
        at: now(),
    };
    dir.write_exit(&exit).map_err(step("cannot write the exit record"))?;
    dir.remove_variables().map_err(step("cannot remove the secret variables"))
}

/// Joins the supervisors' cgroup, and writes the supervisor's record.
fn register_supervisor(dir: &TaskDir, launch_record: &LaunchRecord) -> Result<(), SetupError> {
    launch_record.cgroups.join(Group::Supervisors)?;
    // Without its supervisor a task's result is lost, so the OOM killer should choose others first.
    // Best effort: a container may forbid it.
    let _ = fs::write("/proc/self/oom_score_adj", "-999");
    let pid = std::process::id();
    let ticks = start_ticks(pid).map_err(step("cannot read the supervisor's start time"))?;
    let own = ProcessRecord { pid, start_ticks: ticks.unwrap_or(0) };
    dir.write_shim(&own).map_err(step("cannot write the supervisor's record"))
}

/// Detaches from the daemon's session, and ignores the signals sent when the daemon or its terminal
/// exits.
fn detach() -> Result<(), SetupError> {
    match nix::unistd::setsid() {
        // EPERM: already a session leader.
        Ok(_) | Err(nix::errno::Errno::EPERM) => {}
        Err(error) => return Err(step("cannot start a session")(error)),
    }
    let mut blocked = SigSet::empty();
    for signal in [Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP, Signal::SIGQUIT] {
        blocked.add(signal);
    }
    blocked.thread_block().map_err(step("cannot block signals"))
}

/// Receives the task's secrets and configs from the daemon. If the daemon exits before sending all
/// of them, the task must not start.
fn receive_files(wanted: usize) -> Result<Zeroizing<Vec<u8>>, SetupError> {
    let received = match wanted {
        0 => task_file::encode(&[]),
        _ => task_file::receive(&mut io::stdin().lock()),
    };
    received.map_err(step("the daemon did not send all of the task's secrets and configs"))
}

fn run_task(
    dir: &TaskDir,
    launch_record: &LaunchRecord,
    files: Zeroizing<Vec<u8>>,
    now: Clock,
) -> Result<ExitReason, SetupError> {
    // Started before the program can listen, so that no connection arrives without a header.
    let relay = match &launch_record.launch.netns {
        Some(netns) if !launch_record.launch.proxy_protocol_ports.is_empty() => {
            Some(ProxyProtocolRelay::start(netns, &launch_record.launch.proxy_protocol_ports)?)
        }
        Some(_) | None => None,
    };
    let pipe = || io::pipe().map_err(step("cannot create a pipe"));
    let log = LogWriter::open(dir.path()).map_err(step("cannot open the log"))?;
    // Secrets and configs go to the init process, and its error message comes back.
    let (status, status_end) = UnixStream::pair().map_err(step("cannot create a socket pair"))?;
    let (stdout, stdout_end) = pipe()?;
    let (stderr, stderr_end) = pipe()?;
    let status_end = OwnedFd::from(status_end);
    let ends = (status_end, [stdout_end, stderr_end]);
    // Namespaces belong to threads: this one stays in the host's, and a new one enters the task's.
    let launched =
        thread::scope(|scope| scope.spawn(|| launch(dir, &launch_record.launch, ends)).join());
    let mut child = match launched {
        Ok(child) => child?,
        Err(_) => {
            return Err(step("the launching thread failed")(io::Error::other("panic")));
        }
    };

    let ran = wait_until_executed(dir, &child, status, files, now).and_then(|setup_error| {
        priority::reset(); // a task with heavy output blocks on its supervisor
        let exit = Output::new(log, now)
            .copy_until_exit(&mut child, [stdout, stderr])
            .map_err(step("cannot watch the task"))?;
        Ok(setup_error.map_or_else(|| reason(exit), ExitReason::NotStarted))
    });
    if ran.is_err() {
        // The task will be recorded as not started, so it must not keep running. All its processes
        // die with the init process.
        let _ = child.kill();
        let _ = child.wait();
    }
    if let Some(relay) = relay {
        relay.finish();
    }
    ran
}

/// Waits until the task's command was executed and records that, or returns the error message of
/// the setup.
fn wait_until_executed(
    dir: &TaskDir,
    child: &Child,
    mut status: UnixStream,
    files: Zeroizing<Vec<u8>>,
    now: Clock,
) -> Result<Option<String>, SetupError> {
    let sent = status.write_all(&files);
    drop(files);
    match sent.and_then(|()| status.shutdown(Shutdown::Write)) {
        // The init process has exited, and reports the reason itself.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {}
        sent => sent.map_err(step("cannot send the task's secrets and configs"))?,
    }
    // A successful exec closes the socket; anything received before is an error message.
    let mut setup_error = String::new();
    status.read_to_string(&mut setup_error).map_err(step("cannot read the task's setup"))?;
    if !setup_error.is_empty() {
        return Ok(Some(setup_error));
    }
    let ticks = start_ticks(child.id()).map_err(step("cannot read the start time"))?;
    // A command that has already exited needs no running record.
    if let Some(start_ticks) = ticks {
        let process = ProcessRecord { pid: child.id(), start_ticks };
        let record = RunningRecord { process, started_at: now() };
        dir.write_running(&record).map_err(step("cannot write the running record"))?;
    }
    Ok(None)
}

/// Starts the task's init process in new namespaces.
fn launch(
    dir: &TaskDir,
    launch: &TaskLaunch,
    ends: (OwnedFd, [PipeWriter; 2]),
) -> Result<Child, SetupError> {
    if let Some(path) = &launch.netns {
        let what = || format!("cannot enter the network namespace {}", path.display());
        let netns = File::open(path).map_err(step(what()))?;
        nix::sched::setns(netns, CloneFlags::CLONE_NEWNET).map_err(step(what()))?;
    }
    let namespaces = CloneFlags::CLONE_NEWNS
        | CloneFlags::CLONE_NEWPID
        | CloneFlags::CLONE_NEWUTS
        | CloneFlags::CLONE_NEWIPC;
    nix::sched::unshare(namespaces).map_err(step("cannot create namespaces"))?;
    // Blocked signals are inherited; the task must get all of them.
    SigSet::empty().thread_set_mask().map_err(step("cannot unblock signals"))?;
    let (status, [stdout, stderr]) = ends;
    // For a task with a client, stdout is a socket through which init sends its streams to the daemon.
    let stdout = if launch.attached.is_some() { Stdio::inherit() } else { stdout.into() };
    // `/proc/self/exe` is this same binary, even after an upgrade replaced the file. The status
    // socket is passed as stdin, the only way without unsafe code.
    Command::new("/proc/self/exe")
        .arg0("weft")
        .arg(TASK_INIT)
        .arg(dir.path())
        .env_clear()
        .stdin(status)
        .stdout(stdout)
        .stderr(stderr)
        .spawn()
        .map_err(step("cannot start the task's init process"))
}

fn reason(status: ExitStatus) -> ExitReason {
    match (status.code(), status.signal()) {
        (Some(code), _) => ExitReason::Code(code),
        (None, Some(signal)) => ExitReason::Signal(signal),
        (None, None) => ExitReason::Lost(format!("unknown wait status {status}")),
    }
}
