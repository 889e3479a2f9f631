//! Sends lines of JSON for as long as a page reads them.
//!
//! Pages ask for a WebSocket, because browsers open only six HTTP/1.1 connections for all their tabs.
//! Behind a proxy that passes no WebSockets, the same lines are the body of a response.

use axum::body::{Body, Bytes};
use axum::extract::FromRequestParts;
use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade};
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use futures::stream::{BoxStream, unfold};
use futures::{Stream, StreamExt};
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::timeout;

/// Longest silence on a connection. Proxies close it after a minute, and pages after 12 seconds.
pub(crate) const KEEP_ALIVE: Duration = Duration::from_secs(4);
/// Maximum size of a message from the page, which has nothing to say.
const MESSAGE_MAX: usize = 1 << 10;

/// How a request wants its lines.
pub(crate) struct Transport(Option<WebSocketUpgrade>);

impl<S: Send + Sync> FromRequestParts<S> for Transport {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Infallible> {
        Ok(Transport(WebSocketUpgrade::from_request_parts(parts, state).await.ok()))
    }
}

impl Transport {
    pub(crate) fn send(self, lines: impl Stream<Item = Bytes> + Send + 'static) -> Response {
        let Some(upgrade) = self.0 else { return body(lines) };
        let lines = kept_alive(lines);
        upgrade.max_message_size(MESSAGE_MAX).on_upgrade(move |socket| forward(lines, socket))
    }
}

/// Sends lines as the body of a response, which nginx is told not to hold back.
pub(crate) fn body(lines: impl Stream<Item = Bytes> + Send + 'static) -> Response {
    let body = Body::from_stream(kept_alive(lines).map(Ok::<_, Infallible>));
    ([("content-type", "application/x-ndjson"), ("x-accel-buffering", "no")], body).into_response()
}

/// Fills silences with empty lines. Scripts cannot see the pings of a WebSocket.
fn kept_alive(lines: impl Stream<Item = Bytes> + Send + 'static) -> BoxStream<'static, Bytes> {
    let filled = unfold(Box::pin(lines), |mut lines| async move {
        let next = timeout(KEEP_ALIVE, lines.next()).await;
        next.unwrap_or(Some(Bytes::from_static(b"\n"))).map(|line| (line, lines))
    });
    filled.boxed()
}

async fn forward(mut lines: BoxStream<'static, Bytes>, mut socket: WebSocket) {
    loop {
        let line = tokio::select! {
            line = lines.next() => line,
            received = socket.recv() => match received {
                Some(Ok(_)) => continue,
                Some(Err(_)) | None => return,
            },
        };
        let is_last = line.is_none();
        let sent = socket.send(line.map_or(Message::Close(None), Message::Binary)).await;
        if is_last || sent.is_err() {
            // Closing before the page has answered could discard lines that are on their way.
            drop(timeout(KEEP_ALIVE, socket.recv()).await);
            return;
        }
    }
}
