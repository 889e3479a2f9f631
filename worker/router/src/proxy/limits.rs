//! States the limits for clients. All are far above what people bring.

use hyper::server::conn::{http1, http2};
use std::time::Duration;

/// Largest head of a request, in bytes: request line and headers. Browsers send a few thousand; nginx takes
/// 32 KiB.
const HEAD_MAX: u16 = 65_535;
/// Largest buffer of a connection, in bytes.
const BUFFER_MAX: usize = 128 * 1024;
/// Most streams that a client may have open on one HTTP/2 connection. As nginx.
const STREAMS_MAX: u32 = 128;
/// Most bytes that wait for a client to take them, on each stream.
const WAITING_MAX: usize = 64 * 1024;
/// Most streams that a client may reset before anybody took them (rapid reset). More end the connection.
const RESETS_MAX: usize = 20;
/// Most streams that are reset because the client broke the protocol. More end the connection.
const FAULTS_MAX: usize = 256;

/// Time limits for clients.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// For the head of a request, from its first byte, and for the first byte of a connection.
    pub(crate) head: Duration,
    /// Between two requests of a connection.
    pub(crate) silence: Duration,
    /// For taking any byte of what is sent to the client.
    pub(crate) stall: Duration,
    /// For the next part of a request's body, with HTTP/1.
    pub(crate) body: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            head: Duration::from_secs(30),
            silence: Duration::from_secs(75),
            stall: Duration::from_secs(60),
            body: Duration::from_secs(60),
        }
    }
}

impl Limits {
    /// How often a connection is looked at.
    pub(crate) fn step(&self) -> Duration {
        self.head.min(self.silence).min(self.stall) / 4
    }
}

/// Limits of HTTP/1 connections. At most 100 headers: that is hyper's own limit, and a higher one would
/// cost every request an allocation.
pub(crate) fn http1() -> http1::Builder {
    let mut http = http1::Builder::new();
    http.max_header_size(usize::from(HEAD_MAX)).max_buf_size(BUFFER_MAX);
    http
}

/// Limits of HTTP/2 connections. The number of CONTINUATION frames follows from the size of the head. `streams`: runs
/// them.
pub(crate) fn http2<E: Clone>(streams: E) -> http2::Builder<E> {
    let mut http = http2::Builder::new(streams);
    http.max_header_list_size(u32::from(HEAD_MAX))
        .max_concurrent_streams(STREAMS_MAX)
        .max_send_buf_size(WAITING_MAX)
        .max_pending_accept_reset_streams(RESETS_MAX)
        .max_local_error_reset_streams(FAULTS_MAX)
        .enable_connect_protocol();
    http
}

/// Runs tasks on this thread.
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
