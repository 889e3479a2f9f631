//! A fake cluster for the tests of all clients.
//!
//! It is a gRPC server that dispatches by method name, so a new RPC needs no change here. A method
//! that the test did not set up fails with `Unimplemented`. Bidirectional streams are not supported.
#![expect(clippy::unwrap_used, reason = "an error in the fake should fail the test")]

use axum::Router;
use axum::body::{Body, Bytes, to_bytes};
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue};
use axum::response::Response;
use futures::{StreamExt, stream};
use http_body::Frame;
use http_body_util::StreamBody;
use hyper_util::rt::TokioIo;
use prost::Message;
use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};
use std::{fmt, io};
use tokio::net::UnixListener;
use tokio::sync::Barrier;
use tokio_stream::wrappers::UnixListenerStream;
use tonic::Status;
use tonic::metadata::MetadataMap;
use tonic::service::Routes;
use tonic::transport::{Channel, Endpoint, Server};
use weft_proto::time::Clock;
use weft_proto::{seen, wire};

/// The time of [`FixedClock`]: 2023-11-14T22:13:20Z.
pub const NOW_MS: i64 = 1_700_000_000_000;

/// Length of the prefix of a gRPC message: a compression flag and the message's length.
const PREFIX_LEN: usize = 5;

/// How long a request waits for the rest of its group. Only a failing test waits that long.
const GROUP_TIMEOUT: Duration = Duration::from_secs(20);

/// Clock that always returns [`NOW_MS`].
#[derive(Debug)]
pub struct FixedClock;

impl Clock for FixedClock {
    fn now(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_millis(NOW_MS.unsigned_abs())
    }
}

/// Cluster whose responses are set up by the test, and which records all requests. Clones share
/// their state.
///
/// Responses to one method form a queue: each call takes the next one, and the last one repeats.
#[derive(Clone, Default)]
pub struct FakeCluster(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    handlers: BTreeMap<&'static str, VecDeque<Handler>>,
    /// Encoded requests, by method.
    requests: BTreeMap<String, Vec<Bytes>>,
    /// The versions that were sent with changes.
    seen: Vec<wire::SeenVersion>,
    /// Where requests wait for each other, by method.
    groups: BTreeMap<&'static str, Arc<Barrier>>,
}

/// Turns an encoded request into a reply.
type Handler = Arc<dyn Fn(Bytes) -> Result<Reply, Status> + Send + Sync>;

impl FakeCluster {
    /// Queues a response.
    pub fn returns(self, method: &'static str, response: &impl Message) -> Self {
        self.streams(method, std::slice::from_ref(response))
    }

    /// Queues a stream that ends after its messages.
    pub fn streams(self, method: &'static str, messages: &[impl Message]) -> Self {
        let reply = Reply::new(messages);
        self.push(method, Arc::new(move |_| Ok(reply.clone())))
    }

    /// Queues a stream that stays open after its messages.
    pub fn streams_and_stays_open(self, method: &'static str, messages: &[impl Message]) -> Self {
        let reply = Reply { stays_open: true, ..Reply::new(messages) };
        self.push(method, Arc::new(move |_| Ok(reply.clone())))
    }

    /// Queues an error.
    pub fn fails(self, method: &'static str, status: Status) -> Self {
        self.push(method, Arc::new(move |_| Err(status.clone())))
    }

    /// Queues a function that computes the response from the request.
    pub fn handles<Q: Message + Default, R: Message>(
        self,
        method: &'static str,
        handler: impl Fn(Q) -> Result<R, Status> + Send + Sync + 'static,
    ) -> Self {
        let handler = move |request| Ok(Reply::new(&[handler(Q::decode(request).unwrap())?]));
        self.push(method, Arc::new(handler))
    }

    /// Replaces what is queued for a method with a response. Clients may be running meanwhile.
    pub fn set_response(&self, method: &'static str, response: &impl Message) {
        self.set(method, Ok(Reply::new(std::slice::from_ref(response))));
    }

    /// Replaces what is queued for a method with an error.
    pub fn set_error(&self, method: &'static str, status: Status) {
        self.set(method, Err(status));
    }

    /// Answers a method only when `size` of its requests are in flight, and fails those that stay fewer.
    pub fn answer_in_groups(&self, method: &'static str, size: usize) {
        self.state().groups.insert(method, Arc::new(Barrier::new(size)));
    }

    /// Returns the requests that a method has received, oldest first.
    pub fn requests<T: Message + Default>(&self, method: &str) -> Vec<T> {
        let requests = self.state().requests.get(method).cloned().unwrap_or_default();
        requests.into_iter().map(|request| T::decode(request).unwrap()).collect()
    }

