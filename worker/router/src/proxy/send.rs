//! Sends a request to a task, and enforces the route's response timeout.

use crate::proxy::Timer;
use crate::proxy::error::ProxyError;
use crate::proxy::request_context::RequestContext;
use crate::proxy::retry::{Failure, Progress};
use crate::proxy::upstream_request::{Upgrade, UpstreamRequest, expects_continue};
use crate::upstream::{
    ConnectOptions, SendError, Side, Target, Transfer, UpstreamResponse, is_interim,
};
use http::header::CONTENT_TYPE;
use http::request::Parts;
use http::{Response, StatusCode};
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use weft_routes::{Protocol, Timeouts};

/// How long a body waits for the task's `100 Continue`, which some servers never send. As in Traefik.
const CONTINUE_TIMEOUT: Duration = Duration::from_secs(1);

/// Sends a request to a task and returns its response.
pub(crate) async fn send_request(
    context: &mut RequestContext,
    upstream_request: &UpstreamRequest<'_>,
    target: &Rc<Target>,
) -> Result<Response<Box<UpstreamResponse>>, Failure> {
    let UpstreamRequest { upstream, upgrade, transfer, is_retry, .. } = *upstream_request;
    let client = context.client.clone();
    let unsent = |error| Failure { problem: error, progress: Progress::Unsent, reused: false };
    let connected = {
        let options = ConnectOptions {
            timers: &client.worker.timers,
            batcher: &client.worker.batcher,
            limit: upstream.forward.timeouts.connect,
            client: client.connection.client,
            local: client.connection.local,
            retryable: transfer.is_none() && context.head.method.is_idempotent(),
            fresh: is_retry,
            http1: *upgrade != Upgrade::None,
            body: transfer.is_some(),
        };
        target.connect(&options).await
    };
    let failures = &client.worker.tls_failures;
    let lease = connected.map_err(|unreachable| {
        if let (Some(reason), Some(backend)) = (unreachable.tls, &context.backend) {
            failures.add(upstream.key, &backend.service, upstream.forward.port, reason);
        }
        unsent(unreachable.tls.map_or(ProxyError::Unreachable, ProxyError::TaskTls))
    })?;
    let reused = lease.reused;
    if !reused && matches!(upstream.forward.protocol, Protocol::Https { .. }) {
        failures.remove(upstream.key);
    }
    client.allow_pause(upstream.forward.timeouts.download);
    let last = |error| Failure { problem: error, progress: Progress::NotRetryable, reused };
    let mut reply = lease.send(&(&*context, upstream_request)).map_err(last)?;
    context.mark_sent();
    let mut deadline = Deadline { sent_at: client.worker.timers.now(), timer: None };
    let head = poll_fn(|cx| {
        loop {
            if let Some(splices) = context.splices() {
                // A client that does not read has a timeout of its own.
                ready!(splices.poll_taken(cx));
            }
            let Poll::Ready(head) = reply.poll_head(cx) else {
                return deadline.poll(context, upstream_request, cx).map(last).map(Err);
            };
            let head = head.map_err(|lost| failure(&lost, transfer, reused))?;
            if !is_interim(head.status()) {
                return Poll::Ready(Ok(head));
            }
            deadline.sent_at = client.worker.timers.now();
            pass_on(head, context, transfer);
        }
    })
    .await?;
    context.mark_headers_received();
    Ok(head.map(|()| reply))
}

/// Passes an interim response on, if the client can get it.
fn pass_on(interim: Response<()>, context: &RequestContext, transfer: Option<&Rc<Transfer>>) {
    if interim.status() == StatusCode::CONTINUE {
        // hyper sends it when the body is read.
        transfer.iter().for_each(|transfer| _ = transfer.release());
    } else if let Some(splices) = context.splices() {
        splices.add_interim(interim);
    }
}

/// Returns how long a task may take to respond. A gRPC server sends its headers with the first message
/// of a stream, so such a request may wait as long as the stream may be idle, up to its own deadline.
fn response_timeout(head: &Parts, timeouts: &Timeouts) -> Duration {
    let kind = head.headers.get(CONTENT_TYPE);
    if !kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc")) {
        return timeouts.response;
    }
    let deadline = head.headers.get("grpc-timeout").and_then(|it| grpc_timeout(it.to_str().ok()?));
    let is_default = timeouts.response == Timeouts::default().response;
    let wanted = deadline.or(is_default.then_some(Duration::MAX)).unwrap_or_default();
    wanted.min(timeouts.idle).max(timeouts.response)
}

