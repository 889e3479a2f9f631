//! Sets up Docker for tasks: adds the OCI runtime and `live-restore` to its configuration, and
//! reloads it without a restart.
//!
//! Docker in Swarm mode gets only the runtime, so that services can be migrated on the same
//! machine. It rejects `live-restore`, and would fail to start again.

use crate::engine::RUNTIME;
use crate::engine::client::{Engine, EngineError, EngineKind, connect, peer};
use crate::engine::daemon_json::{Missing, merge, remove, without_live_restore};
use bollard::models::{LocalNodeState, SystemInfo};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};
use tracing::{info, warn};
use weft_kernel::durable;

/// Docker's default configuration file.
const DAEMON_JSON: &str = "/etc/docker/daemon.json";
/// Docker's PID file, needed when systemd owns its socket.
const PID_FILE: &str = "/run/docker.pid";
const DOCKERD: &str = "dockerd";
/// Timeout for Docker to apply its configuration, and the polling interval.
const APPLY_TIMEOUT: Duration = Duration::from_secs(5);
const APPLY_POLL: Duration = Duration::from_millis(100);

/// How completely an engine is set up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Setup {
    /// It can run tasks, and keeps them while it restarts.
    Complete,
    /// It can run tasks, but they stop when it restarts.
    WithoutLiveRestore,
    /// The same, because it is part of a swarm.
    InSwarm,
    /// Weft's OCI runtime is not registered.
    WithoutRuntime,
    /// It has yet to say how it is configured.
    Pending,
}

/// What decides how an engine is set up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Found {
    setup: Setup,
    /// It is part of a swarm.
    in_swarm: bool,
}

/// Record of the changes to an engine's configuration, so that they can be undone.
#[derive(Clone, Debug)]
pub(super) struct SetupRecord {
    path: PathBuf,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Changes {
    /// Socket of the engine.
    socket: PathBuf,
    /// Program that is registered as a runtime.
    program: PathBuf,
    /// The modified file; `None` if no change was needed.
    config: Option<PathBuf>,
    runtime: bool,
    live_restore: bool,
}

impl SetupRecord {
    pub(super) fn at(path: PathBuf) -> Self {
        Self { path }
    }

    /// Whether this node had a usable engine before.
    pub(super) fn exists(&self) -> bool {
        self.path.exists()
    }

    /// Socket of the engine that this node used last.
    pub(super) fn socket(&self) -> Option<PathBuf> {
        let socket = self.load()?.socket;
        (!socket.as_os_str().is_empty()).then_some(socket)
    }

    fn load(&self) -> Option<Changes> {
        serde_json::from_slice(&fs::read(&self.path).ok()?).ok()
    }

