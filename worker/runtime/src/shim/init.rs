//! Implements `task-init`, the first process (PID 1) of a task: mounts its root, drops privileges
//! and executes its command.

use super::reaper::Reaper;
use super::rootfs::Root;
use super::setup_error::{SetupError, step};
use super::stderr::log_error;
use super::{TASK_REAPER, attached, capabilities, command, priority, privileges, reaper, rootfs};
use crate::cgroup::Group;
use crate::shim::{rlimits, secret_mounts, user_and_groups};
use crate::task_dir::TaskDir;
use crate::{TaskFile, TaskLaunch, task_file};
use nix::sched::CloneFlags;
use nix::sys::stat::Mode;
use nix::unistd::{Gid, Uid};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fs::File;
use std::io::Write;
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode, Stdio};
use std::{fs, io};
use weft_proto::spec::secret_variable::SecretVariables;

/// Default `PATH`, the same as for a root login.
pub(crate) const DEFAULT_PATH: &str =
    "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Executes the task's command, and only returns after an error. The error message goes to the
/// supervisor through standard input, which a successful exec closes.
pub(super) fn run(dir: &TaskDir) -> ExitCode {
    // The copy is closed by exec; the original is replaced by /dev/null.
    let status = io::stdin().as_fd().try_clone_to_owned().map(File::from);
    let files = status
        .as_ref()
        .map_err(|error| io::Error::from(error.kind()))
        .and_then(|mut status| task_file::receive(&mut status))
        .and_then(|bytes| task_file::decode(&bytes))
        .map_err(step("cannot receive the task's secrets and configs"));
    // Read now, since the task's root will hide their file.
    let variables = dir.variables().map_err(step("cannot read the secret variables"));
    let message = match (files, variables) {
        (Ok(files), Ok(variables)) => {
            let Err(error) = execute(dir, files, &variables);
            variables.mask(&error.message())
        }
        (Err(error), _) | (_, Err(error)) => error.message(),
    };
    if status.and_then(|mut status| status.write_all(message.as_bytes())).is_err() {
        log_error(format_args!("weft: {message}"));
    }
    ExitCode::FAILURE
}

fn execute(
    dir: &TaskDir,
    files: Vec<TaskFile>,
    variables: &SecretVariables,
) -> Result<Infallible, SetupError> {
    let record = dir
        .launch()
        .map_err(step("cannot read the launch record"))?
        .ok_or_else(|| io::Error::from(io::ErrorKind::NotFound))
        .map_err(step("there is no launch record"))?;
    let launch = record
        .launch
        .expanded(variables)
        .map_err(io::Error::other)
        .map_err(step("cannot expand the secret variables"))?;
    // The first step, so that everything from here on counts against the task's limits.
    record.cgroups.join(Group::Task(launch.id))?;
    // Do not inherit the supervisor's OOM score. Best effort: a container may forbid it.
    let _ = fs::write("/proc/self/oom_score_adj", launch.options.oom_score_adj.to_string());
    nix::sched::unshare(CloneFlags::CLONE_NEWCGROUP)
        .map_err(step("cannot create a cgroup namespace"))?;
    nix::sys::stat::umask(Mode::from_bits_truncate(0o022));
    let Root { run, reaper, private } = rootfs::enter_root(dir, &launch, &files)?;
    secret_mounts::mount_files(&files)?;
    drop(files);
    // Only possible now, because `/etc/passwd` may be a mount or a config.
    let account = user_and_groups::find(launch.user.as_deref(), &launch.options.groups)?;
    let (uid, gid) = (Uid::from_raw(account.uid), Gid::from_raw(account.gid));
    // Lets the task's user create files there.
    nix::unistd::fchown(&run, Some(uid), Some(gid))
        .map_err(step("cannot change the owner of /run"))?;
    drop(run);
    if launch.options.read_only {
        rootfs::make_read_only()?;
        private.make_read_only(&launch)?;
    }
    nix::unistd::sethostname(&launch.hostname).map_err(step("cannot set the host name"))?;
    rlimits::set(&launch.options)?;
    let capabilities = capabilities::of(&launch.options)?;
    if let Some(streams) = launch.attached {
        attached::connect(streams, uid, gid)?;
    }
    for pipe in [io::stdout().as_fd(), io::stderr().as_fd()] {
        // Lets a task that is not root open /dev/stdout.
        nix::unistd::fchown(pipe, Some(uid), Some(gid))
            .map_err(step("cannot change the owner of the output pipes"))?;
    }
    priority::reset();
    privileges::drop_to(&account, capabilities)?;

    let cwd = &launch.working_dir;
    nix::unistd::chdir(cwd).map_err(step(format!("working directory {}", cwd.display())))?;
    let env = environment(&launch, &account.home);
    run_command(&launch, &env, reaper)
}

/// Executes the task's command, or a reaper that runs it. The reaper keeps the status socket.
fn run_command(
    launch: &TaskLaunch,
    env: &BTreeMap<String, String>,
    reaper: Option<Reaper>,
) -> Result<Infallible, SetupError> {
    let name = launch.command.first().map_or("", String::as_str);
    let path = env.get("PATH").map_or("", String::as_str);
    let program = command::find(name, path)?;
    // The kernel would keep the Ctrl-C of a terminal from an init process.
    let terminal = launch.attached.is_some_and(|streams| streams.terminal.is_some());
    let needs_reaper = launch.options.init || terminal;
    // Stays open until the reaper is executed.
    let reaper = reaper.filter(|_| needs_reaper);
    let mut command = match &reaper {
        Some(reaper) => {
            let role = if launch.attached.is_some() { reaper::ATTACHED_INIT } else { reaper::INIT };
            let mut command = reaper.command(role);
            if terminal {
                command.args([reaper::PROGRAM, "weft", TASK_REAPER, reaper::TERMINAL]);
            }
            command.arg(&program).arg(name);
            command
        }
        None if needs_reaper => return Err(SetupError::NoReaper),
        None => {
            let mut command = Command::new(&program);
            command.arg0(name);
            if launch.attached.is_none() {
                command.stdin(Stdio::null());
            }
            command
        }
    };
    let error = command.args(launch.command.iter().skip(1)).env_clear().envs(env).exec();
    Err(command::cannot_execute(name.as_ref(), program.as_ref())(error))
}

/// Adds defaults that every program expects to the task's environment.
pub(super) fn environment(launch: &TaskLaunch, home: &str) -> BTreeMap<String, String> {
    let defaults = [("PATH", DEFAULT_PATH), ("HOME", home), ("HOSTNAME", &launch.hostname)];
    let mut env = launch.env.clone();
    for (name, value) in defaults {
        env.entry(name.to_owned()).or_insert_with(|| value.to_owned());
    }
    env
}
