//! Connects to the container engine of this machine: Docker, or Podman with its Docker API.

use crate::engine::disk_space;
use crate::engine::setup::Setup;
use bollard::errors::Error;
use bollard::{API_DEFAULT_VERSION, Docker};
use http::HeaderValue;
use nix::sys::socket::getsockopt;
use nix::sys::socket::sockopt::PeerCredentials;
use procfs::process::{LimitValue, Process};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;
use weft_proto::defaults;

/// Time for an answer of the engine, in seconds. Creating and starting a container takes less than
/// one, but minutes on a disk that is busy with pulls.
const TIMEOUT_S: u64 = 120;
/// Time for the first answer. An engine that hangs takes connections, but says nothing.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// Sockets of engines, in order of preference.
const SOCKETS: [&str; 2] = ["/run/docker.sock", "/run/podman/podman.sock"];

/// Engine to use.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum EngineChoice {
    /// Docker if it is there, or else Podman.
    #[default]
    Found,
    /// The one that listens on this socket.
    Socket(PathBuf),
    /// None: no container images on this node.
    Off,
}

impl EngineChoice {
    /// Returns the socket to connect to; `None` if there is no engine. `tasks_at`: the engine that has
    /// this node's tasks. Another one would say that they do not exist.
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

/// Checks whether a path leads to the socket on which Weft itself speaks Docker's API, beside its other one:
/// people link Docker's usual path to it.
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

/// Connection to an engine that has answered.
#[derive(Clone, Debug)]
pub struct Engine {
    /// Client with the API version of the engine.
    pub(super) docker: Docker,
    /// Product.
    pub(super) kind: EngineKind,
    /// Socket.
    pub(super) socket: PathBuf,
    /// Ulimits for tasks without their own, by name.
    pub(super) limits: Vec<(&'static str, i64)>,
    /// Directory of its images and containers, if it tells.
    pub(super) root: Option<PathBuf>,
}

/// Ulimits that Podman gives to containers unless they ask for others.
const PODMAN_LIMIT: u64 = 1 << 20;

/// Podman's own limits, where they are below those that it gives to containers: without the right to
/// raise them, it could start none.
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
            LimitValue::Value(most) if most < PODMAN_LIMIT => {
                Some((name, i64::try_from(most).ok()?))
            }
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
    /// There is none.
    #[error("{}", missing(|program| Path::new(program).exists()))]
    Missing,
    /// It cannot be used yet.
    #[error("{0}")]
    NotReady(String),
    /// It does not answer: it may be restarting.
    #[error("the container engine does not answer at {}", socket.display())]
    Silent {
        /// Its socket.
        socket: PathBuf,
        /// The error of the connection.
        #[source]
        source: Error,
    },
    /// It answered with an error.
    #[error("{0}")]
    Refused(String),
    /// Its disk has no room for an image or a container.
    #[error("the disk of its node is full: {0}")]
    DiskFull(String),
}

/// Programs of the engines.
const DOCKER: &str = "/usr/bin/dockerd";
const PODMAN: &str = "/usr/bin/podman";

/// Checks whether the node has an engine, even if that is off.
pub(super) fn is_installed() -> bool {
    [DOCKER, PODMAN].iter().any(|program| Path::new(program).exists())
}

/// Says how a node gets a container engine: often one is there, and only off.
fn missing(exists: impl Fn(&str) -> bool) -> &'static str {
    if exists(DOCKER) {
        "Docker is installed on this node, but does not run: systemctl enable --now docker"
    } else if exists(PODMAN) {
        "Podman is installed on this node, but its socket is off: systemctl enable --now podman.socket"
    } else {
        "this node has no container engine: install Docker or Podman"
    }
}

impl EngineError {
    /// Sorts an error of the client: did the engine answer?
    pub(super) fn of(error: Error, socket: &Path) -> Self {
        if let Error::DockerResponseServerError { message: said, .. }
        | Error::DockerStreamError { error: said } = &error
        {
            let said = in_words(said);
            return match disk_space::is_full(&said) {
                true => Self::DiskFull(said),
                false => Self::Refused(said),
            };
        }
        Self::Silent { socket: socket.to_owned(), source: error }
    }
}

