//! Serves the container engine's networks alongside the cluster's, as Docker does. Standalone
//! containers and `docker compose` need them.

use crate::body::Json;
use crate::cluster::Cluster;
use crate::engine::forward::{forward, send_get};
use crate::error::{ApiError, Result};
use crate::loose_json;
use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::http::{Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use serde_json::Value;
use std::path::Path;

/// Maximum size of each of the merged lists. A network takes about 1 KB.
const LIST_MAX: usize = 64 << 20;

/// Who serves a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Backend {
    /// Only the cluster: the request is not about networks.
    Cluster,
    /// Only the engine.
    Engine,
    /// Both, with the responses merged.
    Both,
    /// The cluster, or the engine if the cluster has no such network.
    ClusterFirst,
    /// Whichever provides the driver named in the body.
    ByDriver,
}

impl Backend {
    fn of(method: &Method, path: &str) -> Self {
        let path: Vec<&str> = path.split('/').filter(|part| !part.is_empty()).collect();
        match (method.as_str(), path.as_slice()) {
            ("GET", ["networks"]) => Self::Both,
            ("POST", ["networks", "create"]) => Self::ByDriver,
            ("POST", ["networks", _, "connect" | "disconnect"]) => Self::Engine,
            ("GET" | "DELETE", ["networks", _]) => Self::ClusterFirst,
            _ => Self::Cluster,
        }
    }
}

/// The fields that decide where a new network is created.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct NewNetwork {
    driver: String,
    scope: String,
}

impl NewNetwork {
    /// Docker creates a local bridge by default.
    fn is_local(&self) -> bool {
        self.driver != "overlay" && self.scope != "swarm"
    }
}

/// Middleware that shares network requests with the engine, if there is one.
pub(crate) async fn with_local_networks(
    State(cluster): State<Cluster>,
    request: Request,
    next: Next,
) -> Result<Response> {
    let backend = Backend::of(request.method(), request.uri().path());
    let Some(socket) = cluster.engine().socket().filter(|_| backend != Backend::Cluster) else {
        return Ok(next.run(request).await);
    };
    match backend {
        Backend::Cluster => Ok(next.run(request).await),
        Backend::Engine => forward(&socket, request).await,
        Backend::Both => {
            let path = request.uri().to_string();
            let own = next.run(request).await;
            join(own, &socket, &path).await
        }
        Backend::ClusterFirst => {
            let again = without_body(&request);
            let own = next.run(request).await;
            // Workers cannot look up cluster networks.
            match own.status() {
                StatusCode::NOT_FOUND | StatusCode::SERVICE_UNAVAILABLE => {
                    forward(&socket, again).await
                }
                _ => Ok(own),
            }
        }
        Backend::ByDriver => {
            let (parts, body) = request.into_parts();
            let body = crate::body::read(body).await?;
            // An invalid body goes to the cluster, which rejects it with a reason.
            let new = loose_json::from_slice::<NewNetwork>(&body);
            let request = Request::from_parts(parts, Body::from(body));
            if new.is_ok_and(|new| new.is_local()) {
                return forward(&socket, request).await;
            }
            Ok(next.run(request).await)
        }
    }
}

/// Copies a request, except for its body.
fn without_body(request: &Request) -> Request {
    let mut again = Request::new(Body::empty());
    again.method_mut().clone_from(request.method());
    again.uri_mut().clone_from(request.uri());
    again.headers_mut().clone_from(request.headers());
    again.extensions_mut().clone_from(request.extensions());
    again
}

/// Appends the engine's networks to the cluster's. If the engine rejects the request, for example
/// because of an unknown filter, nothing is added. A worker lists only the engine's networks.
async fn join(own: Response, socket: &Path, path: &str) -> Result<Response> {
    let is_worker = own.status() == StatusCode::SERVICE_UNAVAILABLE;
    if own.status() != StatusCode::OK && !is_worker {
        return Ok(own);
    }
    let Ok(local) = send_get(socket, path).await else {
        return Ok(own);
    };
    if local.status() != StatusCode::OK {
        return Ok(own);
    }
    let mut networks = if is_worker { Vec::new() } else { list(own).await? };
    networks.extend(list(local).await?);
    Ok(Json(networks).into_response())
}

async fn list(response: Response) -> Result<Vec<Value>> {
    let unreadable = |err: String| {
        let message = format!("cannot read a list of networks: {err}");
        ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, message)
    };
    let text = to_bytes(response.into_body(), LIST_MAX)
        .await
        .map_err(|err| unreadable(err.to_string()))?;
    let list: Option<Vec<Value>> =
        serde_json::from_slice(&text).map_err(|err| unreadable(err.to_string()))?;
    Ok(list.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn networks_of_standalone_containers_belong_to_the_engine() {
        for (method, path, backend) in [
            (Method::GET, "/networks", Backend::Both),
            (Method::GET, "/networks/web", Backend::ClusterFirst),
            (Method::DELETE, "/networks/web", Backend::ClusterFirst),
            (Method::POST, "/networks/create", Backend::ByDriver),
            (Method::POST, "/networks/prune", Backend::Cluster),
            (Method::POST, "/networks/web/connect", Backend::Engine),
            (Method::GET, "/services", Backend::Cluster),
        ] {
            assert_eq!(Backend::of(&method, path), backend, "{path}");
        }
        for (text, local) in [
            (r#"{"Name":"a","Driver":"overlay"}"#, false),
            (r#"{"Name":"a","Driver":"","Scope":"swarm"}"#, false),
            (r#"{"Name":"a","Driver":"bridge"}"#, true),
            // docker compose
            (r#"{"Name":"a","Driver":""}"#, true),
            (r#"{"Name":"a"}"#, true),
        ] {
            let new: NewNetwork = loose_json::from_slice(text.as_bytes()).unwrap();
            assert_eq!(new.is_local(), local, "{text}");
        }
    }
}
