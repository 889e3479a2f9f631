//! Describes a completed request for the access log and the metrics.

use std::net::IpAddr;
use std::time::Duration;
use weft_proto::TaskId;

/// A request and its response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Exchange<'a> {
    /// The client's address, taking trusted proxies into account.
    pub(crate) client: IpAddr,
    /// True if the request arrived over HTTPS.
    pub(crate) tls: bool,
    /// `HTTP/1.1` or `HTTP/2.0`.
    pub(crate) version: &'a str,
    pub(crate) method: &'a str,
    /// Host name as sent by the client.
    pub(crate) host: &'a str,
    /// Path and query as sent by the client.
    pub(crate) target: &'a str,
    /// Response status code.
    pub(crate) status: u16,
    /// Size of the response body in bytes.
    pub(crate) sent: u64,
    /// Time from the first byte of the request to the last byte of the response.
    pub(crate) duration: Duration,
    /// The same until the response began, or the client left. A stream or a WebSocket adds nothing.
    pub(crate) response_time: Duration,
    /// Time from forwarding the request to receiving the response headers; `None` if it was not
    /// forwarded.
    pub(crate) task_duration: Option<Duration>,
    /// The service's name; `None` if no route matched.
    pub(crate) service: Option<&'a str>,
    /// The task that responded, such as `web.1`.
    pub(crate) task: Option<&'a str>,
    pub(crate) task_id: Option<TaskId>,
    pub(crate) request_id: &'a str,
    /// Why the router generated the response itself; empty if it did not.
    pub(crate) error: &'a str,
    /// True if the request should be written to the access log.
    pub(crate) logged: bool,
    /// True if Weft has sent it, so that it does not count as traffic.
    pub(crate) is_probe: bool,
}

/// Records completed requests. Each thread has its own.
pub(crate) trait Recorder {
    fn record(&self, exchange: &Exchange<'_>);
}
