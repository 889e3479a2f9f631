//! Connects to the container engine of this machine: Docker, or Podman with its Docker API.

use crate::engine::docker_setup::Setup;
use crate::engine::info::EngineInfo;
use crate::engine::{containerd_root, disk_space, log_limits};
use bollard::errors::Error;
use bollard::models::SystemInfo;
use bollard::{API_DEFAULT_VERSION, Docker};
use nix::sys::socket::getsockopt;
use nix::sys::socket::sockopt::PeerCredentials;
use procfs::process::{LimitValue, Process};
use std::collections::BTreeSet;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;
use tracing::warn;
use weft_proto::defaults;

/// Timeout for engine requests, in seconds. Creating and starting a container takes less than a
/// second, but minutes on a disk that is busy with pulls.
const TIMEOUT_S: u64 = 120;
/// Timeout for the first response. A hung engine accepts connections but never responds.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// Sockets of engines, in order of preference.
const SOCKETS: [&str; 2] = ["/run/docker.sock", "/run/podman/podman.sock"];

/// Engine to use.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum EngineChoice {
    /// Detect it: Docker if present, otherwise Podman.
    #[default]
    Found,
    /// The one that listens on this socket.
    Socket(PathBuf),
    /// No engine: this node runs no container images.
    Off,
}

impl EngineChoice {
    /// Returns the socket to connect to; `None` if there is no engine. `tasks_at` is the engine
    /// that holds this node's tasks. Any other would report that they do not exist.
    pub fn socket(&self, tasks_at: Option<PathBuf>) -> Option<PathBuf> {
        match self {
            EngineChoice::Off => None,
            EngineChoice::Socket(path) => Some(path.clone()),
            EngineChoice::Found => tasks_at.or_else(|| {
                SOCKETS.into_iter().map(PathBuf::from).find(|path| path.exists() && !is_own(path))
            }),
        }
    }
}

/// Checks whether a path resolves to the socket on which Weft itself serves the Docker API, next to
/// its control socket. Users link Docker's usual path to it.
fn is_own(path: &Path) -> bool {
    let path = path.canonicalize();
    path.is_ok_and(|path| path.with_file_name(defaults::SOCKET_NAME).exists())
}

/// Product behind the API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EngineKind {
    /// Docker Engine.
    Docker,
    /// Podman, which joins a network namespace by its path.
    Podman,
}

/// A connection to an engine that has responded.
#[derive(Clone, Debug)]
pub struct Engine {
    /// Client with the API version of the engine.
    pub(super) docker: Docker,
    pub(super) kind: EngineKind,
    pub(super) socket: PathBuf,
    /// Ulimits for tasks without their own, by name.
    pub(super) limits: Vec<(&'static str, i64)>,
    pub(super) info: Arc<EngineInfo>,
    /// Names of the log options that its configuration sets.
    pub(super) log_options: BTreeSet<String>,
    /// Directory on the disk with its images, if known.
    pub(super) image_dir: Option<PathBuf>,
}

/// The default ulimit that Podman sets for containers.
const PODMAN_LIMIT: u64 = 1 << 20;

/// Returns Podman's own limits where they are below its defaults for containers. Without permission
/// to raise them, it could not start any container.
fn lower_limits(socket: &Path) -> Vec<(&'static str, i64)> {
    let limits = peer(socket)
        .and_then(|pid| Process::new(pid).ok())
        .and_then(|service| service.limits().ok());
    let Some(limits) = limits else {
        return Vec::new();
    };
    let all = [("nofile", limits.max_open_files), ("nproc", limits.max_processes)];
    all.into_iter()
        .filter_map(|(name, limit)| match limit.hard_limit {
            LimitValue::Value(max) if max < PODMAN_LIMIT => Some((name, i64::try_from(max).ok()?)),
            LimitValue::Value(_) | LimitValue::Unlimited => None,
        })
        .collect()
}

/// PID of the process that listens on a socket.
pub(super) fn peer(socket: &Path) -> Option<i32> {
    let stream = UnixStream::connect(socket).ok()?;
    Some(getsockopt(&stream, PeerCredentials).ok()?.pid())
}

/// Errors of an engine.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// No engine was found.
    #[error("{}", missing(|program| Path::new(program).exists()))]
    Missing,
    /// It cannot be used yet.
    #[error("{0}")]
    NotReady(String),
    /// It gave no usable response, so the outcome of the call is unknown. It may be restarting.
    #[error("the container engine at {} {}", socket.display(), symptom(source))]
    Unresponsive {
        /// Its socket.
        socket: PathBuf,
        /// The error of the connection.
        #[source]
        source: Error,
    },
    /// It responded with an error.
    #[error("{0}")]
    Refused(String),
    /// The image is not made for this node's processor.
    #[error("{0}")]
    WrongArchitecture(String),
    /// Its disk has no space for an image or a container.
    #[error("the disk of its node is full: {0}")]
    DiskFull(String),
}

