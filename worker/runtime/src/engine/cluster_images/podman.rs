//! Makes Podman pull from a registry without TLS, which only its own API allows.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE;
use bollard::auth::DockerCredentials;
use bollard::errors::Error;
use http::Request;
use http::header::{HOST, USER_AGENT};
use http_body_util::BodyExt;
use hyper::client::conn::http1::handshake;
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use std::io;
use std::path::Path;
use tokio::net::UnixStream;

/// One line of the response.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Report {
    /// Set if the pull failed.
    error: String,
    /// Set if the request failed.
    message: String,
    /// Set at the end of a successful pull.
    id: String,
}

pub(super) async fn pull(
    socket: &Path,
    name: &str,
    login: &DockerCredentials,
) -> Result<(), Error> {
    let login = URL_SAFE.encode(serde_json::to_vec(login)?);
    // The characters of an image's name need no escaping in a query.
    let request =
        Request::post(format!("/v4.0.0/libpod/images/pull?tlsVerify=false&reference={name}"))
            .header(HOST, "podman")
            .header(USER_AGENT, weft_http::USER_AGENT)
            .header("X-Registry-Auth", login)
            .body(String::new())?;
    let (mut sender, connection) =
        handshake(TokioIo::new(UnixStream::connect(socket).await?)).await?;
    let converse = async { sender.send_request(request).await?.into_body().collect().await };
    let body = tokio::select! {
        body = converse => body?.to_bytes(),
        Err(error) = connection => return Err(error.into()),
    };
    for report in serde_json::Deserializer::from_slice(&body).into_iter() {
        let Report { error, message, id } = report?;
        if !error.is_empty() || !message.is_empty() {
            return Err(Error::DockerStreamError { error: error + &message });
        }
        if !id.is_empty() {
            return Ok(());
        }
    }
    Err(io::Error::from(io::ErrorKind::UnexpectedEof).into())
}
