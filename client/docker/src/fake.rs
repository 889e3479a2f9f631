//! Stands in for a cluster in tests: answers calls from a list, and remembers their requests.

use crate::cluster::Cluster;
use crate::engine::Engine;
use axum::Router;
use axum::body::{Body, Bytes, to_bytes};
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue};
use axum::response::Response;
use hyper_util::rt::TokioIo;
use prost::Message;
use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::{Duration, SystemTime};
use tonic::Status;
use tonic::service::Routes;
use tonic::transport::{Channel, Endpoint, Server};
use weft_proto::time::Clock;

/// The time in tests: 2023-11-14T22:13:20Z.
pub(crate) const NOW_MS: i64 = 1_700_000_000_000;

/// Clock that stands still.
#[derive(Debug)]
struct Still;

impl Clock for Still {
    fn now(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_millis(NOW_MS.unsigned_abs())
    }
}

/// What the fake cluster does with a call.
#[derive(Clone, Debug)]
enum Reply {
    Messages(Vec<Vec<u8>>),
    Refusal(Status),
}

#[derive(Debug, Default)]
struct Table {
    replies: BTreeMap<&'static str, VecDeque<Reply>>,
    asked: Vec<(String, Vec<u8>)>,
}

/// Cluster whose answers are chosen by the test. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct FakeCluster(Arc<Mutex<Table>>);

impl FakeCluster {
    /// Answers a method with a message. With several answers the calls get them in turn, and the
    /// last one again and again.
    pub(crate) fn answers(self, method: &'static str, answer: &impl Message) -> Self {
        self.replies(method, Reply::Messages(vec![answer.encode_to_vec()]))
    }

    /// Answers a method with a stream of messages, and ends it.
    pub(crate) fn streams(self, method: &'static str, messages: &[impl Message]) -> Self {
        let messages = messages.iter().map(Message::encode_to_vec);
        self.replies(method, Reply::Messages(messages.collect()))
    }

    /// Refuses a method.
    pub(crate) fn refuses(self, method: &'static str, status: Status) -> Self {
        self.replies(method, Reply::Refusal(status))
    }

    fn replies(self, method: &'static str, reply: Reply) -> Self {
        let mut table = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        table.replies.entry(method).or_default().push_back(reply);
        drop(table);
        self
    }

    /// The requests of a method so far.
    pub(crate) fn asked<T: Message + Default>(&self, method: &str) -> Vec<T> {
        let table = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        table
            .asked
            .iter()
            .filter(|(asked, _)| asked == method)
            .map(|(_, request)| T::decode(request.as_slice()).unwrap())
            .collect()
    }

    /// How often a method was called.
    pub(crate) fn calls(&self, method: &str) -> usize {
        let table = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        table.asked.iter().filter(|(asked, _)| asked == method).count()
    }

    /// Connects to it, without a container engine. Must be called in a tokio runtime.
    pub(crate) fn connect(&self) -> Cluster {
        self.connect_with(Engine::none())
    }

    /// Connects to it, with a container engine.
    pub(crate) fn connect_with(&self, engine: Engine) -> Cluster {
        Cluster::local(self.channel(), engine, Arc::new(Still))
    }

    /// Connects to it as to a manager elsewhere.
    pub(crate) fn connect_remotely(&self) -> Cluster {
        Cluster::remote(self.channel(), Arc::new(Still))
    }

    fn channel(&self) -> Channel {
        let fake = self.clone();
        let connector = tower::service_fn(move |_| {
            let (near, far) = tokio::io::duplex(1 << 16);
            let fake = fake.clone();
            let calls = Router::new().fallback(move |request| serve(fake.clone(), request));
            let server = Server::builder().add_routes(Routes::from(calls));
            let one = tokio_stream::once(Ok::<_, std::io::Error>(far));
            tokio::spawn(server.serve_with_incoming(one));
            async { Ok::<_, std::io::Error>(TokioIo::new(near)) }
        });
        Endpoint::from_static("http://weft.invalid").connect_with_connector_lazy(connector)
    }

    fn reply(&self, method: &str, request: Vec<u8>) -> Reply {
        let mut table = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        table.asked.push((method.to_owned(), request));
        let unknown =
            || Reply::Refusal(Status::unimplemented(format!("{method}: not in this test")));
        match table.replies.get_mut(method) {
            Some(replies) if replies.len() > 1 => replies.pop_front().unwrap_or_else(unknown),
            Some(replies) => replies.front().cloned().unwrap_or_else(unknown),
            None => unknown(),
        }
    }
}

async fn serve(fake: FakeCluster, request: Request) -> Response {
    let method = request.uri().path().rsplit('/').next().map(str::to_owned);
    let body = to_bytes(request.into_body(), usize::MAX).await.unwrap();
    // One message: a flag and its length come first.
    let request = body.get(5..).unwrap_or_default().to_vec();
    match fake.reply(&method.unwrap_or_default(), request) {
        Reply::Refusal(status) => status.into_http(),
        Reply::Messages(messages) => Response::builder()
            .header("content-type", "application/grpc")
            .body(Body::new(Frames { messages: messages.into(), ended: false }))
            .unwrap(),
    }
}

/// Body of a gRPC answer: messages, and at last the status in trailers.
struct Frames {
    messages: VecDeque<Vec<u8>>,
    ended: bool,
}

impl http_body::Body for Frames {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<http_body::Frame<Bytes>, Infallible>>> {
        let frame = match self.messages.pop_front() {
            Some(message) => {
                let length = u32::try_from(message.len()).unwrap().to_be_bytes();
                http_body::Frame::data([&[0][..], &length, &message].concat().into())
            }
            None if self.ended => return Poll::Ready(None),
            None => {
                self.ended = true;
                let mut trailers = HeaderMap::new();
                trailers.insert("grpc-status", HeaderValue::from_static("0"));
                http_body::Frame::trailers(trailers)
            }
        };
        Poll::Ready(Some(Ok(frame)))
    }
}
