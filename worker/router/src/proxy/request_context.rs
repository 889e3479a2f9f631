//! Tracks a request up to the last byte of its response, and then reports it to the recorder.

use crate::completed_request::Exchange;
use crate::proxy::client_connection::Client;
use crate::proxy::forwarded_headers::Origin;
use crate::proxy::request_state::Passage;
use crate::proxy::route_backend::RouteBackend;
use crate::proxy::spliced_io::Splices;
use crate::upstream::ActiveRequest;
use http::header::HOST;
use http::request::Parts;
use http::{HeaderName, HeaderValue, StatusCode, Version};
use std::fmt;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::Instant;
use weft_proto::stats::CLIENT_GONE;

/// The request ID header.
pub(crate) const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
/// Maximum length of a client-supplied request ID, in bytes.
const REQUEST_ID_MAX: usize = 128;

/// A request and the state of its response.
pub(crate) struct RequestContext {
    pub(crate) client: Rc<Client>,
    /// The request line and headers as received. Every attempt starts from them.
    pub(crate) head: Parts,
    pub(crate) origin: Origin,
    pub(crate) request_id: HeaderValue,
    /// The route and service that matched.
    pub(crate) backend: Option<Rc<RouteBackend>>,
    /// What the route's steps made of the request; `None` if it has none.
    pub(crate) passage: Option<Box<Passage>>,
    /// The task that is handling the request.
    pub(crate) open: Option<ActiveRequest>,
    /// Response body bytes sent so far.
    pub(crate) sent: u64,
    /// Why the router responded itself, or why the response was cut short.
    pub(crate) error: &'static str,
    logged: bool,
    status: Option<StatusCode>,
    started_at: Instant,
    response_time: Option<Duration>,
    sent_at: Option<Instant>,
    task_duration: Option<Duration>,
}

impl RequestContext {
    /// Starts tracking a request for the access log and the metrics.
    pub(crate) fn begin(client: Rc<Client>, head: Parts) -> Box<Self> {
        client.begin();
        client.worker.budget.deposit();
        let routes = client.worker.routes();
        let trusted = &routes.settings().trusted_proxies;
        let origin = Origin::of(client.addr, client.tls(), &head.headers, trusted);
        let mut request_id = head
            .headers
            .get(REQUEST_ID)
            .filter(is_safe_id)
            .cloned()
            .unwrap_or_else(|| generate_request_id(&client));
        // The value never repeats, so keep it out of the HPACK table.
        request_id.set_sensitive(true);
        Box::new(Self {
            client,
            head,
            origin,
            request_id,
            backend: None,
            passage: None,
            open: None,
            sent: 0,
            error: "",
            logged: routes.settings().access_log,
            status: None,
            started_at: Instant::now(),
            response_time: None,
            sent_at: None,
            task_duration: None,
        })
    }

    /// Returns the host as sent by the client.
    pub(crate) fn host(&self) -> &str {
        let target = self.head.uri.authority().map(|host| host.as_str());
        let header = || self.head.headers.get(HOST)?.to_str().ok();
        target.or_else(header).unwrap_or_default()
    }

    /// Returns the way to send interim responses and trailers, if the client uses HTTP/1.1.
    pub(crate) fn splices(&self) -> Option<&Splices> {
        (self.head.version == Version::HTTP_11).then_some(&self.client.splices)
    }

    /// Returns the name of the matched service.
    pub(crate) fn service(&self) -> Option<&str> {
        let backend = self.backend.as_ref();
        backend.map(|backend| backend.service.name.as_str())
    }

    /// Records that the request is being sent to a task.
    pub(crate) fn mark_sent(&mut self) {
        // Only the access log reports this duration.
        self.sent_at = self.logged.then(Instant::now);
    }

    /// Records that the task's response headers have arrived.
    pub(crate) fn mark_headers_received(&mut self) {
        self.task_duration = self.sent_at.map(|sent_at| sent_at.elapsed());
    }

    /// Records the status that is sent to the client.
    pub(crate) fn set_status(&mut self, status: StatusCode) {
        self.status = Some(status);
        self.response_time = Some(self.started_at.elapsed());
    }
}

impl Drop for RequestContext {
    fn drop(&mut self) {
        let version = match self.head.version {
            Version::HTTP_10 => "HTTP/1.0",
            Version::HTTP_2 => "HTTP/2.0",
            _ => "HTTP/1.1",
        };
        let target = self.head.uri.path_and_query();
        let gone = self.status.is_none() && self.error.is_empty();
        let duration = self.started_at.elapsed();
        let exchange = Exchange {
            client: self.origin.client,
            tls: self.client.tls(),
            version,
            method: self.head.method.as_str(),
            host: self.host(),
            target: target.map_or("", |target| target.as_str()),
            status: self.status.map_or(CLIENT_GONE, |status| status.as_u16()),
            sent: self.sent,
            duration,
            response_time: self.response_time.unwrap_or(duration),
            task_duration: self.task_duration,
            service: self.service(),
            task: self.open.as_ref().map(ActiveRequest::task),
            task_id: self.open.as_ref().map(ActiveRequest::task_id),
            request_id: self.request_id.to_str().unwrap_or_default(),
            error: if gone { "client-gone" } else { self.error },
            logged: self.logged,
            is_probe: self.client.connection.probed.is_some(),
        };
        self.client.worker.recorder.record(&exchange);
        self.client.end();
    }
}

impl fmt::Debug for RequestContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Flow").finish_non_exhaustive()
    }
}

/// Returns true if an ID is safe to put into any log or header.
fn is_safe_id(id: &&HeaderValue) -> bool {
    let id = id.as_bytes();
    let plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_.:=/+@".contains(byte);
    (1..=REQUEST_ID_MAX).contains(&id.len()) && id.iter().all(plain)
}

/// Generates an ID of 32 hexadecimal digits, as Interlock did.
fn generate_request_id(client: &Client) -> HeaderValue {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    let worker = &client.worker;
    let random = [worker.random().to_be_bytes(), worker.random().to_be_bytes()];
    let mut text = [b'0'; 32];
    for (pair, byte) in text.as_chunks_mut::<2>().0.iter_mut().zip(random.as_flattened()) {
        let digits = [byte >> 4, byte & 15].map(|digit| DIGITS.get(usize::from(digit)));
        for (place, digit) in pair.iter_mut().zip(digits.into_iter().flatten()) {
            *place = *digit;
        }
    }
    HeaderValue::from_bytes(&text).unwrap_or_else(|_| HeaderValue::from_static("none"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clients_request_id_is_kept_only_if_it_is_safe_to_log() {
        let sane = |id: &str| is_safe_id(&&HeaderValue::from_str(id).unwrap());
        assert!(sane("4bf92f3577b34da6a3ce929d0e0e4736") && sane("Root=1-67891233-abcdef"));
        assert!(!sane("") && !sane("a b") && !sane("a\"") && !sane(&"a".repeat(129)));
    }
}
