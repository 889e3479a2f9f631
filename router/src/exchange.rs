//! Describes an answered request, for the access log and the metrics.

use std::net::IpAddr;
use std::time::Duration;

/// A request with its answer.
#[derive(Clone, Copy, Debug)]
pub struct Exchange<'a> {
    /// The client's address, as far as proxies in front can be trusted.
    pub client: IpAddr,
    /// Came by HTTPS.
    pub tls: bool,
    /// `HTTP/1.1` or `HTTP/2.0`.
    pub version: &'a str,
    /// Method.
    pub method: &'a str,
    /// Host name, as the client wrote it.
    pub host: &'a str,
    /// Path and query, as the client wrote them.
    pub target: &'a str,
    /// Status of the answer.
    pub status: u16,
    /// Bytes of the answer's body.
    pub sent: u64,
    /// From the first byte of the request to the last byte of the answer.
    pub duration: Duration,
    /// From the request to the task until the headers of its answer; `None`: no task was asked.
    pub task_duration: Option<Duration>,
    /// The service; `None`: no route took the request.
    pub service: Option<&'a str>,
    /// The task that answered, as in `web.1`.
    pub task: Option<&'a str>,
    /// Request ID.
    pub request_id: &'a str,
    /// Why the router answered itself; empty: it did not.
    pub error: &'a str,
    /// It belongs into the access log.
    pub logged: bool,
}

/// Takes note of answered requests. One for each thread.
pub trait Recorder {
    /// Takes note of a request.
    fn record(&self, exchange: &Exchange<'_>);
}