/// Returns how long the client may pause its upload, and the error after that.
fn client_timeout(
    context: &RequestContext,
    upstream_request: &UpstreamRequest<'_>,
) -> (Duration, ProxyError) {
    let (client, timeouts) = (&context.client, &upstream_request.upstream.forward.timeouts);
    let limits = &client.worker.limits;
    // Both sides of a gRPC stream may be idle for a long time.
    let pause = timeouts.upload.unwrap_or(if client.http2 { timeouts.idle } else { limits.body });
    let is_unsent = upstream_request.transfer.is_some_and(|transfer| !transfer.has_started());
    if client.http2 && is_unsent && expects_continue(&context.head) {
        // Status 417 tells it to repeat the request without the expectation (RFC 9110, 10.1.1).
        return (pause.min(limits.expectation), ProxyError::Expectation);
    }
    (pause, ProxyError::SlowClient)
}

/// Parses a number with one of gRPC's units, such as `100S`.
fn grpc_timeout(text: &str) -> Option<Duration> {
    let (number, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let unit = match unit {
        "H" => Duration::from_secs(3600),
        "M" => Duration::from_secs(60),
        "S" => Duration::from_secs(1),
        "m" => Duration::from_millis(1),
        "u" => Duration::from_micros(1),
        "n" => Duration::from_nanos(1),
        _ => return None,
    };
    unit.checked_mul(number.parse().ok()?)
}

/// Classifies a send error for the retry policy.
fn failure(lost: &SendError, transfer: Option<&Rc<Transfer>>, reused: bool) -> Failure {
    let progress = match transfer {
        _ if lost.malformed => Progress::NotRetryable,
        None if lost.unsent => Progress::Unsent,
        None => Progress::FullySent,
        Some(transfer) if transfer.is_untouched() => {
            if lost.unsent {
                Progress::Unsent
            } else {
                Progress::HeadersSent
            }
        }
        Some(_) => Progress::NotRetryable,
    };
    let error = if transfer.is_some_and(|transfer| transfer.is_too_large()) {
        ProxyError::TooLarge
    } else if lost.malformed {
        ProxyError::BadResponse
    } else {
        ProxyError::Unreachable
    };
    tracing::debug!(error = ?lost.error, known = ?progress, "upstream request failed");
    Failure { problem: error, progress, reused }
}

/// The response timeout, counted from the end of the request. During the upload, the timeout of the
/// side that is stalling applies.
struct Deadline {
    /// When the request was sent, or the last interim response came, in milliseconds of the thread's clock.
    sent_at: u64,
    timer: Option<Timer>,
}

impl Deadline {
    /// Ready once the timeout expires.
    fn poll(
        &mut self,
        context: &RequestContext,
        upstream_request: &UpstreamRequest<'_>,
        cx: &Context<'_>,
    ) -> Poll<ProxyError> {
        let worker = &context.client.worker;
        let timeouts = upstream_request.upstream.forward.timeouts;
        let (for_client, client_error) = client_timeout(context, upstream_request);
        let held = upstream_request.transfer.filter(|transfer| transfer.is_held());
        let first = || {
            let limit = timeouts.response.min(for_client);
            worker.timers.timer(held.map_or(limit, |_| limit.min(CONTINUE_TIMEOUT)))
        };
        let timer = self.timer.get_or_insert_with(first);
        while timer.poll(cx).is_ready() {
            held.iter().for_each(|transfer| _ = transfer.release());
            let response = response_timeout(&context.head, &timeouts);
            let since = Duration::from_millis(worker.timers.now().saturating_sub(self.sent_at));
            let (side, silent) = upstream_request
                .transfer
                .map(|transfer| transfer.stalled_side())
                .unwrap_or((Side::Task, since));
            let (silent, limit, error) = match side {
                Side::Client => (silent, for_client, client_error.clone()),
                Side::Task => (silent.min(since), response, ProxyError::TimedOut),
            };
            if silent >= limit {
                return Poll::Ready(error);
            }
            // The other side may be the next to stall.
            timer.set((limit - silent).min(timeouts.response).min(for_client));
        }
        Poll::Pending
    }
}
