//! Implements `task-reaper`: runs a command inside a task as its child, and reaps all orphaned
//! processes.
//!
//! As a task's init process (`--init`), it forwards signals and exits with the command. For a
//! health check it is a subreaper, because the task's init process may not reap children: any
//! process that a check leaves behind is killed and reaped here.
//!
//! It runs from a read-only mount of the daemon's binary. Otherwise a task could open the binary
//! through `/proc/<pid>/exe` and overwrite it on the host.

use super::exec::{NOT_RUN, TIMED_OUT};
use super::setup_error::{SetupError, step};
use super::stderr::log_error;
use super::{TASK_REAPER, command};
use nix::sys::signal::{SigSet, Signal, kill};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::unistd::Pid;
use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::io::Errno;
use rustix::process::WaitOptions;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io;
use std::io::Write;
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// Path inside tasks where the daemon's binary is mounted read-only.
pub(super) const PROGRAM: &str = "/dev/weft-init";

/// The role argument for a task's init process.
pub(super) const INIT: &str = "init";

/// The role argument for the init process of a task with a client, whose input the command inherits.
pub(super) const ATTACHED_INIT: &str = "attached-init";

/// The role argument that makes a command the leader of a new session, with stdin as its
/// controlling terminal.
pub(super) const TERMINAL: &str = "terminal";

/// Polling interval while waiting for killed processes to exit.
const KILL_INTERVAL: Duration = Duration::from_millis(5);

/// Timeout for killed processes to exit. One that takes longer is stuck in the kernel.
const KILL_DEADLINE: Duration = Duration::from_secs(2);

/// Signals raised by a fault in the reaper itself. They are not forwarded.
const FAULTS: [Signal; 7] = [
    Signal::SIGSEGV,
    Signal::SIGBUS,
    Signal::SIGFPE,
    Signal::SIGILL,
    Signal::SIGABRT,
    Signal::SIGTRAP,
    Signal::SIGSYS,
];

/// The reaper binary inside a task, held open so that no mount of the task can hide it.
#[derive(Debug)]
pub(super) struct Reaper(File);

impl Reaper {
    /// Opens the binary in the current root; `None` if it is missing, as in a task that an earlier
    /// release started.
    pub(super) fn open() -> Option<Self> {
        File::open(PROGRAM).ok().map(Self)
    }

    /// Builds the command line up to the role. Program, name and arguments of the command follow.
    pub(super) fn command(&self, role: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(format!("/proc/self/fd/{}", self.0.as_raw_fd()));
        command.arg0("weft").arg(TASK_REAPER).arg(role);
        command
    }
}

/// Runs `role program name args...`. The role is [`INIT`], [`ATTACHED_INIT`], [`TERMINAL`], or the
/// timeout of a check in milliseconds.
pub(super) fn run(args: &[OsString]) -> ExitCode {
    let [role, program, argv @ ..] = args else {
        log_error("usage: task-reaper ROLE PROGRAM NAME [ARGS...]");
        return ExitCode::from(NOT_RUN);
    };
    let done = match role.to_str() {
        Some(TERMINAL) => Err(lead_session(program, argv)),
        Some(ATTACHED_INIT) => start(program, argv, Stdio::inherit())
            .and_then(|child| forward_signals(child, &catch_signals()?)),
        role => match role.and_then(|role| role.parse().ok()) {
            Some(millis) => check(program, argv, Duration::from_millis(millis)),
            None => run_as_init(program, argv),
        },
    };
    match done {
        Ok(code) => ExitCode::from(code),
        Err(error) => {
            log_error(error.message());
            ExitCode::from(NOT_RUN)
        }
    }
}

/// Executes a command as the session leader of a user's terminal. Returns only on failure.
fn lead_session(program: &OsStr, argv: &[OsString]) -> SetupError {
    let led = rustix::process::setsid()
        .and_then(|_| rustix::process::ioctl_tiocsctty(io::stdin()))
        .map_err(step("cannot start a session in the terminal"));
    if let Err(error) = led {
        return error;
    }
    let name = argv.first().map_or(program, OsString::as_os_str);
    let mut command = Command::new(program);
    let error = command.arg0(name).args(argv.iter().skip(1)).exec();
    command::cannot_execute(name, program)(error)
}

/// Runs a task's command as the child of its init process. Stdin is the supervisor's status socket:
/// it carries any error message, and closing it signals that the command is running.
fn run_as_init(program: &OsStr, argv: &[OsString]) -> Result<u8, SetupError> {
    let failed = "cannot use the supervisor's socket";
    let status = io::stdin().as_fd().try_clone_to_owned();
    let mut status = File::from(status.map_err(step(failed))?);
    let (nothing, _) = io::pipe().map_err(step(failed))?;
    nix::unistd::dup2_stdin(nothing).map_err(step(failed))?;
    let started =
        start(program, argv, Stdio::null()).and_then(|child| Ok((child, catch_signals()?)));
    let (child, signals) = match started {
        Ok(started) => started,
        Err(error) => {
            let sent = status.write_all(error.message().as_bytes());
            return sent.map(|()| NOT_RUN).map_err(step(failed));
        }
    };
    // Stop signals are only sent to running tasks, so none can have arrived before this.
    drop(status);
    forward_signals(child, &signals)
}

