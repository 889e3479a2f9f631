//! Serves the daemon's control socket, a Unix socket that only root can open.

mod connection;

use crate::control_socket::connection::Connection;
use anyhow::Context;
use arc_swap::ArcSwapOption;
use futures::TryStreamExt;
use std::convert::Infallible;
use std::fs;
use std::fs::Permissions;
use std::future::Future;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context as TaskContext, Poll};
use tokio::net::UnixListener;
use tokio_stream::wrappers::UnixListenerStream;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::body::Body;
use tonic::metadata::MetadataValue;
use tower::Service;
use weft_docker::NOT_A_MANAGER;
use weft_manager::auth::authz::{Authorize, AuthorizeLayer};
use weft_manager::run::{ControlEndpoint, Manager};
use weft_proto::wire::local_server::{Local, LocalServer};

/// Routes cluster requests to the local manager, or rejects them while this node is not a manager.
#[derive(Debug, Default)]
pub(crate) struct ControlSwitch {
    manager: ArcSwapOption<ControlEndpoint>,
    console: ArcSwapOption<Authorize<ControlEndpoint>>,
    refusal: ArcSwapOption<Refusal>,
}

impl ControlSwitch {
    /// Routes requests to a manager.
    pub(crate) fn connect(&self, manager: &Manager) {
        self.manager.store(Some(Arc::new(manager.control())));
        self.console.store(Some(Arc::new(manager.console_control())));
    }

    /// Returns the service for the socket of the shared console, while this node is a manager.
    pub(crate) fn console(&self) -> Option<Authorize<ControlEndpoint>> {
        self.console.load().as_deref().cloned()
    }

    /// Reports whether requests are routed to a manager.
    pub(crate) fn is_connected(&self) -> bool {
        self.manager.load().is_some()
    }

    /// Rejects requests; `why` is evaluated for each one.
    pub(crate) fn refuse(&self, reason: impl Fn() -> String + Send + Sync + 'static) {
        self.refusal.store(Some(Arc::new(Refusal(Box::new(reason)))));
        self.manager.store(None);
        self.console.store(None);
    }
}

struct Refusal(Box<dyn Fn() -> String + Send + Sync>);

impl std::fmt::Debug for Refusal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&(self.0)())
    }
}

/// Serves `Control` through the switch, and `Local`. tonic's router would match each
/// path against patterns and box the call several times.
struct Services<L> {
    control: Arc<ControlSwitch>,
    local: LocalServer<L>,
}

impl<L> Clone for Services<L> {
    fn clone(&self) -> Self {
        Services { control: Arc::clone(&self.control), local: self.local.clone() }
    }
}

impl<L: Local> Service<http::Request<Body>> for Services<L> {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Infallible>> + Send>>;

    fn poll_ready(&mut self, _: &mut TaskContext<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        if !request.uri().path().starts_with("/weft.v1.Control/") {
            return self.local.call(request);
        }
        if let Some(manager) = &*self.control.manager.load() {
            return ControlEndpoint::clone(manager).call(request);
        }
        let reason = self
            .control
            .refusal
            .load_full()
            .map_or_else(|| "this node is not part of a cluster".to_owned(), |reason| (reason.0)());
        let mut error = Status::failed_precondition(reason);
        let mark = MetadataValue::from_static("1");
        error.metadata_mut().insert(NOT_A_MANAGER, mark);
        Box::pin(async move { Ok(error.into_http()) })
    }
}

/// Listens on a socket that only root can open. An existing socket is replaced: holding the lock on
/// the state directory proves that its daemon has exited.
pub(crate) fn listen(path: &Path) -> anyhow::Result<UnixListener> {
    match fs::remove_file(path) {
        Err(err) if err.kind() != std::io::ErrorKind::NotFound => {
            return Err(err)
                .with_context(|| format!("cannot remove the old socket {}", path.display()));
        }
        Ok(()) | Err(_) => {}
    }
    // Only root and those who may act as root can access the directory, so nobody else can connect
    // before the mode is set.
    let listener =
        UnixListener::bind(path).with_context(|| format!("cannot listen on {}", path.display()))?;
    fs::set_permissions(path, Permissions::from_mode(0o600))
        .with_context(|| format!("cannot restrict access to {}", path.display()))?;
    Ok(listener)
}

/// Serves the socket until `stop`.
pub(crate) fn serve(
    path: &Path,
    local: impl Local,
    control: Arc<ControlSwitch>,
    stop: CancellationToken,
) -> anyhow::Result<tokio::task::JoinHandle<()>> {
    let connections = UnixListenerStream::new(listen(path)?).map_ok(Connection::new);
    let services = Services { control, local: LocalServer::new(local) };
    let serving = weft_proto::http2::server()
        .layer(AuthorizeLayer::local())
        .serve_with_incoming_shutdown(services, connections, async move {
            stop.cancelled().await;
        });
    Ok(tokio::spawn(async move {
        if let Err(err) = serving.await {
            tracing::error!(%err, "the control socket server failed");
        }
    }))
}
