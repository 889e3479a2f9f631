//! Sends a request to a task, and enforces the route's response timeout.

use crate::proxy::Alarm;
use crate::proxy::error::Problem;
use crate::proxy::request_context::Flow;
use crate::proxy::retry::{Failure, Known};
use crate::proxy::upstream_request::{Parcel, Upgrade};
use crate::upstream::{Lost, Party, Reply, Target, Transfer, Wants};
use http::Response;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Duration;

/// Sends a request to a task and returns its response.
pub(crate) async fn deliver(
    flow: &mut Flow,
    parcel: &Parcel<'_>,
    target: &Rc<Target>,
) -> Result<Response<Box<Reply>>, Failure> {
    let Parcel { delivery, upgrade, transfer, again, .. } = *parcel;
    let client = flow.client.clone();
    let unsent = |problem| Failure { problem, known: Known::Nothing, reused: false };
    let connected = {
        let wants = Wants {
            watch: &client.worker.watch,
            outbox: &client.worker.outbox,
            limit: delivery.forward.timeouts.connect,
            client: client.connection.client,
            local: client.connection.local,
            repeatable: transfer.is_none() && flow.head.method.is_idempotent(),
            fresh: again,
            http1: *upgrade != Upgrade::None,
            body: transfer.is_some(),
        };
        target.connect(&wants).await
    };
    let lease = connected.map_err(|_| unsent(Problem::Unreachable))?;
    let reused = lease.reused;
    let last = |problem| Failure { problem, known: Known::Final, reused };
    let mut reply = lease.send(&(&*flow, parcel)).map_err(last)?;
    flow.ask();
    let mut deadline = Deadline { asked: client.worker.watch.now(), alarm: None };
    let head = poll_fn(|cx| match reply.poll_head(cx) {
        Poll::Ready(head) => Poll::Ready(head.map_err(|lost| failure(&lost, transfer, reused))),
        Poll::Pending => deadline.poll(flow, parcel, cx).map(last).map(Err),
    })
    .await?;
    flow.answered();
    Ok(head.map(|()| reply))
}

/// Classifies a send error for the retry policy.
fn failure(lost: &Lost, transfer: Option<&Rc<Transfer>>, reused: bool) -> Failure {
    let known = match transfer {
        _ if lost.malformed => Known::Final,
        None if lost.unsent => Known::Nothing,
        None => Known::All,
        Some(transfer) if transfer.is_untouched() => match lost.unsent {
            true => Known::Nothing,
            false => Known::Head,
        },
        Some(_) => Known::Final,
    };
    let problem = if transfer.is_some_and(|transfer| transfer.is_too_large()) {
        Problem::TooLarge
    } else if lost.malformed {
        Problem::BadAnswer
    } else {
        Problem::Unreachable
    };
    tracing::debug!(error = ?lost.error, ?known, "upstream request failed");
    Failure { problem, known, reused }
}

/// The response timeout, counted from the end of the request. During the upload, the timeout of the
/// side that is stalling applies.
struct Deadline {
    /// When the request was sent, in milliseconds of the thread's clock.
    asked: u64,
    alarm: Option<Alarm>,
}

impl Deadline {
    /// Ready once the timeout expires.
    fn poll(&mut self, flow: &Flow, parcel: &Parcel<'_>, cx: &Context<'_>) -> Poll<Problem> {
        let worker = &flow.client.worker;
        let timeouts = parcel.delivery.forward.timeouts;
        let for_client = match flow.client.http2 {
            // Both sides of a gRPC stream may be idle for a long time.
            true => timeouts.idle,
            false => worker.limits.body,
        };
        let first = || worker.watch.alarm(timeouts.response.min(for_client));
        let alarm = self.alarm.get_or_insert_with(first);
        while alarm.poll(cx).is_ready() {
            let since = Duration::from_millis(worker.watch.now().saturating_sub(self.asked));
            let (party, silent) = parcel
                .transfer
                .map(|transfer| transfer.waits_for())
                .unwrap_or((Party::Task, since));
            let (limit, problem) = match party {
                Party::Client => (for_client, Problem::SlowClient),
                Party::Task => (timeouts.response, Problem::TimedOut),
            };
            if silent >= limit {
                return Poll::Ready(problem);
            }
            alarm.set(limit - silent);
        }
        Poll::Pending
    }
}