fn symptom(error: &Error) -> String {
    if let Error::JsonDataError { message, .. } = error {
        return format!("sent a response that Weft cannot parse: {message}");
    }
    "is not responding".to_owned()
}

/// The binaries of the engines.
const DOCKER: &str = "/usr/bin/dockerd";
const DEBIAN_DOCKER: &str = "/usr/sbin/dockerd";
const PODMAN: &str = "/usr/bin/podman";

/// Returns advice on how to get a container engine. Often one is installed but not running.
fn missing(exists: impl Fn(&str) -> bool) -> &'static str {
    if exists(DOCKER) || exists(DEBIAN_DOCKER) {
        "Docker is installed on this node, but is not running: systemctl enable --now docker"
    } else if exists(PODMAN) {
        "Podman is installed on this node, but its socket is disabled: systemctl enable --now \
         podman.socket"
    } else {
        "this node has no container engine: install Docker or Podman"
    }
}

impl EngineError {
    /// Classifies a client error by whether the engine responded.
    pub(super) fn of(error: Error, socket: &Path) -> Self {
        if let Error::DockerResponseServerError { message: text, .. }
        | Error::DockerStreamError { error: text } = &error
        {
            let text = strip_error_prefix(text);
            return if disk_space::is_full(&text) {
                Self::DiskFull(text)
            } else {
                Self::Refused(text)
            };
        }
        Self::Unresponsive { socket: socket.to_owned(), source: error }
    }
}

/// Strips the prefix that Docker adds to its error messages.
fn strip_error_prefix(message: &str) -> String {
    let message = message.trim();
    let inner = message.strip_prefix("Error response from daemon: ").unwrap_or(message);
    inner.to_owned()
}

/// Returns the status code of the response; `None` if the engine did not respond.
pub(super) fn status(error: &Error) -> Option<u16> {
    if let Error::DockerResponseServerError { status_code, .. } = error {
        return Some(*status_code);
    }
    None
}

/// Connects to the engine and negotiates the API version. See also [`read_configuration`].
pub(super) async fn connect(socket: &Path) -> Result<Engine, EngineError> {
    match timeout(CONNECT_TIMEOUT, agree(socket)).await {
        Ok(connected) => connected,
        Err(_) => Err(EngineError::Unresponsive {
            socket: socket.to_owned(),
            source: Error::RequestTimeoutError,
        }),
    }
}

async fn agree(socket: &Path) -> Result<Engine, EngineError> {
    let failed = |error| EngineError::of(error, socket);
    let path = socket.to_string_lossy();
    let docker = Docker::connect_with_unix(&path, TIMEOUT_S, API_DEFAULT_VERSION)
        .map_err(failed)?
        .with_request_modifier(|mut request| {
            // Docker passes it on to registries, beside its own.
            weft_http::add_user_agent(request.headers_mut());
            request
        })
        .negotiate_version()
        .await
        .map_err(failed)?;
    let version = docker.version().await.map_err(failed)?;
    let info = EngineInfo::of(&version);
    Ok(Engine {
        docker,
        kind: info.kind,
        socket: socket.to_owned(),
        limits: if info.kind == EngineKind::Podman { lower_limits(socket) } else { Vec::new() },
        log_options: log_limits::configured(info.kind, socket),
        image_dir: None,
        info: Arc::new(info),
    })
}