    /// Returns the versions that were sent with changes, oldest first.
    pub fn seen(&self) -> Vec<wire::SeenVersion> {
        self.state().seen.clone()
    }

    /// Returns how often a method was called.
    pub fn calls(&self, method: &str) -> usize {
        self.state().requests.get(method).map_or(0, Vec::len)
    }

    /// Returns an in-memory channel to the fake. Must be called in a tokio runtime.
    pub fn channel(&self) -> Channel {
        let fake = self.clone();
        let connector = tower::service_fn(move |_| {
            let (client, server) = tokio::io::duplex(1 << 16);
            let incoming = tokio_stream::once(Ok::<_, io::Error>(server));
            tokio::spawn(Server::builder().add_routes(fake.routes()).serve_with_incoming(incoming));
            async { Ok::<_, io::Error>(TokioIo::new(client)) }
        });
        Endpoint::from_static("http://weft.invalid").connect_with_connector_lazy(connector)
    }

    /// Serves the fake on a Unix socket, as a daemon would.
    pub async fn serve(self, listener: UnixListener) {
        let incoming = UnixListenerStream::new(listener);
        Server::builder().add_routes(self.routes()).serve_with_incoming(incoming).await.unwrap();
    }

    pub(crate) fn routes(&self) -> Routes {
        let fake = self.clone();
        Router::new().fallback(move |request| fake.clone().respond(request)).into()
    }

    async fn respond(self, request: Request) -> Response {
        let method = request.uri().path().rsplit('/').next().unwrap_or_default().to_owned();
        let mut head = tonic::Request::new(());
        *head.metadata_mut() = MetadataMap::from_headers(request.headers().clone());
        self.state().seen.extend(seen::read(&head).unwrap());
        // The requests of this stream end only after its responses.
        let body = if method == "Access" {
            Bytes::new()
        } else {
            to_bytes(request.into_body(), usize::MAX).await.unwrap()
        };
        let message = body.slice(PREFIX_LEN.min(body.len())..);
        self.state().requests.entry(method.clone()).or_default().push(message.clone());
        let group = self.state().groups.get(method.as_str()).cloned();
        if let Some(group) = group
            && tokio::time::timeout(GROUP_TIMEOUT, group.wait()).await.is_err()
        {
            return Status::unimplemented(format!("{method}: too few in flight")).into_http();
        }
        let result = match self.next_handler(&method) {
            Some(handler) => handler(message),
            None => Err(Status::unimplemented(format!("{method}: not in this test"))),
        };
        result.map_or_else(Status::into_http, Reply::into_response)
    }

    fn next_handler(&self, method: &str) -> Option<Handler> {
        let mut state = self.state();
        let queue = state.handlers.get_mut(method)?;
        if queue.len() > 1 { queue.pop_front() } else { queue.front().cloned() }
    }

    fn push(self, method: &'static str, handler: Handler) -> Self {
        self.state().handlers.entry(method).or_default().push_back(handler);
        self
    }

    fn set(&self, method: &'static str, result: Result<Reply, Status>) {
        let handler: Handler = Arc::new(move |_| result.clone());
        self.state().handlers.insert(method, VecDeque::from([handler]));
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for FakeCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FakeCluster").finish_non_exhaustive()
    }
}

/// A successful response.
#[derive(Clone)]
struct Reply {
    messages: Vec<Vec<u8>>,
    stays_open: bool,
}

impl Reply {
    fn new(messages: &[impl Message]) -> Self {
        Reply { messages: messages.iter().map(Message::encode_to_vec).collect(), stays_open: false }
    }

    /// Frames the messages for gRPC, followed by the status in trailers.
    fn into_response(self) -> Response {
        let messages = stream::iter(self.messages).map(|message| {
            let length = u32::try_from(message.len()).unwrap().to_be_bytes();
            Frame::data(Bytes::from([&[0][..], &length, &message].concat()))
        });
        let trailers = stream::once(async move {
            if self.stays_open {
                std::future::pending::<()>().await;
            }
            let mut trailers = HeaderMap::new();
            trailers.insert("grpc-status", HeaderValue::from_static("0"));
            Frame::trailers(trailers)
        });
        let body = StreamBody::new(messages.chain(trailers).map(Ok::<_, Infallible>));
        Response::builder()
            .header("content-type", "application/grpc")
            .body(Body::new(body))
            .unwrap()
    }
}
