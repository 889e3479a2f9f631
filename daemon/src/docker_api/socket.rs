//! Serves the Docker API on a Unix socket, which containers may have mounted.

use crate::control_socket::listen;
use crate::docker_api::access::{Access, SocketGroup};
use crate::docker_api::attacher::NodeAttacher;
use crate::docker_api::caller;
use hyper_util::rt::TokioIo;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::net::{UnixListener, UnixStream};
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;
use tower::service_fn;
use weft_docker::{Cluster, Engine, TaskContainers, TaskHolder};
use weft_proto::defaults::CALLER_PREFIX;
use weft_proto::time::{Clock, next_poll};
use weft_runtime::engine::EngineChoice;
use weft_runtime::socket_remount;
use weft_worker::attachments::Attachments;

/// How long the daemon's start waits for the repair of mounts, which a hung file system can block.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(5);

/// Interval at which the access to the engine's socket is read: the engine may start later.
const ACCESS_INTERVAL: Duration = Duration::from_secs(1);

/// The socket, whose clients wait until it is served.
#[derive(Debug)]
pub(crate) struct DockerSocket {
    path: PathBuf,
    listener: anyhow::Result<UnixListener>,
    engine_choice: EngineChoice,
    group: SocketGroup,
}

impl DockerSocket {
    /// Creates the socket, and puts it into the containers that have mounted its predecessor.
    pub(crate) async fn open(
        path: PathBuf,
        engine_choice: EngineChoice,
        group: SocketGroup,
    ) -> Self {
        let socket = Self { listener: listen(&path), path, engine_choice, group };
        if socket.listener.is_ok() {
            let path = socket.path.clone();
            let engine = find_engine(&socket.engine_choice, &path);
            admit(&path, group.access(engine.as_deref()).unwrap_or(Access::ROOT));
            let repair = spawn_blocking(move || {
                if let Err(err) = socket_remount::repair(&path) {
                    tracing::warn!(%err, "cannot look for mounts of the previous Docker API socket");
                }
            });
            drop(timeout(REPAIR_TIMEOUT, repair).await);
        }
        socket
    }

    /// Serves the API until `stop`, as a client of the daemon's control socket. The daemon does not
    /// depend on it, so a failure is only logged.
    pub(crate) fn serve(
        self,
        control_socket: PathBuf,
        tasks: TaskContainers,
        holder: Arc<dyn TaskHolder>,
        attachments: Attachments,
        clock: Arc<dyn Clock>,
        stop: CancellationToken,
    ) -> JoinHandle<()> {
        let Self { path, listener, engine_choice, group } = self;
        let engine = engine(engine_choice.clone(), path.clone(), tasks.clone());
        let cluster = Cluster::local(channel(control_socket.clone(), None), engine, clock)
            .with_task_containers(tasks.clone())
            .with_task_holder(holder)
            .with_attacher(Arc::new(NodeAttacher(attachments)), path.clone());
        tokio::spawn(weft_docker::follow_containers(cluster.clone(), stop.clone()));
        let cluster_for = move |client: &UnixStream| match caller::of(client, &tasks.list()) {
            Some(caller) => cluster.through(channel(control_socket.clone(), Some(&caller))),
            None => cluster.clone(),
        };
        tokio::spawn(async move {
            let served = async {
                let serving = weft_docker::serve_each(listener?, cluster_for, stop);
                tokio::select! {
                    served = serving => anyhow::Ok(served?),
                    () = follow_access(&path, &engine_choice, group) => Ok(()),
                }
            };
            if let Err(err) = served.await {
                let err = format!("{err:#}");
                tracing::error!(err, "cannot serve the Docker API socket");
            }
        })
    }
}

/// Keeps the access to the socket up to date. Never returns.
async fn follow_access(path: &Path, choice: &EngineChoice, group: SocketGroup) {
    let mut applied = None;
    loop {
        // While the engine restarts, the access stays as it was.
        if let Some(access) = group.access(find_engine(choice, path).as_deref())
            && applied.replace(access) != Some(access)
        {
            admit(path, access);
        }
        next_poll(ACCESS_INTERVAL).await;
    }
}

fn admit(path: &Path, access: Access) {
    if let Err(err) = access.apply(path) {
        tracing::warn!(%err, gid = access.gid, "cannot set the group of the Docker API socket");
    }
}

/// Connects lazily to the daemon's control socket, and reconnects if the connection breaks. The
/// audit log attributes the calls to `caller`, or else to root.
fn channel(socket: PathBuf, caller: Option<&str>) -> Channel {
    let connector = service_fn(move |_| {
        let socket = socket.clone();
        async move { UnixStream::connect(socket).await.map(TokioIo::new) }
    });
    let plain = weft_proto::http2::endpoint();
    // Names and IDs have only characters that a header allows.
    let named =
        caller.and_then(|name| plain.clone().user_agent(format!("{CALLER_PREFIX}{name}")).ok());
    named.unwrap_or(plain).connect_with_connector_lazy(connector)
}

/// Returns the container engine that this node's tasks use.
fn engine(choice: EngineChoice, own: PathBuf, tasks: TaskContainers) -> Engine {
    let last = Mutex::new(None);
    Engine::new(move || {
        let found = find_engine(&choice, &own);
        let mut last = last.lock().unwrap_or_else(PoisonError::into_inner);
        // A restarting engine has no socket. Without an engine, clients would be told that there
        // are no containers, and a proxy would drop its routes.
        if found.is_some() || !tasks.list().iter().any(|task| task.container.pid > 0) {
            *last = found;
        }
        last.clone()
    })
}

fn find_engine(choice: &EngineChoice, own: &Path) -> Option<PathBuf> {
    choice.socket(None).filter(|socket| !is_same(socket, own))
}

/// Reports whether two paths refer to the same socket. Users may link Docker's default path to
/// ours, and forwarding requests there would loop.
fn is_same(a: &Path, b: &Path) -> bool {
    match (fs::canonicalize(a), fs::canonicalize(b)) {
        (Ok(a), Ok(b)) => a == b,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_to_our_own_socket_is_not_an_engine() {
        let dir = tempfile::tempdir().unwrap();
        let [own, link, other] = ["own", "link", "other"].map(|name| dir.path().join(name));
        fs::write(&own, "").unwrap();
        fs::write(&other, "").unwrap();
        std::os::unix::fs::symlink(&own, &link).unwrap();
        assert!(is_same(&link, &own));
        assert!(!is_same(&other, &own));
        assert!(!is_same(&dir.path().join("missing"), &own));
    }
}
