//! Forwards requests to a container engine, including upgraded connections (`docker exec -it`).

use crate::api_version::ApiVersion;
use crate::error::{ApiError, Result};
use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::{StatusCode, Uri, header};
use axum::response::Response;
use hyper::client::conn::http1::SendRequest;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use std::error::Error;
use std::path::Path;
use tokio::io::copy_bidirectional;
use tokio::net::UnixStream;

/// Maximum size of a ping response, which is just `OK`.
const PING_MAX: usize = 1024;

/// Forwards a request, and returns the engine's response. If the connection is upgraded, the client
/// is connected directly to the engine.
pub(crate) async fn forward(socket: &Path, mut request: Request) -> Result<Response> {
    let unreachable = |error: &dyn Error| unreachable(socket, error);
    let mut engine = connect(socket).await?;
    if let Some(requested) = request.extensions_mut().remove::<ApiVersion>() {
        let newest = newest_version(&mut engine).await.map_err(|err| unreachable(&err))?;
        let version = newest.map_or(requested, |newest| requested.min(newest));
        *request.uri_mut() = with_version(request.uri(), version)?;
    }
    weft_http::add_user_agent(request.headers_mut());
    let client = hyper::upgrade::on(&mut request);
    let mut response = engine.send_request(request).await.map_err(|err| unreachable(&err))?;
    if response.status() == StatusCode::SWITCHING_PROTOCOLS {
        let engine = hyper::upgrade::on(&mut response);
        tokio::spawn(join(client, engine));
    }
    Ok(response.map(Body::new))
}

/// Sends a GET request to the engine.
pub(crate) async fn send_get(socket: &Path, path_and_query: &str) -> Result<Response> {
    let request = Request::get(path_and_query)
        .header(header::HOST, "docker")
        .body(Body::empty())
        .map_err(|err| ApiError::invalid(err.to_string()))?;
    forward(socket, request).await
}

async fn connect(socket: &Path) -> Result<SendRequest<Body>> {
    let stream = UnixStream::connect(socket).await.map_err(|err| unreachable(socket, &err))?;
    let (engine, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream))
        .await
        .map_err(|err| unreachable(socket, &err))?;
    tokio::spawn(async move {
        // The request fails too, and reports the error to its client.
        drop(connection.with_upgrades().await);
    });
    Ok(engine)
}

fn unreachable(socket: &Path, error: &dyn Error) -> ApiError {
    ApiError::unavailable(format!(
        "the container engine is unreachable at {}: {error}",
        socket.display()
    ))
}

/// Queries the engine's newest API version. Clients negotiated theirs with us, not with the engine.
async fn newest_version(engine: &mut SendRequest<Body>) -> hyper::Result<Option<ApiVersion>> {
    let mut ping = Request::new(Body::empty());
    *ping.uri_mut() = Uri::from_static("/_ping");
    ping.headers_mut().insert(header::HOST, header::HeaderValue::from_static("docker"));
    weft_http::add_user_agent(ping.headers_mut());
    let pong = engine.send_request(ping).await?;
    let version = pong.headers().get("Api-Version");
    let version = version.and_then(|version| version.to_str().ok()?.parse().ok());
    // Drain the body, so that the connection can be reused.
    drop(to_bytes(Body::new(pong.into_body()), PING_MAX).await);
    engine.ready().await?;
    Ok(version)
}

fn with_version(uri: &Uri, version: ApiVersion) -> Result<Uri> {
    let path = uri.path_and_query().map_or("/", |path| path.as_str());
    format!("/v{version}{path}")
        .parse()
        .map_err(|err| ApiError::invalid(format!("invalid path: {err}")))
}

/// Copies in both directions until both sides have closed.
async fn join(client: OnUpgrade, engine: OnUpgrade) {
    let joined = async {
        let (client, engine) = tokio::try_join!(client, engine)?;
        copy_bidirectional(&mut TokioIo::new(client), &mut TokioIo::new(engine)).await?;
        Ok::<_, Box<dyn Error + Send + Sync>>(())
    };
    if let Err(err) = joined.await {
        tracing::debug!(%err, "a connection to the container engine was interrupted");
    }
}
