//! Implements the helper programs of a task: its supervisor (shim), its init process, and
//! `task-exec`.
//!
//! They are hidden subcommands of the daemon's own binary, so that there is only one file to
//! install. They read everything they need from the task's directory.
#![deny(
    clippy::print_stderr,
    reason = "it panics if stderr cannot be written: use `log_error` instead"
)]

mod attached;
mod capabilities;
mod command;
mod copy_files;
mod devices;
mod engine_dirs;
mod exec;
mod init;
mod mounts;
mod output;
mod preflight;
mod priority;
mod private_paths;
mod privileges;
mod proxy_protocol;
mod reaper;
mod rlimits;
mod rootfs;
mod run_dirs;
mod scratch;
mod secret_mounts;
mod session;
mod setup_error;
mod stderr;
mod supervisor;
mod sysctls;
mod user_and_groups;
mod volume;

pub(crate) use init::DEFAULT_PATH;
pub(crate) use preflight::check as preflight;
pub(crate) use proxy_protocol::local_header as proxy_protocol_header;
pub(crate) use user_and_groups::resolve_account;

pub(crate) use mounts::unescape;

use crate::keeper::{self, TASK_KEEPER};
use crate::task_dir::TaskDir;
use std::ffi::{OsStr, OsString};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::SystemTime;
use stderr::log_error;

/// Name of the subcommand that supervises one task.
pub const SHIM: &str = "shim";

/// Name of the subcommand that becomes a task's init process.
pub const TASK_INIT: &str = "task-init";

/// Name of the subcommand that executes another command in a task.
pub const TASK_EXEC: &str = "task-exec";

/// Name of the subcommand that runs a command inside a task and reaps orphaned processes.
pub const TASK_REAPER: &str = "task-reaper";

/// Name of the subcommand that runs an exec session or a file copy in a running task.
pub const TASK_SESSION: &str = "task-session";

/// All subcommands of this module.
pub const SUBCOMMANDS: [&str; 6] =
    [SHIM, TASK_INIT, TASK_EXEC, TASK_REAPER, TASK_SESSION, TASK_KEEPER];

/// Provides the time; passed in by the main program.
pub type Clock = fn() -> SystemTime;

/// Runs `shim <task directory>`, `task-init <task directory>`, `task-exec <task directory>
/// <milliseconds> <command>...`, `task-session`, `task-keeper`, or `task-reaper` inside a task. The
/// second returns only if the task's command could not be executed.
pub fn main(mut args: impl Iterator<Item = OsString>, now: Clock) -> ExitCode {
    let verb = args.next();
    if verb.as_ref().is_some_and(|verb| verb == TASK_REAPER) {
        return reaper::run(&args.collect::<Vec<_>>());
    }
    if verb.as_ref().is_some_and(|verb| verb == TASK_SESSION) {
        return session::run();
    }
    if verb.as_ref().is_some_and(|verb| verb == TASK_KEEPER) {
        return keeper::run();
    }
    let dir = args.next();
    let rest: Vec<OsString> = args.collect();
    let dir = dir.map(|dir| TaskDir::at(PathBuf::from(dir)));
    match (verb.as_deref().and_then(OsStr::to_str), dir, rest.as_slice()) {
        (Some(SHIM), Some(dir), []) => supervisor::run(&dir, now),
        (Some(TASK_INIT), Some(dir), []) => init::run(&dir),
        (Some(TASK_EXEC), Some(dir), [millis, command @ ..]) => {
            exec::run(&dir, &millis.to_string_lossy(), command)
        }
        _ => {
            log_error(format_args!(
                "usage: {SHIM}|{TASK_INIT}|{TASK_EXEC} TASK_DIRECTORY (started by the daemon, not by \
                 hand)"
            ));
            ExitCode::from(2)
        }
    }
}
