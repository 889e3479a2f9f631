//! Serves the Docker API on a Unix socket that only root can open.

use crate::control_socket::listen;
use hyper_util::rt::TokioIo;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::net::UnixStream;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tonic::transport::{Channel, Endpoint};
use tower::service_fn;
use weft_docker::{Cluster, Engine};
use weft_proto::time::Clock;
use weft_runtime::engine::EngineChoice;

/// Serves the API until `stop`, as a client of the daemon's control socket. The daemon does not
/// depend on it, so a failure is only logged.
pub(crate) fn serve(
    path: PathBuf,
    control_socket: PathBuf,
    engine_choice: EngineChoice,
    clock: Arc<dyn Clock>,
    stop: CancellationToken,
) -> JoinHandle<()> {
    let engine = engine(engine_choice, path.clone());
    let cluster = Cluster::local(channel(control_socket), engine, clock);
    let listener = listen(&path);
    tokio::spawn(async move {
        let served = match listener {
            Ok(listener) => {
                weft_docker::serve(listener, cluster, stop).await.map_err(anyhow::Error::from)
            }
            Err(err) => Err(err),
        };
        if let Err(err) = served {
            let err = format!("{err:#}");
            tracing::error!(err, "cannot serve the Docker API socket");
        }
    })
}

/// Connects lazily to the daemon's control socket, and reconnects if the connection breaks.
fn channel(socket: PathBuf) -> Channel {
    let connector = service_fn(move |_| {
        let socket = socket.clone();
        async move { UnixStream::connect(socket).await.map(TokioIo::new) }
    });
    // The URL is never resolved: the connector opens the socket.
    Endpoint::from_static("http://weft.invalid").connect_with_connector_lazy(connector)
}

/// Returns the container engine that this node's tasks use.
fn engine(choice: EngineChoice, own: PathBuf) -> Engine {
    Engine::new(move || choice.socket(None).filter(|socket| !is_same(socket, &own)))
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