/// Forwards signals to the command, and returns its exit code.
fn forward_signals(child: Pid, signals: &SignalFd) -> Result<u8, SetupError> {
    loop {
        match next(child, signals, None).map_err(step("cannot wait for the command"))? {
            Event::Ended(code) => return Ok(code),
            // It may have just exited.
            Event::Signal(signal) => _ = kill(child, signal),
            Event::TimedOut => {}
        }
    }
}

/// Runs a health check, and leaves none of its processes behind.
fn check(program: &OsStr, argv: &[OsString], timeout: Duration) -> Result<u8, SetupError> {
    // The parent is outside the task. When the daemon kills it, the check stops too.
    nix::sys::prctl::set_pdeathsig(Signal::SIGTERM)
        .and_then(|()| nix::sys::prctl::set_child_subreaper(true))
        .map_err(step("cannot become the parent of the command"))?;
    let until = Instant::now() + timeout;
    let child = start(program, argv, Stdio::null())?;
    let signals = catch_signals()?;
    let code = loop {
        match next(child, &signals, Some(until)).map_err(step("cannot wait for the command"))? {
            Event::Ended(code) => break code,
            Event::Signal(Signal::SIGTERM) | Event::TimedOut => {
                log_error(format_args!("it took longer than {timeout:?}"));
                break TIMED_OUT;
            }
            Event::Signal(_) => {}
        }
    };
    kill_children();
    Ok(code)
}

fn start(program: &OsStr, argv: &[OsString], stdin: Stdio) -> Result<Pid, SetupError> {
    let name = argv.first().map_or(program, OsString::as_os_str);
    let child = Command::new(program)
        .arg0(name)
        .args(argv.iter().skip(1))
        .stdin(stdin)
        .spawn()
        .map_err(command::cannot_execute(name, program))?;
    Ok(Pid::from_raw(i32::try_from(child.id()).unwrap_or(i32::MAX)))
}

/// Receives signals through a signalfd. Called after the spawn, since a child inherits blocked
/// signals.
fn catch_signals() -> Result<SignalFd, SetupError> {
    let mut mask = SigSet::all();
    for fault in FAULTS {
        mask.remove(fault);
    }
    mask.thread_block()
        .and_then(|()| SignalFd::with_flags(&mask, SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC))
        .map_err(step("cannot catch signals"))
}

/// An event while waiting for a command.
enum Event {
    Ended(u8),
    Signal(Signal),
    TimedOut,
}

fn next(child: Pid, signals: &SignalFd, until: Option<Instant>) -> io::Result<Event> {
    loop {
        if let Some(code) = reap(child) {
            return Ok(Event::Ended(code));
        }
        if let Some(received) = signals.read_signal()? {
            let number = i32::try_from(received.ssi_signo).unwrap_or_default();
            match Signal::try_from(number) {
                Ok(Signal::SIGCHLD) | Err(_) => continue,
                Ok(signal) => return Ok(Event::Signal(signal)),
            }
        }
        let left = until.map(|until| until.saturating_duration_since(Instant::now()));
        if left == Some(Duration::ZERO) {
            return Ok(Event::TimedOut);
        }
        let left = left.and_then(|left| Timespec::try_from(left).ok());
        match rustix::event::poll(&mut [PollFd::new(signals, PollFlags::IN)], left.as_ref()) {
            Ok(_) | Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
}

/// Reaps all exited processes, and returns the exit code of `child` if it is one of them.
fn reap(child: Pid) -> Option<u8> {
    loop {
        let (pid, status) = match rustix::process::wait(WaitOptions::NOHANG) {
            Ok(Some(ended)) => ended,
            Err(Errno::INTR) => continue,
            Ok(None) | Err(_) => return None,
        };
        if pid.as_raw_nonzero().get() == child.as_raw() {
            let killed = status.terminating_signal().map(|signal| 128 + signal);
            let code = status.exit_status().or(killed);
            return Some(code.and_then(|code| u8::try_from(code).ok()).unwrap_or(u8::MAX));
        }
    }
}

/// Kills and reaps all children. Their own children are then reparented to this process.
fn kill_children() {
    let until = Instant::now() + KILL_DEADLINE;
    while Instant::now() < until {
        match rustix::process::wait(WaitOptions::NOHANG) {
            Ok(None) => {
                for child in children() {
                    // It may have just exited.
                    let _ = kill(child, Signal::SIGKILL);
                }
                sleep(KILL_INTERVAL);
            }
            Err(Errno::CHILD) => return,
            Ok(Some(_)) | Err(_) => {}
        }
    }
}

fn children() -> Vec<Pid> {
    let own = Pid::this().as_raw();
    procfs::process::all_processes()
        .into_iter()
        .flatten()
        .filter_map(|process| process.ok()?.stat().ok())
        .filter(|stat| stat.ppid == own)
        .map(|stat| Pid::from_raw(stat.pid))
        .collect()
}