/// Adds how an engine is configured. That can take long: Docker looks a name up for it, and waits for a
/// resolver that is silent.
pub(super) async fn read_configuration(engine: &Engine) -> Result<Engine, EngineError> {
    let system = match engine.docker.info().await {
        Ok(system) => system,
        Err(error @ (Error::JsonDataError { .. } | Error::DockerResponseServerError { .. })) => {
            warn!(%error, "cannot read the configuration of the container engine");
            SystemInfo::default()
        }
        Err(error) => return Err(EngineError::of(error, &engine.socket)),
    };
    let info = engine.info.with_configuration(&system);
    Ok(Engine {
        image_dir: containerd_root::containerd_root(&system).or_else(|| info.root.clone()),
        info: Arc::new(info),
        ..engine.clone()
    })
}

/// State of the node's engine.
#[derive(Clone, Debug, Default)]
pub(super) enum EngineState {
    /// Not contacted yet, or briefly unresponsive. Tasks wait for it.
    #[default]
    Unknown,
    /// Not usable, with the reason.
    Unusable(String),
    /// Usable. With [`Setup::Pending`], only for the containers that exist.
    Ready(Engine, Setup),
}

impl EngineState {
    /// Checks whether a new container has to wait.
    pub(super) fn is_pending(&self) -> bool {
        matches!(self, EngineState::Unknown | EngineState::Ready(_, Setup::Pending))
    }
}

/// Waits without a timeout until the engine responds.
pub(super) async fn wait_until_responsive(states: &watch::Sender<EngineState>) -> Engine {
    let mut states = states.subscribe();
    loop {
        if let EngineState::Ready(engine, _) = &*states.borrow_and_update() {
            return engine.clone();
        }
        if states.changed().await.is_err() {
            // The runtime is shutting down.
            return std::future::pending().await;
        }
    }
}

/// Waits for the engine, for as long as a daemon may take to start.
pub(super) async fn ready(states: &watch::Sender<EngineState>) -> Result<Engine, EngineError> {
    once(states, |state| !matches!(state, EngineState::Unknown)).await
}

/// As [`ready`], and waits for its configuration too, which a new container depends on.
pub(super) async fn configured(states: &watch::Sender<EngineState>) -> Result<Engine, EngineError> {
    once(states, |state| !state.is_pending()).await
}

async fn once(
    states: &watch::Sender<EngineState>,
    known: fn(&EngineState) -> bool,
) -> Result<Engine, EngineError> {
    let mut states = states.subscribe();
    let state = states.wait_for(known).await;
    match state.map(|state| state.clone()) {
        Ok(EngineState::Ready(engine, _)) => Ok(engine),
        Ok(EngineState::Unusable(why)) => Err(EngineError::NotReady(why)),
        Ok(EngineState::Unknown) | Err(_) => Err(EngineError::Missing),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stopped_engine_is_not_reported_as_missing() {
        let says = |there: &[&str]| missing(|program| there.contains(&program));
        assert!(says(&["/usr/bin/podman"]).contains("--now podman.socket"));
        assert!(says(&["/usr/bin/podman", "/usr/bin/dockerd"]).contains("--now docker"));
        assert!(says(&[]).contains("install Docker or Podman"));
    }

    #[test]
    fn wefts_own_docker_api_is_not_an_engine() {
        let dir = tempfile::tempdir().unwrap();
        let [own, link, docker] =
            ["weft/docker.sock", "link", "docker.sock"].map(|n| dir.path().join(n));
        std::fs::create_dir(dir.path().join("weft")).unwrap();
        for file in [&own, &docker, &own.with_file_name(defaults::SOCKET_NAME)] {
            std::fs::write(file, "").unwrap();
        }
        std::os::unix::fs::symlink(&own, &link).unwrap();
        assert!(is_own(&link) && is_own(&own) && !is_own(&docker));
    }

    #[test]
    fn an_engine_with_tasks_is_not_swapped_for_another() {
        let docker = PathBuf::from("/run/none/docker.sock");
        let found = EngineChoice::Found.socket(Some(docker.clone()));
        assert_eq!(found, Some(docker.clone()));
        let requested = EngineChoice::Socket("/a".into());
        assert_eq!(requested.socket(Some(docker.clone())), Some("/a".into()));
        assert_eq!(EngineChoice::Off.socket(Some(docker)), None);
    }
}
