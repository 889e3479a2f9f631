//! Describes an answered request, for the access log and the metrics.

use std::net::IpAddr;
use std::time::Duration;

/// A request with its answer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Exchange<'a> {
    /// The client's address, as far as proxies in front can be trusted.
    pub(crate) client: IpAddr,
    /// Came by HTTPS.
    pub(crate) tls: bool,
    /// `HTTP/1.1` or `HTTP/2.0`.
    pub(crate) version: &'a str,
    /// Method.
    pub(crate) method: &'a str,
    /// Host name, as the client wrote it.
    pub(crate) host: &'a str,
    /// Path and query, as the client wrote them.
    pub(crate) target: &'a str,
    /// Status of the answer.
    pub(crate) status: u16,
    /// Bytes of the answer's body.
    pub(crate) sent: u64,
    /// From the first byte of the request to the last byte of the answer.
    pub(crate) duration: Duration,
    /// From the request to the task until the headers of its answer; `None`: no task was asked.
    pub(crate) task_duration: Option<Duration>,
    /// The service; `None`: no route took the request.
    pub(crate) service: Option<&'a str>,
    /// The task that answered, as in `web.1`.
    pub(crate) task: Option<&'a str>,
    /// Request ID.
    pub(crate) request_id: &'a str,
    /// Why the router answered itself; empty: it did not.
    pub(crate) error: &'a str,
    /// It belongs into the access log.
    pub(crate) logged: bool,
}

/// Takes note of answered requests. One for each thread.
pub(crate) trait Recorder {
    /// Takes note of a request.
    fn record(&self, exchange: &Exchange<'_>);
}