    fn save(&self, changes: &Changes) -> io::Result<()> {
        durable::replace(&self.path, &serde_json::to_vec(changes)?)
    }
}

async fn look_at(engine: &Engine) -> Result<Found, EngineError> {
    if engine.kind == EngineKind::Podman {
        return Ok(Found { setup: Setup::Complete, in_swarm: false });
    }
    let info = engine.docker.info().await;
    Ok(diagnose(&info.map_err(|error| EngineError::of(error, &engine.socket))?))
}

fn diagnose(info: &SystemInfo) -> Found {
    let swarm = info.swarm.as_ref().and_then(|swarm| swarm.local_node_state);
    let knows_runtime = info.runtimes.as_ref().is_some_and(|known| known.contains_key(RUNTIME));
    let in_swarm = !matches!(swarm, Some(LocalNodeState::INACTIVE | LocalNodeState::EMPTY) | None);
    let setup = match info.live_restore_enabled {
        _ if !knows_runtime => Setup::WithoutRuntime,
        _ if in_swarm => Setup::InSwarm,
        Some(true) => Setup::Complete,
        Some(false) | None => Setup::WithoutLiveRestore,
    };
    Found { setup, in_swarm }
}

/// Sets up an engine if necessary, and returns the resulting state.
///
/// # Errors
/// It cannot run tasks. The message explains why, and what to do.
pub(super) async fn ensure(
    engine: &Engine,
    program: &Path,
    record: &SetupRecord,
) -> Result<Setup, EngineError> {
    let before = look_at(engine).await?;
    let mut changes = record.load().unwrap_or_default();
    let not_ready = |why: String| Err(EngineError::NotReady(why));
    if engine.kind == EngineKind::Docker {
        match change(engine, program, before, &mut changes).await {
            Ok(()) => {}
            Err(why) if before.setup == Setup::WithoutRuntime => {
                return not_ready(format!("Docker cannot be set up for tasks: {why}"));
            }
            Err(why) => warn!(%why, "cannot check the configuration of Docker"),
        }
    }
    changes.socket.clone_from(&engine.socket);
    if let Err(error) = record.save(&changes) {
        warn!(%error, "cannot record the setup of the container engine");
    }
    Ok(look_at(engine).await?.setup)
}

/// Adds the missing entries to Docker's configuration, and waits until they take effect. Querying
/// Docker is not enough: it may still use an entry that was removed from the file.
async fn change(
    engine: &Engine,
    program: &Path,
    before: Found,
    changes: &mut Changes,
) -> Result<(), String> {
    let daemon = Dockerd::find(&engine.socket)?;
    // With the same setting on its command line and in the file, Docker would not start again.
    let missing = Missing {
        runtime: !daemon.has_flag("add-runtime"),
        live_restore: !before.in_swarm && !daemon.has_flag("live-restore"),
    };
    let path = &daemon.config;
    let text = read_or_empty(path).map_err(|error| format!("{}: {error}", path.display()))?;
    let (merged, added) =
        merge(&text, program, missing).map_err(|why| format!("{}: {why}", path.display()))?;
    if merged != text {
        write(path, &merged).map_err(|error| format!("{}: {error}", path.display()))?;
        info!(config = %path.display(), "Docker configured for tasks");
        changes.config = Some(path.clone());
        program.clone_into(&mut changes.program);
        changes.runtime |= added.runtime;
        changes.live_restore |= added.live_restore;
    } else if before.setup != Setup::WithoutRuntime {
        return Ok(());
    }
    daemon.reload()?;
    let applied = async {
        while look_at(engine).await.is_ok_and(|found| found.setup == Setup::WithoutRuntime) {
            tokio::time::sleep(APPLY_POLL).await;
        }
    };
    tokio::time::timeout(APPLY_TIMEOUT, applied).await.map_err(|_| {
        format!("it has not applied {} yet: run \"systemctl restart docker\"", path.display())
    })
}

/// Reverts the recorded changes.
pub(super) async fn undo(record: &SetupRecord) -> Result<(), EngineError> {
    let Some(changes) = record.load() else {
        return Ok(());
    };
    let added = Missing { runtime: changes.runtime, live_restore: changes.live_restore };
    if let Some(path) = &changes.config {
        let failed = |why: String| EngineError::NotReady(format!("{}: {why}", path.display()));
        let text = read_or_empty(path).map_err(|error| failed(error.to_string()))?;
        // If Docker is not running, there is nothing to reload.
        let daemon = Dockerd::find(&changes.socket).ok();
        let mut switched_off = Ok(());
        if !text.trim().is_empty() {
            let left = remove(&text, &changes.program, added).map_err(failed)?;
            if let Some(daemon) = daemon.as_ref().filter(|_| added.live_restore) {
                switched_off = end_live_restore(daemon, &changes.socket, path, &left).await;
            }
            write(path, &left).map_err(|error| failed(error.to_string()))?;
        }
        if let Some(daemon) = daemon {
            daemon.reload().map_err(failed)?;
        }
        switched_off.map_err(failed)?;
    }
    // A leftover record only indicates that this machine had an engine.
    let _ = fs::remove_file(&record.path);
    Ok(())
}

/// Turns `live-restore` off in a running Docker, which cannot join a swarm with it. A reload keeps
/// the settings that the file does not mention, so the file has to say `false` for a moment.
async fn end_live_restore(
    daemon: &Dockerd,
    socket: &Path,
    path: &Path,
    config: &str,
) -> Result<(), String> {
    write(path, &without_live_restore(config)?).map_err(|error| error.to_string())?;
    daemon.reload()?;
    let applied = async {
        let engine = connect(socket).await.ok()?;
        while engine.docker.info().await.ok()?.live_restore_enabled == Some(true) {
            tokio::time::sleep(APPLY_POLL).await;
        }
        Some(())
    };
    tokio::time::timeout(APPLY_TIMEOUT, applied).await.ok().flatten().ok_or_else(|| {
        "Docker still has live-restore on: run \"systemctl restart docker\"".to_owned()
    })
}

/// Reads the names of the log options that Docker is configured with.
pub(super) fn log_options(socket: &Path) -> BTreeSet<String> {
    let Ok(daemon) = Dockerd::find(socket) else {
        return BTreeSet::new();
    };
    log_option_names(&daemon.flags, &read_or_empty(&daemon.config).unwrap_or_default())
}

fn log_option_names(flags: &[String], config: &str) -> BTreeSet<String> {
    let config: serde_json::Value = serde_json::from_str(config).unwrap_or_default();
    let in_file = config["log-opts"].as_object().into_iter().flat_map(|options| options.keys());
    let on_command_line = flags.iter().zip(flags.iter().skip(1)).filter_map(|(before, flag)| {
        let option = if before == "--log-opt" { flag } else { flag.strip_prefix("--log-opt=")? };
        option.split('=').next()
    });
    in_file.map(String::as_str).chain(on_command_line).map(str::to_owned).collect()
}

/// The running Docker daemon.
#[derive(Debug)]
struct Dockerd {
    pid: Pid,
    config: PathBuf,
    flags: Vec<String>,
}

impl Dockerd {
    fn find(socket: &Path) -> Result<Self, String> {
        let written = || fs::read_to_string(PID_FILE).ok()?.trim().parse().ok();
        let pid = peer(socket)
            .into_iter()
            .chain(std::iter::once_with(written).flatten())
            .find(|pid: &i32| is_dockerd(*pid))
            .ok_or("its process was not found")?;
        let args = fs::read(format!("/proc/{pid}/cmdline")).map_err(|error| error.to_string())?;
        let args = String::from_utf8_lossy(&args);
        Ok(Self {
            pid: Pid::from_raw(pid),
            config: config_file(args.split('\0')),
            flags: args.split('\0').map(str::to_owned).collect(),
        })
    }

