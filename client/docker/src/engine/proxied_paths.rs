//! Decides which requests go to the node's container engine and not to the cluster.

use crate::cluster::Cluster;
use crate::engine::{forward, no_engine};
use crate::error::Result;
use crate::server::discard;
use axum::Router;
use axum::extract::{Request, State};
use axum::response::Response;
use axum::routing::any;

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
        Some(socket) => forward(&socket, request).await,
        None => {
            let (parts, body) = request.into_parts();
            discard(body).await;
            no_engine::respond(&parts.method, parts.uri.path())
        }
    }
}
