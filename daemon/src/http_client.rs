//! Sends one HTTP request over an open connection.

use anyhow::bail;
use http::{HeaderMap, Request, Response, StatusCode};
use hyper::body::{Body, Incoming};
use hyper::client::conn::http1::handshake;
use hyper_util::rt::TokioIo;
use std::future::poll_fn;
use std::pin::Pin;
use tokio::io::{AsyncRead, AsyncWrite};

/// A buffered HTTP response.
#[derive(Debug)]
pub(crate) struct BufferedResponse {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Vec<u8>,
}

/// Sends a request, and reads a response with a body of at most `body_max` bytes.
///
/// # Errors
/// The server does not respond, or the body is too large.
pub(crate) async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    request: Request<String>,
    body_max: usize,
) -> anyhow::Result<BufferedResponse> {
    buffer(send(stream, request).await?, body_max).await
}

/// Sends a request. The connection closes when the response is dropped.
///
/// # Errors
/// The server does not respond.
pub(crate) async fn send(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    request: Request<String>,
) -> anyhow::Result<Response<Incoming>> {
    let (mut sender, connection) = handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    Ok(sender.send_request(request).await?)
}

/// Reads a body of at most `body_max` bytes.
///
/// # Errors
/// It breaks off, or is too large.
pub(crate) async fn buffer(
    response: Response<Incoming>,
    body_max: usize,
) -> anyhow::Result<BufferedResponse> {
    let (parts, body) = response.into_parts();
    Ok(BufferedResponse {
        status: parts.status,
        headers: parts.headers,
        body: read(body, body_max).await?,
    })
}

async fn read(mut body: Incoming, body_max: usize) -> anyhow::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    while let Some(frame) = poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await {
        if let Ok(data) = frame?.into_data() {
            bytes.extend_from_slice(&data);
        }
        if bytes.len() > body_max {
            bail!("the response is longer than {body_max} bytes");
        }
    }
    Ok(bytes)
}
