//! Adds the metrics of the HTTP router, which is a separate process, to the daemon's metrics.

use anyhow::{Context, ensure};
use futures::future::BoxFuture;
use http::header::HOST;
use http::{Request, StatusCode};
use std::path::PathBuf;
use tokio::net::UnixStream;
use weft_http::exchange;
use weft_proto::metrics::{Page, Source};

/// Maximum size of the router's response in bytes; enough for a few thousand routes.
const PAGE_MAX: usize = 16 << 20;

/// Metrics of the HTTP router, which serves `GET /metrics` on a Unix socket.
#[derive(Debug)]
pub(crate) struct RouterMetrics {
    pub(crate) socket: PathBuf,
}

impl Source for RouterMetrics {
    fn page(&self) -> BoxFuture<'_, Page> {
        Box::pin(async move {
            // A node without a router has no socket.
            if !self.socket.exists() {
                return Page::default();
            }
            self.read().await.unwrap_or_else(|error| {
                tracing::debug!(error = format!("{error:#}"), "cannot read the router's metrics");
                Page::default()
            })
        })
    }
}

impl RouterMetrics {
    async fn read(&self) -> anyhow::Result<Page> {
        let stream = UnixStream::connect(&self.socket).await?;
        let request = Request::get("/metrics").header(HOST, "router");
        let response = exchange(stream, request.body(Vec::new())?, PAGE_MAX).await?;
        ensure!(response.status() == StatusCode::OK, "it responded with {}", response.status());
        let text = String::from_utf8(response.into_body()).context("the response is not UTF-8")?;
        Ok(Page::written(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::UnixListener;

    /// Returns the metrics collected from a router that responds with this status line.
    async fn known(status: &str) -> String {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("metrics.sock");
        let listener = UnixListener::bind(&socket).unwrap();
        let response = format!("HTTP/1.1 {status}\r\nContent-Length: 7\r\n\r\nweft 1\n");
        let router = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = [0; 13];
            stream.read_exact(&mut request).await.unwrap();
            assert_eq!(&request, b"GET /metrics ");
            stream.write_all(response.as_bytes()).await.unwrap();
            stream
        });
        let page = RouterMetrics { socket }.page().await;
        drop(router.await.unwrap());
        page.into_text()
    }

    #[tokio::test]
    async fn router_metrics_are_added_only_on_success() {
        assert_eq!(known("200 OK").await, "weft 1\n");
        assert_eq!(known("503 Service Unavailable").await, "");
        let socket = PathBuf::from("/nonexistent/metrics.sock");
        assert_eq!(RouterMetrics { socket }.page().await, Page::default());
    }
}