/// Removes what Docker puts in front of its messages for its own users.
fn in_words(message: &str) -> String {
    let message = message.trim();
    let inner = message.strip_prefix("Error response from daemon: ").unwrap_or(message);
    inner.to_owned()
}

/// Status code of an answer; `None` if the engine did not answer.
pub(super) fn status(error: &Error) -> Option<u16> {
    if let Error::DockerResponseServerError { status_code, .. } = error {
        return Some(*status_code);
    }
    None
}

/// Connects to the engine, and agrees with it on an API version.
pub(super) async fn connect(socket: &Path) -> Result<Engine, EngineError> {
    match timeout(CONNECT_TIMEOUT, agree(socket)).await {
        Ok(connected) => connected,
        Err(_) => Err(EngineError::Silent {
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
            if let Some(login) = request.headers_mut().get_mut(LOGIN_HEADER)
                && let Some(url_safe) = url_safe(login)
            {
                *login = url_safe;
            }
            request
        })
        .negotiate_version()
        .await
        .map_err(failed)?;
    let version = docker.version().await.map_err(failed)?;
    let components = version.components.unwrap_or_default();
    let podman = components.iter().any(|component| component.name.starts_with("Podman"));
    let info = docker.info().await;
    Ok(Engine {
        docker,
        root: info.ok().and_then(|info| info.docker_root_dir.map(PathBuf::from)),
        kind: if podman { EngineKind::Podman } else { EngineKind::Docker },
        socket: socket.to_owned(),
        limits: if podman { lower_limits(socket) } else { Vec::new() },
    })
}

/// Header with the login at a registry.
const LOGIN_HEADER: &str = "X-Registry-Auth";

/// Docker expects the alphabet for URLs, but the client encodes logins with the other one.
fn url_safe(login: &HeaderValue) -> Option<HeaderValue> {
    let text = login.to_str().ok()?.replace('+', "-").replace('/', "_");
    let mut value = HeaderValue::try_from(text).ok()?;
    value.set_sensitive(true);
    Some(value)
}

/// State of the node's engine.
#[derive(Clone, Debug, Default)]
pub(super) enum EngineState {
    /// Not asked yet, or silent for a moment: tasks wait for it.
    #[default]
    Unknown,
    /// Not usable, with the reason.
    Unusable(String),
    /// Usable.
    Ready(Engine, Setup),
}

/// Waits until the engine answers, however long that takes.
pub(super) async fn answering(states: &watch::Sender<EngineState>) -> Engine {
    let mut states = states.subscribe();
    loop {
        if let EngineState::Ready(engine, _) = &*states.borrow_and_update() {
            return engine.clone();
        }
        if states.changed().await.is_err() {
            // The runtime ends.
            return std::future::pending().await;
        }
    }
}

/// Waits for the engine, for as long as a daemon may take to start.
pub(super) async fn ready(states: &watch::Sender<EngineState>) -> Result<Engine, EngineError> {
    let mut states = states.subscribe();
    let known = |state: &EngineState| !matches!(state, EngineState::Unknown);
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
    fn an_engine_that_is_only_off_is_not_to_be_installed() {
        let says = |there: &[&str]| missing(|program| there.contains(&program));
        assert!(says(&["/usr/bin/podman"]).contains("--now podman.socket"));
        assert!(says(&["/usr/bin/podman", "/usr/bin/dockerd"]).contains("--now docker"));
        assert!(says(&[]).contains("install Docker or Podman"));
    }

    #[test]
    fn the_api_of_weft_itself_is_no_engine() {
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
        let asked = EngineChoice::Socket("/a".into());
        assert_eq!(asked.socket(Some(docker.clone())), Some("/a".into()));
        assert_eq!(EngineChoice::Off.socket(Some(docker)), None);
    }
}
