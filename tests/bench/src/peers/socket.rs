//! Connects to a member's Unix socket, with the same gRPC stack for every peer.

use anyhow::Context;
use hyper_util::rt::TokioIo;
use std::path::Path;
use std::time::Duration;
use tokio::net::UnixStream;
use tonic::transport::{Channel, Endpoint};
use tower::service_fn;

/// Timeout of a request.
const TIMEOUT: Duration = Duration::from_secs(15);

/// Opens a new connection to the socket at `path`.
pub(crate) async fn connect(path: &Path) -> anyhow::Result<Channel> {
    let socket = path.to_owned();
    let connector = service_fn(move |_| {
        let path = socket.clone();
        async move { UnixStream::connect(path).await.map(TokioIo::new) }
    });
    // The name is never resolved: the connector uses the socket.
    Endpoint::from_static("http://localhost")
        .timeout(TIMEOUT)
        .connect_with_connector(connector)
        .await
        .with_context(|| format!("connect to {}", path.display()))
}
