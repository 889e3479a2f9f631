//! Serves the API on a socket, with the headers that Docker's clients expect on every response.

use crate::api_version::ApiVersion;
use crate::body::BODY_MAX;
use crate::cluster::Cluster;
use crate::error::ApiError;
use crate::unread::UNREAD;
use crate::{api_version, engine, events, logs, node, objects, swarm, system};
use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse, Response};
use axum::serve::IncomingStream;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use std::convert::Infallible;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{UnixListener, UnixStream};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;

/// Serves the API on a Unix socket until `stop`.
///
/// # Errors
/// The socket broke.
pub async fn serve(
    listener: UnixListener,
    cluster: Cluster,
    stop: CancellationToken,
) -> std::io::Result<()> {
    axum::serve(listener, routes(cluster)).with_graceful_shutdown(stop.cancelled_owned()).await
}

/// Like [`serve`], with a connection to the cluster that depends on the client.
///
/// # Errors
/// The socket broke.
pub async fn serve_each(
    listener: UnixListener,
    cluster_for: impl Fn(&UnixStream) -> Cluster + Send + 'static,
    stop: CancellationToken,
) -> std::io::Result<()> {
    let routes_for = tower::service_fn(move |client: IncomingStream<'_, UnixListener>| {
        std::future::ready(Ok::<_, Infallible>(routes(cluster_for(client.io()))))
    });
    axum::serve(listener, routes_for).with_graceful_shutdown(stop.cancelled_owned()).await
}

/// Serves the API on one connection until it closes. Without a cluster, the client is
/// unauthenticated, and every request gets a 401.
///
/// # Errors
/// The connection broke.
pub async fn serve_connection(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    cluster: Option<Cluster>,
) -> hyper::Result<()> {
    let routes = cluster.map_or_else(|| Router::new().fallback(unauthenticated), routes);
    let service = hyper::service::service_fn(move |request: hyper::Request<Incoming>| {
        routes.clone().oneshot(request.map(Body::new))
    });
    let connection = http1::Builder::new().serve_connection(TokioIo::new(stream), service);
    connection.with_upgrades().await
}

async fn unauthenticated() -> ApiError {
    ApiError::new(
        StatusCode::UNAUTHORIZED,
        "this port needs the certificate of a user: write it with \"weft context export\", and set \
         DOCKER_CERT_PATH and DOCKER_TLS_VERIFY=1",
    )
}

/// Returns all routes, with and without a version prefix.
pub fn routes(cluster: Cluster) -> Router {
    let api = Router::new()
        .merge(system::routes())
        .merge(swarm::routes())
        .merge(node::routes())
        .merge(events::routes())
        .merge(logs::routes())
        .merge(objects::routes())
        .merge(engine::routes())
        .fallback(page_not_found)
        .method_not_allowed_fallback(page_not_found)
        .layer(from_fn_with_state(cluster.clone(), engine::with_local_networks))
        .layer(from_fn_with_state(cluster.clone(), engine::with_attachments))
        .layer(from_fn_with_state(cluster.clone(), engine::with_tasks))
        .layer(from_fn_with_state(cluster.clone(), engine::with_holds))
        .layer(from_fn_with_state(cluster.clone(), engine::without_secret_values))
        .with_state(cluster);
    // Wraps the router, since layers see a request only after it has been routed.
    Router::new().fallback(move |request| respond(api.clone(), request))
}

async fn respond(api: Router, mut request: Request) -> Response {
    let mut response = match api_version::take(request.uri_mut()) {
        Ok(version) => {
            if let Some(version) = version {
                request.extensions_mut().insert(version);
            }
            match api.oneshot(request).await {
                Ok(response) => response,
                Err(never) => match never {},
            }
        }
        Err(error) => {
            discard(request.into_body()).await;
            error.into_response()
        }
    };
    add_headers(response.headers_mut());
    UNREAD.limit(response).await
}

fn add_headers(headers: &mut HeaderMap) {
    const SERVER: &str = concat!("Weft/", env!("CARGO_PKG_VERSION"), " (linux)");
    if let Ok(version) = HeaderValue::try_from(ApiVersion::NEWEST.to_string()) {
        headers.insert("Api-Version", version);
    }
    headers.insert("Ostype", HeaderValue::from_static("linux"));
    headers.insert("Docker-Experimental", HeaderValue::from_static("false"));
    headers.insert(header::SERVER, HeaderValue::from_static(SERVER));
}

async fn page_not_found(request: Request) -> ApiError {
    discard(request.into_body()).await;
    ApiError::not_found("page not found")
}

/// Drains an unneeded body. Otherwise the connection closes while the client is still writing, and
/// it reports that instead of the response.
pub(crate) async fn discard(body: Body) {
    // Anything larger is a build context, which is not worth draining.
    drop(to_bytes(body, BODY_MAX).await);
}
