//! Implements `task-session`: runs a user's command in a running task, or copies files from or to
//! it.
//!
//! Stdin is a socket to the daemon. It carries the request with the command's streams, and then
//! signals for the command, one byte each. EOF means that the client has disconnected.

use super::exec::{Overrides, enter, exit_code};
use super::reaper::{Reaper, TERMINAL};
use super::setup_error::{SetupError, step};
use crate::access::{Ending, NOT_EXECUTABLE, NOT_FOUND};
use crate::fd_socket;
use crate::pidfd::Process;
use crate::session_helper::{HelperReply, HelperRequest, window};
use crate::shim::copy_files;
use crate::task_dir::TaskDir;
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::io::Errno;
use rustix::pty::OpenptFlags;
use std::io;
use std::io::Read;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, ExitCode, ExitStatus, Stdio};
use weft_proto::access::{ExecSpec, TerminalSize};

/// Grace period for a command after its terminal or connection was hung up.
const HANGUP_GRACE: Timespec = Timespec { tv_sec: 2, tv_nsec: 0 };

/// Runs one session. All results are sent to the daemon over the socket.
pub(super) fn run() -> ExitCode {
    let Ok(socket) = io::stdin().as_fd().try_clone_to_owned().map(UnixStream::from) else {
        return ExitCode::FAILURE;
    };
    let ending = match fd_socket::receive(&socket) {
        Ok((HelperRequest::Exec { dir, order: request }, fds)) => {
            exec(&socket, dir.as_path(), &request, fds)
        }
        Ok((HelperRequest::Files { process, cgroup, order: request }, fds)) => {
            copy_files::run(&socket, process, cgroup, &request, fds)
        }
        Err(error) => Err(step("cannot receive the request")(error)),
    };
    let ending =
        ending.unwrap_or_else(|error| Ending { code: code_of(&error), message: error.message() });
    match fd_socket::send(&socket, &HelperReply::Ended(ending), &[]) {
        Ok(()) => ExitCode::SUCCESS,
        // The client has disconnected.
        Err(_) => ExitCode::FAILURE,
    }
}

/// Returns the exit code that a shell and Docker use for an error.
fn code_of(error: &SetupError) -> i32 {
    let missing = matches!(error, SetupError::NotInPath { .. } | SetupError::NoSuchFile(_));
    if missing { NOT_FOUND } else { NOT_EXECUTABLE }
}

/// Runs a command in the task of `dir`. Without a terminal, `streams` are its input, output and
/// error.
fn exec(
    socket: &UnixStream,
    dir: &Path,
    request: &ExecSpec,
    streams: Vec<OwnedFd>,
) -> Result<Ending, SetupError> {
    let overrides = Overrides {
        user: request.user.as_deref(),
        working_dir: request.working_dir.as_deref().map(Path::new),
        streams: &streams,
    };
    let mut env = enter(&TaskDir::at(dir.to_owned()), &overrides)?;
    if request.terminal.is_some() {
        env.insert("TERM".to_owned(), "xterm".to_owned());
    }
    let given = request.environment.iter().filter_map(|variable| variable.split_once('='));
    env.extend(given.map(|(name, value)| (name.to_owned(), value.to_owned())));
    let name = request.command.first().map_or("", String::as_str);
    let path = env.get("PATH").map_or("", String::as_str);
    let program = super::command::find(name, path)?;

    let terminal = request.terminal.map(Terminal::open).transpose()?;
    let mut command = match &terminal {
        Some(terminal) => terminal.command(&program, name)?,
        None => with_streams(&program, name, streams)?,
    };
    command.args(request.command.iter().skip(1)).env_clear().envs(&env);
    let child =
        command.spawn().map_err(super::command::cannot_execute(name.as_ref(), program.as_ref()))?;
    // Close this process's copies, so that the streams close when the command closes them.
    drop(command);
    let fds: Vec<_> = terminal.iter().map(|open| open.outside.as_fd()).collect();
    // If the daemon is gone, the socket is closed too.
    let _ = fd_socket::send(socket, &HelperReply::Begun(None), &fds);
    drop(fds);
    drop(terminal);
    let status = wait(child, socket).map_err(step("cannot wait for the command"))?;
    Ok(Ending { code: exit_code(status).into(), message: String::new() })
}

