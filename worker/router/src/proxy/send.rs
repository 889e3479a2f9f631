//! Sends a request to a task, and enforces the route's response timeout.

use crate::proxy::Timer;
use crate::proxy::error::ProxyError;
use crate::proxy::request_context::RequestContext;
use crate::proxy::retry::{Failure, Progress};
use crate::proxy::upstream_request::{Upgrade, UpstreamRequest};
use crate::upstream::{ConnectOptions, SendError, Side, Target, Transfer, UpstreamResponse};
use http::Response;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Duration;
use weft_routes::Protocol;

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
    let head = poll_fn(|cx| match reply.poll_head(cx) {
        Poll::Ready(head) => Poll::Ready(head.map_err(|lost| failure(&lost, transfer, reused))),
        Poll::Pending => deadline.poll(context, upstream_request, cx).map(last).map(Err),
    })
    .await?;
    context.mark_headers_received();
    Ok(head.map(|()| reply))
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
    /// When the request was sent, in milliseconds of the thread's clock.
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
        let for_client = timeouts.upload.unwrap_or(match context.client.http2 {
            // Both sides of a gRPC stream may be idle for a long time.
            true => timeouts.idle,
            false => worker.limits.body,
        });
        let first = || worker.timers.timer(timeouts.response.min(for_client));
        let timer = self.timer.get_or_insert_with(first);
        while timer.poll(cx).is_ready() {
            let since = Duration::from_millis(worker.timers.now().saturating_sub(self.sent_at));
            let (side, silent) = upstream_request
                .transfer
                .map(|transfer| transfer.stalled_side())
                .unwrap_or((Side::Task, since));
            let (limit, error) = match side {
                Side::Client => (for_client, ProxyError::SlowClient),
                Side::Task => (timeouts.response, ProxyError::TimedOut),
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
