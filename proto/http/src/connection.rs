//! Sends one HTTP request over an open connection.

use crate::user_agent::add_user_agent;
use anyhow::ensure;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1::handshake;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};

/// Sends a request, and reads a response with a body of at most `body_max` bytes.
///
/// # Errors
/// The server does not respond, or the body is too large.
pub async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    request: Request<Vec<u8>>,
    body_max: usize,
) -> anyhow::Result<Response<Vec<u8>>> {
    buffer(send(stream, request).await?, body_max).await
}

/// Sends a request. The connection closes when this future or the response is dropped.
///
/// # Errors
/// The connection fails, or the answer is not HTTP.
pub async fn send(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    mut request: Request<Vec<u8>>,
) -> anyhow::Result<Response<Incoming>> {
    add_user_agent(request.headers_mut());
    let (mut sender, connection) = handshake::<_, Full<Bytes>>(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    Ok(sender.send_request(request.map(|body| Full::new(Bytes::from(body)))).await?)
}

/// Reads a body of at most `body_max` bytes.
///
/// # Errors
/// It breaks off, or is too large.
pub async fn buffer(
    response: Response<Incoming>,
    body_max: usize,
) -> anyhow::Result<Response<Vec<u8>>> {
    let (parts, mut body) = response.into_parts();
    let mut bytes = Vec::new();
    while let Some(frame) = body.frame().await {
        bytes.extend_from_slice(&frame?.into_data().unwrap_or_default());
        ensure!(bytes.len() <= body_max, "the response is longer than {body_max} bytes");
    }
    Ok(Response::from_parts(parts, bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::user_agent::USER_AGENT;
    use tokio::io::{AsyncReadExt, duplex};

    async fn head_of(request: http::request::Builder) -> String {
        let (client, mut server) = duplex(1024);
        tokio::spawn(send(client, request.body(Vec::new()).unwrap()));
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            head.push(server.read_u8().await.unwrap().into());
        }
        head
    }

    #[tokio::test]
    async fn a_request_names_weft_unless_it_has_a_user_agent() {
        let plain = head_of(Request::get("/")).await;
        assert_eq!(plain, format!("GET / HTTP/1.1\r\nuser-agent: {USER_AGENT}\r\n\r\n"));
        let named = head_of(Request::get("/").header("User-Agent", "mine")).await;
        assert_eq!(named, "GET / HTTP/1.1\r\nuser-agent: mine\r\n\r\n");
    }
}