fn with_streams(program: &Path, name: &str, streams: Vec<OwnedFd>) -> Result<Command, SetupError> {
    let streams = <[OwnedFd; 3]>::try_from(streams);
    let missing = |_| io::Error::from(io::ErrorKind::InvalidInput);
    let streams = streams.map_err(missing).map_err(step("the request is missing its streams"))?;
    let [stdin, stdout, stderr] = streams.map(Stdio::from);
    let mut command = Command::new(program);
    // A separate process group, so that signals reach all of its processes.
    command.arg0(name).process_group(0);
    command.stdin(stdin).stdout(stdout).stderr(stderr);
    Ok(command)
}

/// Opens a terminal, and returns its master and its slave side.
pub(super) fn open_terminal(size: TerminalSize) -> io::Result<(OwnedFd, OwnedFd)> {
    let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
    let outside = rustix::pty::openpt(flags)?;
    rustix::pty::unlockpt(&outside)?;
    rustix::termios::tcsetwinsize(&outside, window(size))?;
    let inside = rustix::pty::ioctl_tiocgptpeer(&outside, flags)?;
    Ok((outside, inside))
}

/// A new terminal in the task.
struct Terminal {
    /// The master side, for the user.
    outside: OwnedFd,
    /// The slave side, for the command.
    inside: OwnedFd,
    /// Open until the command is started.
    reaper: Reaper,
}

impl Terminal {
    fn open(size: TerminalSize) -> Result<Self, SetupError> {
        let (outside, inside) =
            open_terminal(size).map_err(step("cannot open a terminal in the task"))?;
        Ok(Self { outside, inside, reaper: Reaper::open().ok_or(SetupError::NoTerminal)? })
    }

    /// Builds the command line up to the arguments. Only a process inside the task can become a
    /// session leader there, so the reaper starts the program.
    fn command(&self, program: &Path, name: &str) -> Result<Command, SetupError> {
        let inside = || self.inside.try_clone().map(Stdio::from);
        let streams = || Ok::<_, io::Error>((inside()?, inside()?, inside()?));
        let (stdin, stdout, stderr) = streams().map_err(step("cannot use the terminal"))?;
        let mut command = self.reaper.command(TERMINAL);
        command.arg(program).arg(name);
        command.stdin(stdin).stdout(stdout).stderr(stderr);
        Ok(command)
    }
}

/// Waits for the command. Forwards signals to it, and stops it when the client disconnects.
fn wait(mut child: Child, socket: &UnixStream) -> io::Result<ExitStatus> {
    // The child is not reaped before this function returns, so its PID cannot be reused.
    let pid = Pid::from_raw(i32::try_from(child.id()).map_err(io::Error::other)?);
    let Some(process) = Process::open(child.id())? else {
        return child.wait();
    };
    let ended = process.fd();
    loop {
        let mut fds = [PollFd::new(&ended, PollFlags::IN), PollFd::new(socket, PollFlags::IN)];
        match rustix::event::poll(&mut fds, None) {
            Ok(_) => {}
            Err(Errno::INTR) => continue,
            Err(error) => return Err(error.into()),
        }
        let [ended, told] = fds.map(|fd| !fd.revents().is_empty());
        if ended {
            return child.wait();
        }
        if told {
            let (mut byte, mut socket) = ([0], socket);
            match socket.read(&mut byte) {
                Ok(1) => send(pid, i32::from(byte[0])),
                Ok(_) | Err(_) => {
                    hang_up(pid, &process);
                    return child.wait();
                }
            }
        }
    }
}

fn send(pid: Pid, signal: i32) {
    if let Ok(signal) = Signal::try_from(signal) {
        // It may not have created its process group yet, or may have just exited.
        let _ = killpg(pid, signal).or_else(|_| kill(pid, signal));
    }
}

/// Stops a command and all processes in its group.
fn hang_up(pid: Pid, process: &Process) {
    for signal in [Signal::SIGHUP, Signal::SIGCONT] {
        let _ = killpg(pid, signal).or_else(|_| kill(pid, signal));
    }
    let ended = process.fd();
    // On error, it is killed immediately.
    let _ = rustix::event::poll(&mut [PollFd::new(&ended, PollFlags::IN)], Some(&HANGUP_GRACE));
    let _ = killpg(pid, Signal::SIGKILL);
    let _ = kill(pid, Signal::SIGKILL);
}