    fn has_flag(&self, name: &str) -> bool {
        let named = |flag: &String| {
            let flag = flag.trim_start_matches('-').split('=').next();
            flag == Some(name)
        };
        self.flags.iter().any(named)
    }

    /// Makes it reload its configuration.
    fn reload(&self) -> Result<(), String> {
        kill(self.pid, Signal::SIGHUP).map_err(|errno| format!("it cannot be reloaded: {errno}"))
    }
}

fn is_dockerd(pid: i32) -> bool {
    let name = fs::read_to_string(format!("/proc/{pid}/comm"));
    name.is_ok_and(|name| name.trim() == DOCKERD)
}

/// Configuration file on the command line of Docker.
fn config_file<'a>(args: impl Iterator<Item = &'a str>) -> PathBuf {
    let mut args = args;
    while let Some(arg) = args.next() {
        match arg.trim_start_matches('-').split_once('=') {
            Some(("config-file", path)) => return path.into(),
            None if arg == "--config-file" => {
                return args.next().unwrap_or(DAEMON_JSON).into();
            }
            Some(_) | None => {}
        }
    }
    DAEMON_JSON.into()
}

fn read_or_empty(path: &Path) -> io::Result<String> {
    match fs::read_to_string(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(String::new()),
        text => text,
    }
}

/// Replaces the file, preserving its permissions and following a symbolic link.
fn write(path: &Path, text: &str) -> io::Result<()> {
    let path = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    let permissions = fs::metadata(&path).map(|found| found.permissions());
    if let Some(dir) = path.parent() {
        fs::create_dir_all(dir)?;
    }
    durable::replace(&path, text.as_bytes())?;
    match permissions {
        Ok(permissions) => fs::set_permissions(&path, permissions),
        Err(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bollard::models::SwarmInfo;
    use std::collections::HashMap;

    fn info(runtime: bool, live_restore: bool, swarm: LocalNodeState) -> SystemInfo {
        let runtimes = runtime.then(|| (RUNTIME.to_owned(), Default::default()));
        SystemInfo {
            runtimes: Some(HashMap::from_iter(runtimes)),
            live_restore_enabled: Some(live_restore),
            swarm: Some(SwarmInfo { local_node_state: Some(swarm), ..SwarmInfo::default() }),
            ..SystemInfo::default()
        }
    }

    #[test]
    fn a_docker_in_a_swarm_runs_tasks_and_gets_no_live_restore() {
        let swarm = |state| diagnose(&info(true, false, state)).setup;
        assert_eq!(swarm(LocalNodeState::ACTIVE), Setup::InSwarm);
        assert_eq!(swarm(LocalNodeState::LOCKED), Setup::InSwarm);
        assert_eq!(swarm(LocalNodeState::INACTIVE), Setup::WithoutLiveRestore);
        for (state, in_swarm) in [(LocalNodeState::INACTIVE, false), (LocalNodeState::ACTIVE, true)]
        {
            let setup = Setup::WithoutRuntime;
            assert_eq!(diagnose(&info(false, false, state)), Found { setup, in_swarm });
        }
    }

    #[test]
    fn log_options_are_in_the_file_or_on_the_command_line() {
        let flags = ["dockerd", "--log-opt", "a=1", "--log-opt=b=2", "-D"].map(str::to_owned);
        let names = log_option_names(&flags, r#"{"log-opts": {"max-size": "1g"}}"#);
        assert_eq!(Vec::from_iter(names), ["a", "b", "max-size"]);
        assert!(log_option_names(&flags[..1], "").is_empty());
    }

    #[test]
    fn the_configuration_is_the_one_on_the_command_line() {
        let found = |line: &str| config_file(line.split(' '));
        assert_eq!(found("dockerd -H fd://"), PathBuf::from(DAEMON_JSON));
        assert_eq!(found("dockerd --config-file /a -D"), PathBuf::from("/a"));
        assert_eq!(found("dockerd --config-file=/b"), PathBuf::from("/b"));
    }
}
