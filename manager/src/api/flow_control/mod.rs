//! Limits the calls that run at once, fairly between callers (API priority and fairness in
//! Kubernetes). What is too much waits, and is then told to come back.

mod queue;
mod window;

#[cfg(test)]
mod tests;

use crate::api::blocking::block_in_place_if_large;
use crate::api::flow_control::queue::{Flow, Flows, Limit, Running};
use crate::api::task::whole_tasks;
use crate::request_context;
use crate::request_context::LogLimiter;
use crate::store::Store;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, stream};
use http_body::{Body as _, Frame};
use http_body_util::{BodyExt, BodyStream, StreamBody};
use parking_lot::Mutex;
use std::convert::Infallible;
use std::future::pending;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::task::yield_now;
use tokio::time::{Instant, timeout};
use tonic::Status;
use tonic::body::Body;
use tonic::server::NamedService;
use tower::Service;
use weft_proto::reason::overloaded;

/// How long a call waits before it is refused. None is refused sooner, since a flood of refusals is
/// work too, whereas waiting calls use up their client's streams.
const MAX_WAIT: Duration = Duration::from_secs(5);
/// When a refused call should be repeated.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// Tasks that the responses to one caller may hold together, if each lists all.
const MAX_LISTED: usize = 8_000;

/// Wraps the control service. Clones share their queues.
#[derive(Clone, Debug)]
pub struct FlowControl<S> {
    inner: S,
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    store: Arc<Store>,
    flows: Mutex<Flows>,
    refusals: LogLimiter,
}

impl<S> FlowControl<S> {
    /// Wraps a service that responds from `store`.
    pub fn new(inner: S, store: Arc<Store>) -> Self {
        let shared = Shared { store, flows: Mutex::default(), refusals: LogLimiter::default() };
        FlowControl { inner, shared: Arc::new(shared) }
    }
}

impl<S: NamedService> NamedService for FlowControl<S> {
    const NAME: &'static str = S::NAME;
}

impl<S> Service<http::Request<Body>> for FlowControl<S>
where
    S: Service<http::Request<Body>, Response = http::Response<Body>, Error = Infallible>
        + Clone
        + Send
        + 'static,
    S::Future: Send,
{
    type Response = S::Response;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<S::Response, Infallible>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: http::Request<Body>) -> Self::Future {
        let FlowControl { mut inner, shared } = self.clone();
        Box::pin(async move {
            // Their callers have no identity yet, and would share one queue. They are limited by address.
            if ["/weft.v1.Control/BeginLogin", "/weft.v1.Control/FinishLogin"]
                .contains(&request.uri().path())
            {
                return inner.call(request).await;
            }
            let (caller, rpc) =
                (request_context::identity().unwrap_or_default(), request.uri().path());
            let flow = shared.flows.lock().get(caller, rpc, Instant::now());
            let is_list = rpc.starts_with("/weft.v1.Control/List");
            let limit = match rpc {
                // At least two, so that one client that has stopped reading does not block its user.
                "/weft.v1.Control/ListTasks" => {
                    let lists = MAX_LISTED / shared.store.view().count_tasks().max(1);
                    Limit::Window(u32::try_from(lists).unwrap_or(u32::MAX).max(2))
                }
                // A deployment asks for all its images at once, and they wait only for registries.
                "/weft.v1.Control/ResolveServiceImage" => Limit::Fixed(window::MAX),
                _ => Limit::Window(window::MAX),
            };
            let running = match flow.enter(limit).now_or_never() {
                Some(running) => Ok(running),
                None => Box::pin(timeout(MAX_WAIT, wait(&flow, limit, request.body_mut()))).await,
            };
            let Ok(mut running) = running else {
                return Ok(shared.refuse(request.uri().path()).into_http());
            };
            if running.follows_cancelled {
                // The server drops a cancelled call only once it is pending. All that a client has
                // left behind would otherwise be started, each making room for the next.
                yield_now().await;
            }
            let response = whole_tasks::complete(inner.call(request).await?);
            running.is_answered = true;
            // A list takes memory until its client has read it. Streams may last forever.
            Ok(if is_list && !response.body().is_end_stream() {
                response.map(|body| holding(shared.encoding(body), running))
            } else {
                response
            })
        })
    }
}

impl Shared {
    /// A response is encoded when its body is polled. For a large list that takes as long as making
    /// it, and would hold up every connection of the thread.
    fn encoding(self: Arc<Self>, mut body: Body) -> Body {
        Body::new(StreamBody::new(stream::poll_fn(move |context| {
            block_in_place_if_large(&self.store.view(), || Pin::new(&mut body).poll_frame(context))
        })))
    }

    fn refuse(&self, rpc: &str) -> Status {
        if let Some(skipped) = self.refusals.allow(Instant::now()) {
            let caller = request_context::identity();
            tracing::warn!(caller, rpc, skipped, "too many requests; refused one");
        }
        overloaded(
            "too many requests: this manager is still busy with your earlier ones, and has not \
             started this one; try again, or send fewer at once",
            RETRY_AFTER,
        )
    }
}

/// Counts a call until its response is sent. The body is dropped long before, when its data is queued.
fn holding(body: Body, running: Running) -> Body {
    struct Unsent {
        data: Bytes,
        _running: Arc<Running>,
    }

    impl AsRef<[u8]> for Unsent {
        fn as_ref(&self) -> &[u8] {
            &self.data
        }
    }

    let running = Arc::new(running);
    Body::new(body.map_frame(move |frame| {
        frame.map_data(|data| Bytes::from_owner(Unsent { data, _running: Arc::clone(&running) }))
    }))
}

/// Waits for a call's turn; forever if its request is lost or does not fit into memory. Reads the
/// request meanwhile, which would otherwise fill the connection's window and block running calls.
async fn wait(flow: &Arc<Flow>, limit: Limit, body: &mut Body) -> Running {
    {
        let (mut read, mut memory) = (Vec::new(), flow.memory.try_acquire_many(0));
        let (mut turn, mut is_complete) = (pin!(flow.enter(limit)), false);
        while let Ok(held) = &mut memory {
            let frame = tokio::select! {
                running = &mut turn => {
                    let rest = if is_complete { Body::empty() } else { std::mem::take(body) };
                    let read = stream::iter([Ok(Frame::data(Bytes::from(read)))]);
                    *body = Body::new(StreamBody::new(read.chain(BodyStream::new(rest))));
                    return running;
                }
                frame = body.frame(), if !is_complete => frame,
            };
            match frame.map(|frame| frame.map(Frame::into_data)) {
                Some(Ok(Ok(data))) => {
                    let size = u32::try_from(data.len()).unwrap_or(u32::MAX);
                    let Ok(more) = flow.memory.try_acquire_many(size) else { break };
                    held.merge(more);
                    read.extend_from_slice(&data);
                }
                Some(Ok(Err(_))) | None => is_complete = true,
                Some(Err(_)) => break,
            }
        }
    }
    while let Some(Ok(_)) = body.frame().await {}
    pending().await
}
