//! Defines the limits for clients. All are far above normal use.

use hyper::server::conn::{http1, http2};
use std::time::Duration;
use weft_proto::http2::{CONNECTION_WINDOW, STREAM_WINDOW};

/// Maximum size of the request line and headers, in bytes. Browsers send a few thousand; nginx
/// allows 32 KiB.
pub(crate) const HEAD_MAX: u16 = 65_535;
/// Maximum buffer size per connection, in bytes.
const BUFFER_MAX: usize = 128 * 1024;
/// Maximum number of concurrent streams per HTTP/2 connection. A gRPC client has a single connection
/// for all of its streams, and waits for a free one until its deadline.
const STREAMS_MAX: u32 = 1_000;
/// Maximum size of the send buffer per stream, in bytes.
const SEND_BUFFER_MAX: usize = 64 * 1024;
/// Maximum number of streams that a client may reset before they are accepted (rapid reset).
/// Exceeding it closes the connection.
const RESETS_MAX: usize = 20;
/// Maximum number of streams reset for client protocol errors. Exceeding it closes the connection.
const ERROR_RESETS_MAX: usize = 256;

/// Timeouts for clients.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// For the request headers, from their first byte, and for the first byte of a connection.
    pub(crate) head: Duration,
    /// Between two requests on a connection.
    pub(crate) keep_alive: Duration,
    /// For the client to read any of the data sent to it, unless the route has its own. A player
    /// reads nothing while its buffer is full, or its video is paused.
    pub(crate) stall: Duration,
    /// For the next chunk of an HTTP/1 request body, unless the route has its own.
    pub(crate) body: Duration,
    /// For the first chunk from an HTTP/2 client that expects `100 Continue`, which hyper cannot
    /// send it. Most clients go on without it much sooner, curl after a second.
    pub(crate) expectation: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            head: Duration::from_secs(30),
            keep_alive: Duration::from_secs(75),
            stall: Duration::from_secs(15 * 60),
            body: Duration::from_secs(60),
            expectation: Duration::from_secs(10),
        }
    }
}

impl Limits {
    /// Returns the interval between timeout checks.
    pub(crate) fn step(&self) -> Duration {
        self.head.min(self.keep_alive).min(self.stall) / 4
    }
}

/// Configures HTTP/1 connections. Keeps hyper's default of 100 headers, because a higher limit
/// would cost an allocation per request; `repair` hands over those of longer requests.
pub(crate) fn http1() -> http1::Builder {
    let mut http = http1::Builder::new();
    http.max_header_size(usize::from(HEAD_MAX)).max_buf_size(BUFFER_MAX);
    http
}

/// Configures HTTP/2 connections. The limit on CONTINUATION frames is derived from the header size.
/// `streams` is the executor.
pub(crate) fn http2<E: Clone>(streams: E) -> http2::Builder<E> {
    let mut http = http2::Builder::new(streams);
    http.max_header_list_size(u32::from(HEAD_MAX))
        .max_concurrent_streams(STREAMS_MAX)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .max_send_buf_size(SEND_BUFFER_MAX)
        .max_pending_accept_reset_streams(RESETS_MAX)
        .max_local_error_reset_streams(ERROR_RESETS_MAX)
        .enable_connect_protocol();
    http
}

/// An executor that spawns on the current thread.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Spawn;

impl<F> hyper::rt::Executor<F> for Spawn
where
    F: Future<Output = ()> + 'static,
{
    fn execute(&self, future: F) {
        tokio::task::spawn_local(future);
    }
}
