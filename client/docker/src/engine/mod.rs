//! Forwards requests about standalone containers, images, volumes and builds to the node's
//! container engine, or responds that there is none.

mod forward;
mod networks;
mod no_engine;

pub(crate) use forward::send_get;
pub(crate) use networks::with_local_networks;

use crate::cluster::Cluster;
use crate::error::Result;
use crate::server::discard;
use axum::Router;
use axum::extract::{Request, State};
use axum::response::Response;
use axum::routing::any;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

/// Path prefixes that belong to the engine.
const PATHS: [&str; 10] = [
    "/auth",
    "/build",
    "/commit",
    "/containers",
    "/distribution",
    "/exec",
    "/images",
    "/plugins",
    "/session",
    "/volumes",
];

/// The node's container engine, which may appear or disappear at any time.
#[derive(Clone)]
pub struct Engine(Arc<dyn Fn() -> Option<PathBuf> + Send + Sync>);

impl Engine {
    /// Creates an engine whose socket is looked up with `find` on each request.
    pub fn new(find: impl Fn() -> Option<PathBuf> + Send + Sync + 'static) -> Self {
        Engine(Arc::new(find))
    }

    /// No engine.
    pub fn none() -> Self {
        Engine::new(|| None)
    }

    /// Returns the socket, if there currently is one.
    pub(crate) fn socket(&self) -> Option<PathBuf> {
        (self.0)()
    }
}

impl fmt::Debug for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Engine").field(&self.socket()).finish()
    }
}

pub(crate) fn routes() -> Router<Cluster> {
    let paths = PATHS.into_iter().fold(Router::new(), |routes, path| {
        routes.route(path, any(proxy)).route(&format!("{path}/{{*rest}}"), any(proxy))
    });
    // Builds use gRPC over an upgraded connection; `/system/df` reports the engine's disk usage.
    paths.route("/grpc", any(proxy)).route("/system/df", any(proxy))
}

/// Proxies a request unchanged.
async fn proxy(State(cluster): State<Cluster>, request: Request) -> Result<Response> {
    match cluster.engine().socket() {
        Some(socket) => forward::forward(&socket, request).await,
        None => {
            let (parts, body) = request.into_parts();
            discard(body).await;
            no_engine::respond(&parts.method, parts.uri.path())
        }
    }
}
