//! Runs a command on a node or in a task of the demo.

use std::ffi::OsString;
use std::io;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus};

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::signal::{SigSet, Signal, kill};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::unistd::Pid;

use crate::demo::error::DemoError;
use crate::error::RigError;
use crate::host::Host;
use crate::layout::Layout;
use crate::rig::Rig;
use crate::{contract, nsenter, task};

/// Polling interval of the child. SIGCHLD reports its exit immediately, unless another thread
/// receives the signal.
const POLL_INTERVAL_MS: u8 = 100; // ms

/// Runs `command` with this process's standard streams on node `target` (`n1`) or in task `target`
/// (`redis.1`), and returns its exit status. Termination signals are forwarded to the command.
///
/// # Errors
/// [`DemoError::NotUp`], [`DemoError::NoTarget`], or the command cannot be started.
pub fn exec(layout: &Layout, target: &str, command: &[String]) -> Result<ExitStatus, DemoError> {
    let Some((program, args)) = command.split_first() else {
        return Err(DemoError::NoCommand { target: target.to_owned() });
    };
    let rig = match Rig::open(&layout.run) {
        Err(RigError::NotThere { .. }) => return Err(DemoError::NotUp),
        opened => opened?,
    };
    let mut command = Command::new(program);
    command.args(args);
    let hosts = rig.hosts();
    let fail =
        |source| RigError::Spawn { program: program.clone(), host: target.to_owned(), source };
    let signals = catch_signals().map_err(fail)?;
    let mut child = match hosts.iter().find(|host| host.name() == target) {
        Some(node) => {
            command.env(contract::SOCKET_ENV, node.socket());
            command.env("PATH", path_with_weft(&node.weft_path()));
            node.spawn(&mut command)?.map_err(fail)?
        }
        None => nsenter::spawn(task_process(&hosts, target)?, &mut command)?,
    };
    Ok(wait(&mut child, &signals).map_err(fail)?)
}

/// Creates a signalfd for SIGCHLD and the termination signals. The child receives interrupts from
/// the terminal directly.
fn catch_signals() -> io::Result<SignalFd> {
    let mask: SigSet = [Signal::SIGCHLD, Signal::SIGTERM, Signal::SIGHUP].into_iter().collect();
    mask.thread_block()?;
    Ok(SignalFd::with_flags(&mask, SfdFlags::SFD_CLOEXEC | SfdFlags::SFD_NONBLOCK)?)
}

/// Waits for a child, and forwards signals to it.
fn wait(child: &mut Child, signals: &SignalFd) -> io::Result<ExitStatus> {
    let pid = Pid::from_raw(i32::try_from(child.id()).map_err(io::Error::other)?);
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(status);
        }
        match poll(&mut [PollFd::new(signals.as_fd(), PollFlags::POLLIN)], POLL_INTERVAL_MS) {
            // `EINTR` occurs if this process was stopped and continued.
            Ok(_) | Err(Errno::EINTR) => {}
            Err(error) => return Err(error.into()),
        }
        let number = signals
            .read_signal()?
            .map(|received| received.ssi_signo)
            .and_then(|number| i32::try_from(number).ok());
        match number.map(Signal::try_from) {
            Some(Ok(signal)) if signal != Signal::SIGCHLD => kill(pid, signal)?,
            Some(_) | None => {}
        }
    }
}

/// Builds the PATH on a node, with the demo's own `weft` first, since it may not be installed.
fn path_with_weft(weft: &Path) -> OsString {
    let usual = std::env::var_os("PATH").unwrap_or_default();
    let dirs = weft.parent().map(Path::to_owned).into_iter();
    // A directory with a colon in its name cannot be added.
    std::env::join_paths(dirs.chain(std::env::split_paths(&usual))).unwrap_or(usual)
}

/// PID of the command of task `name` on this machine.
fn task_process(hosts: &[Host], name: &str) -> Result<i32, DemoError> {
    let no_target = || DemoError::NoTarget { name: name.to_owned() };
    let (service, _) = name.split_once('.').ok_or_else(no_target)?;
    // Any manager will do: the first may have been killed in the demo.
    let response =
        hosts.iter().find_map(|host| host.weft_json(&contract::service_ps(service)).ok());
    let id = response
        .as_ref()
        .and_then(|response| contract::task_id(response, name))
        .ok_or_else(no_target)?;
    let dirs: Vec<PathBuf> =
        hosts.iter().flat_map(|host| [host.state_dir(), host.run_dir()]).collect();
    task::process(&dirs, &id).ok_or_else(no_target)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_command_is_rejected_first() {
        let error = exec(&Layout::demo(), "n1", &[]).unwrap_err();
        assert!(matches!(error, DemoError::NoCommand { .. }));
    }
}
